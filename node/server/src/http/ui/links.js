// Links to the customers of a policy, and to one of them. The address is in the fragment, which no proxy logs.

/** @import {Client} from "./api.js" */

// No name begins with a dot, so a link cannot lead a request out of `v1/accounts`.
const FRAGMENT = /^#accounts\/(\w[\w.-]*\/\w[\w.-]*)(?:\?(.*))?$/s;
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
  const keys = [...new URLSearchParams(query)].filter(([name]) => name.startsWith(KEY));
  const entries = keys.map(([name, value]) => [name.slice(KEY.length), value]);
  return { policy, client: entries.length > 0 ? Object.fromEntries(entries) : undefined };
}
