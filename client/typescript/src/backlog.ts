// Repeats the settlements and refunds that no node has answered, so that an outage leaves no estimate charged.

import { backgroundTimer } from "./context.js";
import { UnavailableError } from "./errors.js";
import type { Warnings } from "./warnings.js";

const ENTRIES_MAX = 10_000;
const PAUSE_MS = 1000;
/** How long after its end a reservation can still be settled. */
const SETTLE_GRACE_MS = 60_000;

interface Entry {
  settle(): Promise<unknown>;
  until: number;
}

/** It sends one at a time, so a long outage causes little work. In the pause after a failure, the process can exit. */
export class Backlog {
  readonly #warnings: Warnings;
  /** The first is being sent, or waits for the end of a pause. */
  readonly #entries: Entry[] = [];

  constructor(warnings: Warnings) {
    this.#warnings = warnings;
  }

  /** Calls `settle` until a node answers, or a reservation with this `ttlMs` cannot be settled any more. */
  add(settle: () => Promise<unknown>, ttlMs: number): void {
    if (this.#entries.length >= ENTRIES_MAX) {
      this.#warnOfLoss("too many settlements are waiting for the nodes");
      return;
    }
    this.#entries.push({ settle, until: performance.now() + ttlMs + SETTLE_GRACE_MS });
    if (this.#entries.length === 1) this.#sendAfterPause();
  }

  #sendAfterPause(): void {
    backgroundTimer(() => void this.#send(), PAUSE_MS);
  }

  async #send(): Promise<void> {
    for (let entry = this.#entries[0]; entry; entry = this.#entries[0]) {
      try {
        if (performance.now() < entry.until) await entry.settle();
        else this.#warnOfLoss("no node has answered in time");
      } catch (error) {
        if (error instanceof UnavailableError) {
          // An entry that always fails must not block the others.
          this.#entries.shift();
          this.#entries.push(entry);
          this.#sendAfterPause();
          return;
        }
        this.#warnOfLoss(error);
      }
      this.#entries.shift();
    }
  }

  #warnOfLoss(cause: unknown): void {
    this.#warnings.warn("the client has given up on a settlement, so its estimate may stay charged", cause);
  }
}
