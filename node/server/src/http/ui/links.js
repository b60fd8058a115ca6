// Links to a client, to the customers of a policy, and to one of them. The address is in the fragment, which no proxy logs.

/** @import {Client} from "./api.js" */

// No name begins with a dot, so a link cannot lead a request out of `v1/accounts`.
const FRAGMENT = /^#accounts\/(\w[\w.-]*\/\w[\w.-]*)(?:\?(.*))?$/s;
const CLIENT = "#client?";
const KEY = "key.";

/**
 * The parameters that select a client in `GET /v1/accounts`.
 * @param {Client} client
 */
export const keyParameters = (client) => Object.entries(client).map(([key, value]) => [KEY + key, value]);

/**
 * @param {string} policy
 * @param {Client} [client]
 */
export const accountsLink = (policy, client) =>
  `#accounts/${policy}${client ? `?${new URLSearchParams(keyParameters(client))}` : ""}`;

/**
 * What the address of the page names.
 * @returns {{policy?: string, client?: Client}}
 */
export function linked() {
  const [, policy, query] = FRAGMENT.exec(location.hash) ?? [];
  return { policy, client: clientIn(new URLSearchParams(query)) };
}

/**
 * @param {URLSearchParams} query
 * @returns {Client | undefined}
 */
function clientIn(query) {
  const entries = [...query].filter(([name]) => name.startsWith(KEY)).map(([name, value]) => [name.slice(KEY.length), value]);
  return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}

/**
 * @param {Client} entries
 * @param {string} domain Empty to search all.
 */
export const explanationLink = (entries, domain) =>
  CLIENT + new URLSearchParams([...(domain ? [["domain", domain]] : []), ...keyParameters(entries)]);

/**
 * The same for a name without a key.
 * @param {string} name
 * @param {string} domain
 */
export const searchLink = (name, domain) => CLIENT + new URLSearchParams(domain ? { domain, name } : { name });

/** The client that the address of the page asks about, if any. */
export function linkedQuestion() {
  const query = new URLSearchParams(location.hash.startsWith(CLIENT) ? location.hash.slice(CLIENT.length) : "");
  return { name: query.get("name"), entries: clientIn(query), domain: query.get("domain") };
}
