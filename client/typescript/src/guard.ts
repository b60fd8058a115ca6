// What the middleware of all frameworks has in common: it decides whether a request may pass.

import type { Decision } from "./decision.js";
import { choice, entries, invalid, optionalFunction, text } from "./encoding.js";
import { InvalidArgumentError, RefusedError } from "./errors.js";
import type { Limiter } from "./limiter.js";
import type { Awaitable, CheckOptions } from "./options.js";
import { defaultWarnings, type Warnings, warningsByClient } from "./warnings.js";

/** Returns a value to count a request by. All requests without one share a quota, so none bypasses the limit. */
export type CountBy<Incoming> = (request: Incoming) => Awaitable<string | null | undefined>;

export interface RateLimitOptions<Incoming> extends Pick<CheckOptions, "domain" | "onUnavailable"> {
  /** A function for `client_id`, or one for each descriptor key. So a request never chooses its own keys. */
  countBy: CountBy<Incoming> | Readonly<Record<string, CountBy<Incoming>>>;
  /** Exempts the requests for which it returns `true`. */
  skip?: ((request: Incoming) => Awaitable<boolean>) | undefined;
}

/** @internal */
export type Verdict = Decision | "skipped" | "uncountable";

/** Kept apart from the requests, whose types belong to their frameworks. */
const guarded = new WeakMap<object, { warnings: Warnings; decision: Decision | undefined }>();

/** The decision of the last middleware that has checked this request, or this context of Hono. */
export function decisionOf(request: object): Decision | undefined {
  return guarded.get(request)?.decision;
}

/** @internal The log of the client that is checking this request. */
export function warningsOf(request: unknown): Warnings {
  return guarded.get(Object(request))?.warnings ?? defaultWarnings;
}

/** @internal Validates the options when the application starts, and returns what decides each request. */
export function createGuard<Incoming>(
  limiter: Pick<Limiter, "check">,
  { countBy, skip, domain = "default", onUnavailable }: RateLimitOptions<Incoming>,
): (request: Incoming) => Promise<Verdict> {
  const sources = entries("countBy", typeof countBy === "object" ? countBy : { client_id: countBy });
  if (sources.length === 0 || sources.some(([, source]) => typeof source !== "function")) {
    throw invalid("countBy", countBy, 'a function such as header("X-Api-Key"), or one for each key');
  }
  optionalFunction("skip", skip);
  const options = { domain: text("domain", domain), onUnavailable: onUnavailable && choice(onUnavailable) };
  const warnings = warningsByClient.get(limiter) ?? defaultWarnings;

  return async (request) => {
    if ((await skip?.(request)) === true) return "skipped";
    const state = { warnings, decision: decisionOf(Object(request)) };
    guarded.set(Object(request), state);
    try {
      const values: [string, string][] = [];
      for (const [key, source] of sources) values.push([key, (await source(request)) ?? ""]);
      state.decision = await limiter.check(Object.fromEntries(values), options);
      return state.decision;
    } catch (error) {
      const fault = faultOfRequest(error);
      if (fault === undefined) throw error;
      // Lengths differ between requests with the same fault.
      const subject = `${domain} ${fault.replaceAll(/\d+/g, "")}`;
      warnings.warn("a request was refused because it cannot be counted", `${fault} (domain ${domain})`, subject);
      return "uncountable";
    }
  };
}

/**
 * Says why the request's values cannot be counted, without showing them. Undefined for any other error, which means
 * that the service is set up wrongly.
 */
function faultOfRequest(error: unknown): string | undefined {
  if (error instanceof InvalidArgumentError) return error.message.replace(/: .* is not valid;/s, ": is not valid;");
  if (error instanceof RefusedError && error.status === 400) return error.message;
  return undefined;
}
