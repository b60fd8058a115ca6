// Finds where a name is denied, for somebody who knows neither its key nor its domain. Nodes store counters under hashes and
// cannot list them, so this asks about the likeliest requests.

import { ask } from "./api.js";
import { blockedSecondsOf } from "./blocks.js";
import { requestEntries } from "./spec.js";

/** @import {Client, Policy, Spec, Usage} from "./api.js" */
/** @import {Explanation} from "./explain.js" */
/** @typedef {{name?: string, entries: Client, domain?: string}} Wanted A `name` may be the value of any key. */
/** @typedef {{client: Client, spec: Spec}} Candidate */
/** @typedef {Candidate & {blockedSeconds: number}} Finding */

const QUESTIONS_MAX = 20;
const LISTS_MAX = 5;

/** @param {Spec} spec */
const hasLockout = ({ limits }) => limits.some(({ blockFor }) => blockFor);

/**
 * The listed clients that have the name. Only they supply the other values for a policy that counts by several keys.
 * @param {Wanted} wanted
 * @param {Map<string, Spec>} specs
 * @returns {Promise<Candidate[]>}
 */
async function listedCandidates({ name, entries }, specs) {
  const detailed = [...specs].filter(([, spec]) => hasLockout(spec) && spec.countBy.length > 1).slice(0, LISTS_MAX);
  /** @type {Usage[]} */
  const lists = await Promise.all([...detailed.map(([policy]) => ask(`v1/usage/${policy}`)), ask("v1/usage")]);
  /** @type {(client: Client) => boolean} */
  const fits = (client) =>
    (name ? Object.values(client).includes(name) : Object.entries(entries).every(([key, value]) => client[key] === value));
  return lists.flatMap(({ policies }) => policies).flatMap(({ policy, clients }) => {
    const spec = specs.get(policy);
    return spec ? clients.filter(({ client }) => fits(client)).map(({ client }) => ({ client, spec })) : [];
  });
}

/**
 * @param {Wanted} wanted
 * @param {Spec} spec
 * @returns {Candidate[]}
 */
function guessedCandidates({ name, entries }, spec) {
  const client = name ? { [spec.countBy[0]]: name } : entries;
  return spec.countBy.every((key) => Object.hasOwn(client, key)) ? [{ client, spec }] : [];
}

/** @param {Candidate} candidate */
function checkOf({ client, spec }) {
  const { entries } = requestEntries(client, spec.domain, spec);
  return { domain: spec.domain, descriptors: [Object.entries(entries).map(([key, value]) => ({ key, value }))] };
}

/**
 * The requests with this name that are denied, the longest block first.
 * @param {Wanted} wanted
 * @param {Map<string, Policy>} policies
 */
export async function findDenials(wanted, policies) {
  const searched = [...policies].filter(([, { spec }]) =>
    spec.enforcement === "Enforce" && spec.countBy.length > 0 && spec.domain === (wanted.domain ?? spec.domain));
  const specs = new Map(searched.map(([name, { spec }]) => [name, spec]));
  const listed = await listedCandidates(wanted, specs).catch(() => undefined);
  const candidates = [...(listed ?? []), ...[...specs.values()].flatMap((spec) => guessedCandidates(wanted, spec))];
  candidates.sort((a, b) => Number(hasLockout(b.spec)) - Number(hasLockout(a.spec)));
  const distinct = [...new Map(candidates.map((candidate) => [JSON.stringify(checkOf(candidate)), candidate])).values()];
  /** @type {(Explanation | undefined)[]} */
  const answers = await Promise.all(distinct.slice(0, QUESTIONS_MAX).map((it) => ask("v1/explain", checkOf(it)).catch(() => undefined)));
  /** @type {Finding[]} */
  const found = answers.flatMap((answer, index) =>
    (answer?.admitted === false ? [{ ...distinct[index], blockedSeconds: Math.max(0, ...answer.policies.map(blockedSecondsOf)) }] : []));
  const isComplete = Boolean(listed) && answers.filter(Boolean).length === distinct.length;
  return { found: found.sort((a, b) => b.blockedSeconds - a.blockedSeconds), isComplete };
}
