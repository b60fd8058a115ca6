// Runs the calls of one client, and ends them when their signal is aborted, an outage is known, or the client closes.

import { Call, type CallSpec, type Cluster, FAIR_TIME_MS } from "./call.js";
import { Credentials } from "./credentials.js";
import { DAY_MS, invalid, whole } from "./encoding.js";
import { Flood } from "./flood.js";
import { LeaderSearch } from "./leader.js";
import type { Reply } from "./messages.js";
import { Nodes } from "./nodes.js";
import { ClientNonce } from "./nonce.js";
import type { CallOptions, ClientOptions } from "./options.js";
import { Outage } from "./outage.js";
import { parseUrls } from "./urls.js";
import type { Warnings } from "./warnings.js";

export class Caller {
  readonly #cluster: Cluster;
  readonly #running = new Set<Call>();
  readonly #runningBySignal = new Map<AbortSignal, Set<Call>>();
  #state: "open" | "draining" | "closed" = "open";
  /** Set once `shutdown` has begun. */
  #shutdown: PromiseWithResolvers<void> | undefined;

  constructor(urls: readonly string[], options: ClientOptions, warnings: Warnings) {
    const { timeoutMs = 5000, combine = true, preferLeader = true } = options;
    whole("timeoutMs", timeoutMs, 1, DAY_MS);
    const credentials = new Credentials(options, warnings);
    const connectMs = Math.max(timeoutMs / 3, FAIR_TIME_MS);
    // The nodes may have a new CA.
    const onHandshakeError = () => void credentials.reload();
    const nodes = new Nodes(parseUrls(urls), { credentials, connectMs, onHandshakeError }, preferLeader);
    const outage = new Outage({ nodes, credentials, warnings, timeoutMs, onKnown: (now) => this.#release(now) });
    this.#cluster = {
      nodes,
      leaderSearch: new LeaderSearch(nodes),
      outage,
      flood: new Flood(),
      nonce: new ClientNonce(),
      credentials,
      timeoutMs,
      combine,
    };
  }

  /** Returns the first reply that is not a failure, or rejects with an `UnavailableError` or an `AbortError`. */
  async call(spec: CallSpec, { signal, timeoutMs }: CallOptions): Promise<Reply> {
    if (signal && !(signal instanceof AbortSignal)) throw invalid("signal", signal, "an AbortSignal");
    const call = new Call(this.#cluster, spec, this.#timeoutMs(timeoutMs), signal);
    if (this.#state === "closed" || (this.#state === "draining" && spec.purpose !== "upkeep")) call.close();
    this.#running.add(call);
    if (signal) this.#listen(signal, call);
    const flood = spec.domain === undefined ? undefined : this.#cluster.flood;
    flood?.begin();
    try {
      return await call.run();
    } finally {
      flood?.end();
      this.#running.delete(call);
      if (signal) this.#stopListening(signal, call);
      if (this.#state === "draining") this.#closeIfIdle();
    }
  }

  close(): void {
    this.#state = "closed";
    this.#cluster.outage.close();
    for (const call of this.#running) call.close();
    this.#cluster.nodes.close();
    this.#shutdown?.resolve();
  }

  /** Refuses new calls except upkeep, and closes when none is running or the time is up. */
  async shutdown(timeoutMs: number | undefined): Promise<void> {
    const boundMs = this.#timeoutMs(timeoutMs);
    if (this.#state === "closed") return;
    this.#state = "draining";
    this.#shutdown ??= Promise.withResolvers();
    for (const call of this.#running) if (call.spec.purpose === "poll") call.close();
    this.#closeIfIdle();
    const timer = setTimeout(() => this.close(), boundMs);
    await this.#shutdown.promise;
    clearTimeout(timer);
  }

  #timeoutMs(own: number | undefined): number {
    return whole("timeoutMs", own ?? this.#cluster.timeoutMs, 1, DAY_MS);
  }

  #closeIfIdle(): void {
    if (this.#running.size > 0) return;
    // The result of the last call may start another one, such as the refund of an unanswered reservation.
    setImmediate(() => {
      if (this.#running.size === 0) this.close();
    });
  }

  #release(now: number): void {
    for (const call of this.#running) if (call.isReleased(now)) call.interrupt();
  }

  /** All calls with a signal share one listener, because adding a listener takes longer the more there are. */
  #listen(signal: AbortSignal, call: Call): void {
    const calls = this.#runningBySignal.get(signal);
    if (calls) {
      calls.add(call);
    } else {
      this.#runningBySignal.set(signal, new Set([call]));
      signal.addEventListener("abort", this.#onAbort);
    }
  }

  #stopListening(signal: AbortSignal, call: Call): void {
    const calls = this.#runningBySignal.get(signal);
    calls?.delete(call);
    if (calls?.size) return;
    this.#runningBySignal.delete(signal);
    signal.removeEventListener("abort", this.#onAbort);
  }

  readonly #onAbort = ({ target }: Event) => {
    for (const call of this.#runningBySignal.get(target as AbortSignal) ?? []) call.interrupt();
  };
}
