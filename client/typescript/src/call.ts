// One call: sends a message to one node after the other until one answers, for as long as that cannot charge twice.

import type { Credentials } from "./credentials.js";
import { DAY_MS } from "./encoding.js";
import { AbortError, UnavailableError } from "./errors.js";
import { DENIAL_UNCONFIRMED, describeFailure, Failures } from "./failures.js";
import type { Flood } from "./flood.js";
import { ID_KEPT_MS, idExpiry } from "./id-expiry.js";
import type { LeaderSearch } from "./leader.js";
import {
  codeOf,
  hasFailedOpen,
  isDeclined,
  isReply,
  type Message,
  type Outcome,
  type Reply,
  type Sender,
} from "./messages.js";
import type { Node } from "./node.js";
import type { Nodes } from "./nodes.js";
import { type CallNonce, type ClientNonce, nonceOfRefusal } from "./nonce.js";
import { type Outage, showsWorkingCluster } from "./outage.js";
import { LATE_MS, networkTimeout } from "./timeout.js";

/** The pause after all nodes have failed. It doubles with each round. */
const PAUSE_MIN_MS = 10;
const PAUSE_MAX_MS = 500;
/** A node needs this long to connect or answer before its silence counts against it. */
export const FAIR_TIME_MS = 100;
/**
 * The failure of a node that has answered without a decision counts as this much older. Such a node can still fail
 * open, so calls prefer it to dead ones, and try those once a second.
 */
const HEAD_START_MS = 1000;
/** Nodes remember an `id` for a minute, and would charge a later repetition again. */
const REPEAT_MAX_MS = 50_000;
/** A call that waits for quota leaves a silent node in time to ask another one within the minute of its nonce. */
const WAITING_ATTEMPT_MAX_MS = 45_000;
/** How long a node waits for a decision, unless the request asks for less. */
const NODE_TIMEOUT_MS = 3000;
/** The most that is left for the answer's way back. */
const RETURN_TRIP_MAX_MS = 50;

export interface CallSpec {
  /** `"upkeep"` ends or prolongs what an earlier call began. A `"poll"` waits for news. */
  purpose: "check" | "reserve" | "report" | "upkeep" | "poll" | "other";
  /** With `waitMs`, a function of the wait that is left, because a node that waited longer would count as failed. */
  message: Message | ((waitMs: number) => Message);
  /** The message has its effect once, however often it arrives. */
  isRepeatable: boolean;
  /** Only for a check with an id, a report, a reservation or its refund. Each round of a wait sets it anew. */
  nonce?: CallNonce | undefined;
  /** Called once an attempt has failed that may have taken effect, even if the call gets an answer later. */
  onUncertain?: () => void;
  /** Carries `Call.#mustNotFailOpen` from one round of a wait to the next. */
  mustNotFailOpen?: boolean;
  onMustNotFailOpen?: () => void;
  /** How long a node may hold its answer, in addition to the timeout. */
  waitMs?: number;
  /** How long the call sleeps before its wait and its timeout begin. */
  delayMs?: number;
  /** Only for a check, a reservation or a report. */
  domain?: string;
  /** The request is admitted if no node decides, so it does not wait during a known outage. */
  failsOpen?: boolean;
}

/** What all calls of a client share. */
export interface Cluster {
  readonly nodes: Nodes;
  readonly leaderSearch: LeaderSearch;
  readonly outage: Outage;
  /** Counts checks, reservations and reports. */
  readonly flood: Flood;
  readonly nonce: ClientNonce;
  readonly credentials: Credentials;
  readonly timeoutMs: number;
  readonly combine: boolean;
}

/** The call's own timeout ended before the nodes had a chance. Admitting it would let callers bypass their limits. */
export class TooHastyError extends UnavailableError {}

/**
 * The call must not fail open. Either the cluster has denied or refused one of its attempts, or it may have failed
 * because of this process, and admitting it would let a flood of requests lift their limit.
 */
