// Whether a customer is blocked and why, and which plan sets each of its limits.

import { ask } from "./api.js";
import { amount, customerName, element, fill, find, foreign, number, row, setText } from "./dom.js";
import { keyParameters } from "./links.js";
import { creditText, hasCredit, left, timeText } from "./periods.js";
import { conditionsText, effectText, requestEntries } from "./spec.js";

/** @import {Client, Period, Spec, ThresholdEvent} from "./api.js" */
/** @import {Content} from "./dom.js" */
/** @import {Explanation} from "./explain.js" */
/** @import {QuotaOverride} from "./overrides.js" */
/**
 * @typedef {object} Customer
 * @property {string} policy
 * @property {Spec} [spec] Absent if the policy is deleted.
 * @property {Client} client
 * @property {Client} [keys] Absent if its accounts do not know them.
 * @property {Period[]} deciding The open periods that are not retired.
 * @property {Period[]} retired The others.
 */
/** @typedef {{state: string, level: string, reasons: Content[][]}} Verdict */

const INLINE_OVERRIDE = /^overrides\[(\d+)\]$/;
// How an explanation says that a policy needs a key which the request lacks.
const MISSING_KEY = /^it counts by (.+), which the request does not have$|, and the request has no (.+)$/s;
const OTHER_POLICIES_MAX = 3;

/**
 * The QuotaOverride that matches these entries and has expired last, such as a trial.
 * @param {string} policy
 * @param {Client} entries
 * @returns {Promise<QuotaOverride | undefined>}
 */
async function readExpired(policy, entries) {
  const path = `v1/overrides?${new URLSearchParams([["policy", policy], ...keyParameters(entries)])}`;
  /** @type {QuotaOverride[]} */
  const matching = [];
  let after = "";
  do {
    const page = await ask(`${path}&after=${encodeURIComponent(after)}`);
    matching.push(...page.overrides);
    after = page.next;
  } while (after);
  const expiry = (/** @type {QuotaOverride} */ { spec }) => Date.parse(spec.expiresAt ?? "");
  return matching.filter(({ status }) => status.state === "Expired").sort((a, b) => expiry(b) - expiry(a))[0];
}

/**
 * What the accounts do not say: exemptions, limits without accounts, and the details of QuotaOverrides.
 * @param {Customer} customer
 */
export async function readStatus({ policy, spec, client, keys, deciding }) {
  const names = new Set(deciding.flatMap(({ override }) => (override && !INLINE_OVERRIDE.test(override) ? [override] : [])));
  /** @type {Map<string, QuotaOverride | undefined>} */
  const overrides = new Map();
  // Without its details, an override is still shown by its name.
  for (const name of names) {
    overrides.set(name, await ask(`v1/overrides/${policy.split("/")[0]}/${encodeURIComponent(name)}`).catch(() => undefined));
  }
  if (!spec) return { overrides };
  const { entries } = requestEntries({ ...client, ...keys }, spec.domain, spec);
  const check = { domain: spec.domain, descriptors: [Object.entries(entries).map(([key, value]) => ({ key, value }))] };
  /** @type {Explanation | Error} */
  const explanation = await ask("v1/explain", check).catch((error) => error);
  // Only accounts from feature level 5 have keys. Below it, an older node could answer and ignore the entries.
  const expired = keys && await readExpired(policy, entries).catch(() => undefined);
  return { overrides, explanation, expired };
}

/**
 * The keys that select an override, and whose values nobody knows. An explanation without them may be wrong.
 * @param {Customer} customer
 * @param {Explanation} explanation
 */
function unknownKeys({ policy, client, keys }, { policies }) {
  // An account that knows its keys also knows which of them its client does not send.
  const tested = policies.filter((applied) => applied.policy !== policy || !keys).flatMap(({ overrideKeys = [] }) => overrideKeys);
  return [...new Set(tested)].filter((key) => !Object.hasOwn({ ...client, ...keys }, key));
}

/**
 * The other policies of the domain that may apply to requests with more keys, such as one that counts by user.
 * @param {Explanation} explanation
 * @returns {Content[][]}
 */
function otherPoliciesText({ others, othersOmitted }) {
  const lines = others.flatMap(({ policy, reason }) => {
    const [, counted, tested] = MISSING_KEY.exec(reason) ?? [];
    const key = counted ?? tested;
    return key ? [[`${policy} depends on `, foreign(key), ", and may deny some of its requests."]] : [];
  });
  if (lines.length === 0 && othersOmitted === 0) return [];
  const more = lines.length > OTHER_POLICIES_MAX || othersOmitted > 0 ? "Further policies may apply. " : "";
  return [...lines.slice(0, OTHER_POLICIES_MAX), [`${more}Explain a decision with all keys that it sends.`]];
}

