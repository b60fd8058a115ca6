import type { Decision } from "./decision.js";
import { CALL_OPTIONS, entries, known, text, whole } from "./encoding.js";
import { InvalidArgumentError, RefusedError, UnavailableError } from "./errors.js";
import type { CallOptions, Usage } from "./options.js";
import type { Warnings } from "./warnings.js";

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

/** @internal Where a reservation is settled. What `usage` does not name is charged as reserved. */
export interface Hold {
  settle(usage: Usage, options: CallOptions): Promise<Settlement>;
  /** Goes on trying after `settle` has got no answer. */
  settleInBackground?(usage: Usage): void;
}

/**
 * Hits and costs that stay charged until you settle what was really used. It is renewed until then.
 *
 * If you count nothing, all costs are refunded. If you count anything, a reserved unit that you did not count stays
 * charged. With costs, the hits stand for the request itself, so they stay as reserved unless you count hits.
 */
export class Reservation implements AsyncDisposable {
  readonly decision: Decision;
  /** Undefined if the request was admitted without a decision, so that there is nothing to settle. */
  readonly #hold: Hold | undefined;
  readonly #reservedUnits: readonly string[];
  readonly #warnings: Warnings;
  /** It waits or takes a single hit, so its holder may expect it to stay charged. */
  readonly #resemblesCheck: boolean;
  #hits: number | undefined;
  readonly #costs = new Map<string, number>();
  #state: "open" | "settling" | "settled" = "open";

  /** @internal */
  constructor(
    decision: Decision,
    hold: Hold | undefined,
    reservedUnits: readonly string[],
    warnings: Warnings,
    resemblesCheck = false,
  ) {
    this.decision = decision;
    this.#hold = hold;
    this.#reservedUnits = reservedUnits;
    this.#warnings = warnings;
    this.#resemblesCheck = resemblesCheck;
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
    if (!this.#hold) return { charged: 0, refunded: 0, overdrawn: 0, costs: {}, unusedCosts: [] };
    try {
      const settlement = await this.#hold.settle(this.#usage(), totals);
      this.#state = "settled";
      this.#warnOfUnusedCosts(settlement);
      return settlement;
    } catch (error) {
      // Disposal would only be refused again.
      if (error instanceof RefusedError) this.#state = "settled";
      throw error;
    }
  }

  /**
   * Settles what was counted. A failure is only a warning, because the work in the block is done.
   * If no node answers, the client goes on trying in the background.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#state === "settled") return;
    try {
      await this.settle();
    } catch (error) {
      // An outage must not hide a refused amount.
      const cause = error instanceof RefusedError ? String(error.status) : "";
      this.#warnings.warn("a reservation was not settled, and may stay charged in full", error, cause);
      if (error instanceof UnavailableError) this.#hold?.settleInBackground?.(this.#usage());
    }
  }

  #usage(): Usage {
    const hasCounted = this.#hits !== undefined || this.#costs.size > 0;
    if (!hasCounted && this.#resemblesCheck && this.#reservedUnits.length === 0) this.#warnOfRefundedTurn();
    if (!hasCounted) return this.#reservedUnits.length > 0 ? { costs: zeros(this.#reservedUnits) } : { hits: 0 };
    for (const unit of this.#reservedUnits.filter((each) => !this.#costs.has(each))) {
      this.#warnings.warn("reserved costs stay charged; count each unit, even if it is 0", unit, unit);
    }
    return { hits: this.#hits, costs: this.#costs.size > 0 ? Object.fromEntries(this.#costs) : undefined };
  }

  /** A reservation that only takes slots has nothing to count. */
  #warnOfRefundedTurn(): void {
    const { limits, headers } = this.decision;
    const limitsOnSlots = headers["ratelimit-policy"]?.match(/qu="concurrent-requests"/g)?.length ?? 0;
    if (limits.filter(({ unit }) => unit === undefined).length <= limitsOnSlots) return;
    const problem = "a reservation counted nothing, so its hits were refunded and limit no rate";
    this.#warnings.warnOnce(problem, "to wait for a turn, use check() with waitMs, or else call add(), even with 0");
  }

  #warnOfUnusedCosts({ unusedCosts }: Settlement): void {
    for (const unit of unusedCosts.filter((each) => this.#costs.get(each))) {
      this.#warnings.warn("counted costs were not charged, because no limit has their unit", unit, unit);
    }
  }
}

/** @internal */
export function zeros(units: readonly string[]): Record<string, number> {
  return Object.fromEntries(units.map((unit) => [unit, 0]));
}
