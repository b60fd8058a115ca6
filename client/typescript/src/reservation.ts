import type { Caller } from "./caller.js";
import { type Decision, DeniedError } from "./decision.js";
import { CALL_OPTIONS, duration, entries, known, text, whole } from "./encoding.js";
import { InvalidArgumentError, RefusedError, UnavailableError } from "./errors.js";
import { post, type Reply, read } from "./messages.js";
import type { CallOptions, Usage } from "./options.js";
import { warn } from "./warnings.js";

const RENEW_EVERY_MIN_MS = 200;
const RENEW_TIMEOUT_MIN_MS = 333;
const RENEW_TIMEOUT_MAX_MS = 5000;

/** What a reservation cost in the end, in hits or in one unit. `overdrawn` was charged beyond the limits. */
export interface Settled {
  charged: number;
  refunded: number;
  overdrawn: number;
}

export interface Settlement extends Settled {
  costs: Record<string, Settled>;
  /** The units that no limit of the reservation has. They were not charged. */
  unusedCosts: string[];
}

type HoldBody = { id: string; expiresInSeconds: number };

/**
 * Hits and costs that stay charged until you settle what was really used. It is renewed until then.
 *
 * If you count nothing, all costs are refunded. If you count anything, a reserved unit that you did not count stays
 * charged. With costs, the hits stand for the request itself, so they stay as reserved unless you count hits.
 */
export class Reservation implements AsyncDisposable {
  readonly decision: Decision;
  readonly #caller: Caller;
  readonly #request: { ttlMs: number; units: string[] };
  /** Undefined if `onUnavailable` admitted the request, so that there is nothing to renew or settle. */
  readonly #path: string | undefined;
  #hits: number | undefined;
  readonly #costs = new Map<string, number>();
  #state: "open" | "settling" | "settled" = "open";
  #renewal: NodeJS.Timeout | undefined;

  /** @internal Throws a `DeniedError` unless the decision admits. */
  constructor(caller: Caller, request: { ttlMs: number; units: string[] }, decision: Decision, reply?: Reply) {
    if (!decision.admitted) throw new DeniedError(decision);
    this.decision = decision;
    this.#caller = caller;
    this.#request = request;
    if (!reply || decision.unavailable) return;
    this.#path = read(reply, (body: { hold: HoldBody }) => `/v1/holds/${encodeURIComponent(body.hold.id)}`);
    this.#scheduleRenewal(read(reply, (body: { hold: HoldBody }) => expiry(reply, body.hold)));
  }

  /** Counts used hits, or a cost in `unit`, in addition to those before. They may exceed what was reserved. */
  add(amount: number, unit?: string): void {
    if (this.#state !== "open") throw new InvalidArgumentError("the reservation has ended; count before you settle");
    whole("amount", amount);
    if (unit === undefined) this.#hits = (this.#hits ?? 0) + amount;
    else this.#costs.set(text("unit", unit), (this.#costs.get(unit) ?? 0) + amount);
  }

  /**
   * Charges what was counted instead of what was reserved. The amounts in `totals` replace those counted with `add`.
   * After an `UnavailableError` you can call it again, until a minute after the reservation has expired.
   */
  async settle(totals: Usage & CallOptions = {}): Promise<Settlement> {
    known(totals, ["hits", "costs", ...CALL_OPTIONS]);
    if (totals.hits !== undefined) this.#hits = whole("hits", totals.hits);
    for (const [unit, cost] of entries("costs", totals.costs ?? {})) this.#costs.set(unit, whole(unit, cost));
    this.#state = "settling";
    clearTimeout(this.#renewal);
    if (!this.#path) return { charged: 0, refunded: 0, overdrawn: 0, costs: {}, unusedCosts: [] };
    const message = post(`${this.#path}/settle`, this.#usage(), "upkeep");
    const reply = await this.#caller.call({ message, isRepeatable: true }, totals);
    this.#state = "settled";
    return read(reply, (body: Settled) => ({ costs: {}, unusedCosts: [], ...body }));
  }

  /** Settles what was counted. A failure is only a warning, because the work in the block is done. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#state === "settled") return;
    await this.settle().catch((error) => warn("a reservation was not settled, and may stay charged in full", error));
  }

  /** Nodes charge as reserved what a settlement does not name. */
  #usage(): Usage {
    const { units } = this.#request;
    const hasCounted = this.#hits !== undefined || this.#costs.size > 0;
    if (!hasCounted) return units.length > 0 ? { costs: zeros(units) } : { hits: 0 };
    const uncounted = units.filter((unit) => !this.#costs.has(unit));
    if (uncounted.length > 0) warn("reserved costs stay charged; count each unit, even if it is 0", uncounted);
    return { hits: this.#hits, costs: this.#costs.size > 0 ? Object.fromEntries(this.#costs) : undefined };
  }

  /** The timer keeps neither the process nor the reservation alive, so a forgotten reservation expires. */
  #scheduleRenewal(expiresAt: number): void {
    const weak = new WeakRef(this);
    const renew = () => void weak.deref()?.renew(expiresAt);
    this.#renewal = setTimeout(renew, Math.max((expiresAt - performance.now()) / 3, RENEW_EVERY_MIN_MS)).unref();
  }

  private async renew(expiresAt: number): Promise<void> {
    const message = post(`${this.#path}/renew`, { ttl: duration(this.#request.ttlMs) }, "upkeep");
    // A node that hangs must leave time for another one before the reservation expires.
    const halfLeftMs = (expiresAt - performance.now()) / 2;
    const timeoutMs = Math.ceil(Math.min(Math.max(halfLeftMs, RENEW_TIMEOUT_MIN_MS), RENEW_TIMEOUT_MAX_MS));
    try {
      const reply = await this.#caller.call({ message, isRepeatable: true }, { timeoutMs });
      expiresAt = read(reply, (hold: HoldBody) => expiry(reply, hold));
    } catch (error) {
      if (error instanceof RefusedError && this.#state === "open") warn("a reservation was not renewed", error);
      if (!(error instanceof UnavailableError)) return;
    }
    if (this.#state === "open") this.#scheduleRenewal(expiresAt);
  }
}

/** When a reservation expires, on the clock of `performance.now()`. A policy can grant less than `ttlMs`. */
const expiry = ({ sentAt }: Reply, { expiresInSeconds }: HoldBody) => sentAt + expiresInSeconds * 1000;

/** @internal */
export const zeros = (units: string[]) => Object.fromEntries(units.map((unit) => [unit, 0]));