/**
 * @param {QuotaOverride} override
 * @param {Spec | undefined} policySpec
 */
const expiredText = ({ metadata, spec }, policySpec) =>
  ["The QuotaOverride ", foreign(metadata.name), ` (${effectText(spec, policySpec)}) expired at `, timeText(spec.expiresAt ?? ""), "\u00a0UTC."];

/** @param {Period} period */
function exhaustedText({ name, unit, end, reserved, limit, planLimit, payer }) {
  const renewal = end ? [", and resets at ", timeText(end), "\u00a0UTC."] : [". Only a grant adds to this balance."];
  const downgrade = planLimit < limit ? ` The plan now allows ${amount(planLimit, unit)}.` : "";
  const credit = payer ? ` No credit is left in ${payer.name}; a grant to it also helps.` : "";
  const all = BigInt(reserved) + BigInt(payer?.period?.reserved ?? 0);
  const held = all > 0n ? ` Open reservations hold ${amount(all, unit)}.` : "";
  return [`${name} has nothing left`, ...renewal, downgrade, credit, held];
}

/** @param {Period} period */
const strandedText = (period) =>
  [`${period.name} was retired with ${amount(left(period), period.unit)} left. Undo the edit of the policy, or grant that amount again.`];

/**
 * The denial that an event has announced, unless the period has got more since.
 * @param {Period} period
 * @param {Period[]} deciding
 * @param {ThresholdEvent[]} events The newest first.
 */
function denialText(period, deciding, events) {
  // An event does not say what the other part of an overflow had then, so whatever that has now may be new.
  const source = deciding.find(({ name }) => name === period.paysAfter);
  if (hasCredit(period) || (source && left(source) > 0n)) return [];
  const denial = events.find(({ data }) => data.denied && data.name === period.name && data.start === period.start);
  if (!denial || left({ ...period, reserved: 0 }) > left({ ...denial.data, reserved: 0 })) return [];
  if (source && denial.time < source.start) return [];
  const rest = `${period.name} has ${amount(left(period), period.unit)} left.`;
  return [[`${rest} A request that needed more was denied at `, timeText(denial.time), "\u00a0UTC."]];
}

/**
 * @param {Customer} customer
 * @param {Explanation | Error | undefined} answer
 * @param {ThresholdEvent[]} events
 * @returns {Verdict}
 */
function verdict(customer, answer, events) {
  const { policy, spec, deciding } = customer;
  const explanation = answer instanceof Error ? undefined : answer;
  const applied = explanation?.policies.find((applied) => applied.policy === policy);
  const unknown = explanation ? unknownKeys(customer, explanation) : [];
  const isEnforced = spec?.enforcement === "Enforce" && !applied?.exempt;
  /** @type {(period: Period) => boolean | undefined} */
  const isSoft = ({ soft, name }) => soft ?? (applied ?? spec)?.limits.find((limit) => limit.name === name)?.soft;
  const hard = isEnforced ? deciding.filter((period) => !isSoft(period)) : [];
  const exhausted = hard.filter((period) => left(period) === 0n && !period.paysAfter && (!period.payer || hasCredit(period) === false));
  if (exhausted.length > 0 && !customer.keys && applied?.overrideKeys) {
    const doubt = `Its limits depend on ${applied.overrideKeys.join(", ")}, which its account does not know.`;
    return { state: "Probably blocked", level: "warning", reasons: [...exhausted.map(exhaustedText), [doubt]] };
  }
  if (exhausted.length > 0) return { state: "Blocked", level: "bad", reasons: exhausted.map(exhaustedText) };
  if (explanation?.admitted === false && unknown.length === 0) {
    return { state: "Blocked", level: "bad", reasons: [[explanation.summary]] };
  }
  const denials = hard.flatMap((period) => denialText(period, deciding, events));
  if (denials.length > 0) return { state: "Larger requests are denied", level: "warning", reasons: denials };
  if (answer instanceof Error) {
    return { state: "Unknown", level: "", reasons: [[`No account blocks it, but its other limits could not be read: ${answer.message}`]] };
  }
  if (explanation?.admitted === false) {
    const reason = `No account blocks it, but its other limits depend on ${unknown.join(", ")}. Explain a decision with what it sends.`;
    return { state: "Unknown", level: "", reasons: [[reason]] };
  }
  const overdrawn = deciding.filter((period) => isSoft(period) && period.overage > 0)
    .map(({ name, overage, unit }) => [`${name} is soft, so it denies nothing. Its overage is ${amount(overage, unit)}.`]);
  const onCredit = hard.filter((period) => left(period) === 0n && hasCredit(period))
    .map((period) => [`${period.name} is used up. ${creditText(period)}`]);
  const reasons = !spec ? [["The policy is deleted, and limits nobody."]]
    : spec.enforcement !== "Enforce" ? [[`The policy denies nothing, because its enforcement is ${spec.enforcement}.`]]
    : applied?.exempt ? [[`It is exempt by ${applied.quotaOverride ? `the QuotaOverride ${applied.quotaOverride}` : "an inline override"}.`]]
    : [...onCredit, ...overdrawn];
  // The name may be misspelled.
  if (deciding.length === 0 && customer.retired.length === 0 && reasons.length === 0) return { state: "No account", level: "", reasons };
  const doubts = explanation ? otherPoliciesText(explanation) : [];
  if (doubts.length > 0) return { state: "Not blocked by this policy", level: "", reasons: [...reasons, ...doubts] };
  return { state: onCredit.length > 0 ? "Not blocked, on credit" : "Not blocked", level: "good", reasons };
}

