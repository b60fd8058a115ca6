// How names are written, and read again. Clients choose their names, so no name may look like another or act on the text
// around it.

/** @import {Client} from "./api.js" */

// Characters that have no shape of their own, break the line, or change the direction of the text behind them.
const INVISIBLE = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}\u200b\u2060\ufeff]/gu;
const QUOTED = String.raw`"(?:[^"\\]|\\["\\/bfnrt]|\\u[0-9a-fA-F]{4})*"`;
const KEY = String.raw`${QUOTED}|[^\s=]+`;
// A value without quotes may contain spaces and equals signs: it ends before the next key.
const ENTRY = new RegExp(String.raw`(${KEY})=(${QUOTED}|.*?)(?:\s+(?=(?:${KEY})=)|$)`, "gy");
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/**
 * Writes invisible characters as JSON does.
 * @param {string} text
 */
export const visible = (text) => text.replace(INVISIBLE, (sign) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, "0")}`);

/**
 * A text that `unquoted` reads again, with quotes only if it needs them.
 * @param {string} text
 */
export const quoted = (text) => (/^[^\s"\\]+$/.test(text) && visible(text) === text ? text : visible(JSON.stringify(text)));

/**
 * @param {string} text
 * @returns {string}
 */
export const unquoted = (text) => (new RegExp(`^${QUOTED}$`).test(text) ? JSON.parse(visible(text)) : text);

/**
 * Each entry as its key and its value, as `readEntries` reads them.
 * @param {Client} client
 */
export const entryTexts = (client) =>
  Object.entries(client).map(([key, value]) => [key.includes("=") ? visible(JSON.stringify(key)) : quoted(key), quoted(value)]);

/**
 * The entries in a text such as `client_id=alice path=/search`. A text without any known key is one `client_id`, because
 * ids may contain `=` too.
 * @param {string} text
 * @param {Set<string>} knownKeys
 */
export function readEntries(text, knownKeys) {
  const entries = [...text.matchAll(ENTRY)].map(([, key, value]) => ({ key: unquoted(key), value: unquoted(value) }));
  const hasKey = entries.some(({ key }) => key === "client_id" || knownKeys.has(key));
  return hasKey ? entries : [{ key: "client_id", value: unquoted(text) }];
}

/**
 * Masks the id of a bucket as the node does in its usage. Policies come with whole ids, so that they can be applied again.
 * @param {string} domain
 * @param {string} key
 * @param {string} value
 */
export const shownValue = (domain, key, value) =>
  domain === "bucket" && key === "api_id" && UUID.test(value) ? `${value.slice(0, 8)}...` : value;
