// Finds out that the cluster is down, and that it is back, so that calls which fail open need not wait for it.
//
// A call without a decision raises a suspicion. Probes then ask the nodes in turn, and any decision ends the suspicion.
// If it lasts longer than an election, the outage is known.

import { randomUUID } from "node:crypto";
import { backgroundTimer } from "./context.js";
import type { Credentials } from "./credentials.js";
import { CHECK_PATH, codeOf, hasFailedOpen, isFull, isReply, type Outcome, post } from "./messages.js";
import type { Nodes } from "./nodes.js";
import type { Warnings } from "./warnings.js";

const PROBE_EVERY_MS = 250;
/** Longer than a node waits for a leader. */
const KNOWN_AFTER_MIN_MS = 3500;
/** With a long timeout, the service has asked to wait longer. The outage is known this much earlier than that. */
const TIMEOUT_MARGIN_MS = 1500;
/** If the timer is this late, the process was paused or its event loop blocked, which says nothing about the nodes. */
const TIMER_LATE_MAX_MS = 2000;
/** After this long without a call, the program may be about to exit. */
const QUIET_MS = 1000;
const FORGET_AFTER_MS = 60_000;

export interface OutageSettings {
  nodes: Nodes;
  credentials: Credentials;
  warnings: Warnings;
  /** That of the client. */
  timeoutMs: number;
  /** Called several times a second while an outage is known. */
  onKnown(now: number): void;
}

interface Suspicion {
  since: number;
  /** Of the call that raised it. */
  domain: string;
  isKnown: boolean;
}

export class Outage {
  /** Why the last attempt got no decision. */
  reason = "";
  readonly #settings: OutageSettings;
  readonly #probeId = randomUUID();
  #suspicion: Suspicion | undefined;
  /** The start of an outage was logged, and its end was not. */
  #isLogged = false;
  /** The token is known to be good for it. */
  #decidedDomain: string | undefined;
  #calledAt = 0;
  /** Runs until it finds no suspicion, so that a short suspicion costs no timer of its own. */
  #timer: NodeJS.Timeout | undefined;
  #timerDueAt = 0;
  #turn = 0;
  #isClosed = false;

  constructor(settings: OutageSettings) {
    this.#settings = settings;
  }

  /** Records that a call which fails open has started. */
  called(now: number): void {
    this.#calledAt = now;
  }

  /** Whether a call with this timeout is admitted without waiting for the nodes. */
  isKnown(timeoutMs: number, now: number): boolean {
    const suspicion = this.#suspicion;
    if (!suspicion?.isKnown || this.#isTimerLate(now)) return false;
    return now - suspicion.since >= knownAfterMs(timeoutMs);
  }

  /** Records that a call which fails open has got no decision, or has found an overdue node. */
  suspect(domain: string, reason: string, now: number): void {
    if (this.#isClosed) return;
    this.reason = reason;
    this.#suspicion ??= { since: now, domain, isKnown: false };
    if (!this.#timer) this.#schedule(this.#suspicion, now);
  }

  /** Records a real decision. */
  decided(domain: string): void {
    this.#decidedDomain = domain;
    this.end();
  }

  end(): void {
    this.#suspicion = undefined;
    if (!this.#isLogged) return;
    this.#isLogged = false;
    this.#settings.warnings.log("info", "the outage has ended, and requests are sent to the cluster again");
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.#forget();
  }

  #forget(): void {
    this.#suspicion = undefined;
    this.#isLogged = false;
  }

  #isTimerLate(now: number): boolean {
    return now - this.#timerDueAt > TIMER_LATE_MAX_MS;
  }

  #schedule({ since }: Suspicion, now: number): void {
    const delayMs = PROBE_EVERY_MS - ((now - since) % PROBE_EVERY_MS);
    this.#timerDueAt = now + delayMs;
    // A timer can fire up to 1 ms early.
    this.#timer = backgroundTimer(() => this.#tick(), Math.ceil(delayMs) + 1);
  }

  #tick(): void {
    const now = performance.now();
    this.#timer = undefined;
    if (now - this.#calledAt >= FORGET_AFTER_MS) this.#forget();
    const suspicion = this.#suspicion;
    if (!suspicion) return;
    if (this.#isTimerLate(now)) {
      suspicion.since = now;
      suspicion.isKnown = false;
    }
    this.#schedule(suspicion, now);
    const ageMs = now - suspicion.since;
    if (ageMs >= PROBE_EVERY_MS) this.#probe(this.#decidedDomain ?? suspicion.domain, now);
    if (ageMs >= knownAfterMs(this.#settings.timeoutMs)) this.#confirm(suspicion, now);
  }

  #confirm(suspicion: Suspicion, now: number): void {
    suspicion.isKnown = true;
    this.#settings.onKnown(now);
    if (this.#isLogged) return;
    this.#isLogged = true;
    const effect = "requests are admitted immediately and without a decision until it is back";
    this.#settings.warnings.log(
      "warn",
      `the cluster has an outage; ${effect}: ${this.reason} (domain ${suspicion.domain})`,
    );
  }

  #probe(domain: string, now: number): void {
    const { nodes, credentials } = this.#settings;
    // Node.js does not exit while a socket is connecting, even an unreferenced one, so these must leave gaps.
    if (now - this.#calledAt >= QUIET_MS && nodes.all.some((node) => node.isConnectingInBackground)) return;
    nodes.resolveSoon(now);
    credentials.poll(now);
    // Nodes before 0.5 ignore the header, and decide this body, which charges nothing.
    const body = { domain, descriptors: [[{ key: "quorate-probe", value: "1" }]], hits: 0, id: this.#probeId };
    const message = { ...post(CHECK_PATH, body), headers: { "quorate-probe": "true" } };
    nodes.all[this.#turn++ % nodes.all.length]?.sendInBackground(message, (outcome) => {
      if (isAnswerToProbe(outcome) || showsWorkingCluster(outcome)) this.end();
    });
  }
}

function knownAfterMs(timeoutMs: number): number {
  return Math.max(KNOWN_AFTER_MIN_MS, timeoutMs - TIMEOUT_MARGIN_MS);
}

/** A refusal counts too: a wrong token must give errors, and not pass for an outage. */
function isAnswerToProbe(outcome: Outcome): boolean {
  return isReply(outcome) && outcome.status < 500 && outcome.status !== 408 && !hasFailedOpen(outcome);
}

/** A cluster that sends these codes still denies other requests. */
export function showsWorkingCluster(outcome: Outcome): boolean {
  return isReply(outcome) && (isFull(outcome) || codeOf(outcome) === "older_members");
}
