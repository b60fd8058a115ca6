// Shows the service how its calls have ended: through its hook, and through warnings.

import { inspect } from "node:util";
import type { Decision } from "./decision.js";
import type { CallResult, Operation } from "./hook.js";
import type { Warnings } from "./warnings.js";

type Hook = (result: CallResult) => unknown;

export class Observer {
  readonly #hook: Hook | undefined;
  readonly #warnings: Warnings;

  constructor(hook: Hook | undefined, warnings: Warnings) {
    this.#hook = hook;
    this.#warnings = warnings;
  }

  decided(operation: Operation, domain: string, startedAt: number, decision: Decision): void {
    const failedOpen = whoFailedOpen(decision);
    if (decision.unavailable) this.#warnOfNoDecision(domain, decision);
    if (decision.recorded === false && decision.reason !== "exempt") {
      const problem = "a report was not recorded, so it is not billed; check its domain, keys and units";
      this.#warnings.warn(problem, `${decision.reason} (domain ${domain})`, domain);
    }
    // A report has the warning above.
    if (decision.unmatched && operation !== "report") {
      const problem =
        "no policy matches a request, so nothing limits it; check its domain and keys with `ratelimiter explain`";
      this.#warnings.warnOnce(problem, `domain ${inspect(domain, { breakLength: Infinity })}`);
    }
    for (const unit of decision.unusedCosts) {
      const problem = "costs were not charged, because no matching limit has their unit";
      this.#warnings.warn(problem, `${unit} (domain ${domain})`, unit);
    }
    if (!this.#hook) return;
    this.#notify({ operation, domain, durationMs: performance.now() - startedAt, decision, failedOpen });
  }

  failed(operation: Operation, domain: string, startedAt: number, error: unknown): void {
    this.#notify({ operation, domain, durationMs: performance.now() - startedAt, error });
  }

  #warnOfNoDecision(domain: string, { admitted, error }: Decision): void {
    if (error) {
      const problem = `requests are ${admitted ? "admitted" : "denied"} without a decision`;
      this.#warnings.warn(problem, `${error.message} (domain ${domain})`, domain);
    } else {
      const problem = "requests are admitted without a decision, because their policies fail open";
      this.#warnings.warn(problem, `check the cluster (domain ${domain})`, domain);
    }
  }

  #notify(result: CallResult): void {
    try {
      const returned = this.#hook?.(result);
      if (returned instanceof Promise) returned.catch(this.#onHookError);
    } catch (error) {
      this.#onHookError(error);
    }
  }

  readonly #onHookError = (error: unknown) => {
    this.#warnings.warn(
      "onResult has thrown, which changes no decision",
      error instanceof Error ? error : typeof error,
    );
  };
}

function whoFailedOpen({ admitted, unavailable, error }: Decision): CallResult["failedOpen"] {
  if (!admitted || !unavailable) return undefined;
  return error ? "client" : "policy";
}
