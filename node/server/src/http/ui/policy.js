// The details of one policy, in a dialog.

import { blockedTag } from "./blocks.js";
import { largeCurve } from "./curves.js";
import { showNearest } from "./customers.js";
import { count, element, fill, find, foreign, number, row, setText } from "./dom.js";
import { clientLink } from "./explain.js";
import { openOverrides, refreshOverrides } from "./overrides.js";
import { conditionsText, effectText, namedLimitText } from "./spec.js";
import { statementForm } from "./statement.js";

/** @import {ClientUsage, Limit, Policy, Spec, Usage} from "./api.js" */
/** @import {Content} from "./dom.js" */

/** @type {Record<string, string>} */
const ENFORCEMENT = { Enforce: "denies what exceeds a limit", Shadow: "counts, but denies nothing", Disabled: "is ignored" };
// These apply only to requests without another policy, whoever owns them.
const FALLBACKS = ["quorate/default", "quorate/bucket"];

const dialog = /** @type {HTMLDialogElement} */ (find("policy"));
const offerStatement = statementForm("policy-statement");
/** @type {{name: string, revision?: number}} */
let shown = { name: "" };

export const LOWER_BOUNDS = "≥ marks lower bounds: there are too many clients to count each. Click one for its exact quota";

/**
 * What is certain about the admitted, denied and nearly denied hits of a client.
 * @param {ClientUsage} usage
 * @param {number} error So many of its `hits` may be those of other clients.
 */
export const clientFigures = ({ hits, denied, nearLimit }, error) =>
  [Math.max(hits - error - denied, nearLimit), denied, nearLimit].map((least) => (error > 0 ? `≥\u00a0${number(least)}` : least));

/** @param {NonNullable<Spec["accounts"]>} accounts */
function accountsText({ thresholds = [], keepPeriods = 2, grace }) {
  const events = thresholds.length > 0 ? `events at ${thresholds.map((percent) => `${number(percent)}\u00a0%`).join(", ")}` : "no events";
  const late = grace ? `; grace of ${grace} for late usage, which keeps one more period` : "";
  return `${count(keepPeriods, "earlier period")} kept; ${events}${late}`;
}

/**
 * @param {string} name
 * @param {Policy} policy
 */
function facts(name, { spec, owner, revision }) {
  const { domain, match = [], overrides = [], addresses = [] } = spec;
  const isShared = spec.countBy.length === 0;
  const applies = match.length > 0 ? conditionsText(domain, match) : [isShared ? "all requests" : "all requests with its keys"];
  const networks = new Map(addresses.map(({ key, ipv4Prefix = 32, ipv6Prefix = 64 }) =>
    [key, `, by network: /${ipv4Prefix} for IPv4, /${ipv6Prefix} for IPv6`]));
  /** @type {(limit: Limit) => string} */
  const kind = ({ algorithm, holdTimeout }) => (holdTimeout ? `${algorithm}, for up to ${holdTimeout}` : `${algorithm}`);
  /** @type {[string, Content[][]][]} */
  const terms = [
    ["Domain", [[foreign(domain)]]],
    ["Applies to", [[...applies, FALLBACKS.includes(name) ? ", if no other policy applies" : ""]]],
    ["Counts by", isShared ? [["one counter for everybody"]] : spec.countBy.map((key) => [foreign(key), networks.get(key) ?? ""])],
    ["Limits", spec.limits.map((limit) => [`${namedLimitText(limit)} (${kind(limit)})`])],
    ["Accounts", spec.accounts ? [[accountsText(spec.accounts)]] : []],
    ["Inline overrides", overrides.map((override) =>
      ["if ", ...conditionsText(domain, override.match), `, ${effectText(override, spec)}`])],
    ["Enforcement", [[`${spec.enforcement}: ${ENFORCEMENT[spec.enforcement]}`]]],
    ["Without a decision", [[spec.onUnavailable]]],
    ["Consistency", [[spec.consistency ?? "Exact"]]],
    ["Overdraft", spec.overdraft ? [[spec.overdraft]] : []],
    ["On expiry", spec.onExpiry ? [[spec.onExpiry]] : []],
    ["Use kept after deletion", spec.keepUseFor || spec.accounts ? [[spec.keepUseFor ?? "35d"]] : []],
    ["Owner", [[`${owner}, since revision ${revision}`]]],
  ];
  return terms.filter(([, lines]) => lines.length > 0)
    .flatMap(([term, lines]) => [element("dt", term), ...lines.map((line) => element("dd", line))]);
}

/**
 * @param {string} name
 * @param {Map<string, Policy>} policies
 * @param {Usage} usage
 */
export function openPolicy(name, policies, usage) {
  shown = { name, revision: -1 };
  setText("policy-title", name);
  openOverrides(name, policies.get(name)?.spec.domain ?? "");
  dialog.showModal();
  refreshPolicy(policies, usage);
}

/**
 * @param {Map<string, Policy>} policies
 * @param {Usage} usage
 */
export function refreshPolicy(policies, usage) {
  if (!dialog.open) return;
  const policy = policies.get(shown.name);
  if (policy?.revision !== shown.revision) {
    shown.revision = policy?.revision;
    // A row that stayed would explain its client for the policy that was shown before.
    find("policy-clients").replaceChildren();
    const deleted = [element("dt", "State"), element("dd", "deleted")];
    find("policy-facts").replaceChildren(...(policy ? facts(shown.name, policy) : deleted));
    find("policy-accounts").hidden = !policy?.spec.accounts;
    if (policy?.spec.accounts) showNearest(shown.name);
    offerStatement(shown.name, policy?.spec);
  }
  refreshOverrides(policy?.spec);
  find("policy-curve").replaceChildren(largeCurve(shown.name));
  const used = usage.policies.find((used) => used.policy === shown.name);
  const rows = used?.clients.map((counted) => {
    const name = [clientLink(counted.client, used.domain, policy?.spec), ...blockedTag(counted.blockedSeconds, used.shadow)];
    return row([name, ...clientFigures(counted, used.error)]);
  });
  setText("policy-bounds", used?.error ? LOWER_BOUNDS : "");
  fill("policy-clients", rows ?? [], "none");
}

find("policy-close").addEventListener("click", () => dialog.close());

// A link to the present address changes no fragment, and would leave the dialog open.
find("policy-accounts").addEventListener("click", ({ target }) => {
  const link = target instanceof Element && target.closest("a");
  if (link && link.hash === location.hash) dispatchEvent(new HashChangeEvent("hashchange"));
});
