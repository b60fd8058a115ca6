import { randomUUID } from "node:crypto";
import {
  type Account,
  type Adjusted,
  type AdjustOptions,
  adjustAccount,
  type EventBatch,
  type EventsOptions,
  readAccount,
  readEvents,
} from "./accounts.js";
import { Backlog } from "./backlog.js";
import { type CallSpec, CrowdedOutError, TooHastyError } from "./call.js";
import { Caller } from "./caller.js";
import { detached } from "./context.js";
import { type Decision, DeniedError, plainDecision, readDecision, readReport } from "./decision.js";
import {
  checkBody,
  choice,
  duration,
  invalid,
  known,
  optionalFunction,
  reservationTerms,
  waitMsOf,
} from "./encoding.js";
import { AbortError, UnavailableError } from "./errors.js";
import { RemoteHold } from "./hold.js";
import type { Operation } from "./hook.js";
import type { Limiter, Resetter } from "./limiter.js";
import { CHECK_PATH, type Message, post, type Reply } from "./messages.js";
import { CallNonce } from "./nonce.js";
import { Observer } from "./observer.js";
import type {
  CallOptions,
  CheckOptions,
  ClientOptions,
  Descriptor,
  Descriptors,
  OnUnavailable,
  ReportOptions,
  ReserveOptions,
} from "./options.js";
import { Reservation, zeros } from "./reservation.js";
import { type Reset, type ResetOptions, resetPolicy } from "./reset.js";
import { callInRounds, waitingMessage } from "./wait.js";
import { Warnings, warningsByClient } from "./warnings.js";

const OPTIONS: (keyof ClientOptions)[] = [
  "token",
  "getToken",
  "tls",
  "getTls",
  "timeoutMs",
  "onUnavailable",
  "combine",
  "preferLeader",
  "onResult",
  "logger",
];

/** A client of one cluster. Create one and share it. While it is idle, it does not keep the process alive. */
export class Client implements Limiter, Resetter {
  readonly #caller: Caller;
  readonly #onUnavailable: OnUnavailable;
  readonly #warnings: Warnings;
  readonly #observer: Observer;
  readonly #backlog: Backlog;

