// Asks what would be decided about a client, and shows why.

import { ask } from "./api.js";
import { blockedSecondsOf, blockedTag, describeRemedy } from "./blocks.js";
import { action, amount, clientName, count, element, find, foreign, number } from "./dom.js";
import { explanationLink, linkedQuestion, searchLink } from "./links.js";
import { entryTexts, quoted, readEntries, shownValue, unquoted } from "./names.js";
import { findDenials } from "./search.js";
import { requestEntries } from "./spec.js";

/** @import {Client, Policy, Spec} from "./api.js" */
/** @import {Finding} from "./search.js" */
/**
 * @typedef {{name: string, algorithm: string, remaining: number, limit: number, used?: number, unit?: string, soft?: boolean,
 *   resetAt?: string, overflowTo?: string, retrySeconds: number | null, blockedSeconds?: number}} AppliedLimit
 * @typedef {{policy: string, client: Client, enforcement: string, overriddenFor?: string, quotaOverride?: string,
 *   exempt?: boolean, warnings?: string[], overrideKeys?: string[], limits: AppliedLimit[]}} Applied
 * @typedef {{admitted: boolean, summary: string, domain: string, otherDomains: string[], policies: Applied[],
 *   others: {policy: string, reason: string}[], othersOmitted: number}} Explanation
 * @typedef {{entries: Client, certain: Set<string>, spec?: Spec}} Clicked A client in a table. The other keys are guessed.
 */

// How the usage shortens a value of more than 64 bytes.
const SHORTENED = /^.{8,32}\.\.\..{5,20}#[0-9a-f]{8}$/su;
const COST = "cost.";

const clientField = /** @type {HTMLInputElement} */ (find("client"));
const domainField = /** @type {HTMLInputElement} */ (find("domain"));
/** @type {Set<string>} */
let knownKeys = new Set();
/** @type {Map<string, Policy>} */
let knownPolicies = new Map();
let questions = 0;
let isDomainFilledIn = false;

/**
 * Learns which domains to offer, and which words are keys.
 * @param {Map<string, Policy>} policies
 * @param {string[]} domains
 */
export function learnPolicies(policies, domains) {
  knownPolicies = policies;
  const specs = [...policies.values()].map(({ spec }) => spec);
  knownKeys = new Set(specs.flatMap(({ countBy, match = [], overrides = [] }) =>
    [...countBy, ...[...match, ...overrides.flatMap((override) => override.match)].map(({ key }) => key)]));
  find("domains").replaceChildren(...domains.map((domain) => element("option", [], { value: quoted(domain) })));
}

/**
 * The name of a client in a table, which explains it when it is clicked.
 * @param {Client} client
 * @param {string} domain
 * @param {Spec} [spec] The policy that has counted it.
 */
export const clientLink = (client, domain, spec) =>
  action(clientName(client), "Explain this client", () => explainClient(client, domain, spec));

/**
 * Fills in the fields for a client that a policy has counted, and explains it.
 * @param {Client} client
 * @param {string} domain
 * @param {Spec} [spec]
 */
export function explainClient(client, domain, spec) {
  const { entries, required } = requestEntries(client, domain, spec);
  // A request needs an entry, even if its policy counts everybody together.
  if (Object.keys(entries).length === 0) entries.client_id = "anybody";
  setClient(entries);
  fillInDomain(domain);
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  clientField.focus({ preventScroll: true });
  scrollTo(0, 0);
  if (Object.values(client).some((value) => SHORTENED.test(value))) {
    questions++;
    find("explanation").replaceChildren(warning("The table shortens names of more than 64 bytes. Enter the whole name."));
    return;
  }
  const notes = required.length > 0 ? [`Added for the conditions of the policy: ${required.map(([key]) => key).join(", ")}.`] : [];
  const fixed = (spec?.match ?? []).filter(({ exact, in: values, not }) => !not && (exact !== undefined || values?.length === 1));
  explain(notes, { entries, certain: new Set([...Object.keys(client), ...fixed.map(({ key }) => key)]), spec });
}

/** Explains the client that the address of the page names, or removes the explanation if it names none. */
export function explainLinked() {
  const { name, entries, domain } = linkedQuestion();
  if (entries) setClient(entries);
  else if (name) clientField.value = quoted(name);
  else {
    questions++;
    find("explanation").replaceChildren();
    return;
  }
  fillInDomain(domain ?? "");
  explain();
}

/** @param {string} domain */
function fillInDomain(domain) {
  domainField.value = domain && quoted(domain);
  isDomainFilledIn = true;
}

/** @param {Client} entries */
function setClient(entries) {
  clientField.value = entryTexts(entries).map((entry) => entry.join("=")).join(" ");
}

