// How long decisions take, from the histogram that the members have counted since they started.

import { number, setText } from "./dom.js";

/** @import {LatencyBucket, Usage} from "./api.js" */

const SPAN = 60_000;

/** @type {{at: number, reporting: number, buckets: LatencyBucket[]}[]} */
let samples = [];

/**
 * A histogram knows only the bucket of a percentile, so this is a bound.
 * @param {LatencyBucket[]} buckets
 * @param {number} percent
 */
function percentileText(buckets, percent) {
  const all = buckets[buckets.length - 1].decisions;
  const bound = buckets.find(({ decisions }) => 100 * decisions >= percent * all)?.microseconds;
  const microseconds = bound ?? buckets.at(-2)?.microseconds ?? 0;
  const time = microseconds < 1e6 ? `${number(microseconds / 1000)}\u00a0ms` : `${number(microseconds / 1e6)}\u00a0s`;
  return `${bound ? "≤" : ">"}\u00a0${time}`;
}

/** @param {LatencyBucket[]} buckets */
const hasDecisions = (buckets) => buckets.some(({ decisions }) => decisions > 0);

/** @param {Usage} usage */
export function showLatency({ latency = [], reporting }, at = performance.now()) {
  // Counts fall when a member restarts, and jump when one reports again.
  const last = samples.at(-1);
  const continues = last?.reporting === reporting && latency.every(({ decisions }, index) => decisions >= last.buckets[index]?.decisions);
  samples = [...samples.filter((sample) => continues && at - sample.at <= SPAN), { at, reporting, buckets: latency }];
  const [first] = samples;
  const recent = latency.map((bucket, index) => ({ ...bucket, decisions: bucket.decisions - first.buckets[index].decisions }));
  const shown = [recent, latency].find(hasDecisions);
  setText("latency-total", shown ? percentileText(shown, 99) : "–");
  setText("latency-note", shown ? `median ${percentileText(shown, 50)}` : "not measured");
  setText("latency-span", shown === recent ? `last ${Math.ceil((at - first.at) / 1000)}\u00a0s` : "since the start");
}
