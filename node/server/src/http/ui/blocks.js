// Until when a client is blocked, and the command that frees it.

import { element } from "./dom.js";
import { visible } from "./names.js";
import { timeText } from "./periods.js";

/** @import {Client} from "./api.js" */
/** @import {Applied} from "./explain.js" */

// Other limits are slots or may be accounts, which a reset skips.
const RESETTABLE = ["FixedWindow", "SlidingWindow", "TokenBucket"];

let clockOffset = 0;

/**
 * The browser's clock may differ from the cluster's.
 * @param {string} [date]
 */
export function learnClock(date) {
  if (date) clockOffset = Date.parse(date) - Date.now();
}

/**
 * Rounded up, as in the summary of an explanation.
 * @param {number} seconds
 */
function durationText(seconds) {
  if (seconds < 120) return `${seconds}\u00a0s`;
  if (seconds < 7200) return `${Math.ceil(seconds / 60)}\u00a0min`;
  return seconds < 259_200 ? `${Math.ceil(seconds / 3600)}\u00a0h` : `${Math.ceil(seconds / 86_400)}\u00a0days`;
}

/**
 * What follows the name of a client in a list.
 * @param {number | undefined} seconds
 */
export function blockedTag(seconds, isShadow = false) {
  if (!seconds) return [];
  const text = `${isShadow ? "would be " : ""}blocked for ${durationText(seconds)}`;
  return [" ", element("small", text, { className: isShadow ? "tag changing" : "tag changing bad" })];
}

/**
 * For how long a policy denies the client because of a block; 0 if it does not.
 * @param {Applied} applied
 */
export const blockedSecondsOf = ({ enforcement, limits }) =>
  (enforcement === "Enforce" ? Math.max(0, ...limits.map(({ blockedSeconds = 0 }) => blockedSeconds)) : 0);

/**
 * One argument for Bash or Zsh. Clients choose their names, and an administrator pastes this.
 * @param {string} text
 */
function shellWord(text) {
  if (/^[\w/.-][\w@%+=:,./-]*$/.test(text)) return text;
  // Fish reads a backslash even in single quotes. Browsers change unusual spaces when they copy.
  if (visible(text) === text && !/\\|[^\S ]/.test(text)) return `'${text.replaceAll("'", "'\\''")}'`;
  const escaped = (/** @type {string} */ sign) =>
    [...new TextEncoder().encode(sign)].map((byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
  return `$'${text.replace(/[^\w@=:./ -]/gu, escaped)}'`;
}

/**
 * `undefined` if no arguments can name the client.
 * @param {Client} entries
 * @param {string} domain
 * @param {string} policy
 */
export function resetCommand(entries, domain, policy) {
  const words = Object.entries(entries).map((entry) => entry.join("="));
  // A shell ends an argument at NUL, and the rest may be the name of another client.
  if (Object.keys(entries).some((key) => key.includes("=")) || [domain, ...words].join().includes("\0")) return undefined;
  const flags = [...(domain.startsWith("-") ? [`--domain=${domain}`] : ["--domain", domain]), "--policy", policy];
  const all = words.some((word) => word.startsWith("-")) ? [...flags, "--", ...words] : [...words, ...flags];
  return `ratelimiter reset ${all.map(shellWord).join(" ")}`;
}

/**
 * Nothing if a reset of this policy would not help, or would also free everybody else.
 * @param {Applied} applied
 * @param {Client} entries All that were asked about, because the reset must match the policy too.
 * @param {string} domain
 */
export function describeRemedy(applied, entries, domain) {
  const { policy, client, enforcement, limits } = applied;
  const seconds = blockedSecondsOf(applied);
  const isUsedUp = limits.some(({ algorithm, retrySeconds }) => retrySeconds && RESETTABLE.includes(algorithm));
  if (enforcement !== "Enforce" || Object.keys(client).length === 0 || !(seconds || isUsedUp)) return [];
  const end = timeText(new Date(Date.now() + clockOffset + 1000 * seconds).toISOString(), true);
  const state = seconds ? [element("b", ["Blocked until ", end, "\u00a0UTC"]), ` by ${policy}. `] : [];
  const command = resetCommand(entries, domain, policy);
  const masked = domain === "bucket" && entries.api_id ? ", with its whole id" : "";
  const how = command ? `run${masked}:` : "use POST /v1/reset: a command line cannot carry this name.";
  const lines = [element("p", [...state, `To free it now, ${how}`]), ...(command ? [element("code", command)] : [])];
  return [element("div", lines, { className: "remedy" })];
}