  /** A host in `urls` may be a DNS name with several addresses, each of which is a node. */
  constructor(urls: string | readonly string[], options: ClientOptions = {}) {
    const { onUnavailable, onResult, logger } = known(options, OPTIONS);
    if (logger !== undefined && typeof logger?.warn !== "function") {
      throw invalid("logger", logger, "an object with a method warn, such as console");
    }
    optionalFunction("onResult", onResult);
    this.#onUnavailable = choice(onUnavailable ?? "deny");
    this.#warnings = new Warnings(logger);
    this.#observer = new Observer(onResult, this.#warnings);
    this.#backlog = new Backlog(this.#warnings);
    this.#caller = new Caller([urls].flat(), options, this.#warnings);
    warningsByClient.set(this, this.#warnings);
  }

  /** Charges a request if its limits allow it. A denial is a result, not an error. `hits: 0` only reads. */
  check(descriptors: Descriptors, options: CheckOptions = {}): Promise<Decision> {
    return this.#observe("check", options, () => this.#check(descriptors, options));
  }

  /** Charges an estimate, which you settle later. Rejects with a `DeniedError` if too little is left. */
  reserve(descriptors: Descriptors, options: ReserveOptions = {}): Promise<Reservation> {
    return this.#observe("reserve", options, () => this.#reserve(descriptors, options));
  }

  /** Charges what was already spent, once and even beyond the limits. It ignores `onUnavailable`, and rejects. */
  report(descriptors: Descriptors, options: ReportOptions = {}): Promise<Decision> {
    return this.#observe("report", options, () => this.#report(descriptors, options));
  }

  /** Deletes the hits and blocks that one policy has for a client. It ignores `onUnavailable`, and rejects. */
  reset(descriptors: Descriptors, options: ResetOptions): Promise<Reset> {
    return resetPolicy(this.#caller, descriptors, options);
  }

  /** Reads one client's account. `policy` is `namespace/name`, and `client` has all its `countBy` keys. */
  account(policy: string, client: Descriptor, options: CallOptions = {}): Promise<Account> {
    return readAccount(this.#caller, policy, client, options);
  }

  /** Corrects one limit of a client's account, and creates the account if necessary. Each `id` counts once. */
  adjust(policy: string, client: Descriptor, options: AdjustOptions): Promise<Adjusted> {
    return adjustAccount(this.#caller, policy, client, options);
  }

  /** Yields the events of a namespace in batches, until you leave the loop, abort `signal`, or no node answers. */
  events(namespace: string, options: EventsOptions = {}): AsyncGenerator<EventBatch, void, undefined> {
    return readEvents(this.#caller, namespace, options);
  }

  /** Closes the connections. Running and later calls reject with an `AbortError`, so settle reservations first. */
  close(): void {
    this.#caller.close();
  }

  /**
   * Waits for the running calls, by default for at most the client's `timeoutMs`, and then closes the client. Until
   * then, it accepts settlements but no other new calls.
   */
  async shutdown(options: Pick<CallOptions, "timeoutMs"> = {}): Promise<void> {
    await this.#caller.shutdown(known(options, ["timeoutMs"]).timeoutMs);
  }

  async #observe<Result extends Decision | Reservation>(
    operation: Operation,
    options: ReportOptions,
    call: () => Promise<Result>,
  ): Promise<Result> {
    const startedAt = performance.now();
    // The options are not validated yet.
    const domain = typeof options?.domain === "string" ? options.domain : "default";
    try {
      const result = await call();
      this.#observer.decided(operation, domain, startedAt, decisionIn(result));
      return result;
    } catch (error) {
      if (error instanceof DeniedError) this.#observer.decided(operation, domain, startedAt, error.decision);
      else this.#observer.failed(operation, domain, startedAt, error);
      throw error;
    }
  }

  async #check(descriptors: Descriptors, options: CheckOptions): Promise<Decision> {
    const body = checkBody("check", descriptors, options);
    const onUnavailable = choice(options.onUnavailable ?? this.#onUnavailable);
    const waitMs = waitMsOf(options);
    if (options.exactlyOnce || waitMs > 0) body.id ||= randomUUID();
    const onlyReads = body.hits === 0 && !Object.values(body.costs ?? {}).some((cost) => cost > 0);
    const spec: CallSpec = {
      purpose: "check",
      message: waitMs > 0 ? waitingMessage(CHECK_PATH, body) : post(CHECK_PATH, body),
      waitMs,
      isRepeatable: Boolean(body.id) || onlyReads,
      nonce: body.id ? new CallNonce() : undefined,
      domain: body.domain,
      failsOpen: onUnavailable === "allow",
    };
    try {
      const reply = waitMs > 0 ? callInRounds(this.#caller, spec, options) : this.#caller.call(spec, options);
      return readDecision(await reply, body.hits);
    } catch (error) {
      return decideWithoutNodes(error, onUnavailable, body.hits);
    }
  }

  async #reserve(descriptors: Descriptors, options: ReserveOptions): Promise<Reservation> {
    const body = checkBody("reserve", descriptors, options);
    const onUnavailable = choice(options.onUnavailable ?? this.#onUnavailable);
    const { ttlMs, waitMs, slots } = reservationTerms(options);
    const units = Object.keys(body.costs ?? {});
    const fields = { ...body, id: body.id || randomUUID(), ttl: duration(ttlMs), slots };
    const waiting = waitMs > 0 ? waitingMessage("/v1/holds", fields) : undefined;
    const immediate = waiting?.(0) ?? post("/v1/holds", { ...fields, wait: duration(0) });
    const nonce = new CallNonce();
    const spec: CallSpec = {
      purpose: "reserve",
      message: waiting ?? immediate,
      isRepeatable: true,
      nonce,
      waitMs,
      domain: body.domain,
      failsOpen: onUnavailable === "allow",
    };
    let decision: Decision;
    let hold: RemoteHold | undefined;
    try {
      const reply = await callInRounds(this.#caller, spec, options);
      decision = readDecision(reply, body.hits);
      if (decision.admitted && !decision.unavailable) hold = this.#holdIn(reply, ttlMs);
    } catch (error) {
      const mayBeCharged = (error instanceof UnavailableError || error instanceof AbortError) && error.mayHaveHappened;
      // A caller with its own id may repeat the call itself.
      if (mayBeCharged && !options.id) void detached(() => this.#refund(immediate, nonce.forRefund(), ttlMs, units));
      decision = decideWithoutNodes(error, onUnavailable, body.hits);
    }
    if (!decision.admitted) throw new DeniedError(decision);
    const reservation = new Reservation(decision, hold, units, this.#warnings, waitMs > 0 || body.hits === 1);
    hold?.renewFor(reservation);
    return reservation;
  }

  #holdIn(reply: Reply, ttlMs: number): RemoteHold {
    return new RemoteHold(this.#caller, this.#backlog, this.#warnings, ttlMs, reply);
  }

  /** Repeats an unanswered reservation to find its hold, and settles that with nothing. */
  async #refund(reservation: Message, nonce: CallNonce, ttlMs: number, units: string[]): Promise<void> {
    const message = { ...reservation, isDetached: true };
    const spec: CallSpec = { purpose: "upkeep", message, isRepeatable: true, nonce };
    let hold: RemoteHold | undefined;
    const refund = async () => {
      if (!hold) {
        const reply = await this.#caller.call(spec, {}).catch((error) => {
          // A refusal shows that nothing is reserved, and that no delayed copy can reserve anything.
          if (!nonce.isSpent) throw error;
        });
        if (!reply) return;
        const { admitted, unavailable } = readDecision(reply, 0);
        if (!admitted || unavailable) return;
        hold = this.#holdIn(reply, ttlMs);
      }
      await hold.settle({ hits: 0, costs: zeros(units) }, {}, { isDetached: true });
    };
    try {
      await refund();
    } catch (error) {
      this.#warnings.warn("an unanswered reservation may stay charged", error);
      if (error instanceof UnavailableError) this.#backlog.add(refund, ttlMs);
    }
  }

  async #report(descriptors: Descriptors, options: ReportOptions): Promise<Decision> {
    const body = checkBody("report", descriptors, options);
    body.id ||= randomUUID();
    const message = post("/v1/report", body);
    const spec: CallSpec = {
      purpose: "report",
      message,
      isRepeatable: true,
      nonce: new CallNonce(),
      domain: body.domain,
    };
    return readReport(await this.#caller.call(spec, options), body.hits);
  }
}

function decisionIn(result: Decision | Reservation): Decision {
  return result instanceof Reservation ? result.decision : result;
}

/** Returns the decision that `onUnavailable` chooses for an `UnavailableError`. Rethrows all other errors. */
function decideWithoutNodes(error: unknown, onUnavailable: OnUnavailable, hits: number): Decision {
  if (!(error instanceof UnavailableError) || error instanceof TooHastyError || onUnavailable === "throw") throw error;
  const isAdmitted = onUnavailable === "allow" && !(error instanceof CrowdedOutError);
  return { ...plainDecision(isAdmitted, hits), unavailable: true, error };
}
