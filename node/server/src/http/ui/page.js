// Shows the state of a cluster, as the node that serves this page knows it: asks it again and again, and fills the tables.

import { ask, download, session } from "./api.js";
import { blockedTag, learnClock } from "./blocks.js";
import { smallCurve } from "./curves.js";
import { customerKeys, openCustomer, readCustomer } from "./customer.js";
import { forgetCustomers, offerCustomers, showCustomers } from "./customers.js";
import { action, amount, count, element, fill, find, foreign, number, row, rowInDomain, setText, setTitle } from "./dom.js";
import { clientLink, explainClient, explainLinked, learnPolicies } from "./explain.js";
import { remember, resume } from "./history.js";
import { showLatency } from "./latency.js";
import { linked } from "./links.js";
import { minutesOf, showHealth, showState, showTile, showTotals } from "./overview.js";
import { clientFigures, LOWER_BOUNDS, openPolicy, refreshPolicy } from "./policy.js";
import { limitText, unitOf } from "./spec.js";
import { learnDate } from "./statement.js";
import { showUnmatched } from "./unmatched.js";

const INTERVAL = 2000;
// Policies and clients in their tables, and policies after "Show more".
const ROWS_FIRST = 10;
const ROWS_MAX = 100;
const LOCKS_MAX = 50;
// As in `ratelimiter status`.
const SKEW_SECONDS_MIN = 3;

const byName = new Intl.Collator("en", { numeric: true }).compare;
let revision = -1;
// By `namespace/name`.
let policies = new Map();
let usage = { policies: [] };
let showsMore = false;

function clockNotes({ clocksAgree, members }) {
  const skewed = members.filter(({ clockSkewSeconds = 0 }) => Math.abs(clockSkewSeconds) >= SKEW_SECONDS_MIN);
  const notes = skewed.map(({ name, clockSkewSeconds: skew }) =>
    `The clock of ${name} is ${number(Math.abs(skew))}\u00a0s ${skew > 0 ? "ahead of" : "behind"} the date of the cluster.`);
  return clocksAgree === false ? ["The clocks of the voters disagree, so the date may be wrong.", ...notes] : notes;
}

function showCluster(cluster) {
  const nameOf = (id) => cluster.members.find((member) => member.id === id)?.name;
  const leader = nameOf(cluster.leader);
  showHealth(cluster);
  learnDate(cluster.date);
  learnClock(cluster.date);
  const seenBy = nameOf(cluster.node) ? `, as ${nameOf(cluster.node)} sees it` : "";
  setText("cluster", cluster.clusterId ? `Cluster ${cluster.clusterId}, revision ${cluster.revision}${seenBy}` : "");
  const members = cluster.members.toSorted((a, b) => byName(a.name, b.name));
  fill("members", members.map((member) => {
    const reached = element("span", member.reachable ? "yes" : "no", { className: member.reachable ? "" : "bad" });
    return row([member.name, member.id === cluster.leader ? "Leader" : member.role, reached, member.lag ?? "",
      member.appliedRevision ?? "", member.version ?? ""]);
  }), "none");
  const waits = cluster.autopilot?.waits.map((wait) => `Autopilot waits: ${wait.message}`) ?? [];
  const operation = cluster.autopilot?.operation ? [`Autopilot: ${cluster.autopilot.operation}`] : [];
  const reload = cluster.policyReloadFailed ? ["This node could not reload its policy files. Its log says why."] : [];
  const notes = [...operation, ...waits, ...reload, ...clockNotes(cluster)];
  find("autopilot").replaceChildren(...notes.map((text) => element("li", text)));
  return leader ? "" : "The cluster has no leader, so it makes no decisions.";
}

async function loadPolicies() {
  const list = await ask("v1/policies");
  const isFirst = revision < 0;
  revision = list.revision;
  policies = new Map(list.policies.map((policy) => [`${policy.metadata.namespace}/${policy.metadata.name}`, policy]));
  const specs = list.policies.map((policy) => policy.spec);
  const domains = [...new Set(specs.map((spec) => spec.domain))].sort(byName);
  learnPolicies(policies, domains);
  const unenforced = specs.filter((spec) => spec.enforcement !== "Enforce").length;
  const note = `in ${count(domains.length, "domain")}${unenforced > 0 ? `, ${number(unenforced)} not enforced` : ""}`;
  showTile("policies", number(specs.length), note);
  offerCustomers(policies);
  if (isFirst) followLink();
  else if (!linked().client) showCustomers();
}

function readLinkedCustomer() {
  const { policy, client } = linked();
  readCustomer(policy, client, policies.get(policy)?.spec);
}

