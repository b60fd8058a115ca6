// Turns arguments into the fields of requests. It rejects what JSON or UTF-8 would silently change.

import { inspect, types } from "node:util";
import { InvalidArgumentError } from "./errors.js";
import type { CheckOptions, Descriptor, Descriptors, OnUnavailable, ReserveOptions } from "./options.js";

export const DAY_MS = 86_400_000;
export const CALL_OPTIONS = ["signal", "timeoutMs"];
const CHARGE_OPTIONS = ["domain", "hits", "costs", "id", ...CALL_OPTIONS];
const DECISION_OPTIONS = [...CHARGE_OPTIONS, "partial", "limit", "onUnavailable"];
const OPTIONS = {
  report: [...CHARGE_OPTIONS, "time"],
  check: [...DECISION_OPTIONS, "exactlyOnce", "waitMs"],
  reserve: [...DECISION_OPTIONS, "ttlMs", "slots", "waitMs"],
};

export function invalid(name: string, value: unknown, wanted: string): InvalidArgumentError {
  const shown = inspect(value, { depth: 0, maxArrayLength: 4, maxStringLength: 64 });
  return new InvalidArgumentError(`${name}: ${shown} is not valid; use ${wanted}`);
}

/** A lone surrogate would become U+FFFD, and so name another client. */
export function text(name: string, value: unknown): string {
  if (typeof value === "string" && value.isWellFormed()) return value;
  throw invalid(name, value, "a string without lone surrogates");
}

export function whole(name: string, value: number, min = 0, max = Number.MAX_SAFE_INTEGER): number {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value;
  throw invalid(name, value, `a whole number from ${min} to ${max}`);
}

/** Returns whether the option is set. The message omits the value, which may be a token given in the wrong place. */
export function optionalFunction<T>(name: string, value: T | undefined): value is T {
  if (value === undefined || value === null) return false;
  if (typeof value === "function") return true;
  throw new InvalidArgumentError(`${name}: is of type ${typeof value}; use a function`);
}

/** A misspelled choice would otherwise show only in an outage. */
export function choice(value: OnUnavailable): OnUnavailable {
  if (value === "deny" || value === "allow" || value === "throw") return value;
  throw invalid("onUnavailable", value, '"deny", "allow" or "throw"');
}

/** Nodes read at most five digits for each unit. */
export function duration(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  return `${Math.floor(seconds / 3600)}h${seconds % 3600}s${ms % 1000}ms`;
}

/** JSON would turn an invalid date into null, which means now. */
export function timestamp(name: string, value: Date | undefined): string | undefined {
  if (value === undefined) return undefined;
  if (types.isDate(value) && !Number.isNaN(value.getTime())) return value.toISOString();
  throw invalid(name, value, "a valid Date");
}

/** `Object.entries` would take a Map or a number for an empty object. */
export function entries<T>(name: string, value: Readonly<Record<string, T>>): [string, T][] {
  if (Object.prototype.toString.call(value) !== "[object Object]") throw invalid(name, value, "a plain object");
  return Object.entries(value).map(([key, item]) => [text(`a key of ${name}`, key), item]);
}

/** Returns the options. A misspelled one would be ignored, and so charge another domain or reveal a secret. */
export function known<T extends object>(options: T, keys: string[], name = "options"): T {
  const unknown = entries(name, options as Record<string, unknown>).find(([key]) => !keys.includes(key));
  if (unknown) throw invalid(`a key of ${name}`, unknown[0], `one of ${keys.join(", ")}`);
  return options;
}

export function descriptorEntries(descriptor: Descriptor): { key: string; value: string }[] {
  const keys = typeof descriptor === "string" ? { client_id: descriptor } : descriptor;
  return entries("descriptor", keys).map(([key, value]) => ({ key, value: text(key, value) }));
}

export function waitMsOf({ waitMs }: CheckOptions): number {
  return whole("waitMs", waitMs ?? 0);
}

export function reservationTerms(options: ReserveOptions): { ttlMs: number; waitMs: number; slots: number } {
  return {
    ttlMs: whole("ttlMs", options.ttlMs ?? 60_000, 1000, DAY_MS),
    waitMs: waitMsOf(options),
    slots: whole("slots", options.slots ?? 1),
  };
}

/** The body that checks, reservations and reports share. `JSON.stringify` omits its undefined fields. */
export function checkBody(call: keyof typeof OPTIONS, descriptors: Descriptors, options: CheckOptions) {
  const { domain = "default", hits, costs = {}, id, time, partial, limit } = known(options, OPTIONS[call]);
  if (limit) known(limit, ["hits", "windowMs"], "limit");
  const amounts = entries("costs", costs).map(([unit, cost]) => [unit, whole(`costs.${unit}`, cost)] as const);
  return {
    domain: text("domain", domain),
    descriptors: (Array.isArray(descriptors) ? descriptors : [descriptors]).map(descriptorEntries),
    hits: whole("hits", hits === undefined ? (call === "report" ? 0 : 1) : hits, Number.MIN_SAFE_INTEGER),
    // Nodes before 0.4 refuse this field, even if it is empty.
    costs: amounts.length > 0 ? Object.fromEntries(amounts) : undefined,
    id: id === undefined ? undefined : text("id", id),
    time: timestamp("time", time),
    partial: partial ? true : undefined,
    limit: limit && { hits: whole("limit.hits", limit.hits), window: duration(whole("windowMs", limit.windowMs)) },
  };
}
