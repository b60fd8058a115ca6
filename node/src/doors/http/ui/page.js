// Shows the state of a cluster, as the node that serves this page knows it. All texts are set as text, never as HTML.

const INTERVAL = 2000;
// Answers of the last minutes, from which the curves are drawn.
const HISTORY_MAX = 90;
// Policies and clients in their tables, and policies after "Show more".
const ROWS_FIRST = 10;
const ROWS_MAX = 100;

const find = (id) => document.getElementById(id);
const byName = new Intl.Collator("en", { numeric: true }).compare;
const history = new Map();
let token = sessionStorage.getItem("token");
let policies = { revision: -1, policies: [] };
let usage = { policies: [] };
let showsMore = false;

function element(name, text, options = {}) {
  const made = document.createElement(name);
  if (text !== undefined) made.textContent = text;
  Object.assign(made, options);
  return made;
}

// Screen readers announce every assignment to a status or an alert, even of the same text.
function setText(id, text) {
  if (find(id).textContent !== text) find(id).textContent = text;
}

const number = (value) => value.toLocaleString("en");

// The first cell names the row.
function row(cells) {
  const line = element("tr");
  cells.forEach((cell, index) => {
    const box = element(index === 0 ? "th" : "td");
    if (index === 0) box.scope = "row";
    box.append(typeof cell === "number" ? number(cell) : cell);
    line.append(box);
  });
  return line;
}

// Gives each cell the class of its column. Shows why a table has no rows.
function fill(id, rows, empty) {
  const table = find(id);
  const columns = table.parentElement.tHead.rows[0].cells;
  for (const line of rows) [...line.cells].forEach((cell, index) => { cell.className = columns[index].className; });
  if (rows.length === 0) {
    const cell = element("td", empty, { className: "soft" });
    cell.colSpan = columns.length;
    const line = element("tr");
    line.append(cell);
    rows = [line];
  }
  table.replaceChildren(...rows);
}

async function get(path) {
  const headers = token ? { Authorization: `Bearer ${token}` } : {};
  const response = await fetch(path, { headers, signal: AbortSignal.timeout(5000) });
  const body = await response.json();
  if (response.ok) return body;
  const error = new Error(body.error ?? `${path}: status ${response.status}`);
  error.status = response.status;
  throw error;
}

function showCluster(cluster) {
  const nameOf = (id) => cluster.members.find((member) => member.id === id)?.name;
  const voters = cluster.members.filter((member) => member.role === "Voter");
  const reachable = voters.filter((member) => member.reachable).length;
  const leader = nameOf(cluster.leader);
  setText("summary", cluster.clusterId
    ? `${leader ? `Led by ${leader}` : "No leader"}, ${reachable} of ${voters.length} voters reachable`
    : "This node has not joined a cluster yet.");
  setText("cluster", cluster.clusterId ? `Cluster ${cluster.clusterId}, revision ${cluster.revision}` : "");
  const members = cluster.members.toSorted((a, b) => byName(a.name, b.name));
  fill("members", members.map((member) => {
    const reached = element("span", member.reachable ? "yes" : "no", { className: member.reachable ? "" : "bad" });
    return row([member.name, member.id === cluster.leader ? "Leader" : member.role, reached, member.lag ?? "",
      member.appliedRevision ?? "", member.version ?? ""]);
  }), "none");
  const waits = cluster.autopilot?.waits.map((wait) => `Autopilot waits: ${wait.message}`) ?? [];
  const operation = cluster.autopilot?.operation ? [`Autopilot: ${cluster.autopilot.operation}`] : [];
  find("autopilot").replaceChildren(...[...operation, ...waits].map((text) => element("li", text)));
  return leader ? "" : "The cluster has no leader, so it makes no decisions.";
}

function limitText(limit) {
  const amount = limit.window ? `${limit.limit}/${limit.window}` : `${limit.limit} at once`;
  return limit.burst === undefined ? amount : `${amount} burst ${limit.burst}`;
}

