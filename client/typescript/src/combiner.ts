// Combines concurrent checks to one node. Each check gets the outcome that it would get in a request of its own.

import { asObject, type Cancel, type Done, type Message, type Outcome } from "./messages.js";
import type { Pool } from "./pool.js";

const CHECK = { method: "POST", path: "/v1/check", lane: "ordinary" } as const;
const CHECKS_MAX = 256;
const BYTES_MAX = 256 << 10;
/** How long a stalled request can hold up the checks that are collected behind it. */
const COLLECT_MS = 5;
/** How long checks are sent singly to a node that is older than 0.4. */
const SINGLY_MS = 30_000;

/** `cancel` changes as the check is collected, sent and resent. */
type Check = { message: Message; done: Done; cancel: Cancel };

export class Combiner {
  #inFlight = 0;
  #collected = new Set<Check>();
  #collectedBytes = 0;
  #timer: NodeJS.Timeout | undefined;
  #singlyUntil = 0;

  constructor(private readonly pool: Pool) {}

  send(message: Message, done: Done): Cancel {
    if (performance.now() < this.#singlyUntil) return this.pool.send(message, done);
    const cancel = () => {
      this.#collected.delete(check);
      this.#collectedBytes -= message.bytes;
      return false;
    };
    const check: Check = { message, done, cancel };
    if (this.#collectedBytes + message.bytes > BYTES_MAX) this.#flush();
    this.#collected.add(check);
    this.#collectedBytes += message.bytes;
    if (this.#inFlight === 0 || this.#collected.size >= CHECKS_MAX || this.#collectedBytes >= BYTES_MAX) this.#flush();
    else this.#timer ??= setTimeout(() => this.#flush(), COLLECT_MS);
    return () => check.cancel();
  }

  #flush(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#collected.size > 0) this.#dispatch(this.#collected, this.#collectedBytes);
    this.#collected = new Set();
    this.#collectedBytes = 0;
  }

  /** Sends one request, which ends when it has an outcome or when no check is left in `waiting`. */
  #dispatch(waiting: Set<Check>, bytes: number): void {
    let sent: Check[] = [];
    const body = () => {
      sent = [...waiting];
      const json = sent.map((check) => check.message.body()).join(",");
      return sent.length === 1 ? json : `{"requests":[${json}]}`;
    };
    const end = () => {
      this.#inFlight--;
      this.#flush();
    };
    for (const check of waiting) {
      check.cancel = () => {
        waiting.delete(check);
        if (waiting.size === 0) {
          cancelRequest();
          end();
        }
        return sent.length > 0;
      };
    }
    this.#inFlight++;
    const cancelRequest = this.pool.send({ ...CHECK, bytes, body }, (outcome) => {
      if (sent.length > 1) this.#distribute(outcome, sent, waiting);
      else for (const check of waiting) check.done(outcome);
      end();
    });
  }

  #distribute(outcome: Outcome, sent: Check[], waiting: Set<Check>): void {
    if ("status" in outcome && outcome.status === 400) this.#singlyUntil = performance.now() + SINGLY_MS;
    sent.forEach((check, index) => {
      if (!waiting.has(check)) return;
      const own = outcomeOf(outcome, index, sent.length);
      if (own === "resend") check.cancel = this.pool.send(check.message, check.done);
      else check.done(own);
    });
  }
}

/** The outcome of one of the `count` checks in a combined request. `"resend"` means that nothing was charged. */
function outcomeOf(whole: Outcome, index: number, count: number): Outcome | "resend" {
  if ("failure" in whole || whole.status >= 500) return whole;
  if (whole.status >= 300) return "resend";
  const responses = whole.body?.responses;
  const own = Array.isArray(responses) && responses.length === count ? asObject(responses[index]) : undefined;
  if (own?.resend === true) return "resend";
  if (typeof own?.status !== "number") return { ...whole, body: undefined };
  return { ...whole, status: own.status, headers: asObject(own.headers) ?? {}, body: asObject(own.body) };
}