/** Shows the page of one customer or that of the cluster, as the address says. */
function followLink() {
  const { policy, client } = linked();
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  document.body.classList.toggle("of-customer", Boolean(client));
  find("customer").hidden = !client;
  if (client) openCustomer(policy, client, policies.get(policy)?.spec.domain);
  else setTitle({ page: "" });
  // Until the policies are known, the node may still ask for a token.
  if (revision < 0) return;
  explainLinked();
  if (client) {
    find("customer-explain").hidden = !policies.has(policy);
    scrollTo(0, 0);
    find("customer-title").focus({ preventScroll: true });
    readLinkedCustomer();
    return;
  }
  offerCustomers(policies, policy);
  showCustomers();
  if (!policy) return;
  find("customers-section").scrollIntoView();
  find("customers-title").focus({ preventScroll: true });
}

// What a shadow policy counts as denied was admitted, so its name never comes without that word.
function policyLink(name) {
  const mode = policies.get(name)?.spec.enforcement ?? "Enforce";
  const tag = mode === "Enforce" ? [] : [" ", element("small", mode.toLowerCase(), { className: "tag" })];
  return element("span", [action(name, "Show this policy", () => openPolicy(name, policies, usage)), ...tag]);
}

function showPolicies() {
  const used = new Map(usage.policies.map((policy) => [policy.policy, policy]));
  const wanted = find("filter").value.trim().toLowerCase();
  const all = [...policies].map(([name, { spec }]) =>
    ({ name, spec, hits: used.get(name)?.hits ?? 0, denied: used.get(name)?.denied ?? 0 }));
  const fitting = all.filter(({ name, spec }) => [name, spec.domain].some((text) => text.toLowerCase().includes(wanted)));
  fitting.sort((a, b) => b.hits - a.hits || byName(a.name, b.name));
  const rowsMax = showsMore ? ROWS_MAX : ROWS_FIRST;
  const matching = count(fitting.length, "policy", "policies");
  setText("shown", fitting.length > rowsMax ? `The ${rowsMax} most used of ${matching}` : matching);
  find("more").hidden = fitting.length <= ROWS_FIRST;
  setText("more", showsMore ? "Show fewer" : "Show more");
  // The node lists only the busiest policies. The others have at most the hits of the last one.
  const unlisted = usage.policiesOmitted > 0 ? `≤ ${number(usage.policies.at(-1).hits)}` : 0;
  fill("policies", fitting.slice(0, rowsMax).map(({ name, spec, hits, denied }) => {
    const figures = used.has(name) ? [hits - denied, denied, smallCurve(name)] : [unlisted, unlisted, ""];
    const limits = spec.limits.map(limitText).join(", ") + (spec.countBy.length === 0 ? " for everybody" : "");
    return rowInDomain(policyLink(name), spec.domain, [limits, ...figures]);
  }), "none");
}

function showClients() {
  const restarted = usage.restarted > 0 ? `; ${usage.restarted} restarted and lost earlier counts` : "";
  const all = usage.policies.flatMap(({ policy, domain, error, shadow, clients }) =>
    clients.map((client) => ({ policy, domain, error, shadow, ...client })));
  all.sort((a, b) => (b.hits - b.error) - (a.hits - a.error));
  // A few failed logins make no client heavy.
  const blocked = all.slice(ROWS_FIRST).filter(({ blockedSeconds }) => blockedSeconds);
  const clients = [...all.slice(0, ROWS_FIRST), ...blocked.slice(0, ROWS_FIRST)];
  const inexact = clients.some(({ error }) => error > 0) ? `. ${LOWER_BOUNDS}` : "";
  const reporting = `from ${usage.reporting} of ${count(usage.members, "member")}`;
  setText("span", `Estimates for the last ${minutesOf(usage)} min, ${reporting}${restarted}${inexact}`);
  fill("clients", clients.map(({ policy, domain, client, error, shadow, ...counted }) => {
    const name = [clientLink(client, domain, policies.get(policy)?.spec), ...blockedTag(counted.blockedSeconds, shadow)];
    const line = rowInDomain(name, domain, [policyLink(policy), ...clientFigures(counted, error)]);
    // The same client may be counted by another policy, with other conditions.
    line.cells[0].dataset.policy = `${policy} ${policies.get(policy)?.revision}`;
    return line;
  }), "No policy was used.");
}

const inSeconds = (seconds) => `${Math.ceil(seconds)}\u00a0s`;

