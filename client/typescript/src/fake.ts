import { type Decision, DeniedError, plainDecision } from "./decision.js";
import { checkBody, reservationTerms, waitMsOf } from "./encoding.js";
import { AbortError } from "./errors.js";
import type { Operation } from "./hook.js";
import type { Limiter, Resetter } from "./limiter.js";
import type { Awaitable, CheckOptions, Descriptors, ReportOptions, ReserveOptions, Usage } from "./options.js";
import { Reservation, type Settled, type Settlement } from "./reservation.js";
import { type Reset, type ResetOptions, resetBody } from "./reset.js";
import { defaultWarnings } from "./warnings.js";

/** So that a load test does not run out of memory. */
const CALLS_MAX = 10_000;

export interface FakeCall {
  operation: Operation;
  domain: string;
  descriptors: Record<string, string>[];
  hits: number;
  costs: Record<string, number>;
  /** Only for a report that has one. */
  time?: Date;
  /** Only for a call that has one. A fake answers immediately. */
  waitMs?: number;
  /** What a reservation cost in the end. Absent until it is settled. */
  settled?: { hits: number; costs: Record<string, number> };
}

/** Returns whether to admit a call, or the fields of its decision that differ from an admission. It may throw. */
export type FakeDecider = (call: FakeCall) => Awaitable<boolean | Partial<Decision>>;

/** A `Limiter` for your tests, which needs no cluster. It validates arguments as `Client` does, but has no limits. */
export class FakeLimiter implements Limiter, Resetter {
  /** The last 10,000 calls, the oldest first. */
  readonly calls: FakeCall[] = [];
  /** The last 10,000 resets, the oldest first. They do not reach `decide`. */
  readonly resets: { policy: string; domain: string; descriptors: Record<string, string>[] }[] = [];
  /** A test can replace it at any time. */
  decide: FakeDecider;

  constructor(decide: FakeDecider = () => true) {
    this.decide = decide;
  }

  async check(descriptors: Descriptors, options: CheckOptions = {}): Promise<Decision> {
    return this.#decide(this.#record("check", descriptors, options));
  }

  async reserve(descriptors: Descriptors, options: ReserveOptions = {}): Promise<Reservation> {
    reservationTerms(options);
    const call = this.#record("reserve", descriptors, options);
    const decision = await this.#decide(call);
    if (!decision.admitted) throw new DeniedError(decision);
    const hold = decision.unavailable ? undefined : { settle: async (usage: Usage) => settle(call, usage) };
    return new Reservation(decision, hold, Object.keys(call.costs), defaultWarnings);
  }

  async report(descriptors: Descriptors, options: ReportOptions = {}): Promise<Decision> {
    const decision = await this.#decide(this.#record("report", descriptors, options));
    // No node denies a report.
    return { recorded: true, repeated: false, late: false, ...decision, admitted: true };
  }

  async reset(descriptors: Descriptors, options: ResetOptions): Promise<Reset> {
    const body = resetBody(descriptors, options);
    if (options.signal?.aborted) throw new AbortError(options.signal.reason, false);
    if (this.resets.push({ ...body, descriptors: body.descriptors.map(toObject) }) > CALLS_MAX) this.resets.shift();
    return { reset: [], skipped: [] };
  }

  #record(operation: Operation, descriptors: Descriptors, options: CheckOptions): FakeCall {
    const { domain, hits, costs = {}, time, descriptors: lists } = checkBody(operation, descriptors, options);
    if (options.signal?.aborted) throw new AbortError(options.signal.reason, false);
    const call: FakeCall = { operation, domain, descriptors: lists.map(toObject), hits, costs };
    if (time) call.time = new Date(time);
    if (options.waitMs !== undefined) call.waitMs = waitMsOf(options);
    if (this.calls.push(call) > CALLS_MAX) this.calls.shift();
    return call;
  }

  async #decide(call: FakeCall): Promise<Decision> {
    const result = await this.decide(call);
    const fields = typeof result === "boolean" ? { admitted: result } : result;
    const headers = fields.retryAfterSeconds === undefined ? {} : { "retry-after": String(fields.retryAfterSeconds) };
    return { ...plainDecision(fields.admitted ?? true, call.hits), headers, ...fields };
  }
}

function toObject(entries: { key: string; value: string }[]): Record<string, string> {
  return Object.fromEntries(entries.map(({ key, value }) => [key, value]));
}

function settle(call: FakeCall, usage: Usage): Settlement {
  const used = { hits: usage.hits ?? call.hits, costs: { ...call.costs, ...usage.costs } };
  call.settled = used;
  const costs = Object.entries(used.costs).map(([unit, cost]) => [unit, settled(call.costs[unit] ?? 0, cost)]);
  return { ...settled(call.hits, used.hits), costs: Object.fromEntries(costs), unusedCosts: [] };
}

function settled(reserved: number, used: number): Settled {
  return { charged: used, refunded: Math.max(reserved - used, 0), overdrawn: 0 };
}
