// Requests that match no policy, and the likely reason.

import { count, fill, find, foreign, row, setText } from "./dom.js";
import { quoted } from "./names.js";

/** @import {Spec, Unmatched} from "./api.js" */

const ROWS_MAX = 10;

/** @param {string[]} keys */
const keysText = (keys) => keys.flatMap((key, index) => [index > 0 ? ", " : "", foreign(quoted(key))]);

/**
 * @param {Unmatched} unmatched
 * @param {Spec[]} specs
 */
function reasonText({ domain, keys }, specs) {
  const enabled = specs.filter((spec) => spec.domain === domain && spec.enforcement !== "Disabled");
  if (enabled.length === 0) return "no enabled policy has this domain";
  const missing = enabled.map(({ countBy, match = [] }) => {
    const needed = new Set([...countBy, ...match.filter(({ not }) => !not).map(({ key }) => key)]);
    return [...needed].filter((key) => !keys.includes(key));
  });
  const [fewest] = missing.sort((a, b) => a.length - b.length);
  return fewest.length > 0 ? ["the closest policy needs ", ...keysText(fewest)] : "their values met no policy's conditions";
}

/**
 * @param {Unmatched[]} unmatched
 * @param {Spec[]} specs
 * @param {number} minutes
 */
export function showUnmatched(unmatched, specs, minutes) {
  // A section that has appeared stays, so that the page does not jump.
  if (unmatched.length > 0) find("unmatched-section").hidden = false;
  const all = count(unmatched.reduce((sum, { requests }) => sum + requests, 0), "request");
  const text = `${all} in ${minutes} min passed without a limit`;
  setText("unmatched-note", unmatched.length > ROWS_MAX ? `At least ${text}. These are the most frequent` : text);
  fill("unmatched", unmatched.slice(0, ROWS_MAX).map((entry) =>
    row([foreign(quoted(entry.domain)), keysText(entry.keys), reasonText(entry, specs), entry.requests])), "none");
}