/** @param {string} text */
const warning = (text) => element("p", text, { className: "warning" });

/**
 * Asks for the values of keys that select an override, and explains the client with them.
 * @param {string[]} keys
 * @param {Clicked} clicked
 */
function askFor(keys, { entries, spec }) {
  const conditions = [...(spec?.match ?? []), ...(spec?.overrides ?? []).flatMap(({ match }) => match)];
  const fields = keys.map((key, index) => {
    const input = element("input", [], { spellcheck: false, autocapitalize: "off", autocomplete: "off" });
    input.setAttribute("list", `values-${index}`);
    const values = conditions.filter((it) => it.key === key).flatMap((it) => it.in ?? it.exact ?? []);
    const options = [...new Set(values)].map((value) => element("option", [], { value: shownValue(spec?.domain ?? "", key, value) }));
    const parts = [element("label", [foreign(key), input], { className: "field" }), element("datalist", options, { id: `values-${index}` })];
    return { key, input: /** @type {HTMLInputElement} */ (input), parts };
  });
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    const others = Object.entries(entries).filter(([key]) => !keys.includes(key));
    setClient(Object.fromEntries([...others, ...fields.filter(({ input }) => input.value).map(({ key, input }) => [key, input.value])]));
    clientField.focus();
    explain();
  };
  return [
    warning(`Its limits depend on ${keys.join(", ")}, which the table does not show. Enter what the client sends, if anything.`),
    element("form", [...fields.flatMap(({ parts }) => parts), element("button", "Continue")], { className: "controls", onsubmit }),
  ];
}

/** The body of a check for what the fields contain. */
function question() {
  const entries = readEntries(clientField.value.trim(), knownKeys);
  // As in GET /v1/explain, `domain`, `hits` and `cost.UNIT` are parameters, unless policies use them as keys.
  /** @type {(name: string) => string | undefined} */
  const parameter = (name) => {
    const at = knownKeys.has(name) ? -1 : entries.findIndex(({ key }) => key === name);
    return at < 0 ? undefined : entries.splice(at, 1)[0].value;
  };
  const domain = parameter("domain") ?? (unquoted(domainField.value.trim()) || "default");
  const costKeys = entries.map(({ key }) => key).filter((key) => key.startsWith(COST) && !knownKeys.has(key));
  const costs = Object.fromEntries(costKeys.map((key) => [key.slice(COST.length), Number(parameter(key))]));
  return { domain, hits: Number(parameter("hits") ?? 1), costs: costKeys.length > 0 ? costs : undefined, descriptors: [entries] };
}

/**
 * @param {{key: string, value: string}[]} entries
 * @param {string} domain
 */
const shownEntries = (entries, domain) => Object.fromEntries(entries.map(({ key, value }) => [key, shownValue(domain, key, value)]));

/**
 * @param {string[]} notes
 * @param {Clicked} [clicked]
 */
async function explain(notes = [], clicked) {
  const own = ++questions;
  const check = question();
  const text = clientField.value.trim();
  const asked = shownEntries(check.descriptors[0], check.domain);
  const name = asked.client_id === unquoted(text) ? asked.client_id : undefined;
  const domain = domainField.value.trim() || check.domain !== "default" ? check.domain : undefined;
  const [answer, search] = await Promise.all([
    ask("v1/explain", check).catch((error) => error),
    name || !domain ? findDenials({ name, entries: asked, domain }, knownPolicies) : undefined,
  ]);
  // The answer to an earlier question may come later.
  if (own !== questions) return;
  const found = search?.found.filter(({ client, spec }) =>
    explanationLink(requestEntries(client, spec.domain, spec).entries, spec.domain) !== explanationLink(asked, check.domain)) ?? [];
  if (answer.admitted && found.length === 1 && found[0].blockedSeconds > 0) {
    explainClient(found[0].client, found[0].spec.domain, found[0].spec);
    return;
  }
  // Unlike `asked`, this has the hits and costs.
  const typed = shownEntries(readEntries(text, knownKeys), check.domain);
  showAddress(name ? searchLink(name, domain ?? "") : explanationLink(typed, domain ?? ""));
  const about = element("p", [...clientName(asked), " in the domain ", foreign(check.domain)], { className: "soft" });
  const parts = answer instanceof Error ? [element("p", answer.message, { className: "bad" })] : answerOrQuestion(answer, asked, clicked);
  if (search?.isComplete === false) parts.push(warning("Not all policies were searched. Enter the client's keys and its domain."));
  find("explanation").replaceChildren(...found.map(describeFinding), about, ...notes.map(warning), ...parts);
}