// Most clusters have no locks or reservations. A section that has appeared stays, so that the page does not jump.
function fillRare(id, rows, empty = "none") {
  fill(id, rows, empty);
  if (rows.length > 0 || empty !== "none") find(id).closest("section").hidden = false;
}

async function showHolds() {
  const { holds } = await ask("v1/holds");
  const chargeText = ({ policy, limit, hits }) => `${policy} ${limit}: ${amount(hits, unitOf(policies.get(policy)?.spec, limit))}`;
  fillRare("holds", holds.map(({ owner, expiresInSeconds, charges }) => rowInDomain(
    charges.map(chargeText).join(", ") || "no limit applies",
    policies.get(charges[0]?.policy)?.spec.domain ?? "", [foreign(owner ?? ""), inSeconds(expiresInSeconds)],
  )));
}

async function showLocks() {
  try {
    // One more shows whether there are more.
    const { locks } = await ask(`v1/locks?allDomains=true&limit=${LOCKS_MAX + 1}`);
    const shown = locks.slice(0, LOCKS_MAX);
    fillRare("locks", shown.map((lock) => rowInDomain(foreign(lock.name), lock.domain, [
      [foreign(lock.owner), lock.holders > 1 ? ` and ${lock.holders - 1} more` : ""],
      lock.token, inSeconds(lock.expiresInSeconds), lock.waiting,
    ])));
    const waiting = `${number(shown.reduce((sum, lock) => sum + lock.waiting, 0))} waiting`;
    if (locks.length > LOCKS_MAX) showTile("locks", `> ${LOCKS_MAX}`, `held, the first ${LOCKS_MAX} are listed`);
    else showTile("locks", number(locks.length), `held, ${waiting}`);
  } catch (error) {
    fillRare("locks", [], error.message);
    showTile("locks", "–", error.status === 403 ? "needs the role hold" : "unknown");
  }
}

find("filter").addEventListener("input", showPolicies);

find("more").addEventListener("click", () => {
  showsMore = !showsMore;
  showPolicies();
});

find("csv").addEventListener("click", () =>
  download("v1/usage?format=csv&bom=true", "usage.csv").catch((error) => showProblem(`The download failed: ${error.message}`)));

addEventListener("hashchange", followLink);

find("customer-refresh").addEventListener("click", readLinkedCustomer);

find("customer-policy").addEventListener("click", () => {
  if (revision >= 0) openPolicy(linked().policy, policies, usage);
});

find("customer-explain").addEventListener("click", () => {
  const { policy, client } = linked();
  const spec = policies.get(policy)?.spec;
  history.pushState(null, "", "#client");
  followLink();
  explainClient({ ...client, ...customerKeys() }, spec?.domain ?? "default", spec);
});

find("login").addEventListener("submit", (event) => {
  event.preventDefault();
  const given = find("token").value.trim();
  if (!/^[\x21-\x7e]+$/.test(given)) {
    showProblem("A token consists of letters, digits and punctuation.");
    return;
  }
  session.token = given;
  revision = -1;
  forgetCustomers();
  find("login").hidden = true;
  refresh();
});

function showProblem(text) {
  setText("problem", text);
  find("problem").hidden = text === "";
}

async function refresh() {
  try {
    const cluster = await ask("v1/cluster");
    // Forgotten when the tab is closed.
    if (session.token) sessionStorage.setItem("token", session.token);
    const problem = showCluster(cluster);
    usage = await ask("v1/usage");
    resume(cluster.clusterId);
    remember(usage);
    if (cluster.revision !== revision) await loadPolicies();
    showTotals(usage);
    showLatency(usage);
    showUnmatched(usage.unmatched ?? [], [...policies.values()].map(({ spec }) => spec), minutesOf(usage));
    showPolicies();
    showClients();
    refreshPolicy(policies, usage);
    await showHolds();
    showProblem(problem);
    await showLocks();
  } catch (error) {
    const needsToken = error.status === 401 || error.status === 403;
    find("login").hidden = !needsToken;
    if (needsToken) {
      showState("unknown", "Unknown", "This node asks for a token.");
      showProblem(session.token ? error.message : "");
    } else {
      showState("bad", "No answer", "The figures are the last that this node sent.");
      showProblem(`This node does not answer: ${error.message}`);
    }
    return !needsToken;
  }
  return true;
}

async function run() {
  for (;;) {
    // A hidden tab costs the node nothing.
    const goesOn = document.hidden || !find("login").hidden || await refresh();
    await new Promise((resolve) => setTimeout(resolve, goesOn ? INTERVAL : INTERVAL / 4));
  }
}

followLink();
run();
