// Hits and denials per second, as this tab has seen them. Nodes keep no history, so the tab stores it across reloads.

/** @import {Usage} from "./api.js" */
/** @typedef {{at: number, hits: number, denied: number}} Point */

/** The name under which the totals are remembered. No policy has it. */
export const TOTAL = "";
/** Nothing is known about a longer time between two answers, because nodes may have forgotten hits in it. */
export const GAP = 30_000;

/**
 * How far a curve goes back, in milliseconds. An hour for each of 100 policies would not fit the tab's storage.
 * @param {string} name
 */
export const spanOf = (name) => (name === TOTAL ? 3_600_000 : 180_000);

/** @type {Map<string, {counted?: Point & {reporting: number}, rates: Point[]}>} */
let series = new Map();
let cluster = "";

/**
 * Continues what the tab has stored, unless that is about another cluster.
 * @param {string} clusterId
 */
export function resume(clusterId) {
  if (!clusterId || clusterId === cluster) return;
  cluster = clusterId;
  series = new Map();
  try {
    const stored = JSON.parse(sessionStorage.getItem("history") ?? "{}");
    if (stored.cluster !== cluster) return;
    for (const [name, rates] of stored.series) series.set(name, { rates: [...rates] });
  } catch {
    // The curves start empty.
  }
}

function store() {
  if (!cluster) return;
  try {
    sessionStorage.setItem("history", JSON.stringify({ cluster, series: [...series].map(([name, { rates }]) => [name, rates]) }));
  } catch {
    // The storage is full, which costs only the history.
  }
}

/**
 * Adds the rates since the last answer.
 * @param {Usage} usage
 */
export function remember(usage, at = Date.now()) {
  const { reporting } = usage;
  series = new Map([{ ...usage, policy: TOTAL }, ...usage.policies].map(({ policy, hits, denied }) => {
    const before = series.get(policy)?.counted;
    const rates = ratesOf(policy).filter((rate) => rate.at <= at && at - rate.at <= spanOf(policy));
    // There is no rate when a node has forgotten old hits, or when those of a member that reports again seem to be new.
    const isComparable = before?.reporting === reporting && hits >= before.hits && denied >= before.denied;
    if (isComparable && before.at < at && at - before.at <= GAP) {
      const seconds = (at - before.at) / 1000;
      rates.push({ at, hits: (hits - before.hits) / seconds, denied: (denied - before.denied) / seconds });
    }
    return [policy, { counted: { at, hits, denied, reporting }, rates }];
  }));
}

/** @param {string} name */
export const ratesOf = (name) => series.get(name)?.rates ?? [];

/** @param {string} name */
export const isListed = (name) => series.has(name);

// This also fires before a reload.
document.addEventListener("visibilitychange", store);
