import { randomUUID } from "node:crypto";
import { type Account, type EventBatch, type EventsOptions, readAccount, readEvents } from "./accounts.js";
import { Caller } from "./caller.js";
import { type Decision, DeniedError, readDecision, readReport } from "./decision.js";
import { checkBody, choice, DAY_MS, duration, known, whole } from "./encoding.js";
import { AbortError, UnavailableError } from "./errors.js";
import { post } from "./messages.js";
import type * as Options from "./options.js";
import { Reservation, zeros } from "./reservation.js";
import { warn } from "./warnings.js";

/** A client of one cluster. Create one and share it. While it is idle, it does not keep the process alive. */
export class Client {
  readonly #caller: Caller;
  readonly #onUnavailable: Options.OnUnavailable;

  /** A host in `urls` may be a DNS name with several addresses, each of which is a node. */
  constructor(urls: string | readonly string[], options: Options.ClientOptions = {}) {
    known(options, ["token", "tls", "timeoutMs", "onUnavailable", "combine", "preferLeader"]);
    this.#onUnavailable = choice(options.onUnavailable ?? "deny");
    this.#caller = new Caller([urls].flat(), options);
  }

  /** Charges a request if its limits allow it. A denial is a result, not an error. `hits: 0` only reads. */
  async check(descriptors: Options.Descriptors, options: Options.CheckOptions = {}): Promise<Decision> {
    const body = checkBody("check", descriptors, options);
    const onUnavailable = choice(options.onUnavailable ?? this.#onUnavailable);
    if (options.exactlyOnce) body.id ||= randomUUID();
    const onlyReads = body.hits === 0 && !Object.values(body.costs ?? {}).some((cost) => cost > 0);
    const call = { message: post("/v1/check", body), isRepeatable: Boolean(body.id) || onlyReads };
    try {
      return readDecision(await this.#caller.call(call, options), body.hits);
    } catch (error) {
      return decideWithoutNodes(error, onUnavailable, body.hits);
    }
  }

  /** Charges an estimate, which you settle later. Rejects with a `DeniedError` if too little is left. */
  async reserve(descriptors: Options.Descriptors, options: Options.ReserveOptions = {}): Promise<Reservation> {
    const body = checkBody("reserve", descriptors, options);
    const onUnavailable = choice(options.onUnavailable ?? this.#onUnavailable);
    const ttlMs = whole("ttlMs", options.ttlMs ?? 60_000, 1000, DAY_MS);
    const waitMs = whole("waitMs", options.waitMs ?? 0, 0, 60_000);
    const fields = { id: body.id || randomUUID(), ttl: duration(ttlMs), slots: whole("slots", options.slots ?? 1) };
    const request = { ttlMs, units: Object.keys(body.costs ?? {}) };
    const attempt = async (waitMs: number, options: Options.CallOptions) => {
      const lane = waitMs > 0 ? "waiting" : "ordinary";
      const message = (leftMs: number) => post("/v1/holds", { ...body, ...fields, wait: duration(leftMs) }, lane);
      const reply = await this.#caller.call({ message, isRepeatable: true, waitMs }, options);
      return new Reservation(this.#caller, request, readDecision(reply, body.hits), reply);
    };
    return attempt(waitMs, options).catch((error) => {
      // Repeats the call to find and refund its reservation. A caller with its own id may repeat the call itself.
      if ((error instanceof UnavailableError || error instanceof AbortError) && error.mayHaveHappened && !options.id) {
        attempt(0, {})
          .then((abandoned) => abandoned.settle({ hits: 0, costs: zeros(request.units) }))
          .catch((cause) => cause instanceof DeniedError || warn("an unanswered reservation may stay charged", cause));
      }
      return new Reservation(this.#caller, request, decideWithoutNodes(error, onUnavailable, body.hits));
    });
  }

  /** Charges what was already spent, once and even beyond the limits. It ignores `onUnavailable`, and rejects. */
  async report(descriptors: Options.Descriptors, options: Options.ReportOptions = {}): Promise<Decision> {
    const body = checkBody("report", descriptors, options);
    body.id ||= randomUUID();
    const reply = await this.#caller.call({ message: post("/v1/report", body), isRepeatable: true }, options);
    return readReport(reply, body.hits);
  }

  /** Reads one client's account. `policy` is `namespace/name`, and `client` has all its `countBy` keys. */
  account(policy: string, client: Options.Descriptor, options: Options.CallOptions = {}): Promise<Account> {
    return readAccount(this.#caller, policy, client, options);
  }

  /** Yields the events of a namespace in batches, until you leave the loop, abort `signal`, or no node answers. */
  events(namespace: string, options: EventsOptions = {}): AsyncGenerator<EventBatch, void, undefined> {
    return readEvents(this.#caller, namespace, options);
  }

  /** Closes the connections. Running and later calls reject with an `AbortError`, so settle reservations first. */
  close(): void {
    this.#caller.close();
  }
}

/** Returns the decision that `onUnavailable` chooses for an `UnavailableError`. Rethrows all other errors. */
function decideWithoutNodes(error: unknown, onUnavailable: Options.OnUnavailable, hits: number): Decision {
  if (!(error instanceof UnavailableError) || onUnavailable === "throw") throw error;
  const admitted = onUnavailable === "allow";
  warn(`requests are ${admitted ? "admitted" : "denied"} without a decision`, error.message);
  const granted = admitted ? Math.max(hits, 0) : 0;
  return { admitted, granted, limits: [], headers: {}, unusedCosts: [], unavailable: true, error };
}