/**
 * All explanations in a row are one step of the browser's history, so that Back leaves them even after a search has led on.
 * @param {string} link
 */
function showAddress(link) {
  if (location.hash.startsWith("#client")) history.replaceState(null, "", link);
  else history.pushState(null, "", link);
}

/**
 * Only a block is certain. Another denial may depend on keys that the search has not tried.
 * @param {Finding} finding
 */
function describeFinding({ client, spec, blockedSeconds }) {
  const state = blockedSeconds ? blockedTag(blockedSeconds) : [" ", element("small", "may be denied", { className: "tag" })];
  return element("p", [clientLink(client, spec.domain, spec), " in ", foreign(spec.domain), ...state], { className: "finding" });
}

/**
 * A client in a table may have sent more keys than it is counted by. A denial without them may be wrong, so it is not shown.
 * A block is shown, because it holds under any limit.
 * @param {Explanation} answer
 * @param {Client} asked
 * @param {Clicked} [clicked]
 */
function answerOrQuestion(answer, asked, clicked) {
  const keys = new Set(answer.policies.flatMap(({ overrideKeys = [] }) => overrideKeys));
  const unknown = [...keys].filter((key) => !clicked?.certain.has(key));
  if (!clicked || unknown.length === 0) return describe(answer, asked);
  const isShown = answer.admitted || answer.policies.some(blockedSecondsOf);
  const meanwhile = isShown ? [element("p", "For the entries above:", { className: "soft" }), ...describe(answer, asked)] : [];
  return [...askFor(unknown, clicked), ...meanwhile];
}

/**
 * @param {Explanation} answer
 * @param {Client} asked
 */
function describe({ admitted, summary, domain, otherDomains, policies, others, othersOmitted }, asked) {
  // A number stays on the line of its unit.
  const result = element("p", summary.replace(/(\d) (s|min|h|days)\b/g, "$1\u00a0$2"), { className: admitted ? "result" : "bad" });
  const elsewhere = otherDomains.map((domain) => element("button", ["Explain in ", foreign(domain)], {
    type: "button",
    onclick: () => {
      fillInDomain(domain);
      domainField.focus();
      explain();
    },
  }));
  const remedies = admitted ? [] : policies.flatMap((applied) => describeRemedy(applied, asked, domain));
  const parts = [result, ...remedies, element("ul", policies.map(describeApplied)), element("div", elsewhere, { className: "controls" })];
  if (others.length === 0) return parts;
  const title = element("summary", `${count(others.length + othersOmitted, "policy does", "policies do")} not apply`);
  const reasons = others.map(({ policy, reason }) => element("li", `${policy}: ${reason}`));
  if (othersOmitted > 0) reasons.push(element("li", `and ${number(othersOmitted)} more`));
  return [...parts, element("details", [title, element("ul", reasons)])];
}

/** @param {AppliedLimit} applied */
function describeLimit({ name, algorithm, remaining, limit, used = 0, unit, soft, resetAt, overflowTo }) {
  const over = used > limit ? ` (${number(used - limit)} over)` : "";
  // What is left of a soft limit stops at 0, and says nothing about a decision.
  const figures = soft ? `${number(used)} of ${amount(limit, unit)} used` : `${number(remaining)} of ${amount(limit, unit)} left`;
  const end = algorithm === "Balance" ? " in the balance" : resetAt ? ` until ${resetAt}` : "";
  return `${name}: ${figures}${over}${end}${overflowTo ? `, then ${overflowTo}` : ""}${soft ? " (soft: denies nothing)" : ""}`;
}

/** @param {Applied} applied */
function describeApplied({ policy, client, enforcement, limits, overriddenFor, quotaOverride, exempt, warnings = [] }) {
  const left = limits.map(describeLimit).join("; ");
  const override = overriddenFor ? ` (${quotaOverride ? `QuotaOverride ${quotaOverride}` : "override"}: ${overriddenFor})` : "";
  const shadow = enforcement === "Shadow" ? " (shadow: denies nothing)" : "";
  const text = exempt ? [`${policy} exempts `, ...clientName(client), override]
    : [`${policy} counts `, ...clientName(client), `. ${left}${override}${shadow}`];
  return element("li", [...text, ...warnings.map(warning)]);
}

find("explain").addEventListener("submit", (event) => {
  event.preventDefault();
  explain();
});

// A new name is searched in all domains again, unless the user has entered one.
clientField.addEventListener("input", () => {
  if (isDomainFilledIn && !clientField.value.includes("=")) domainField.value = "";
});

domainField.addEventListener("input", () => {
  isDomainFilledIn = false;
});
