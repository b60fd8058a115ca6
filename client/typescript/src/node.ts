// One node: its connections, and what the client knows about its health.

import { type LookupAddress, lookup as systemLookup } from "node:dns";
import type { LookupFunction } from "node:net";
import { Combiner, STALLED_MS } from "./combiner.js";
import { backgroundTimer } from "./context.js";
import { type Cancel, type Done, get, isReply, type Lane, type Message, type Sender } from "./messages.js";
import { Pool, type PoolSettings } from "./pool.js";
import { hostOf } from "./urls.js";

/** A node that has been silent for this long is skipped until it answers something. */
const OVERDUE_MS = 500;
/** How long the other nodes are asked first after a node has failed. */
const AVOID_MS = 5000;
const HEALTH_CHECK_EVERY_MS = 1000;
/** Longer than a node waits for a decision. */
const BACKGROUND_TIMEOUT_MS = 4000;

export class Node implements Sender {
  readonly url: URL;
  /** For messages. */
  readonly name: string;
  readonly combiner: Sender = new Combiner(this);
  /** What its name resolves to: at most one address of each family. Undefined until the name is resolved. */
  addresses: LookupAddress[] | undefined;
  failedAt = -Infinity;
  /** When the client last got a decision from it. */
  decidedAt = -Infinity;
  /** The start of the oldest request since its last response, or Infinity. Giving up on a request changes nothing. */
  silentSince = Infinity;
  #answeredAt = -Infinity;
  /** Infinity while a health check is in flight. */
  #nextHealthCheckAt = 0;
  readonly #lanes: Record<Lane, Pool>;

  /** `host` is that of `url`, or one of its IP addresses. */
  constructor(url: URL, host: string, settings: PoolSettings) {
    this.url = url;
    this.name = host === hostOf(url) ? url.origin : `${url.origin} (${host})`;
    const pool = (connectionsMax: number) => new Pool({ url, host, lookup: this.#lookup }, settings, connectionsMax);
    this.#lanes = {
      ordinary: pool(64),
      overflow: pool(1024),
      upkeep: pool(64),
      waiting: pool(1024),
      background: pool(32),
    };
  }

  /** Uses the known addresses, so that a new connection does not depend on DNS. */
  readonly #lookup: LookupFunction = (host, options, callback) => {
    const first = this.addresses?.[0];
    if (!first) systemLookup(host, options, callback);
    else if (options.all) process.nextTick(callback, null, this.addresses);
    else process.nextTick(callback, null, first.address, first.family);
  };

  isOverdue(now: number): boolean {
    return now - this.silentSince >= OVERDUE_MS;
  }

  isHealthy(now: number): boolean {
    return !this.isOverdue(now) && now - this.failedAt >= AVOID_MS;
  }

  get isConnectingInBackground(): boolean {
    return this.#lanes.background.isConnecting;
  }

  send(message: Message, done: Done): Cancel {
    const now = performance.now();
    if (message.lane !== "waiting") this.silentSince = Math.min(this.silentSince, now);
    const lane = message.lane === "ordinary" && this.#isClogged(now) ? "overflow" : message.lane;
    return this.#lanes[lane].send(message, (outcome) => {
      if (isReply(outcome)) this.#answeredAt = performance.now();
      if (isReply(outcome) || outcome.kind === "rejected") this.silentSince = Infinity;
      done(outcome);
    });
  }

  /** Sends a request that no caller waits for. Unlike with `send`, a timeout calls `done` too. */
  sendInBackground(message: Message, done: Done): void {
    const cancel = this.send({ ...message, lane: "background", isDetached: true }, (outcome) => {
      clearTimeout(timer);
      done(outcome);
    });
    const giveUp = () => done({ kind: "interrupted", reason: "no response", mayHaveArrived: cancel() });
    const timer = backgroundTimer(giveUp, BACKGROUND_TIMEOUT_MS);
  }

  /** Gives an overdue node the chance to answer something, without risking a call. */
  checkHealth(now: number): void {
    if (now < this.#nextHealthCheckAt) return;
    this.#nextHealthCheckAt = Infinity;
    this.sendInBackground(get("/health"), () => {
      this.#nextHealthCheckAt = now + HEALTH_CHECK_EVERY_MS;
    });
  }

  /** Closes each connection as soon as it is idle. */
  retire(): void {
    for (const pool of Object.values(this.#lanes)) pool.retire();
  }

  close(): void {
    for (const pool of Object.values(this.#lanes)) pool.close();
  }

  /** Whether the ordinary lane is full of requests that the node keeps waiting, although it answers others. */
  #isClogged(now: number): boolean {
    const since = this.#lanes.ordinary.blockedSince;
    return since !== undefined && this.#answeredAt - since >= STALLED_MS && !this.isOverdue(now);
  }
}
