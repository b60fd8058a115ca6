import { codeOf, hasFailedOpen, isDeclined, isFull, isReply, type Outcome, reasonOf } from "./messages.js";
import type { Node } from "./node.js";

/** The cluster has denied the request, but another copy of it may still be charged. */
export const DENIAL_UNCONFIRMED = "denial_unconfirmed";
/** The codes which say that a request may have taken effect. */
const UNCERTAIN_CODES = new Set<string | undefined>([
  "deadline_exceeded",
  "outcome_unknown",
  "internal",
  DENIAL_UNCONFIRMED,
]);

/** What the failed attempts of one call add up to. */
export class Failures {
  /** Of the last attempt that says something. */
  reason: string | undefined;
  /** Holds for all attempts that may have arrived. */
  code: string | undefined;
  mayHaveHappened = false;
  /** A node has left the call to the others. */
  wasDeclined = false;
  /** By the latest reply. */
  isClusterFull = false;
  #mayHaveArrived = false;
  /** The nodes that failed before the call stopped waiting for them. */
  readonly #failedNodes: Node[] = [];

  add(node: Node, outcome: Outcome): void {
    const isInterrupted = !isReply(outcome) && outcome.kind === "interrupted";
    const mayHaveArrived = isReply(outcome) || outcome.mayHaveArrived;
    if (!isInterrupted && !this.hasFailed(node)) this.#failedNodes.push(node);
    // An attempt that was ended before it was sent would hide why the earlier ones failed.
    if (this.reason === undefined || mayHaveArrived || !isInterrupted) this.reason = describeFailure(node, outcome);
    if (!mayHaveArrived) return;
    const code = isReply(outcome) ? codeOf(outcome) : undefined;
    this.code = this.#mayHaveArrived ? commonCode(this.code, code) : code;
    this.#mayHaveArrived = true;
    this.isClusterFull = isReply(outcome) && isFull(outcome);
    if (isReply(outcome) && isDeclined(outcome)) this.wasDeclined = true;
    else if (!this.isClusterFull) this.mayHaveHappened = true;
  }

  hasFailed(node: Node): boolean {
    return this.#failedNodes.includes(node);
  }
}

export function describeFailure(node: Node, outcome: Outcome): string {
  if (!isReply(outcome)) return `${node.name}: ${outcome.reason}`;
  if (hasFailedOpen(outcome)) return `${node.name}: it got no decision from the cluster`;
  return `${node.name}: status ${outcome.status}: ${reasonOf(outcome)}`;
}

/** The code that holds for two attempts. Most codes promise that nothing was changed, but only for their own attempt. */
function commonCode(earlier: string | undefined, later: string | undefined): string | undefined {
  if (UNCERTAIN_CODES.has(later)) return later;
  return UNCERTAIN_CODES.has(earlier) || earlier === later ? earlier : undefined;
}
