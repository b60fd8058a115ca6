// The figures of one period of an account, as text and as a bar. Sums are BigInts, because they can exceed 2^53.

import { amount, element, number } from "./dom.js";

/** @import {Period} from "./api.js" */

// From this percentage on, a bar has the colour of a warning.
const NEAR_PERCENT = 80n;

/** @param {Period} period */
function sums({ limit, granted, used, reserved }) {
  const [allowed, taken] = [BigInt(limit) + BigInt(granted), BigInt(used) + BigInt(reserved)];
  return { allowed, taken, left: allowed > taken ? allowed - taken : 0n };
}

/** @param {Period} period */
export const left = (period) => sums(period).left;

/**
 * No request can use what a retired account has left.
 * @param {Period} period
 */
export const leftText = (period) => (period.retired ? `${number(left(period))} unusable` : number(left(period)));

/**
 * The same without the heading of its column.
 * @param {Period} period
 */
export const leftNote = (period) => (period.retired ? leftText(period) : `${leftText(period)} left`);

/** @param {Period} period */
export const limitName = ({ name, retired }) => (retired ? [name, " ", element("small", "retired", { className: "tag" })] : [name]);

/** @param {Period} period */
export const overageText = ({ overage }) => (overage > 0 ? element("span", overage, { className: "bad" }) : "–");

/** @param {number} value */
export const signed = (value) => `${value > 0 ? "+" : ""}${number(value)}`;

/**
 * A time of the API, which is in UTC, to the minute or to the second. No line breaks within its date.
 * @param {string} time
 */
export const timeText = (time, hasSeconds = false) =>
  element("time", [element("span", time.slice(0, 10)), " ", time.slice(11, hasSeconds ? 19 : 16)], { dateTime: time });

export const readNow = () => `Read at ${timeText(new Date().toISOString(), true).textContent}\u00a0UTC`;

/**
 * The whole width is what is allowed, or what is taken if that is more.
 * @param {Period} period
 */
function bar(period) {
  const { allowed, taken } = sums(period);
  const { used, overage, reserved } = period;
  const whole = Math.max(Number(allowed), Number(taken), 1);
  // A period that allows nothing is full.
  const within = allowed <= 0n && taken === 0n ? whole : used - overage;
  const parts = Object.entries({ used: within, overage: Math.min(overage, used), reserved }).filter(([, size]) => size > 0);
  return element("div", parts.map(([className, size]) => {
    const part = element("span", [], { className });
    part.style.width = `${(100 * size / whole).toFixed(2)}%`;
    return part;
  }), { className: "bar" });
}

/**
 * What is used and reserved of the limit and the grants. The text says all that the bar shows.
 * @param {Period} period
 * @param {string[]} notes Figures for whose columns a narrow screen has no room.
 */
export function meter(period, notes) {
  const { allowed, taken } = sums(period);
  const reserved = period.reserved > 0 ? ` + ${number(period.reserved)} reserved` : "";
  const text = `${number(period.used)}${reserved} of ${amount(allowed, period.unit)}`;
  // Rounded down, so that 100 % means that nothing is left.
  const percent = allowed > 0n ? 100n * taken / allowed : undefined;
  const share = percent === undefined ? "" : `${percent === 0n && taken > 0n ? "<\u00a01" : number(percent)}\u00a0%`;
  const over = period.overage > 0 ? [`${number(period.overage)} overage`] : [];
  const narrow = element("small", [...notes, ...over].join(", "), { className: "narrow" });
  const plan = period.planLimit < period.limit ? [element("small", `The plan allows ${number(period.planLimit)}. A higher one covered more.`)] : [];
  const figures = element("p", [element("span", text), element("b", share)]);
  const made = element("div", [figures, bar(period), ...plan, narrow], { className: "meter" });
  if (taken >= allowed) made.dataset.level = "bad";
  else if (100n * taken >= NEAR_PERCENT * allowed) made.dataset.level = "warning";
  return made;
}