export class CrowdedOutError extends UnavailableError {}

export class Call {
  readonly spec: CallSpec;
  readonly #cluster: Cluster;
  readonly #signal: AbortSignal | undefined;
  readonly #timeoutMs: number;
  readonly #startedAt: number;
  readonly #waitEnd: number;
  #deadline: number;
  readonly #failures = new Failures();
  /** The nodes that were asked since the last pause. */
  #tried: Node[] = [];
  #pauseMs = PAUSE_MIN_MS;
  /** The answer of a policy that failed open. The call returns it unless a decision follows. */
  #keptReply: Reply | undefined;
  /** The cluster has denied the call or refused its fixed nonce, so neither a policy nor the client may admit it. */
  #mustNotFailOpen: boolean;
  #hasTimedOut = false;
  /** An attempt has failed because of this process, not because of its node. */
  #wasCrowdedOut = false;
  /** When the current request began to wait for a connection, and when it got one. */
  #queuedAt = 0;
  #sentAt: number | undefined;
  /** When the current request's time runs out. */
  #requestEnd = 0;
  /** See `Message.answerBy`. Of the current request. */
  #answerBy: number | undefined;
  /** Counts from the first attempt that may take effect. Only a check or report that is repeatable has it. */
  #hasIdExpired: (() => boolean) | undefined;
  #hasReloadedCredentials = false;
  #isClosed = false;
  /** Ends the current attempt or pause. */
  #interrupt: (() => void) | undefined;

  constructor(cluster: Cluster, spec: CallSpec, timeoutMs: number, signal: AbortSignal | undefined) {
    const now = performance.now();
    this.spec = spec;
    this.#cluster = cluster;
    this.#signal = signal;
    this.#timeoutMs = timeoutMs;
    this.#startedAt = now + (spec.delayMs ?? 0);
    this.#waitEnd = this.#startedAt + (spec.waitMs ?? 0);
    this.#deadline = this.#waitEnd + timeoutMs;
    this.#mustNotFailOpen = spec.mustNotFailOpen ?? false;
    if (spec.failsOpen) cluster.outage.called(now);
  }

