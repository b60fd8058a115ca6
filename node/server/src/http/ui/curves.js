// Draws hits and denials per second.

import { element, number } from "./dom.js";
import { GAP, isListed, ratesOf, spanOf, TOTAL } from "./history.js";

/** @import {Point} from "./history.js" */

const SVG = "http://www.w3.org/2000/svg";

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
 * The curves of all policies share one axis of time, also those that began later.
 * @param {string} name
 */
function timesOf(name) {
  const all = [...ratesOf(name), ...ratesOf(TOTAL)].map((rate) => rate.at);
  const last = Math.max(...all);
  const first = Math.min(...all.filter((at) => last - at <= spanOf(name)));
  return { first, span: last - first };
}

/**
 * Splits a curve where the tab has seen nothing.
 * @param {Point[]} rates
 */
function stretchesOf(rates) {
  const starts = [...rates.keys()].filter((index) => index === 0 || rates[index].at - rates[index - 1].at > GAP);
  return starts.map((start, index) => rates.slice(start, starts[index + 1])).filter((stretch) => stretch.length > 1);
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

/** @param {string} name It has at least two rates. */
function picture(name) {
  const rates = ratesOf(name);
  const top = scaleOf(rates);
  const { first, span } = timesOf(name);
  const last = rates[rates.length - 1];
  const label = `now ${rateText(last.hits)} hits and ${rateText(last.denied)} denials per second, on a scale to ${number(top)}`;
  const made = shape("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": label });
  /** @type {(stretch: Point[], kind: "hits" | "denied") => string} */
  const points = (stretch, kind) =>
    stretch.map((rate) => `${(100 * (rate.at - first) / span).toFixed(1)},${(100 - 100 * rate[kind] / top).toFixed(1)}`).join(" ");
  made.append(shape("path", { d: "M0 0H100M0 50H100M0 100H100" }));
  for (const stretch of stretchesOf(rates)) {
    made.append(shape("polyline", { points: points(stretch, "hits"), class: "hits" }));
    if (stretch.some((rate) => rate.denied > 0)) made.append(shape("polyline", { points: points(stretch, "denied"), class: "denials" }));
  }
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
  return element("div", [element("small", scaleOf(rates), { ariaHidden: "true" }), picture(name)], { className: "small-curve" });
}

/**
 * A curve with both axes.
 * @param {string} name
 */
export function largeCurve(name) {
  const rates = ratesOf(name);
  if (rates.length < 2) {
    const why = isListed(name) ? "The curve begins in a few seconds." : "It is not among the policies that were used most.";
    return element("p", why, { className: "no-curve" });
  }
  const top = scaleOf(rates);
  const seconds = Math.round(timesOf(name).span / 1000);
  const age = seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
  /** @type {(className: string, marks: (string | number)[]) => HTMLElement} */
  const axis = (className, marks) =>
    element("div", marks.map((mark) => element("small", mark)), { className, ariaHidden: "true" });
  const parts = [axis("rates", [top, top / 2, 0]), picture(name), axis("times", [`${age} ago`, "now"])];
  return element("div", parts, { className: "large-curve" });
}
