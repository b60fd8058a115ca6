// Combines concurrent checks to one node. Each check gets the outcome that it would get in a request of its own.

import { detached } from "./context.js";
import {
  asObject,
  type Cancel,
  CHECK_PATH,
  type Done,
  isReply,
  type Lane,
  type Message,
  type Outcome,
  type Sender,
} from "./messages.js";

const CHECKS_MAX = 256;
const BYTES_MAX = 256 << 10;
/** How long a request in flight can hold up the checks that are collected behind it. */
const COLLECT_MS = 5;
/** A request that takes longer waits for an election or a quorum, so its end is not worth waiting for. */
export const STALLED_MS = 100;
/** How long checks are sent singly to a node that is older than 0.4. */
const SINGLY_MS = 30_000;

interface Check {
  message: Message;
  done: Done;
  /** Changes as the check is collected, sent and resent. */
  cancel: Cancel;
}

export class Combiner implements Sender {
  readonly #node: Sender;
  /** The requests in flight that are not known to be stalled, the oldest first. */
  readonly #inFlight = new Set<{ startedAt: number }>();
  #collected = new Set<Check>();
  #collectedBytes = 0;
  #timer: NodeJS.Timeout | undefined;
  #singlyUntil = 0;

  constructor(node: Sender) {
    this.#node = node;
  }

  send(message: Message, done: Done): Cancel {
    const now = performance.now();
    if (now < this.#singlyUntil) return this.#node.send(message, done);
    const check: Check = { message, done, cancel: () => this.#withdraw(check) };
    if (this.#collectedBytes + message.bytes > BYTES_MAX) this.#flush();
    this.#collected.add(check);
    this.#collectedBytes += message.bytes;
    const isFull = this.#collected.size >= CHECKS_MAX || this.#collectedBytes >= BYTES_MAX;
    // Only a lone check that is sent by its own caller may keep that caller's trace context.
    if (isFull || !this.#isBusy(now)) this.#flush({ isDetached: this.#collected.size > 1 });
    else this.#timer ??= detached(() => setTimeout(() => this.#flush(), COLLECT_MS));
    return () => check.cancel();
  }

  #isBusy(now: number): boolean {
    for (const request of this.#inFlight) {
      if (now - request.startedAt < STALLED_MS) return true;
      this.#inFlight.delete(request);
    }
    return false;
  }

  #withdraw(check: Check): boolean {
    this.#collected.delete(check);
    this.#collectedBytes -= check.message.bytes;
    return false;
  }

  #flush({ isDetached } = { isDetached: true }): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#collected.size === 0) return;
    this.#dispatch(this.#collected, this.#collectedBytes, isDetached);
    this.#collected = new Set();
    this.#collectedBytes = 0;
  }

  /** Sends one request, which ends when it has an outcome or when no check is left in `waiting`. */
  #dispatch(waiting: Set<Check>, bytes: number, isDetached: boolean): void {
    const request = { startedAt: performance.now() };
    let sent: Check[] = [];
    const body = () => {
      sent = [...waiting];
      const json = sent.map((check) => check.message.body()).join(",");
      return sent.length === 1 ? json : `{"requests":[${json}]}`;
    };
    const end = () => {
      this.#inFlight.delete(request);
      this.#flush();
    };
    const answerBy = latestAnswerBy(waiting);
    const isTooLate = () => waiting.values().some((check) => check.message.isTooLate?.());
    const message: Message = {
      method: "POST",
      path: CHECK_PATH,
      lane: "ordinary",
      bytes,
      body,
      isTooLate,
      answerBy,
      nonce: lowestNonce(waiting),
      isDetached,
    };
    this.#inFlight.add(request);
    const cancelRequest = this.#node.send(message, (outcome) => {
      if (sent.length > 1) this.#distribute(outcome, sent, waiting);
      else for (const check of waiting) check.done(outcome);
      end();
    });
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
  }

  #distribute(outcome: Outcome, sent: Check[], waiting: Set<Check>): void {
    const status = isReply(outcome) ? outcome.status : undefined;
    if (status === 400) this.#singlyUntil = performance.now() + SINGLY_MS;
    // A node hands back the checks that will wait, and those must not occupy the connections of the others.
    const lane: Lane = status === 200 ? "overflow" : "ordinary";
    for (const [index, check] of sent.entries()) {
      if (!waiting.has(check)) continue;
      const own = outcomeOf(outcome, index, sent.length);
      if (own === "resend") check.cancel = this.#node.send({ ...check.message, lane, isDetached: true }, check.done);
      else check.done(own);
    }
  }
}

/** A hasty check must not make the node give up on a patient one. */
function latestAnswerBy(checks: Set<Check>): number | undefined {
  let latest = 0;
  for (const { message } of checks) {
    if (message.answerBy === undefined) return undefined;
    latest = Math.max(latest, message.answerBy);
  }
  return latest;
}

/** A higher nonce than its own could get a check charged twice. A lower one can only get it refused. */
function lowestNonce(checks: Set<Check>): number | undefined {
  let lowest: number | undefined;
  for (const { message } of checks) {
    if (message.nonce !== undefined) lowest = Math.min(lowest ?? Infinity, message.nonce);
  }
  return lowest;
}

/** The outcome of one of the `count` checks in a combined request. `"resend"` means that nothing was charged. */
function outcomeOf(whole: Outcome, index: number, count: number): Outcome | "resend" {
  if (!isReply(whole) || whole.status >= 500) return whole;
  if (whole.status >= 300) return "resend";
  const responses = whole.body?.responses;
  const own = Array.isArray(responses) && responses.length === count ? asObject(responses[index]) : undefined;
  if (own?.resend === true) return "resend";
  if (typeof own?.status !== "number") return { ...whole, body: undefined };
  return { ...whole, status: own.status, headers: asObject(own.headers) ?? {}, body: asObject(own.body) };
}
