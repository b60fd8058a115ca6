// The QuotaOverrides of the policy in the dialog, page by page.

import { ask } from "./api.js";
import { element, fill, find, foreign, row, setText } from "./dom.js";
import { conditionsText, effectText } from "./spec.js";

/** @import {Override, Spec} from "./api.js" */
/**
 * @typedef {{metadata: {name: string}, spec: Override, owner: string,
 *   status: {state: string, message?: string, warnings?: string[]}}} QuotaOverride
 */

const PAGE_SIZE = 10;

// `afters` has the parameter `after` of each page up to the current one.
let shown = { policy: "", domain: "", afters: [""], next: "" };
/** @type {Spec | undefined} */
let policySpec;
let requests = 0;

/**
 * Begins with the first page of another policy.
 * @param {string} policy
 * @param {string} domain
 */
export function openOverrides(policy, domain) {
  shown = { policy, domain, afters: [""], next: "" };
  find("overrides-section").hidden = true;
}

/** @param {Spec} [spec] The policy, if it has changed. */
export async function refreshOverrides(spec = policySpec) {
  policySpec = spec;
  const own = ++requests;
  const query = new URLSearchParams({ policy: shown.policy, after: shown.afters.at(-1) ?? "", limit: String(PAGE_SIZE) });
  const { overrides = [], next = "", error } = await ask(`v1/overrides?${query}`).catch((error) => ({ error }));
  // The answer for an earlier page may come later.
  if (own !== requests) return;
  shown.next = next;
  const isFirst = shown.afters.length === 1;
  find("overrides-section").hidden = isFirst && overrides.length === 0 && !error;
  fill("overrides", overrides.map(describe), error?.message ?? "none");
  find("overrides-pages").hidden = isFirst && !next;
  setText("overrides-page", `Page ${shown.afters.length}`);
  // A button that is really disabled would lose the focus.
  find("overrides-previous").ariaDisabled = String(isFirst);
  find("overrides-next").ariaDisabled = String(!next);
}

/** @param {QuotaOverride} override */
function describe({ metadata, spec, status }) {
  const isEnforced = status.state === "Enforced";
  const state = element("span", status.state, { className: isEnforced ? "" : "warning" });
  const note = isEnforced ? spec.expiresAt && `until ${spec.expiresAt}` : status.message;
  const details = note ? [element("br"), element("small", note, { className: "long" })] : [];
  for (const warning of status.warnings ?? []) details.push(element("br"), element("small", warning, { className: "long warning" }));
  return row([foreign(metadata.name), conditionsText(shown.domain, spec.match), effectText(spec, policySpec), [state, ...details]]);
}

find("overrides-previous").addEventListener("click", () => {
  if (shown.afters.length === 1) return;
  shown.afters.pop();
  shown.next = "";
  refreshOverrides();
});

find("overrides-next").addEventListener("click", () => {
  if (!shown.next) return;
  shown.afters.push(shown.next);
  shown.next = "";
  refreshOverrides();
});
