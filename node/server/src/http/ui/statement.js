// Exports the periods of a policy that have ended in a closed month. It never saves a part of a month as the whole.

import { ask, download } from "./api.js";
import { element, find, offer } from "./dom.js";
import { timeText } from "./periods.js";

/** @import {Spec} from "./api.js" */
/** @import {Content} from "./dom.js" */

// An account keeps at most so many periods.
const MONTHS_MAX = 13;
const DAY = 86_400_000;
// Milliseconds for sending millions of periods.
const EXPORT_TIMEOUT = 600_000;

const monthName = new Intl.DateTimeFormat("en", { year: "numeric", month: "long", timeZone: "UTC" });
/** @type {number | undefined} */
let clusterDate;

/**
 * Months are closed by the cluster's date. The browser's clock may differ.
 * @param {string} [date]
 */
export function learnDate(date) {
  if (date) clusterDate = Date.parse(date);
}

/**
 * What the clocks of a time zone show at a time, as if that were UTC. It throws for a zone that the browser does not know.
 * @param {number} time
 * @param {string} timeZone
 */
function localTime(time, timeZone) {
  const text = new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "longOffset" }).format(time);
  const [, sign, hours = "0", minutes = "0"] = /GMT([+-])(\d+):(\d+)/.exec(text) ?? [];
  return time + (sign === "-" ? -1 : 1) * (60 * Number(hours) + Number(minutes)) * 60_000;
}

/**
 * The first moment of a month in a time zone, also where daylight saving time skips or repeats midnight.
 * @param {number} month Counted from January 1970.
 * @param {string} timeZone
 */
export function monthStart(month, timeZone) {
  const midnight = Date.UTC(1970, month);
  const candidates = [midnight - DAY, midnight + DAY].map((near) => midnight - (localTime(near, timeZone) - near));
  const first = Math.min(...candidates.filter((time) => localTime(time, timeZone) >= midnight));
  return new Date(first).toISOString().replace(".000", "");
}

/**
 * Saves the month, unless waiting would still change it. Returns what to say about it.
 * @param {string} policy
 * @param {string} limit Empty for all limits.
 * @param {number} month
 * @param {string} timeZone
 */
async function exportMonth(policy, limit, month, timeZone) {
  const [endedAfter, endedBy] = [monthStart(month, timeZone), monthStart(month + 1, timeZone)];
  const path = `v1/accounts/${policy}?${new URLSearchParams({ endedAfter, endedBy, ...(limit && { name: limit }), complete: "true" })}`;
  const stem = [policy.replace("/", "-"), limit, new Date(Date.UTC(1970, month)).toISOString().slice(0, 7)].filter(Boolean).join("-");
  const signal = AbortSignal.timeout(EXPORT_TIMEOUT);
  /** @type {(headers: Headers) => boolean} */
  const isComplete = (headers) => headers.get("Quorate-Complete") === "true";
  const nameOf = (/** @type {Headers} */ headers) => `${stem}${isComplete(headers) ? "" : "-incomplete"}.csv`;
  const headers = await download(`${path}&format=csv&columns=all&bom=true`, nameOf, signal);
  const span = [" that ended after ", timeText(endedAfter), " and by ", timeText(endedBy), "\u00a0UTC."];
  if (isComplete(headers)) return { className: "soft", text: [`Saved ${nameOf(headers)}. It has all periods`, ...span] };
  // The header names the reasons, and only JSON explains them.
  const { lost = [headers.get("Quorate-Lost")] } = await ask(`${path}&limit=1`, undefined, signal).catch(() => ({}));
  return { className: "warning", text: [`Saved ${nameOf(headers)}. Rows may be missing or wrong for the periods`, ...span, ` ${lost.join(". ")}.`] };
}

/**
 * Fills a form with the fields of an export. Returns the function that offers a policy's months in it.
 * @param {string} id
 */
export function statementForm(id) {
  const form = find(id);
  const [monthField, limitField] = ["Closed month", "Periods of"].map((label, index) => {
    const field = element("select", [], { id: `${id}-${index}` });
    form.append(element("div", [element("label", label, { htmlFor: field.id }), field], { className: "field" }));
    return /** @type {HTMLSelectElement} */ (field);
  });
  const button = element("button", "Export as CSV");
  const result = element("p", [], { role: "status" });
  form.append(button, result);
  /** @type {{policy: string, spec?: Spec}} */
  let shown = { policy: "" };

  const calendars = () => shown.spec?.limits.filter(({ algorithm }) => algorithm === "CalendarWindow") ?? [];
  const timeZone = () => (calendars().find(({ name }) => name === limitField.value) ?? calendars()[0])?.timeZone ?? "UTC";
  /** @type {(className: string, text: Content | Content[]) => void} */
  const say = (className, text) => result.replaceChildren(...(text ? [element("span", text, { className })] : []));

  function offerMonths() {
    let now = clusterDate ?? Date.now();
    try {
      now = localTime(now, timeZone());
    } catch {
      // The export says that the browser does not know the zone.
    }
    const current = 12 * (new Date(now).getUTCFullYear() - 1970) + new Date(now).getUTCMonth();
    const months = Array.from({ length: MONTHS_MAX }, (_, age) => current - 1 - age);
    offer(monthField, months.map((month) => [String(month), monthName.format(Date.UTC(1970, month))]), monthField.value);
  }

  limitField.addEventListener("change", offerMonths);
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (button.ariaDisabled === "true") return;
    button.ariaDisabled = "true";
    say("soft", "Exporting…");
    const { policy } = shown;
    const { className, text } = await exportMonth(policy, limitField.value, Number(monthField.value), timeZone()).catch((error) =>
      ({ className: "bad", text: `Nothing was saved: ${error.message}` }));
    button.ariaDisabled = "false";
    if (policy === shown.policy) say(className, text);
  });

  return (/** @type {string} */ policy, /** @type {Spec | undefined} */ spec) => {
    const isSame = policy === shown.policy;
    if (!isSame) say("", "");
    shown = { policy, spec };
    // A balance has no months. The limits of a deleted policy are not known.
    form.hidden = spec !== undefined && calendars().length === 0;
    offer(limitField, [["", "all limits"], ...calendars().map(({ name }) => [name, name])], isSame ? limitField.value : "");
    offerMonths();
  };
}