/**
 * @param {Period} period
 * @param {Spec | undefined} spec
 * @param {Map<string, QuotaOverride | undefined>} overrides
 * @param {boolean} isExempt
 * @returns {Content[]}
 */
function sourceText({ override, keys, end }, spec, overrides, isExempt) {
  // No later override changes what a balance has started with.
  if (!end) return ["its plan when the account was created"];
  if (!override) return [keys && !isExempt ? "the policy" : "its last charge"];
  const [, position] = INLINE_OVERRIDE.exec(override) ?? [];
  const stored = overrides.get(override);
  const match = position ? spec?.overrides?.[Number(position)]?.match : stored?.spec.match;
  const name = position ? ["the inline override"] : ["the QuotaOverride ", foreign(override)];
  const conditions = match ? [": ", ...conditionsText(spec?.domain ?? "", match)] : [];
  if (!stored) return [...name, ...conditions];
  const expiry = stored.spec.expiresAt ? [", until ", timeText(stored.spec.expiresAt), "\u00a0UTC"] : [];
  return [...name, ...conditions, element("br"), element("small", [`owner: ${stored.owner}`, ...expiry])];
}

/** @param {Period} period */
function allowanceText({ planLimit, unit, end, soft, payer }) {
  const allowance = end ? amount(planLimit, unit) : `balance starting at ${number(planLimit)}`;
  return `${allowance}${soft ? ", soft" : ""}${payer ? `, then ${payer.name}` : ""}`;
}

/**
 * @param {Customer} customer
 * @param {Awaited<ReturnType<typeof readStatus>>} status
 * @param {ThresholdEvent[]} events
 */
export function showStatus(customer, { explanation, overrides, expired }, events) {
  const { policy, spec, keys, deciding, retired } = customer;
  const { state, level, reasons } = verdict(customer, explanation, events);
  const stranded = state === "Blocked" ? retired.filter((period) => left(period) > 0n).map(strandedText) : [];
  const isShort = level === "bad" || level === "warning" || deciding.some(({ overage }) => overage > 0);
  const causes = expired && isShort ? [expiredText(expired, spec)] : [];
  const isExempt = !(explanation instanceof Error) && (explanation?.policies ?? []).some((it) => it.policy === policy && it.exempt);
  find("customer-status").hidden = false;
  find("customer-status").dataset.level = level;
  setText("customer-state", state);
  find("customer-reasons").replaceChildren(...[...reasons, ...causes, ...stranded].map((reason) => element("li", reason)));
  find("customer-plan-section").hidden = deciding.length === 0;
  fill("customer-plan", deciding.map((period) =>
    row([period.name, allowanceText(period), sourceText(period, spec, overrides, isExempt)])), "none");
  const sent = !keys ? ["Its keys are not known until its next request"]
    : Object.keys(keys).length > 0 ? ["Last sent: ", ...customerName(keys, spec?.domain)] : [];
  find("customer-keys").replaceChildren(element("span", sent));
}
