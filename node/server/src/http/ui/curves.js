// Hits and denials per second since the page was opened, and their curves.

import { element, number } from "./dom.js";

/** @import {Usage} from "./api.js" */
/** @typedef {{at: number, hits: number, denied: number}} Point */

/** The name under which the totals are remembered. No policy has it. */
export const TOTAL = "";
// How far the curves go back, in milliseconds.
const SPAN_MAX = 180_000;
const SVG = "http://www.w3.org/2000/svg";

/** @type {Map<string, {counted: Point, reporting: number, rates: Point[]}>} */
let history = new Map();

/**
 * Adds the rates since the last answer.
 * @param {Usage} usage
 */
export function remember(usage) {
  const [at, { reporting }] = [performance.now(), usage];
  history = new Map([{ ...usage, policy: TOTAL }, ...usage.policies].map(({ policy, hits, denied }) => {
    const before = history.get(policy);
    const rates = before?.rates.filter((rate) => at - rate.at <= SPAN_MAX) ?? [];
    // There is no rate when a node has forgotten old hits, or when those of a member that reports again seem to be new.
    if (before?.reporting === reporting && hits >= before.counted.hits && denied >= before.counted.denied) {
      const seconds = (at - before.counted.at) / 1000;
      rates.push({ at, hits: (hits - before.counted.hits) / seconds, denied: (denied - before.counted.denied) / seconds });
    }
    return [policy, { counted: { at, hits, denied }, reporting, rates }];
  }));
}

/** @param {string} name */
export const ratesOf = (name) => history.get(name)?.rates ?? [];

/**
 * A rare hit must not look like none.
 * @param {number} rate
 */
export const rateText = (rate) => number(rate < 10 ? Math.round(rate * 10) / 10 : Math.round(rate));

/**
 * The top of a scale: a round number with a round half.
 * @param {Point[]} rates
 */
function scaleOf(rates) {
  const most = Math.max(1, ...rates.map((rate) => rate.hits));
  const power = 10 ** Math.floor(Math.log10(most));
  return power * ([1, 2, 3, 4, 6, 8].find((step) => step * power >= most) ?? 10);
}

/**
 * All curves share one axis of time, also those that began later.
 * @param {Point[]} rates
 */
function timesOf(rates) {
  const all = [...rates, ...ratesOf(TOTAL)].map((rate) => rate.at);
  return { first: Math.min(...all), span: Math.max(...all) - Math.min(...all) };
}

/**
 * @param {string} tag
 * @param {Record<string, string>} attributes
 */
function shape(tag, attributes) {
  const made = document.createElementNS(SVG, tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  return made;
}

/** @param {Point[]} rates At least two. */
function picture(rates) {
  const [top, { first, span }, last] = [scaleOf(rates), timesOf(rates), rates[rates.length - 1]];
  const label = `now ${rateText(last.hits)} hits and ${rateText(last.denied)} denials per second, on a scale to ${number(top)}`;
  const made = shape("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": label });
  /** @param {"hits" | "denied"} kind */
  const points = (kind) =>
    rates.map((rate) => `${(100 * (rate.at - first) / span).toFixed(1)},${(100 - 100 * rate[kind] / top).toFixed(1)}`).join(" ");
  made.append(shape("path", { d: "M0 0H100M0 50H100M0 100H100" }), shape("polyline", { points: points("hits"), class: "hits" }));
  if (rates.some((rate) => rate.denied > 0)) made.append(shape("polyline", { points: points("denied"), class: "denials" }));
  return made;
}

/**
 * A curve for a row of a table, with the top of its scale.
 * @param {string} name
 */
export function smallCurve(name) {
  const rates = ratesOf(name);
  if (rates.length < 2) return element("span", "…", { className: "soft" });
  if (rates.every((rate) => rate.hits === 0)) return element("span", "idle", { className: "soft" });
  return element("div", [element("small", scaleOf(rates), { ariaHidden: "true" }), picture(rates)], { className: "small-curve" });
}

/**
 * A curve with both axes.
 * @param {string} name
 */
export function largeCurve(name) {
  const rates = ratesOf(name);
  if (rates.length < 2) {
    const why = history.has(name) ? "The curve begins in a few seconds." : "It is not among the policies that were used most.";
    return element("p", why, { className: "no-curve" });
  }
  const [top, seconds] = [scaleOf(rates), Math.round(timesOf(rates).span / 1000)];
  /** @type {(className: string, marks: (string | number)[]) => HTMLElement} */
  const axis = (className, marks) =>
    element("div", marks.map((mark) => element("small", mark)), { className, ariaHidden: "true" });
  const parts = [axis("rates", [top, top / 2, 0]), picture(rates), axis("times", [`${seconds} s ago`, "now"])];
  return element("div", parts, { className: "large-curve" });
}
