// A nonce is a cluster time that a node gave out. Nodes decide an unknown id only within a minute of its request's
// nonce, and keep the id at least that long. So a copy that arrives late is refused instead of being charged again.

import { codeOf, isReply, type Outcome } from "./messages.js";

/** Asks for a refusal, which brings a nonce. */
const NONE = 0;
/** An older nonce would leave too little of its minute for a wait and a second node. */
const FRESH_MS = 10_000;

/** The one nonce that a client remembers. */
export class ClientNonce {
  #value = NONE;
  #gotAt = -Infinity;

  fresh(now: number): number {
    return now - this.#gotAt < FRESH_MS ? this.#value : NONE;
  }

  /** A header may come from a node that is behind. A refusal has the cluster's time, even if that has stepped back. */
  learn(outcome: Outcome): void {
    if (!isReply(outcome)) return;
    const inHeader = /^\d+$/.test(String(outcome.nonce)) ? Number(outcome.nonce) : NONE;
    const value = nonceOfRefusal(outcome) ?? (inHeader > this.#value ? asNonce(inHeader) : undefined);
    if (value === undefined) return;
    this.#value = value;
    this.#gotAt = performance.now();
  }
}

/** The nonce that a call sends. `mayHaveHappened` says whether one of its earlier attempts may have taken effect. */
export class CallNonce {
  value = NONE;
  /** A refusal has ended the call. */
  isSpent = false;
  #isForRefund = false;

  /** Before each attempt. */
  take(fresh: number, mayHaveHappened: boolean): void {
    if (!this.#isFixed(mayHaveHappened)) this.value = fresh;
  }

  refused(clusterTime: number, mayHaveHappened: boolean): void {
    if (this.#isFixed(mayHaveHappened)) this.isSpent = true;
    else this.value = clusterTime;
  }

  /** Whether a node that denies the request must withdraw it, so that no earlier attempt is charged later. */
  isRetry(mayHaveHappened: boolean): boolean {
    return this.#isFixed(mayHaveHappened) && this.value !== NONE;
  }

  /** A refund only looks for what its call has reserved, so it never takes another nonce. */
  forRefund(): CallNonce {
    const nonce = new CallNonce();
    nonce.value = this.value;
    nonce.#isForRefund = true;
    return nonce;
  }

  /** With a later nonce, a node could charge the request again after it has forgotten the id. */
  #isFixed(mayHaveHappened: boolean): boolean {
    return this.#isForRefund || (mayHaveHappened && this.value !== NONE);
  }
}

/** The cluster's time, if a node has refused the request's nonce. Nothing was changed then. */
export function nonceOfRefusal(outcome: Outcome): number | undefined {
  const isRefusal = isReply(outcome) && outcome.status === 409 && codeOf(outcome) === "stale_nonce";
  return isRefusal ? asNonce(outcome.body?.nonce) : undefined;
}

function asNonce(value: unknown): number | undefined {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0 ? value : undefined;
}