// Hits and denials per second between consecutive answers.
function rates(name) {
  const points = history.get(name) ?? [];
  return points.slice(1).map((point, index) => {
    const before = points[index];
    // What a member has counted would seem to be new, if it did not report the last time.
    if (point.reporting !== before.reporting) return { hits: 0, denied: 0 };
    const seconds = (point.at - before.at) / 1000;
    // A node forgets old hits every few minutes.
    return { hits: Math.max(0, point.hits - before.hits) / seconds, denied: Math.max(0, point.denied - before.denied) / seconds };
  });
}

function curve(name) {
  const values = rates(name);
  if (values.length < 2) return element("span", "…", { className: "soft" });
  const SVG = "http://www.w3.org/2000/svg";
  const top = Math.max(1, ...values.map((value) => value.hits));
  const picture = document.createElementNS(SVG, "svg");
  const last = values.at(-1);
  picture.setAttribute("viewBox", `0 0 ${values.length - 1} 18`);
  picture.setAttribute("preserveAspectRatio", "none");
  picture.setAttribute("role", "img");
  picture.setAttribute("aria-label", `now ${Math.round(last.hits)} hits and ${Math.round(last.denied)} denials per second`);
  for (const kind of values.some((value) => value.denied > 0) ? ["hits", "denied"] : ["hits"]) {
    const line = document.createElementNS(SVG, "polyline");
    line.setAttribute("points", values.map((value, x) => `${x},${(17 - 16 * value[kind] / top).toFixed(1)}`).join(" "));
    line.setAttribute("class", kind === "hits" ? "hits" : "denials");
    picture.append(line);
  }
  return picture;
}

function showPolicies() {
  const used = new Map(usage.policies.map((policy) => [policy.policy, policy]));
  const wanted = find("filter").value.trim().toLowerCase();
  const all = policies.policies.map(({ metadata, spec }) => {
    const name = `${metadata.namespace}/${metadata.name}`;
    return { name, spec, hits: used.get(name)?.hits ?? 0, denied: used.get(name)?.denied ?? 0 };
  });
  const fitting = all.filter((policy) => policy.name.toLowerCase().includes(wanted));
  fitting.sort((a, b) => b.hits - a.hits || byName(a.name, b.name));
  const rowsMax = showsMore ? ROWS_MAX : ROWS_FIRST;
  const matching = `${number(fitting.length)} ${fitting.length === 1 ? "policy" : "policies"}`;
  setText("shown", fitting.length > rowsMax ? `The ${rowsMax} most used of ${matching}` : matching);
  find("more").hidden = fitting.length <= ROWS_FIRST;
  setText("more", showsMore ? "Show fewer" : "Show more");
  // The node lists only the busiest policies. The others have at most the hits of the last one.
  const unlisted = usage.policiesOmitted > 0 ? `≤ ${number(usage.policies.at(-1).hits)}` : 0;
  fill("policies", fitting.slice(0, rowsMax).map(({ name, spec, hits, denied }) => {
    const mode = spec.enforcement === "Enforce" ? "" : ` (${spec.enforcement.toLowerCase()})`;
    const figures = used.has(name) ? [hits - denied, denied, curve(name)] : [unlisted, unlisted, ""];
    return row([name, spec.limits.map(limitText).join(", ") + mode, ...figures]);
  }), "none");
}

const clientText = (client) => Object.entries(client).map(([key, value]) => `${key}=${value}`).join(" ");

// On a narrow screen, a value goes below its key.
function clientCell(client) {
  const cell = element("span", undefined, { className: "client" });
  cell.append(...clientText(client).split(/(?<==)/).flatMap((part) => [part, element("wbr")]));
  return cell;
}

function showClients() {
  const minutes = Math.max(1, Math.round(usage.seconds / 60));
  const restarted = usage.restarted > 0 ? `; ${usage.restarted} restarted and lost earlier counts` : "";
  const all = usage.policies.flatMap(({ policy, error, clients }) => clients.map((client) => ({ policy, error, ...client })));
  const clients = all.sort((a, b) => b.hits - a.hits).slice(0, ROWS_FIRST);
  const error = Math.max(0, ...clients.map((client) => client.error));
  const inexact = error > 0 ? `. The hits of a client may be wrong by up to ${number(error)}` : "";
  setText("span", `In the last ${minutes} min, from ${usage.reporting} of ${usage.members} members${restarted}${inexact}`);
  fill("clients", clients.map(({ policy, client, hits, denied, nearLimit }) =>
    row([policy, clientCell(client), hits - denied, denied, nearLimit])), "No policy was used.");
}

