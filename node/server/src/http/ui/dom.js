// Builds elements and tables. All texts are set as text, never as HTML, and all pass through `visible`.

import { entryTexts, shownValue, visible } from "./names.js";

/** @import {Client} from "./api.js" */
/** @typedef {string | number | Node} Content */

// A longer name may be broken anywhere. If all could, one long name would squeeze the other columns to single letters.
const UNBROKEN_MAX = 20;

/** @param {string} id */
export const find = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {number | bigint} value */
export const number = (value) => value.toLocaleString("en");

/**
 * @param {number | bigint} value
 * @param {string | null} [unit] Hits have none.
 */
export const amount = (value, unit) => (unit ? `${number(value)} ${unit}` : number(value));

/**
 * @param {number} value
 * @param {string} one
 * @param {string} many
 */
export const count = (value, one, many = `${one}s`) => `${number(value)} ${value === 1 ? one : many}`;

/**
 * @param {string} tag
 * @param {Content | Content[]} content
 * @param {object} properties
 */
export function element(tag, content = [], properties = {}) {
  const made = Object.assign(document.createElement(tag), properties);
  for (const part of [content].flat()) {
    made.append(part instanceof Node ? part : typeof part === "number" ? number(part) : visible(part));
  }
  return made;
}

/**
 * Screen readers announce every assignment to a status or an alert, even of the same text.
 * @param {string} id
 * @param {string} text
 */
export function setText(id, text) {
  if (find(id).textContent !== visible(text)) find(id).textContent = visible(text);
}

const title = { page: "", state: "" };

/** @param {Partial<typeof title>} parts */
export function setTitle(parts) {
  const { page, state } = Object.assign(title, parts);
  document.title = `${page ? `${page} – ` : ""}Quorate${state ? `: ${state}` : ""}`;
}

/**
 * A name that somebody else has chosen. If it is written from right to left, it does not move its neighbours.
 * @param {string} text
 */
export const foreign = (text) => element("bdi", text, { className: text.length > UNBROKEN_MAX ? "long" : "" });

/**
 * The entries of a client. On a narrow screen, a value goes below its key. A policy with `countBy: []` has none.
 * @param {Client} client
 */
export const clientName = (client) => Object.keys(client).length === 0 ? ["everybody"]
  : entryTexts(client).flatMap(([key, value], index) => [index > 0 ? " " : "", foreign(key), "=", element("wbr"), foreign(value)]);

/**
 * The same for the client of an account, whose values the node has not masked.
 * @param {Client} client
 */
export const customerName = (client, domain = "") =>
  clientName(Object.fromEntries(Object.entries(client).map(([key, value]) => [key, shownValue(domain, key, value)])));

/**
 * A button that looks like a link.
 * @param {Content | Content[]} content
 * @param {string} title
 * @param {() => void} onclick
 */
export const action = (content, title, onclick) =>
  element("button", content, { type: "button", className: "link", title, onclick });

/**
 * Keeps the choice if it is still offered.
 * @param {HTMLSelectElement} field
 * @param {string[][]} options Each value and its text.
 * @param {string} chosen
 */
export function offer(field, options, chosen) {
  field.replaceChildren(...options.map(([value, text]) => element("option", text, { value, selected: value === chosen })));
}

/**
 * The first cell names the row.
 * @param {(Content | Content[])[]} cells
 */
export const row = (cells) =>
  element("tr", cells.map((cell, index) => (index === 0 ? element("th", cell, { scope: "row" }) : element("td", cell))));

/**
 * A row whose second column is its domain. A narrow screen has no room for that column, and shows it below the name.
 * @param {Content | Content[]} name
 * @param {string} domain
 * @param {(Content | Content[])[]} cells
 */
export const rowInDomain = (name, domain, cells) =>
  row([[...[name].flat(), element("small", foreign(domain), { className: "narrow" })], foreign(domain), ...cells]);

/**
 * Shows rows in the body of a table, or why it has none. Each cell gets the class of its column.
 * @param {string} id
 * @param {HTMLElement[]} rows
 * @param {string} empty
 */
export function fill(id, rows, empty) {
  const body = find(id);
  const columns = [...(body.closest("table")?.tHead?.rows[0].cells ?? [])];
  for (const line of rows) {
    for (const [index, column] of columns.entries()) line.children[index].className = column.className;
  }
  const nothing = element("tr", element("td", empty, { className: "soft", colSpan: columns.length }));
  update(body, rows.length > 0 ? rows : [nothing]);
}

/**
 * What identifies a row: its first cell without the part that counts down.
 * @param {Element} cell
 */
function steadyPart(cell) {
  if (!cell.querySelector(".changing")) return cell;
  const copy = /** @type {Element} */ (cell.cloneNode(true));
  copy.querySelector(".changing")?.remove();
  return copy;
}

/**
 * Keeps the cells that have not changed, so that a refresh takes away no focus, selection or click.
 * @param {HTMLElement} body
 * @param {HTMLElement[]} rows
 */
function update(body, rows) {
  const focused = document.activeElement;
  const old = [...body.children];
  const lines = rows.map((fresh) => {
    const name = steadyPart(fresh.children[0]);
    const at = old.findIndex((line) => steadyPart(line.children[0]).isEqualNode(name));
    if (at < 0) return fresh;
    const [line] = old.splice(at, 1);
    line.children[0].querySelector(".changing")?.replaceWith(fresh.querySelector(".changing")?.cloneNode(true) ?? "");
    for (const [index, cell] of [...fresh.children].entries()) {
      if (!cell.isEqualNode(line.children[index])) line.children[index].replaceWith(cell);
    }
    return line;
  });
  for (const line of old) line.remove();
  for (const [place, line] of lines.entries()) {
    if (body.children[place] !== line) body.insertBefore(line, body.children[place] ?? null);
  }
  // A row that has moved has lost the focus.
  if (focused instanceof HTMLElement && focused !== document.activeElement) focused.focus({ preventScroll: true });
}
