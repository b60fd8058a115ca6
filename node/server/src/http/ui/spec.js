// The parts of a spec as text: limits, conditions and overrides.

import { foreign, number } from "./dom.js";
import { quoted, shownValue } from "./names.js";

/** @import {Condition, Limit, Override} from "./api.js" */

// The longest list of values or networks that is written in full.
const LISTED_MAX = 8;

/**
 * The figures of a limit, or those that an override changes.
 * @param {Limit} limit
 */
export function limitText({ algorithm, limit, window, burst, period }) {
  const span = window ?? period?.toLowerCase();
  const rate = limit === undefined ? window && `window ${window}` : `${number(limit)}${span ? `/${span}` : ""}`;
  const parts = [rate, algorithm === "Concurrency" && "at once", burst !== undefined && `burst ${number(burst)}`];
  return parts.filter(Boolean).join(" ");
}

/**
 * The same with its name, and where its calendar windows begin.
 * @param {Limit} limit
 */
export function namedLimitText(limit) {
  const parts = [limitText(limit), limit.startsOn && `from day ${limit.startsOn}`, limit.timeZone && `in ${limit.timeZone}`];
  return `${limit.name}: ${parts.filter(Boolean).join(" ")}`;
}

/** @param {Override} override */
export const effectText = ({ limits = [], exempt }) => (exempt ? "exempt" : limits.map(namedLimitText).join(", "));

/**
 * The verb of a condition, its negation, and its values.
 * @param {Condition} condition
 * @returns {[string, string, string[]]}
 */
function test({ exact, in: values, prefix, suffix, cidr }) {
  if (exact !== undefined) return ["is", "is not", [exact]];
  if (prefix !== undefined) return ["begins with", "does not begin with", [prefix]];
  if (suffix !== undefined) return ["ends with", "does not end with", [suffix]];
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
export const firstAddress = (text) => text.replace(/^([\da-f]*[.:][\da-f.:]*)\/\d+$/, "$1");

/**
 * A value for which a condition without `not` holds.
 * @param {Condition} condition
 */
export function example(condition) {
  const [value = "any"] = test(condition)[2];
  return condition.cidr ? firstAddress(value) : value;
}