function remember() {
  const at = performance.now();
  for (const { policy, hits, denied } of usage.policies) {
    const points = history.get(policy) ?? [];
    history.set(policy, [...points, { at, hits, denied, reporting: usage.reporting }].slice(-HISTORY_MAX));
  }
}

const inSeconds = (seconds) => `${Math.ceil(seconds)} s`;

async function showHolds() {
  const { holds } = await get("v1/holds");
  fill("holds", holds.map(({ owner, expiresInSeconds, charges }) => row([
    charges.map(({ policy, limit, hits }) => `${policy} ${limit}: ${hits}`).join(", "), owner ?? "", inSeconds(expiresInSeconds),
  ])), "none");
}

async function showLocks() {
  try {
    const { locks } = await get("v1/locks?limit=50");
    fill("locks", locks.map((lock) => row([lock.name, lock.owner ?? "", lock.token ?? "",
      lock.expiresInSeconds === undefined ? "" : inSeconds(lock.expiresInSeconds), lock.waiting ?? 0])), "none");
  } catch (error) {
    fill("locks", [], error.message);
  }
}

function showExplanation(answer) {
  // A number stays on the line of its unit.
  const summary = answer.summary.replace(/(\d) (s|min|h)\b/g, "$1\u00a0$2");
  const result = element("p", summary, { className: answer.admitted ? "" : "bad" });
  const list = element("ul");
  for (const { policy, client, limits, overriddenFor } of answer.policies) {
    const left = limits.map((limit) => `${limit.name}: ${limit.remaining} of ${limit.limit} left`).join(", ");
    const override = overriddenFor ? ` (override: ${overriddenFor})` : "";
    list.append(element("li", `${policy} counts ${clientText(client)}. ${left}${override}`));
  }
  const parts = [result, list];
  if (answer.others.length > 0) {
    const others = element("details");
    const reasons = element("ul");
    reasons.append(...answer.others.map(({ policy, reason }) => element("li", `${policy}: ${reason}`)));
    others.append(element("summary", `${number(answer.others.length + answer.othersOmitted)} policies do not apply`), reasons);
    parts.push(others);
  }
  find("explanation").replaceChildren(...parts);
}

find("explain").addEventListener("submit", async (event) => {
  event.preventDefault();
  const text = find("client").value.trim();
  const words = text.split(/\s+/);
  const split = (word) => [word.slice(0, word.indexOf("=")), word.slice(word.indexOf("=") + 1)];
  const entries = words.every((word) => word.includes("=")) ? words.map(split) : [["client_id", text]];
  try {
    showExplanation(await get(`v1/explain?${new URLSearchParams(entries)}`));
  } catch (error) {
    find("explanation").replaceChildren(element("p", error.message, { className: "bad" }));
  }
});

find("filter").addEventListener("input", showPolicies);

find("more").addEventListener("click", () => {
  showsMore = !showsMore;
  showPolicies();
});

find("login").addEventListener("submit", (event) => {
  event.preventDefault();
  const given = find("token").value.trim();
  if (!/^[\x21-\x7e]+$/.test(given)) {
    showProblem("A token consists of letters, digits and punctuation.");
    return;
  }
  token = given;
  find("login").hidden = true;
  refresh();
});

function showProblem(text) {
  setText("problem", text);
  find("problem").hidden = text === "";
}

async function refresh() {
  try {
    const cluster = await get("v1/cluster");
    // Forgotten when the tab is closed.
    if (token) sessionStorage.setItem("token", token);
    const problem = showCluster(cluster);
    usage = await get("v1/usage");
    if (cluster.revision !== policies.revision) policies = await get("v1/policies");
    remember();
    showPolicies();
    showClients();
    await showHolds();
    showProblem(problem);
    await showLocks();
  } catch (error) {
    const needsToken = error.status === 401 || error.status === 403;
    find("login").hidden = !needsToken;
    if (needsToken) showProblem(token ? error.message : "");
    else showProblem(`This node does not answer: ${error.message}`);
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

run();
