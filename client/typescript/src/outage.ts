// Finds out that the cluster is down, and that it is back, so that calls which fail open need not wait for it.
// It gives an `OutageState` its clock, timer and probes.

import { randomUUID } from "node:crypto";
import { backgroundTimer } from "./context.js";
import type { Credentials } from "./credentials.js";
import { CHECK_PATH, codeOf, hasFailedOpen, isFull, isReply, type Outcome, post } from "./messages.js";
import type { Nodes } from "./nodes.js";
import { knownAfterMs, type OutageEvent, OutageState } from "./outage-state.js";
import type { Warnings } from "./warnings.js";

/** After this long without a call, the program may be about to exit. */
const QUIET_MS = 1000;

export interface OutageSettings {
  nodes: Nodes;
  credentials: Credentials;
  warnings: Warnings;
  /** That of the client. */
  timeoutMs: number;
  /** Called several times a second while an outage is known. */
  onKnown(now: number): void;
}

export class Outage {
  /** Why the last attempt got no decision. */
  reason = "";
  readonly #settings: OutageSettings;
  readonly #probeId = randomUUID();
  readonly #state: OutageState;
  /** Of the call that raised the suspicion. */
  #domain = "";
  /** The token is known to be good for it. */
  #decidedDomain: string | undefined;
  #timer: NodeJS.Timeout | undefined;
  #turn = 0;

  constructor(settings: OutageSettings) {
    this.#settings = settings;
    this.#state = new OutageState(settings.timeoutMs);
  }

  /** Records that a call which fails open has started. */
  called(now: number): void {
    this.#handle("call", now);
  }

  /** Whether a call with this timeout is admitted without waiting for the nodes. */
  isKnown(timeoutMs: number, now: number): boolean {
    return this.#state.admits(now) && now - this.#state.since >= knownAfterMs(timeoutMs);
  }

  /** Records that a call which fails open has got no decision, or has found an overdue node. */
  suspect(domain: string, reason: string, now: number): void {
    this.reason = reason;
    if (this.#state.phase === "normal") {
      this.#domain = domain;
      // The call may have waited for quota for so long that the client would count as idle.
      this.called(now);
    }
    this.#handle("failure", now);
  }

  /** Records a real decision. */
  decided(domain: string): void {
    this.#decidedDomain = domain;
    this.end();
  }

  end(): void {
    if (this.#state.phase !== "normal") this.#handle("answer");
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#handle("close");
  }

  #handle(event: OutageEvent, now: number = performance.now()): void {
    const { warnings } = this.#settings;
    const actions = this.#state.step(event, now);
    if (actions.includes("setTimer")) {
      // A timer can fire up to 1 ms early.
      this.#timer = backgroundTimer(() => this.#handle("tick"), Math.ceil(this.#state.tickAt - now) + 1);
    }
    if (actions.includes("probe")) this.#probe(this.#decidedDomain ?? this.#domain, now);
    if (event === "tick" && this.#state.admits(now)) this.#settings.onKnown(now);
    if (actions.includes("logBegan")) {
      const effect = "requests are admitted immediately and without a decision until it is back";
      warnings.log("warn", `the cluster has an outage; ${effect}: ${this.reason} (domain ${this.#domain})`);
    }
    if (actions.includes("logEnded")) {
      warnings.log("info", "the outage has ended, and requests are sent to the cluster again");
    }
  }

  #probe(domain: string, now: number): void {
    const { nodes, credentials } = this.#settings;
    // Node.js does not exit while a socket is connecting, even an unreferenced one, so these must leave gaps.
    if (now - this.#state.calledAt >= QUIET_MS && nodes.all.some((node) => node.isConnectingInBackground)) return;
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

/** A refusal counts too: a wrong token must give errors, and not pass for an outage. */
function isAnswerToProbe(outcome: Outcome): boolean {
  return isReply(outcome) && outcome.status < 500 && outcome.status !== 408 && !hasFailedOpen(outcome);
}

/** A cluster that sends these codes still denies other requests. */
export function showsWorkingCluster(outcome: Outcome): boolean {
  return isReply(outcome) && (isFull(outcome) || codeOf(outcome) === "older_members");
}
