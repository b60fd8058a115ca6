// The state machine that decides when an outage is known. It has no clock, timer or I/O.
//
// All four client libraries have this machine. tests/clients/outage_states.json specifies it.

const PROBE_EVERY_MS = 250;
/** Longer than an election takes. */
const KNOWN_AFTER_MIN_MS = 3500;
/** A client with a long timeout wants to wait, so it knows of an outage only this long before the timeout. */
const KNOWN_BEFORE_TIMEOUT_MS = 1500;
/** A tick that is less late than this is usual for an idle client too. */
const LATENESS_MIN_MS = 50;
/** A tick that is later than this shows that the client was suspended or blocked, and has observed nothing. */
const LATENESS_MAX_MS = 2000;
/** How long probes continue without a call. */
const IDLE_MAX_MS = 60_000;

export type OutagePhase = "normal" | "suspicious" | "known" | "closed";
export type OutageEvent =
  | "call" // A call that fails open begins.
  | "failure" // Such a call got no decision, or found an overdue node.
  | "answer" // A call or a probe has shown that the cluster works.
  | "tick"
  | "timerLost" // No more ticks or probes can be expected.
  | "close";
/** `setTimer` asks for a tick at `tickAt`. */
export type OutageAction = "setTimer" | "probe" | "logBegan" | "logEnded";

export function knownAfterMs(timeoutMs: number): number {
  return Math.max(KNOWN_AFTER_MIN_MS, timeoutMs - KNOWN_BEFORE_TIMEOUT_MS);
}

export class OutageState {
  readonly #knownAfterMs: number;
  /** Whether the time by which ticks are late is left out of the age of a suspicion. */
  discountsLateness = false;
  phase: OutagePhase = "normal";
  /** When the suspicion began. */
  since = 0;
  calledAt = 0;
  /** Infinite without a timer. The timer outlives a suspicion until its next tick, so that short ones share it. */
  tickAt = Infinity;
  #hasWarned = false;

  constructor(timeoutMs: number) {
    this.#knownAfterMs = knownAfterMs(timeoutMs);
  }

  /** Whether calls that fail open are admitted without waiting. */
  admits(now: number): boolean {
    return this.phase === "known" && !this.#wasSuspended(now);
  }

  #wasSuspended(now: number): boolean {
    return now - this.tickAt > LATENESS_MAX_MS;
  }

  step(event: OutageEvent, now: number): OutageAction[] {
    if (this.phase === "closed") return [];
    switch (event) {
      case "call":
        this.calledAt = now;
        return [];
      case "failure":
        if (this.phase === "normal") this.#suspect(now);
        if (this.tickAt !== Infinity) return [];
        this.tickAt = now + PROBE_EVERY_MS;
        return ["setTimer"];
      case "answer":
        this.phase = "normal";
        if (!this.#hasWarned) return [];
        this.#hasWarned = false;
        return ["logEnded"];
      case "tick":
        return this.#tick(now);
      case "timerLost":
        return this.#stop("normal");
      case "close":
        return this.#stop("closed");
    }
  }

  #tick(now: number): OutageAction[] {
    if (this.phase === "normal" || now - this.calledAt >= IDLE_MAX_MS) return this.#stop("normal");
    const actions: OutageAction[] = ["setTimer"];
    if (now < this.tickAt) return actions;
    if (this.#wasSuspended(now)) this.#suspect(now);
    else if (this.discountsLateness && now - this.tickAt >= LATENESS_MIN_MS) {
      this.since += now - Math.max(this.tickAt, this.since);
    }
    const ageMs = now - this.since;
    this.tickAt = now + PROBE_EVERY_MS - (ageMs % PROBE_EVERY_MS);
    if (ageMs >= PROBE_EVERY_MS) actions.push("probe");
    if (ageMs >= this.#knownAfterMs) {
      this.phase = "known";
      if (!this.#hasWarned) actions.push("logBegan");
      this.#hasWarned = true;
    }
    return actions;
  }

  #suspect(now: number): void {
    this.since = now;
    this.phase = "suspicious";
  }

  #stop(phase: OutagePhase): OutageAction[] {
    this.phase = phase;
    this.tickAt = Infinity;
    this.#hasWarned = false;
    return [];
  }
}
