// A reservation as the nodes have it: renewing and settling it.

import type { Backlog } from "./backlog.js";
import type { Caller } from "./caller.js";
import { backgroundTimer } from "./context.js";
import { duration } from "./encoding.js";
import { RefusedError, UnavailableError } from "./errors.js";
import { post, type Reply, read } from "./messages.js";
import type { CallOptions, Usage } from "./options.js";
import type { Hold, Settled, Settlement } from "./reservation.js";
import type { Warnings } from "./warnings.js";

const RENEW_EVERY_MIN_MS = 200;
const RENEW_TIMEOUT_MIN_MS = 333;
const RENEW_TIMEOUT_MAX_MS = 5000;

interface HoldBody {
  id: string;
  expiresInSeconds: number;
}

export class RemoteHold implements Hold {
  readonly #caller: Caller;
  readonly #backlog: Backlog;
  readonly #warnings: Warnings;
  readonly #ttlMs: number;
  readonly #path: string;
  /** On the clock of `performance.now()`. */
  #expiresAt: number;
  /** Weak, so that a forgotten reservation expires. Undefined unless the hold is being renewed. */
  #owner: WeakRef<object> | undefined;
  #timer: NodeJS.Timeout | undefined;

  /** `reply` has admitted the reservation. */
  constructor(caller: Caller, backlog: Backlog, warnings: Warnings, ttlMs: number, reply: Reply) {
    const { id, expiresInSeconds } = read(reply, ({ hold }: { hold: HoldBody }) => ({
      id: hold.id,
      expiresInSeconds: hold.expiresInSeconds,
    }));
    this.#caller = caller;
    this.#backlog = backlog;
    this.#warnings = warnings;
    this.#ttlMs = ttlMs;
    this.#path = `/v1/holds/${encodeURIComponent(id)}`;
    this.#expiresAt = expiry(reply, expiresInSeconds);
  }

  /** Renews the hold until it is settled, or until `owner` is garbage collected. */
  renewFor(owner: object): void {
    this.#owner = new WeakRef(owner);
    this.#scheduleRenewal();
  }

  async settle(usage: Usage, options: CallOptions, { isDetached = false } = {}): Promise<Settlement> {
    this.#owner = undefined;
    clearTimeout(this.#timer);
    const message = { ...post(`${this.#path}/settle`, usage, "upkeep"), isDetached };
    const reply = await this.#caller.call({ purpose: "upkeep", message, isRepeatable: true }, options);
    return read(reply, (body: Settled) => ({ costs: {}, unusedCosts: [], ...body }));
  }

  settleInBackground(usage: Usage): void {
    this.#backlog.add(() => this.settle(usage, {}, { isDetached: true }), this.#ttlMs);
  }

  #scheduleRenewal(): void {
    const delayMs = Math.max((this.#expiresAt - performance.now()) / 3, RENEW_EVERY_MIN_MS);
    this.#timer = backgroundTimer(() => void this.#renew(), delayMs);
  }

  async #renew(): Promise<void> {
    if (!this.#owner?.deref()) {
      this.#warnings.warn(
        "a reservation was never settled, and stays charged in full",
        "use `await using` or settle()",
      );
      return;
    }
    const message = { ...post(`${this.#path}/renew`, { ttl: duration(this.#ttlMs) }, "upkeep"), isDetached: true };
    // A node that hangs must leave time for another one before the reservation expires.
    const halfLeftMs = (this.#expiresAt - performance.now()) / 2;
    const timeoutMs = Math.ceil(Math.min(Math.max(halfLeftMs, RENEW_TIMEOUT_MIN_MS), RENEW_TIMEOUT_MAX_MS));
    try {
      const reply = await this.#caller.call({ purpose: "upkeep", message, isRepeatable: true }, { timeoutMs });
      this.#expiresAt = read(reply, (hold: HoldBody) => expiry(reply, hold.expiresInSeconds));
    } catch (error) {
      if (error instanceof RefusedError && this.#owner) this.#warnings.warn("a reservation was not renewed", error);
      if (!(error instanceof UnavailableError)) return;
    }
    if (this.#owner) this.#scheduleRenewal();
  }
}

/** A policy can grant less than `ttlMs`. */
function expiry({ sentAt }: Reply, expiresInSeconds: number): number {
  return sentAt + expiresInSeconds * 1000;
}
