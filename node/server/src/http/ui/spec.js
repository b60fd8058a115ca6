// The parts of a spec as text: limits, conditions and overrides.

import { amount, foreign, number } from "./dom.js";
import { quoted, shownValue } from "./names.js";

/** @import {Client, Condition, Limit, Override, Spec} from "./api.js" */

// The longest list of values or networks that is written in full.
const LISTED_MAX = 8;

/**
 * The figures of a limit, or those that an override changes.
 * @param {Limit} limit
 */
function figuresText({ algorithm, limit, window, burst, period, unit, soft }) {
  const span = window ?? period?.toLowerCase();
  const rate = limit === undefined ? window && `window ${window}` : `${amount(limit, unit)}${span ? `/${span}` : ""}`;
  const balance = limit ? `balance starting at ${rate}` : `balance${unit ? ` in ${unit}` : ""}`;
  // Only an override has no algorithm, and only there `soft: false` changes something.
  const softness = soft ? "soft" : soft === false && !algorithm && "not soft";
  const parts = [algorithm === "Balance" ? balance : rate, algorithm === "Concurrency" && "at once",
    burst !== undefined && `burst ${rate ? number(burst) : amount(burst, unit)}`, softness];
  return parts.filter(Boolean).join(" ");
}

/** @param {Limit} limit */
const beyondText = ({ overflowTo, blockFor }) => (overflowTo ? ` then ${overflowTo}` : blockFor ? ` then blocked for ${blockFor}` : "");

/**
 * The same with the balance that pays for more, or the block that follows.
 * @param {Limit} limit
 */
export const limitText = (limit) => figuresText(limit) + beyondText(limit);

/**
 * The same with its name, and where its calendar windows begin.
 * @param {Limit} limit
 */
export function namedLimitText(limit) {
  const parts = [figuresText(limit), limit.startsOn && `from day ${limit.startsOn}`, limit.timeZone && `in ${limit.timeZone}`];
  return `${limit.name}: ${parts.filter(Boolean).join(" ")}${beyondText(limit)}`;
}

/**
 * Whether accounts have periods for it.
 * @param {Limit} limit
 */
export const hasPeriods = ({ algorithm }) => algorithm === "CalendarWindow" || algorithm === "Balance";

/**
 * @param {Spec | undefined} spec
 * @param {string} name The name of one of its limits.
 */
export const unitOf = (spec, name) => spec?.limits.find((limit) => limit.name === name)?.unit;

/**
 * @param {Override} override
 * @param {Spec} [spec] Its policy, which has the units.
 */
export function effectText({ limits = [], exempt, priority }, spec) {
  const effects = exempt ? ["exempt"] : limits.map((limit) => namedLimitText({ ...limit, unit: unitOf(spec, limit.name) }));
  return effects.join(", ") + (priority ? ` (priority ${number(priority)})` : "");
}

/**
 * The verb of a condition, its negation, and its values.
 * @param {Condition} condition
 * @returns {[string, string, string[]]}
 */
function test({ exact, in: values, prefix, suffix, template, cidr }) {
  if (exact !== undefined) return ["is", "is not", [exact]];
  if (prefix !== undefined) return ["begins with", "does not begin with", [prefix]];
  if (suffix !== undefined) return ["ends with", "does not end with", [suffix]];
  if (template !== undefined) return ["matches", "does not match", [template]];
  if (values) return ["is one of", "is none of", values];
  return cidr ? ["is in", "is not in", cidr] : ["is present", "is not present", []];
}

/**
 * @param {string} domain
 * @param {Condition[]} conditions
 */
export const conditionsText = (domain, conditions) => conditions.flatMap((condition, index) => {
  const [positive, negative, values] = test(condition);
  const listed = values.slice(0, LISTED_MAX)
    .flatMap((value, place) => [place > 0 ? ", " : " ", foreign(quoted(shownValue(domain, condition.key, value)))]);
  const more = values.length > LISTED_MAX ? `, … (${values.length - LISTED_MAX} more)` : "";
  return [index > 0 ? " and " : "", foreign(condition.key), ` ${condition.not ? negative : positive}`, ...listed, more];
});

/**
 * The first address of a network. Other texts are unchanged.
 * @param {string} text
 */
const firstAddress = (text) => text.replace(/^([\da-f]*[.:][\da-f.:]*)\/\d+$/, "$1");

/**
 * A value for which a condition without `not` holds.
 * @param {Condition} condition
 */
function example(condition) {
  const [value = "any"] = test(condition)[2];
  if (condition.template) return value.replace(/\{[^}]*\}|\*+/g, "any");
  return condition.cidr ? firstAddress(value) : value;
}

/**
 * The entries of a request that a policy would count for a client, and those of them that its conditions require.
 * @param {Client} client
 * @param {string} domain
 * @param {Spec} [spec]
 */
export function requestEntries(client, domain, spec) {
  // The usage has only the entries that the policy counts by. Without the others, the policy would not apply.
  const required = (spec?.match ?? []).filter(({ key, not }) => !not && !Object.hasOwn(client, key))
    .map((condition) => [condition.key, shownValue(domain, condition.key, example(condition))]);
  // Requests have addresses, and the usage has their networks.
  const addresses = (spec?.addresses ?? []).map(({ key }) => [key, firstAddress(client[key] ?? "")]);
  /** @type {Client} */
  const entries = { ...client, ...Object.fromEntries([...addresses, ...required]) };
  return { entries, required };
}
