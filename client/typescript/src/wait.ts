// Splits a wait for quota into rounds, because a node waits for at most a minute.

import type { CallSpec } from "./call.js";
import type { Caller } from "./caller.js";
import { readDecision } from "./decision.js";
import { duration } from "./encoding.js";
import { type Message, post, type Reply } from "./messages.js";
import type { CallOptions } from "./options.js";

/** What is sent when a wait has run out. A request without a wait could start a block, and would pass those that wait. */
const WAIT_MIN_MS = 1;
/** Leaves time to ask a second node within the minute of the id and the nonce. It must exceed `QUEUE_EARLY_MS`. */
const ROUND_MAX_MS = 40_000;
/** Keeps a denial that comes immediately from causing a busy loop. */
const ROUND_MIN_MS = 1000;
/** How long before its quota returns a call joins the queue of a node. */
const QUEUE_EARLY_MS = 30_000;
/**
 * Clusters below feature level 6 withdraw nothing, so an attempt without an answer may be charged after a denial. The
 * next round must come while the nodes still know its id.
 */
const UNCERTAIN_PAUSE_MAX_MS = 30_000;

/** Returns the message for each wait that is left. */
export function waitingMessage(path: string, body: object): (leftMs: number) => Message {
  const message = (leftMs: number) => {
    const waitMs = Math.min(Math.max(leftMs, WAIT_MIN_MS), ROUND_MAX_MS);
    return post(path, { ...body, wait: duration(waitMs) }, leftMs > 0 ? "waiting" : "ordinary");
  };
  // This throws if the body is too long, which must not depend on whether an outage is known.
  message(0);
  return message;
}

/** Like `Caller.call`, for any `waitMs`. */
export async function callInRounds(caller: Caller, spec: CallSpec, options: CallOptions): Promise<Reply> {
  let leftMs = spec.waitMs ?? 0;
  let delayMs = 0;
  let pauseMaxMs = Infinity;
  const onUncertain = () => {
    pauseMaxMs = UNCERTAIN_PAUSE_MAX_MS;
  };
  let mustNotFailOpen = false;
  const onMustNotFailOpen = () => {
    mustNotFailOpen = true;
  };
  for (;;) {
    const startsAt = performance.now() + delayMs;
    const waitMs = Math.min(leftMs, ROUND_MAX_MS);
    const round = { ...spec, waitMs, delayMs, onUncertain, mustNotFailOpen, onMustNotFailOpen };
    const reply = await caller.call(round, options);
    if (reply.status !== 429 || leftMs <= ROUND_MAX_MS) return reply;
    const { retryAfterMs } = readDecision(reply, 0);
    const elapsedMs = performance.now() - startsAt;
    if (retryAfterMs === undefined || retryAfterMs > leftMs - elapsedMs) return reply;
    delayMs = Math.min(Math.max(retryAfterMs - QUEUE_EARLY_MS, ROUND_MIN_MS - elapsedMs, 0), pauseMaxMs);
    leftMs = Math.max(leftMs - elapsedMs - delayMs, WAIT_MIN_MS);
  }
}
