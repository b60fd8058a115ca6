// The page of one customer: its open periods, its earlier ones and its adjustments.

import { ask } from "./api.js";
import { amount, customerName, element, fill, find, foreign, number, row, setText, setTitle } from "./dom.js";
import { accountsLink, keyParameters } from "./links.js";
import { leftText, meter, overageText, readNow, signed, timeText } from "./periods.js";

/** @import {Adjustment, Client, Period} from "./api.js" */

// As many as the node lists.
const ADJUSTMENTS_MAX = 100;
const ALL_ENDED = [["endedAfter", "1970-01-01T00:00:00Z"]];

let requests = 0;

/**
 * @param {string} policy
 * @param {Client} client
 * @param {string[][]} span
 * @returns {Promise<{periods: Period[], adjustments?: Adjustment[]}>}
 */
async function readPeriods(policy, client, span) {
  const path = `v1/accounts/${policy}?${new URLSearchParams([...keyParameters(client), ...span])}`;
  let page = await ask(path);
  const { adjustments } = page;
  /** @type {Period[]} */
  const periods = page.periods;
  // An answer without adjustments is no lookup, but a scan for all clients that have these keys among theirs.
  if (!adjustments) return { periods: periods.filter((period) => Object.keys(period.client).length === Object.keys(client).length) };
  while (page.next) {
    page = await ask(`${path}&after=${page.next}`);
    periods.push(...page.periods);
  }
  return { periods, adjustments };
}

/**
 * @param {string} policy
 * @param {Client} client
 */
async function readAccount(policy, client) {
  const { periods, adjustments } = await readPeriods(policy, client, []);
  const { periods: ended } = await readPeriods(policy, client, ALL_ENDED);
  // A period may have ended between the two requests.
  const open = periods.filter(({ name, start }) => !ended.some((other) => other.name === name && other.start === start));
  return { open, ended: ended.sort((a, b) => b.start.localeCompare(a.start)), adjustments };
}

/**
 * @param {Period} period
 * @param {string} rest What is left, or whether it is final.
 * @param {string} restNote The same without the heading of its column.
 */
function periodRow(period, rest, restNote) {
  const { name, start, end, granted } = period;
  const span = () => (end ? [timeText(start), " to ", timeText(end)] : ["balance since ", timeText(start)]);
  const notes = granted === 0 ? [restNote] : [`${signed(granted)} granted`, restNote];
  return row([[name, element("small", span(), { className: "narrow" })], span(), meter(period, notes),
    granted === 0 ? "–" : signed(granted), rest, overageText(period)]);
}

/**
 * @param {Adjustment} adjustment
 * @param {Period[]} periods They have the units.
 */
function adjustmentRow({ id, name, grant, used = 0, time, by }, periods) {
  const unit = periods.find((period) => period.name === name)?.unit;
  const change = grant === undefined ? `used set to ${amount(used, unit)}` : `grant of ${grant > 0 ? "+" : ""}${amount(grant, unit)}`;
  const narrow = element("small", [foreign(id), ...(by ? [" by ", foreign(by)] : [])], { className: "narrow" });
  return row([timeText(time, true), name, [change, narrow], foreign(id), foreign(by || "–")]);
}

/** @param {Awaited<ReturnType<typeof readAccount>>} account */
function showAccount({ open, ended, adjustments }) {
  const all = [...open, ...ended];
  find("customer-account").hidden = all.length === 0;
  fill("customer-open", open.map((period) => periodRow(period, leftText(period), `${leftText(period)} left`)), "none");
  fill("customer-ended", ended.map((period) => {
    const state = period.final ? "final" : "not final";
    return periodRow(period, state, state);
  }), "none");
  find("customer-unsettled").hidden = ended.every((period) => period.final);
  fill("customer-adjustments", (adjustments ?? []).map((adjustment) => adjustmentRow(adjustment, all)),
    adjustments ? "none" : "Not listed, because the policy now counts by other keys.");
  const isCut = adjustments?.length === ADJUSTMENTS_MAX;
  setText("customer-adjustments-note", isCut ? `The latest ${number(ADJUSTMENTS_MAX)} of the last 35 days` : "Of the last 35 days");
  const missing = "This client has no account. It gets one with its first charge or adjustment.";
  setText("customer-missing", all.length === 0 ? missing : "");
}

/**
 * Shows whose page it is, and no figures yet.
 * @param {string} policy
 * @param {Client} client
 * @param {string} [domain]
 */
export function openCustomer(policy, client, domain) {
  requests++;
  find("customer-title").replaceChildren(element("span", customerName(client, domain)));
  setTitle({ page: find("customer-title").textContent ?? "" });
  setText("customer-policy", policy);
  /** @type {HTMLAnchorElement} */ (find("customer-back")).href = accountsLink(policy);
  find("customer-account").hidden = true;
  for (const id of ["customer-time", "customer-missing", "customer-error"]) setText(id, "");
}

/**
 * If it fails, the figures stay with the time at which they were read.
 * @param {string} policy
 * @param {Client} client
 */
export async function readCustomer(policy, client) {
  const own = ++requests;
  const account = await readAccount(policy, client).catch((/** @type {Error} */ error) => error);
  // The answer about another customer may come later.
  if (own !== requests) return;
  setText("customer-error", account instanceof Error ? `The account could not be read: ${account.message}` : "");
  if (account instanceof Error) return;
  showAccount(account);
  setText("customer-time", readNow());
}