  /** Returns the first reply that is not a failure, or rejects with an `UnavailableError` or an `AbortError`. */
  async run(): Promise<Reply> {
    const { nodes, credentials } = this.#cluster;
    if (!credentials.areLoaded) await this.#loadCredentials();
    if (this.spec.delayMs) await this.#delay();
    for (;;) {
      if (this.#waitsForQuota) await this.#findLeader();
      this.#throwIfCancelled();
      const now = performance.now();
      if (now >= this.#deadline || !this.#mayContinue(now) || this.isReleased(now)) return this.#giveUp(now);
      credentials.poll(now);
      const node = nodes.next(this.#tried, now, this.#waitsForQuota);
      if (!node) {
        await this.#pause(now);
        continue;
      }
      const { authorization, tls } = credentials;
      let outcome = await this.#attempt(node, now);
      if (this.spec.nonce) outcome = await this.#resendWhileRefused(node, this.spec.nonce, outcome, now);
      if (isReply(outcome) && outcome.status === 401 && (await this.#hasNewCredentials(authorization, tls))) continue;
      if (showsWorkingCluster(outcome)) this.#cluster.outage.end();
      if (isReply(outcome) && this.#endsCall(outcome)) return this.#accept(node, outcome);
      if (this.spec.nonce?.isSpent || (isReply(outcome) && codeOf(outcome) === DENIAL_UNCONFIRMED)) {
        this.#forbidFailingOpen();
      }
      this.#wasCrowdedOut ||= this.#isCrowdedOut(node, outcome);
      this.#recordFailure(node, outcome, now);
      if (isReply(outcome) && hasFailedOpen(outcome) && !this.#wasCrowdedOut && !this.#mustNotFailOpen) {
        if (!this.#mayStillGetDecision()) return outcome;
        this.#keptReply = outcome;
      }
    }
  }

  /** Whether the call need not wait any more, because an outage is known. */
  isReleased(now: number): boolean {
    return this.spec.failsOpen === true && this.#cluster.outage.isKnown(this.#timeoutMs, now);
  }

  /** Ends the current attempt or pause, so that the call notices an aborted signal or an outage. */
  interrupt(): void {
    this.#interrupt?.();
  }

  close(): void {
    this.#isClosed = true;
    this.interrupt();
  }

  get #waitsForQuota(): boolean {
    return Boolean(this.spec.waitMs) && this.spec.purpose !== "poll";
  }

  get #isWaitingCheck(): boolean {
    return this.#waitsForQuota && this.spec.purpose === "check";
  }

  #endsCall(reply: Reply): boolean {
    // A response that only resembles a decision, such as the 429 of a proxy, would be left to `onUnavailable`.
    const resemblesDecision = (reply.status === 200 || reply.status === 429) && !Array.isArray(reply.body?.limits);
    if (this.#mustNotFailOpen && resemblesDecision) return false;
    return isAnswer(reply) || this.#refusesWait(reply);
  }

  #forbidFailingOpen(): void {
    this.#mustNotFailOpen = true;
    this.#keptReply = undefined;
    this.spec.onMustNotFailOpen?.();
  }

  /** The cluster decides other checks, so failing open would lift the limit for a whole upgrade. */
  #refusesWait(reply: Reply): boolean {
    return this.#isWaitingCheck && codeOf(reply) === "older_members";
  }

  /** An outage does not end it: the nodes have said that the call must wait. */
  async #delay(): Promise<void> {
    while (performance.now() < this.#startedAt) {
      this.#throwIfCancelled();
      await this.#sleep(Math.min(this.#startedAt - performance.now(), DAY_MS));
    }
  }

  /** It takes its time from the wait, so that the nodes keep all of theirs for the decision. */
  async #findLeader(): Promise<void> {
    this.#throwIfCancelled();
    const now = performance.now();
    const patienceMs = Math.min(this.#waitLeftMs(now), this.#timeoutMs / 4);
    if (patienceMs === 0 || this.isReleased(now)) return;
    const search = this.#cluster.leaderSearch.runIfDue(this.spec.domain ?? "default", now);
    if (search) await this.#sleep(patienceMs, search);
  }

  #throwIfCancelled(): void {
    const { mayHaveHappened } = this.#failures;
    if (this.#signal?.aborted) throw new AbortError(this.#signal.reason, mayHaveHappened);
    if (this.#isClosed) throw new AbortError("the client is closed", mayHaveHappened, true);
  }

  /** Whether another attempt is safe, and has a chance of a better answer. */
  #mayContinue(now: number): boolean {
    const { mayHaveHappened, wasDeclined, isClusterFull } = this.#failures;
    if (this.spec.nonce?.isSpent || (mayHaveHappened && this.#hasIdExpired?.())) return false;
    if (this.spec.isRepeatable) return !(isClusterFull && this.spec.failsOpen);
    if (mayHaveHappened || isClusterFull) return false;
    return !wasDeclined || this.#cluster.nodes.all.some((node) => node.isHealthy(now));
  }

  #giveUp(now: number): Reply {
    if (this.#keptReply) return this.#keptReply;
    const { nodes, outage, flood } = this.#cluster;
    const { reason, mayHaveHappened, code, isClusterFull } = this.#failures;
    if (this.spec.nonce?.isSpent) {
      throw new CrowdedOutError("it was delayed for so long that it could be charged twice", mayHaveHappened, code);
    }
    if (this.#mustNotFailOpen) {
      const text = `the cluster has denied an attempt, so the call does not fail open: ${reason ?? "nothing was sent"}`;
      throw new CrowdedOutError(text, mayHaveHappened, code);
    }
    if (this.isReleased(now)) {
      throw new UnavailableError(`the cluster has an outage: ${reason ?? outage.reason}`, mayHaveHappened, code);
    }
    const hasWaited = this.#hasFairTime() || nodes.all.every((node) => this.#failures.hasFailed(node));
    if (this.spec.failsOpen && !hasWaited) {
      const advice = `use at least ${FAIR_TIME_MS}, or set it on the client`;
      throw new TooHastyError(
        `a timeoutMs of ${this.#timeoutMs} is too short to fail open; ${advice}`,
        mayHaveHappened,
        code,
      );
    }
    // Only a suspension lets the id expire before the timers say so, and the nodes are not to blame for that.
    if (this.#hasIdExpired?.() && now < this.#startedAt + ID_KEPT_MS) {
      const text = "this machine was suspended for so long that a repetition could be charged twice";
      throw new CrowdedOutError(text, mayHaveHappened, code);
    }
    // A flood can cause any failure but a full cluster, so only a known outage admits its calls.
    if (this.#wasCrowdedOut || (this.spec.failsOpen && !isClusterFull && flood.hasAffected(this.#startedAt))) {
      const text = `this process is too busy to tell whether the cluster is unavailable: ${reason ?? "nothing was sent"}`;
      throw new CrowdedOutError(text, mayHaveHappened, code);
    }
    throw new UnavailableError(reason ?? "the timeout is too short", mayHaveHappened, code);
  }

  /**
   * The client's timeout is the service's choice. That of a call may be what the service's own caller has left. A wait
   * for quota does not count, because the node's denial comes only after it.
   */
  #hasFairTime(): boolean {
    return this.#timeoutMs >= Math.min(FAIR_TIME_MS, this.#cluster.timeoutMs);
  }

  #waitLeftMs(now: number): number {
    return Math.max(Math.ceil(this.#waitEnd - now), 0);
  }

  /** How long the next attempt may take. A message that can be repeated leaves half of its time for the next node. */
  #attemptMs(now: number): number {
    const leftMs = this.#deadline - now;
    if (!this.spec.isRepeatable) return leftMs;
    const waitMs = this.#waitLeftMs(now);
    const attemptMs = Math.min(waitMs + Math.max((leftMs - waitMs) / 2, FAIR_TIME_MS), leftMs);
    return this.#waitsForQuota ? Math.min(attemptMs, WAITING_ATTEMPT_MAX_MS) : attemptMs;
  }

  /** Only a node knows whether the policies fail open, so it must answer before the attempt gives up. */
  #answerDeadline(leftMs: number, now: number): number | undefined {
    if (this.spec.purpose !== "check" || !this.#hasFairTime()) return undefined;
    // The node adds the wait itself.
    const attemptMs = leftMs - this.#waitLeftMs(now);
    const answerMs = attemptMs - Math.min(RETURN_TRIP_MAX_MS, attemptMs / 10);
    return answerMs < NODE_TIMEOUT_MS ? now + answerMs : undefined;
  }

  #attempt(node: Node, now: number): Promise<Outcome> {
    const { spec } = this;
    if (spec.failsOpen) {
      const overdue = this.#cluster.nodes.all.find((each) => each.isOverdue(now));
      if (overdue) this.#suspect(`${overdue.name}: it does not respond`, now);
    }
    spec.nonce?.take(this.#cluster.nonce.fresh(now), this.#failures.mayHaveHappened);
    return this.#request(node, this.#attemptMs(now), now);
  }

  /**
   * A refusal has changed nothing and is not the node's fault, so the attempt gets its time anew. The rest of it may be
   * less than a round trip, and a check that the cluster denies would then fail open.
   */
  async #resendWhileRefused(node: Node, nonce: CallNonce, first: Outcome, startedAt: number): Promise<Outcome> {
    const besidesWaitMs = this.#attemptMs(startedAt) - this.#waitLeftMs(startedAt);
    let outcome = first;
    for (;;) {
      this.#cluster.nonce.learn(outcome);
      const clusterTime = nonceOfRefusal(outcome);
      if (clusterTime === undefined) return outcome;
      nonce.refused(clusterTime, this.#failures.mayHaveHappened);
      this.#throwIfCancelled();
      const now = performance.now();
      // Only a blocked event loop reads a refusal this late, and the node would have decided in time.
      this.#wasCrowdedOut ||= now - this.#requestEnd >= LATE_MS;
      const end = Math.min(this.#deadline, now + this.#waitLeftMs(now) + besidesWaitMs);
      if (nonce.isSpent || now >= end) {
        return { kind: "stale", reason: "no time was left to send the request again", mayHaveArrived: false };
      }
      outcome = await this.#request(node, end - now, now);
    }
  }

  #request(node: Node, leftMs: number, now: number): Promise<Outcome> {
    const { spec } = this;
    const message = typeof spec.message === "function" ? spec.message(this.#waitLeftMs(now)) : spec.message;
    const isRetry = spec.nonce?.isRetry(this.#failures.mayHaveHappened);
    // A combined request is answered as late as its most patient check allows, which may be why this one timed out.
    const isAlone = this.#hasTimedOut || isRetry || spec.waitMs;
    const isCombined = spec.purpose === "check" && this.#cluster.combine && !isAlone;
    const sender = isCombined ? node.combiner : node;
    const answerBy = this.#answerDeadline(leftMs, now);
    this.#answerBy = answerBy;
    this.#requestEnd = now + leftMs;
    this.#queuedAt = now;
    this.#sentAt = undefined;
    const body = () => {
      this.#sentAt = performance.now();
      return message.body();
    };
    const hasShortLivedId = spec.isRepeatable && (spec.purpose === "check" || spec.purpose === "report");
    if (hasShortLivedId && !this.#failures.mayHaveHappened) this.#hasIdExpired = idExpiry(now);
    const nonce = spec.nonce?.value;
    const isTooLate = this.#hasIdExpired;
    return this.#send(sender, { ...message, body, answerBy, nonce, isRetry, isTooLate }, leftMs, now);
  }

  #send(sender: Sender, message: Message, leftMs: number, now: number): Promise<Outcome> {
    return new Promise((resolve) => {
      const done = (outcome: Outcome) => {
        cancelTimeout();
        this.#interrupt = undefined;
        resolve(outcome);
      };
      const cancel = sender.send(message, done);
      const interrupt = () => {
        const reason = `no response within ${Math.round(performance.now() - now)} ms`;
        done({ kind: "interrupted", reason, mayHaveArrived: cancel() });
      };
      const cancelTimeout = networkTimeout(interrupt, timerMs(leftMs));
      this.#interrupt = interrupt;
    });
  }

  #accept(node: Node, reply: Reply): Reply {
    const { nodes, outage } = this.#cluster;
    nodes.answered(node, reply.role);
    const isDecision = reply.status === 200 || reply.status === 429;
    if (!isDecision) return this.#keptReply ?? reply;
    node.decidedAt = performance.now();
    if (this.spec.domain !== undefined) outage.decided(this.spec.domain);
    return reply;
  }

  /**
   * Whether an attempt has timed out during a flood, or in the client's queue while its node decided others or the event
   * loop was blocked, or was too late to be sent.
   */
  #isCrowdedOut(node: Node, outcome: Outcome): boolean {
    const now = performance.now();
    const isDeciding = node.decidedAt > this.#startedAt;
    if (!isReply(outcome) && outcome.kind === "crowded") return isDeciding;
    if (!isReply(outcome) && outcome.kind === "late") return true;
    const end = this.#requestEnd;
    const hasTimedOut = isReply(outcome)
      ? now >= (this.#answerBy ?? end)
      : outcome.kind === "interrupted" && now >= end;
    const wasQueued = (this.#sentAt ?? now) - this.#queuedAt >= Math.min(FAIR_TIME_MS, this.#timeoutMs / 4);
    const wasStuck = wasQueued && (isDeciding || now - end >= LATE_MS);
    return hasTimedOut && (wasStuck || this.#cluster.flood.hasAffected(this.#startedAt));
  }

  #recordFailure(node: Node, outcome: Outcome, startedAt: number): void {
    const now = performance.now();
    const waitMs = this.#waitLeftMs(startedAt);
    this.#tried.push(node);
    this.#failures.add(node, outcome);
    if (this.#failures.mayHaveHappened) this.spec.onUncertain?.();
    if (this.#isClosed || (!isReply(outcome) && (outcome.kind === "late" || outcome.kind === "stale"))) return;
    const isInterrupted = !isReply(outcome) && outcome.kind === "interrupted";
    this.#hasTimedOut ||= isInterrupted;
    // A late abort counts as a failure, so that impatient callers leave a frozen node before it is overdue.
    const isHasty = this.#signal?.aborted ? now - startedAt < waitMs + FAIR_TIME_MS : !this.#hasFairTime();
    const headStartMs = isReply(outcome) && !isDeclined(outcome) ? HEAD_START_MS : 0;
    if (!(isInterrupted && isHasty)) this.#cluster.nodes.failed(node, now, headStartMs);
    if (this.spec.failsOpen && !showsWorkingCluster(outcome)) this.#suspect(describeFailure(node, outcome), now);
    if (this.#failures.mayHaveHappened) this.#deadline = Math.min(this.#deadline, startedAt + waitMs + REPEAT_MAX_MS);
  }

  #suspect(reason: string, now: number): void {
    this.#cluster.outage.suspect(this.spec.domain ?? "default", reason, now);
  }

  /** After a policy has failed open: this node may be cut off from the others, or an election needed more time. */
  #mayStillGetDecision(): boolean {
    if (!this.spec.isRepeatable) return false;
    const now = performance.now();
    const hasUsedItsTime = this.#answerBy !== undefined && now >= this.#answerBy;
    return hasUsedItsTime || this.#cluster.nodes.all.some((node) => node.isHealthy(now));
  }

  async #loadCredentials(): Promise<void> {
    const { credentials } = this.#cluster;
    this.#throwIfCancelled();
    await this.#sleep(this.#timeoutMs, credentials.reload());
    this.#throwIfCancelled();
    if (!credentials.areLoaded) throw credentials.loadError();
  }

  /** After a 401, which has charged nothing: whether to repeat the message, once, with other credentials than these. */
  async #hasNewCredentials(authorization: Credentials["authorization"], tls: Credentials["tls"]): Promise<boolean> {
    if (this.#hasReloadedCredentials) return false;
    this.#hasReloadedCredentials = true;
    const { credentials } = this.#cluster;
    const haveChanged = () => credentials.authorization !== authorization || credentials.tls !== tls;
    if (!haveChanged()) await this.#sleep(this.#deadline - performance.now(), credentials.reload());
    return haveChanged() && performance.now() < this.#deadline;
  }

  #pause(now: number): Promise<void> {
    const ms = Math.min(this.#pauseMs, this.#deadline - now);
    this.#pauseMs = Math.min(this.#pauseMs * 2, PAUSE_MAX_MS);
    this.#tried = [];
    return this.#sleep(ms);
  }

  /** Waits for `ms`, unless `event` or an interruption comes first. */
  #sleep(ms: number, event?: Promise<void>): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer);
        resolve();
      };
      const timer = setTimeout(wake, timerMs(ms));
      this.#interrupt = wake;
      void event?.then(wake);
    });
  }
}

/** A timer can fire up to 1 ms early, which would leave time for an attempt that cannot succeed. */
function timerMs(ms: number): number {
  return Math.max(Math.ceil(ms), 0) + 1;
}

/** Whether every node would reply in this way. A 507 means that a share of the cluster's memory is full. */
function isAnswer(reply: Reply): boolean {
  if (reply.status < 300) return reply.body !== undefined && !hasFailedOpen(reply);
  return reply.status < 500 || reply.status === 507;
}
