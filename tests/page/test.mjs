// Tests the page at /ui in a real browser, with a cluster of three processes and 2,000 policies: with the keyboard only,
// for accessibility (axe-core and the accessibility tree), in light and dark, on a phone, with a token, with odd names, and
// while nodes are missing. A node of its own has the accounts of 100,000 customers.

import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { chromium } from "playwright-core";

const HOST = "127.67.0.1";
const POLICIES = 2000;
const CUSTOMERS = 100_000;
const url = (node) => `http://${HOST}:${21000 + node}`;
const shots = process.env.SHOTS;

let folder, browser, traffic, minuteEnd;
const nodes = [];

function start(node, settings = {}) {
  const ports = (first) => String(first + node);
  const contacts = [1, 2, 3].map((other) => `${HOST}:${23000 + other}`).join(",");
  const env = {
    PATH: process.env.PATH, NODE_ID: `node-${node}`, BIND_HOST: HOST, ADMIN_HOST: HOST, ADMIN_OPEN: "true",
    SERVER_PORT: ports(21000), ADMIN_PORT: ports(21100), GRPC_PORT: ports(21200), HEALTH_PORT: ports(21300),
    RAFT_PORT: ports(22000), DISCOVERY_PORT: ports(23000), CLUSTERS: contacts, DATA_DIR: join(folder, `node-${node}`),
    POLICIES: join(folder, "policies"), DRAIN_DELAY: "0s", DEFAULT_LIMIT: "none", ...settings,
  };
  nodes[node] = spawn(process.env.RATELIMITER_BIN, [], { env, stdio: ["ignore", "ignore", "inherit"] });
}

async function stop(node) {
  const process = nodes[node];
  nodes[node] = undefined;
  if (!process) return;
  process.kill("SIGKILL");
  if (process.exitCode === null && process.signalCode === null) await once(process, "exit");
}

async function until(what, condition) {
  const end = Date.now() + 30_000;
  for (;;) {
    if (await condition().catch(() => false)) return;
    assert.ok(Date.now() < end, `timed out: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

const policy = (name, prefix, limit, more = "") => `apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: { name: ${name}, namespace: shop }
spec:
  match: [{ key: client_id, prefix: "${prefix}" }]
  limits: [{ ${limit} }]
  ${more}
`;
const policies = [
  policy("search", "s-", "name: second, algorithm: SlidingWindow, limit: 100, window: 1s",
    "overrides: [{ match: [{ key: client_id, prefix: s-trial }], limits: [{ name: second, limit: 5 }] }]"),
  policy("upload", "u-", "name: second, algorithm: SlidingWindow, limit: 50, window: 1s", "domain: files"),
  ...Array.from({ length: POLICIES - 2 }, (_, i) =>
    policy(`api-${i}`, `c${i}-`, "name: day, algorithm: FixedWindow, limit: 20, window: 24h")),
];

const check = (client, hits, domain) => ({ domain, descriptors: [[{ key: "client_id", value: client }]], hits });
const send = (node, checks) => fetch(`${url(node)}/v1/check`, { method: "POST", body: JSON.stringify({ checks }) });

async function post(node, path, body) {
  const response = await fetch(`${url(node)}${path}`, { method: "POST", body: JSON.stringify(body) });
  assert.ok(response.ok, `${path}: status ${response.status}`);
  return response.json();
}

// Requests that rise and fall, so that the curves show something. They fail while nodes are missing.
function sendWave() {
  const wave = (seconds, hits) => Math.ceil(hits * (1.1 + Math.sin(2 * Math.PI * Date.now() / 1000 / seconds)));
  send(1, [check("s-acme", wave(20, 25)), check("s-zen", 4), check("u-acme", wave(13, 5), "files")]).catch(() => {});
}

before(async () => {
  folder = await mkdtemp(join(tmpdir(), "quorate-page-"));
  await mkdir(join(folder, "policies"));
  await writeFile(join(folder, "policies", "all.yaml"), policies.join("---\n"));
  [1, 2, 3].forEach((node) => start(node));
  await until("the policies are in force", async () => {
    const answer = await fetch(`${url(1)}/v1/policies/shop/api-${POLICIES - 3}`);
    return answer.ok;
  });
  // More policies are in use than a node lists, and the busiest are the last to be used.
  await send(1, Array.from({ length: 1000 }, (_, i) => check(`c${100 + i}-once`, 1)));
  for (let i = 0; i < 120; i++) {
    await fetch(`${url(1 + i % 3)}/rate/increment?client_id=c${i % 4}-${["acme", "zen"][i % 2]}`, { method: "POST" });
  }
  const lock = { owner: "worker-1", ttl: "10m" };
  await fetch(`${url(1)}/v1/locks/nightly-report`, { method: "POST", body: JSON.stringify(lock) });
  await post(1, "/v1/locks/thumbnails", { domain: "files", owner: "worker-2", ttl: "10m" });
  const hold = { descriptors: [[{ key: "client_id", value: "c5-acme" }]], hits: 3, ttl: "10m", owner: "batch-7" };
  await fetch(`${url(1)}/v1/holds`, { method: "POST", body: JSON.stringify(hold) });
  await startBilling();
  await send(1, [check("s-acme", 90), check("u-acme", 40, "files")]);
  traffic = setInterval(sendWave, 200);
  const isRoot = process.getuid?.() === 0;
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM_BIN, args: isRoot ? ["--no-sandbox"] : [] });
});

after(async () => {
  clearInterval(traffic);
  await browser?.close();
  await Promise.all([1, 2, 3, 4, 5, 6].map(stop));
  if (folder) await rm(folder, { recursive: true, force: true });
});

// Opens the page, and fails at its end if it has used anything but its node, or has logged an error.
async function open(context, node, { fragment = "", ...options } = {}) {
  const page = await (await browser.newContext({ viewport: { width: 1100, height: 900 }, ...options })).newPage();
  const foreign = [], errors = [];
  page.on("request", (request) => {
    if (!request.url().startsWith(`${url(node)}/`) && !request.url().startsWith("data:")) foreign.push(request.url());
  });
  page.on("pageerror", (error) => errors.push(String(error)));
  context.after(async () => {
    await page.context().close();
    assert.deepEqual({ foreign, errors }, { foreign: [], errors: [] });
  });
  const response = await page.goto(`${url(node)}/ui${fragment}`);
  assert.match(response.headers()["content-security-policy"], /default-src 'none'/);
  return page;
}

async function openLoaded(context, node, options) {
  const page = await open(context, node, options);
  await page.locator("#locks tr").first().waitFor({ state: "attached" });
  return page;
}

// Saves the whole page, or its top down to an element.
async function shoot(page, name, last = "main") {
  if (!shots) return;
  await page.evaluate(() => scrollTo(0, 0));
  const box = await page.locator(last).boundingBox();
  const clip = { x: 0, y: 0, width: page.viewportSize().width, height: box.y + box.height + 7 };
  await page.screenshot({ path: join(shots, `${name}.png`), fullPage: true, clip });
}

async function assertAccessible(page) {
  await page.evaluate(await readFile("node_modules/axe-core/axe.min.js", "utf8"));
  const { violations } = await page.evaluate(() => axe.run());
  assert.deepEqual(violations.map(({ id, nodes }) => [id, nodes.map((node) => node.html)]), []);
}

async function assertInTree(page, ...lines) {
  const tree = await page.locator("body").ariaSnapshot();
  for (const line of lines) assert.match(tree, line);
}

// Fails if a screen reader would announce an unchanged text again during a whole refresh.
async function assertNothingIsRepeated(page) {
  await page.evaluate(() => {
    window.repeated = [];
    for (const region of document.querySelectorAll("[role=status], [role=alert], [aria-live]")) {
      let text = region.textContent;
      new MutationObserver(() => {
        if (region.textContent === text) repeated.push(text);
        text = region.textContent;
      }).observe(region, { childList: true, characterData: true, subtree: true });
    }
  });
  for (let i = 0; i < 2; i++) await page.waitForRequest("**/v1/cluster");
  assert.deepEqual(await page.evaluate(() => repeated), []);
}

const cells = (row) => row.locator("th, td").allInnerTexts();
const rowOf = (page, table, text) => cells(page.locator(`#${table} tr`, { hasText: text }));

async function refreshes(page, count) {
  for (let i = 0; i < count; i++) await page.waitForResponse("**/v1/locks*");
}

const curvesHave = (page, points) =>
  page.waitForFunction((points) => document.querySelector("polyline")?.points.length >= points, points, { timeout: 90_000 });

// Does something that asks for an explanation, and returns the text of the answer.
async function explained(page, ask) {
  const before = await page.evaluateHandle(() => document.querySelector("#explanation").firstChild);
  await ask();
  await page.waitForFunction((before) => document.querySelector("#explanation").firstChild !== before, before);
  return page.locator("#explanation").innerText();
}

const typed = (page, client, domain = "") => explained(page, async () => {
  await page.locator("#domain").fill(domain);
  await page.locator("#client").fill(client);
  await page.keyboard.press("Enter");
});

const clicked = (page, text) =>
  explained(page, () => page.locator("#clients tr", { hasText: text }).getByTitle("Explain this client").click());

const tooWide = (page) => page.locator("html, .scroll, dialog").evaluateAll((boxes) =>
  boxes.filter((box) => box.scrollWidth > box.clientWidth).map((box) => box.getAttribute("aria-labelledby")));

// Starts a node as a cluster of its own. Each of these policies admits one hit a day, unless it has other limits.
// Returns the settings with which it starts again.
async function startWith(node, specs, settings = {}) {
  const own = await mkdtemp(join(folder, "alone-"));
  const limits = [{ name: "day", algorithm: "FixedWindow", limit: 1, window: "24h" }];
  const documents = Object.entries(specs).map(([name, spec]) =>
    JSON.stringify({ apiVersion: "quorate.dev/v1alpha1", kind: "QuotaPolicy", metadata: { name }, spec: { limits, ...spec } }));
  await mkdir(join(own, "policies"));
  await writeFile(join(own, "policies", "all.yaml"), documents.join("\n---\n"));
  const alone = { CLUSTERS: `${HOST}:${23000 + node}`, DATA_DIR: join(own, "data"), POLICIES: join(own, "policies"), ...settings };
  start(node, alone);
  return alone;
}

async function untilServing(node, name) {
  for (const path of [`/v1/policies/default/${name}`, "/v1/locks"]) {
    await until(`${path} answers`, async () => (await fetch(`${url(node)}${path}`)).ok);
  }
}

async function startAlone(context, specs) {
  await startWith(5, specs);
  context.after(() => stop(5));
  await untilServing(5, Object.keys(specs)[0]);
}

// The settings with which a node's wall clock begins at this time.
const clockAt = (time) => ({ LD_PRELOAD: join(process.cwd(), "wall_clock.so"), WALL_CLOCK_START: String(Date.parse(time) / 1000) });

const untilDay = (day) => until(`the node's date is ${day}`, async () =>
  (await (await fetch(`${url(5)}/v1/cluster`)).json()).date.startsWith(day));

// Starts node 5 at noon of a day. Returns the function that starts it again on a later day.
async function startOn(context, day, specs) {
  const settings = await startWith(5, specs, clockAt(`${day}T12:00:00Z`));
  context.after(() => stop(5));
  await untilServing(5, Object.keys(specs)[0]);
  await untilDay(day);
  return async (later) => {
    await stop(5);
    start(5, { ...settings, ...clockAt(`${later}T12:00:00Z`) });
    await untilServing(5, Object.keys(specs)[0]);
    await untilDay(later);
  };
}

async function administer(method, path, body) {
  const response = await fetch(`http://${HOST}:21105${path}`, { method, body: JSON.stringify(body) });
  assert.ok(response.ok, await response.text());
}

const entries = (client) => Object.entries(client).map(([key, value]) => ({ key, value }));
const use = (domain, client) => post(5, "/v1/check", { domain, descriptors: [entries(client)] });

// No month ends during the test.
const startsOn = new Date(Date.now() + 3_600_000).getUTCMonth() === new Date().getUTCMonth() ? 1 : 15;
const monthly = { name: "monthly", algorithm: "CalendarWindow", period: "Month", startsOn, limit: 5_000_000, unit: "tokens" };
const credit = { name: "credit", algorithm: "Balance", limit: 0, unit: "usd-micro" };
const ofTeams = (domain, limits, more) => ({ domain, countBy: ["team"], limits, accounts: {}, ...more });
const spending = (domain, team, costs) => ({ domain, descriptors: [entries({ team })], costs });

async function adjust(node, name, team, change) {
  const body = JSON.stringify({ client: { team }, ...change });
  const response = await fetch(`http://${HOST}:${21100 + node}/v1/accounts/default/${name}:adjust`, { method: "POST", body });
  assert.ok(response.ok, await response.text());
}

// Starts node 6 before all tests, so that a period has ended by the time that one needs it.
async function startBilling() {
  await startWith(6, {
    llm: ofTeams("llm", [{ ...monthly, soft: true }], { accounts: { thresholds: [80, 100], keepPeriods: 3 } }),
    prepaid: ofTeams("prepaid", [{ name: "minute", algorithm: "CalendarWindow", period: "Minute", limit: 1000, unit: "tokens" }, credit],
      { accounts: { keepPeriods: 13 } }),
  });
  await untilServing(6, "prepaid");
  await until("the node has a date", () => post(6, "/v1/explain", spending("llm", "any", {})));
  await adjust(6, "prepaid", "search", { id: "pay-81", name: "credit", grant: 5_000_000 });
  await post(6, "/v1/report", spending("prepaid", "search", { tokens: 1200, "usd-micro": 1_300_000 }));
  await adjust(6, "prepaid", "open", { id: "pay-82", name: "credit", grant: 1 });
  const { limits } = await post(6, "/v1/holds", { ...spending("prepaid", "open", { tokens: 300 }), ttl: "30m" });
  minuteEnd = limits[0].resetAt;
}

// The texts of a table's cells, each on one line.
const table = (page, id) => page.locator(`#${id} tr`).evaluateAll((rows) =>
  rows.map((row) => [...row.cells].map((cell) => cell.innerText.replace(/\s+/g, " ").trim())));

// Does something that reads the customers, and returns their table.
async function listed(page, read) {
  await Promise.all([page.waitForRequest("**/v1/accounts/**"), read()]);
  await page.locator("#customers-time").getByText(/Read at|failed/).waitFor({ timeout: 60_000 });
  return table(page, "customers");
}

const searched = (page, text) => listed(page, async () => {
  await page.getByRole("searchbox", { name: "Customer" }).fill(text);
  await page.keyboard.press("Enter");
});

const customersAreRead = (page) => page.locator("#customers-time").getByText("Read at").waitFor({ timeout: 60_000 });
const customerIsRead = (page) => page.locator("#customer-time").getByText("Read at").waitFor();

// Opens the page of a customer, and returns the lines that say whether it is blocked.
async function statusOf(page, link) {
  // In one turn, so that the figures of the previous page are gone, even if the link is the same.
  await page.evaluate((link) => {
    history.replaceState(null, "", `#accounts/default/${link}`);
    dispatchEvent(new HashChangeEvent("hashchange"));
  }, link);
  await customerIsRead(page);
  return (await page.locator("#customer-status :is(h3, li)").allInnerTexts()).map(withoutSeconds);
}

// The nodes of `startOn` begin at noon. How long a test has taken since then is not compared.
const withoutSeconds = (text) => text.replace(/\s+/g, " ").replace(/ 12:[\d:]+\d/g, " noon");
const tableAtNoon = async (page, id) => (await table(page, id)).map((row) => row.map(withoutSeconds));

test("a client is looked up with the keyboard only", async (context) => {
  const page = await openLoaded(context, 2);
  await page.keyboard.press("Tab");
  assert.equal(await page.evaluate(() => document.activeElement.id), "client");
  await page.keyboard.type("c0-acme");
  await page.keyboard.press("Enter");
  await page.getByText("Denied: the limit day of shop/api-0 has 0 of 20 left").waitFor();
});

test("members, the most used policies, clients, locks and reservations are shown", async (context) => {
  const page = await openLoaded(context, 3);
  const row = (table, text) => rowOf(page, table, text);
  assert.equal(await page.locator("#members tr").count(), 3);
  assert.equal((await cells(page.locator("#policies tr").first()))[0], "shop/search");
  assert.deepEqual((await row("policies", "shop/api-0")).slice(1, 5), ["default", "20/24h", "20", "10"]);
  assert.deepEqual(await row("clients", "c1-zen"), ["client_id=c1-zen", "default", "shop/api-1", "20", "10", "4"]);
  assert.equal((await row("clients", "u-acme"))[1], "files");
  assert.deepEqual((await row("locks", "nightly-report")).slice(1, 3), ["default", "worker-1"]);
  assert.deepEqual((await row("locks", "thumbnails")).slice(1, 3), ["files", "worker-2"]);
  assert.deepEqual((await row("holds", "shop/api-5 day: 3")).slice(1, 3), ["default", "batch-7"]);
  assert.ok(await page.locator("#customers-section").isHidden(), "no policy has accounts");
  await assertNothingIsRepeated(page);
  // Two answers later there is a rate.
  await page.locator("#policies svg").first().waitFor();
  await assertInTree(page,
    /status: Led by node-[123], 3 of 3 voters reachable/, /status: The 10 most used of 2,001 policies/,
    /textbox "Client"/, /searchbox "Filter"/, /columnheader "Denied"/, /rowheader "shop\/search"/,
    /img "now [1-9][\d.,]* hits and [\d.,]+ denials per second, on a scale to \d/,
    ...["Members", "Policies", "Heaviest clients", "Locks", "Reservations"].map((name) => new RegExp(`region "${name}"`)));
  await page.getByRole("button", { name: "Show more" }).click();
  assert.equal(await page.locator("#policies tr").count(), 100);
  await page.locator("#filter").fill("api-1099");
  assert.deepEqual(await row("policies", "shop"), ["shop/api-1099", "default", "20/24h", "≤ 1", "≤ 1", ""]);
  await page.locator("#filter").fill("files");
  assert.deepEqual((await row("policies", "shop")).slice(0, 2), ["shop/upload", "files"]);
});

test("health and totals are at the top, without denials of shadow policies", async (context) => {
  await startAlone(context, { orders: { domain: "shop" }, trial: { domain: "mail", enforcement: "Shadow" } });
  await send(5, [..."aaab"].flatMap((client) => [check(client, 1, "shop"), check(client, 1, "mail")]));
  await post(5, "/v1/locks/job", { domain: "no-policy", owner: "worker", ttl: "10m" });
  const page = await openLoaded(context, 5, { viewport: { width: 360, height: 640 } });
  await page.locator("#admitted-rate").getByText("now 0/s").waitFor();
  const tiles = await page.locator(".tiles > div:not(:has(#latency-total))").allInnerTexts();
  assert.deepEqual(tiles.map((tile) => tile.replace(/\s+/g, " ")), [
    "Cluster Healthy Led by node-5, 1 of 1 voter reachable",
    "Admitted 2 hits in 1 min now 0/s", "Denied 2 50 % of all hits now 0/s",
    "Policies 3 in 3 domains, 1 not enforced", "Locks 1 held, 0 waiting",
  ]);
  const box = await page.locator(".tiles").boundingBox();
  assert.ok(box.y + box.height <= 640, "they fit on the first screen of a phone");
  assert.match((await rowOf(page, "policies", "trial"))[0], /^default\/trial\sshadow/);
  assert.equal((await rowOf(page, "locks", "job"))[0], "job\nno-policy", "a phone shows the domain below the name");
  assert.ok(await page.getByRole("heading", { name: "Reservations" }).isHidden(), "there are none");
});

test("a curve is drawn to its scale, and forgotten hits are no dip in it", async (context) => {
  const page = await openLoaded(context, 1);
  // In one turn of the page's event loop, so that no real answer comes between these.
  const drawn = await page.evaluate(async () => {
    const { remember } = await import("./ui/history.js");
    const { largeCurve, smallCurve } = await import("./ui/curves.js");
    const start = Date.now() + 7_200_000;
    for (const [seconds, hits, denied] of [[0, 0, 0], [2, 200, 0], [4, 700, 100], [6, 50, 0], [10, 650, 0]]) {
      remember({ reporting: 99, hits, denied, policies: [{ policy: "p", hits, denied }] }, start + 1000 * seconds);
    }
    const all = (curve, tag, read) => [...curve.querySelectorAll(tag)].map(read);
    return [largeCurve("p"), smallCurve("p")].map((curve) =>
      [all(curve, "small", (mark) => mark.textContent), all(curve, "polyline", (line) => line.getAttribute("points"))]);
  });
  // 100, 250 and 150 hits a second, and 50 denials. The top of the scale is at 0.
  const lines = ["0.0,66.7 25.0,16.7 100.0,50.0", "0.0,100.0 25.0,83.3 100.0,100.0"];
  assert.deepEqual(drawn, [[["300", "150", "0", "8 s ago", "now"], lines], [["300"], lines]]);
});

test("the last hour survives a reload with its gaps, but not a change of the cluster", async (context) => {
  const page = await openLoaded(context, 1);
  await page.evaluate(async () => {
    const { remember } = await import("./ui/history.js");
    const now = Date.now();
    for (const minutes of [70, 50, 20]) {
      for (const step of [0, 1, 2]) {
        remember({ reporting: 3, hits: 100 * step, denied: 0, policies: [] }, now - 60_000 * minutes + 2000 * step);
      }
    }
  });
  await page.reload();
  await page.locator("#traffic").getByText(/^5\d min ago/).waitFor();
  const lengths = await page.evaluate(() => [...document.querySelectorAll("#traffic polyline")].map((line) => line.points.length));
  assert.deepEqual(lengths.slice(0, 2), [2, 2]);
  const ofAnother = await page.evaluate(async () => {
    const { ratesOf, resume, TOTAL } = await import("./ui/history.js");
    resume("another");
    return ratesOf(TOTAL);
  });
  assert.deepEqual(ofAnother, []);
});

test("latency is that of the last minute, and a restart does not distort it", async (context) => {
  const page = await openLoaded(context, 2);
  await page.locator("#latency-total").getByText(/[≤>]\s[\d.]+\sm?s/).waitFor();
  const shown = await page.evaluate(async () => {
    const { showLatency } = await import("./ui/latency.js");
    return [[0, 990, 999, 1000], [10, 1040, 1099, 1100], [70, 1040, 1197, 1200], [72, 0, 0, 0]].map(([seconds, ...counts]) => {
      const latency = [500, 3_000_000, null].map((microseconds, index) => ({ microseconds, decisions: counts[index] }));
      showLatency({ reporting: 99, latency }, 1000 * seconds);
      return [...document.querySelectorAll("[id^=latency]")].map((line) => line.textContent.replace(/\s/g, " ")).join(", ");
    });
  });
  assert.deepEqual(shown, [
    "≤ 0.5 ms, median ≤ 0.5 ms, since the start", "≤ 3 s, median ≤ 0.5 ms, last 10 s", "> 3 s, median ≤ 3 s, last 60 s",
    "–, not measured, since the start",
  ]);
});

const logins = { domain: "login", countBy: ["user"], limits: [{ limit: 5, window: "10m", blockFor: "15m" }] };
const tries = (count, domain, client) =>
  post(5, "/v1/check", { checks: Array(count).fill({ domain, descriptors: [entries(client)] }) });

// Runs the command that the page shows, as a user would paste it.
async function runRemedy(page) {
  const ratelimiter = `ratelimiter() { "$RATELIMITER_BIN" "$1" --server ${HOST}:21105 "\${@:2}"; }`;
  const command = await page.locator(".remedy code").innerText();
  const { status, stderr } = spawnSync("bash", ["-c", `${ratelimiter}; ${command}`], { encoding: "utf8", cwd: folder });
  assert.equal(status, 0, `${command}: ${stderr}`);
}

test("a search for bob says until when he is blocked, at a URL, and its command frees him", async (context) => {
  await startAlone(context, {
    logins, pairs: { ...logins, domain: "vpn", countBy: ["user", "ip"] }, trial: { ...logins, domain: "mail", enforcement: "Shadow" },
  });
  const began = Date.now();
  await tries(6, "login", { user: "bob" });
  await tries(5, "login", { user: "ann" });
  await tries(6, "mail", { user: "cy" });
  for (const ip of ["192.0.2.1", "192.0.2.2"]) await tries(6, "vpn", { user: "eve", ip });
  const page = await openLoaded(context, 5);
  assert.equal((await rowOf(page, "policies", "logins"))[2], "5/10m then blocked for 15m");
  assert.match((await rowOf(page, "clients", "bob"))[0], /^user=bob\sblocked for 1\d\smin$/);
  assert.match((await rowOf(page, "clients", "cy"))[0], /^user=cy\swould be blocked for/);
  assert.equal((await rowOf(page, "clients", "ann"))[0], "user=ann");
  assert.match(await typed(page, "eve"), /^(ip=192\.0\.2\.[12] user=eve\sin vpn blocked for 1\d\smin\s+){2}/);
  assert.doesNotMatch(await typed(page, "user=cy", "mail"), /Blocked until|reset/);
  for (const text of ["user=bob", "bob"]) assert.match(await typed(page, text), /Blocked until .*UTC by default\/logins/);
  assert.equal(page.url(), `${url(5)}/ui#client?domain=login&key.user=bob`);

  await page.reload();
  assert.equal(await page.locator(".remedy code").innerText(), "ratelimiter reset user=bob --domain login --policy default/logins");
  const blockedAt = Date.parse(await page.locator(".remedy time").getAttribute("datetime")) - 15 * 60_000;
  assert.ok(began - 30_000 < blockedAt && blockedAt < Date.now() + 30_000, `${blockedAt} after ${began}`);
  await shoot(page, "page-blocked", ".tiles");
  await page.setViewportSize({ width: 360, height: 640 });
  await page.emulateMedia({ colorScheme: "dark" });
  assert.deepEqual(await tooWide(page), []);
  await assertAccessible(page);
  await runRemedy(page);
  await page.locator("#clients tr", { hasText: "bob" }).getByText("blocked").waitFor({ state: "detached" });
  assert.match(await clicked(page, "bob"), /Admitted/);
  await page.goBack();
  await page.locator("#explanation").waitFor({ state: "hidden" });
});

test("the command that frees a client passes any name through a shell", async (context) => {
  const domain = "-my domain";
  await startAlone(context, { logins: { ...logins, domain, countBy: ["-user"] } });
  const page = await openLoaded(context, 5);
  for (const name of ["o'brien  $(echo x) `echo y`; !* <b>&#", "a\\'\n\u001b1\u202e\u00a0é😀", '"x"=y']) {
    await tries(6, domain, { "-user": name });
    await explained(page, () => page.goto(`${url(5)}/ui#client?${new URLSearchParams({ domain, "key.-user": name })}`));
    await runRemedy(page);
    await use(domain, { "-user": name });
  }
  await tries(6, domain, { "-user": "bob\0x" });
  assert.match(await typed(page, String.raw`"bob\u0000x"`), /use POST \/v1\/reset/);
});

test("templates, limits for everybody and unmatched requests are shown", async (context) => {
  await startAlone(context, {
    exports: { domain: "api", countBy: ["user"], match: [{ key: "path", template: "/users/{id}/export/**" }] },
    shared: { domain: "mail", countBy: [] },
  });
  await use("api", { user: "bob", path: "/users/7/export" });
  await use("mail", { to: "ann" });
  await tries(3, "api", { usr: "s3cret", path: "/" });
  await tries(2, "api", { user: "s3cret", path: "/" });
  await use("<i>\u202e", { "<b>\u001b": "s3cret", ["w".repeat(256)]: "s3cret" });
  const page = await openLoaded(context, 5);
  assert.deepEqual(await table(page, "unmatched"), [
    ["api", "path, usr", "the closest policy needs user", "3"],
    ["api", "path, user", "their values met no policy's conditions", "2"],
    [String.raw`"<i>\u202e"`, String.raw`"<b>\u001b", ${"w".repeat(256)}`, "no enabled policy has this domain", "1"],
  ]);
  assert.equal((await rowOf(page, "policies", "shared"))[2], "1/24h for everybody");
  assert.match(await clicked(page, "everybody"), /Denied.*default\/shared counts everybody/s);
  assert.equal(await page.locator(".remedy").count(), 0);
  assert.match(await clicked(page, "bob"), /Denied.*reset user=bob path=\/users\/any\/export\/any --domain api/s);
  await page.setViewportSize({ width: 360, height: 640 });
  assert.deepEqual(await tooWide(page), []);
  await page.locator("#policies").getByRole("button", { name: "default/exports" }).click();
  await page.getByRole("dialog").getByText("path matches /users/{id}/export/**").waitFor();
});

test("a policy shows its details, and leads from its clients to Explain", async (context) => {
  const page = await openLoaded(context, 1);
  const link = page.locator("#policies").getByRole("button", { name: "shop/search" });
  await link.focus();
  await refreshes(page, 2);
  await page.keyboard.press("Enter"); // The refreshes have left the focus where it was.
  const dialog = page.getByRole("dialog", { name: "shop/search" });
  await dialog.locator("svg").waitFor();
  assert.deepEqual((await dialog.locator("dt, dd").allInnerTexts()).slice(0, 12), [
    "Domain", "default", "Applies to", "client_id begins with s-", "Counts by", "client_id",
    "Limits", "second: 100/1s (SlidingWindow)", "Inline overrides", "if client_id begins with s-trial, second: 5",
    "Enforcement", "Enforce: denies what exceeds a limit",
  ]);
  await assertAccessible(page);
  if (shots) {
    await curvesHave(page, 20);
    await dialog.screenshot({ path: join(shots, "page-policy.png") });
  }
  const answer = await explained(page, () => dialog.getByRole("button", { name: "s-zen" }).click());
  assert.match(answer, /shop\/search counts client_id=s-zen/);
  assert.ok(await dialog.isHidden());
});

test("a policy shows its calendar, its conditions and its QuotaOverrides page by page", async (context) => {
  await startAlone(context, {
    plan: {
      match: [{ key: "plan", in: ["pro", "team"] }, { key: "address", cidr: ["10.0.0.0/8"], not: true }],
      countBy: ["address"], addresses: [{ key: "address", ipv4Prefix: 24 }],
      limits: [{ name: "monthly", algorithm: "CalendarWindow", limit: 1000, period: "Month", timeZone: "Asia/Tokyo", startsOn: 15 }],
      overrides: [{ match: [{ key: "host", suffix: ".internal" }], exempt: true }],
    },
    plain: {},
  });
  const specs = [
    { limits: [{ name: "monthly", limit: 5000, startsOn: 3 }], expiresAt: "2200-01-01T00:00:00Z" },
    { exempt: true, expiresAt: "2020-01-01T00:00:00Z" },
    { limits: [{ name: "daily", limit: 1 }] },
  ];
  // The markup is on the second page, because the manual shows the first.
  const tenantOf = (i) => (i === 11 ? "<b>21" : `t-${10 + i}`);
  const put = Array.from({ length: 12 }, (_, i) => ({
    apiVersion: "quorate.dev/v1alpha1", kind: "QuotaOverride", metadata: { name: `customer-${10 + i}` },
    spec: { policyRef: { name: "plan" }, match: [{ key: "tenant", exact: tenantOf(i) }], ...(specs[i] ?? { exempt: true }) },
  }));
  const batch = { method: "POST", body: JSON.stringify({ put }) };
  await until("the overrides are written", async () => (await fetch(`http://${HOST}:21105/v1/overrides:batch`, batch)).ok);
  await until("a hit is counted", () => use("default", { plan: "team", address: "192.0.2.7" }));
  const page = await openLoaded(context, 5);
  assert.equal((await rowOf(page, "policies", "default/plan"))[2], "1,000/month");
  const openDialog = (name) => page.locator("#policies").getByRole("button", { name }).click();
  await openDialog("default/plan");
  const dialog = page.getByRole("dialog");
  await dialog.getByText("customer-19").waitFor();
  assert.deepEqual((await dialog.locator("dd").allInnerTexts()).slice(1, 5), [
    "plan is one of pro, team and address is not in 10.0.0.0/8", "address, by network: /24 for IPv4, /64 for IPv6",
    "monthly: 1,000/month from day 15 in Asia/Tokyo (CalendarWindow)", "if host ends with .internal, exempt",
  ]);
  assert.deepEqual(await rowOf(page, "overrides", "customer-10"),
    ["customer-10", "tenant is t-10", "monthly: 5,000 from day 3", "Enforced\nuntil 2200-01-01T00:00:00Z"]);
  assert.match((await rowOf(page, "overrides", "customer-11"))[3], /^Expired/);
  assert.match((await rowOf(page, "overrides", "customer-12"))[3], /^LimitNotFound\n.*daily/);
  await assertAccessible(page);
  if (shots) {
    await page.setViewportSize({ width: 1100, height: 1300 });
    await dialog.screenshot({ path: join(shots, "page-overrides.png") });
  }
  await dialog.getByRole("button", { name: "Next" }).click();
  await dialog.getByText("Page 2").waitFor();
  await refreshes(page, 1);
  assert.deepEqual(await page.locator("#overrides th").allInnerTexts(), ["customer-20", "customer-21"]);
  assert.equal((await rowOf(page, "overrides", "customer-21"))[1], "tenant is <b>21");
  assert.ok(await dialog.getByRole("button", { name: "Next" }).isDisabled());
  await dialog.getByRole("button", { name: "Previous" }).click();
  await dialog.getByText("customer-10").waitFor();
  await page.setViewportSize({ width: 360, height: 640 });
  assert.deepEqual(await tooWide(page), []);

  assert.match(await explained(page, () => dialog.getByTitle("Explain this client").click()),
    /default\/plan counts address=192\.0\.2\.0\/24\. monthly: 998 of 1,000 left until \d{4}-\d\d-14T15:00:00Z/);
  assert.match(await typed(page, "plan=pro address=192.0.2.7 tenant=<b>21"),
    /default\/plan exempts address=\S+ \(QuotaOverride default\/customer-21: tenant is "<b>21"\)/);
  await openDialog("default/plain");
  await refreshes(page, 1);
  assert.ok(await dialog.getByText("QuotaOverrides").isHidden());
});

test("members whose clocks differ are named", async (context) => {
  const page = await openLoaded(context, 1);
  assert.doesNotMatch(await page.locator("#autopilot").innerText(), /clock/);
  await page.route("**/v1/cluster", async (route) => {
    const json = await (await route.fetch()).json();
    for (const member of json.members) member.clockSkewSeconds = { "node-1": 2, "node-2": 3600, "node-3": -5 }[member.name];
    await route.fulfill({ json: { ...json, clocksAgree: false } });
  });
  await page.getByText("The clocks of the voters disagree").waitFor();
  assert.deepEqual((await page.getByText("The clock of").allInnerTexts()).sort(), [
    "The clock of node-2 is 3,600\u00a0s ahead of the date of the cluster.",
    "The clock of node-3 is 5\u00a0s behind the date of the cluster.",
  ]);
  await page.unrouteAll({ behavior: "wait" });
});

test("Explain finds the denial of a client in any domain and with any name", async (context) => {
  await startAlone(context, {
    plain: {}, orders: { domain: "shop" }, sites: { domain: "web", countBy: ["domain", "a=b"] },
    paths: { domain: "api", countBy: ["user"], match: [{ key: "path", prefix: "/search" }] },
  });
  const long = "x".repeat(70);
  for (const client_id of ["dGVhbQ==", "two words", 'say "a=b" c=d', long]) await use("default", { client_id });
  for (const [domain, client_id] of [["shop", "acme"], ["shop", "both"], ["default", "both"]]) await use(domain, { client_id });
  await use("web", { domain: "example.org", "a=b": "c" });
  await use("api", { user: "u-7", path: "/search/books" });
  const page = await openLoaded(context, 5);
  for (const name of ["dGVhbQ==", "two words", "say", "acme", "example.org", "u-7"]) {
    assert.match(await clicked(page, name), /Denied/);
  }
  const domainLines = await page.locator("#clients td > bdi").first().evaluate((name) => name.getClientRects().length);
  assert.equal(domainLines, 1, "the long name does not break a short domain");
  assert.match(await clicked(page, "xxx"), /The table shortens names of more than 64 bytes/);
  for (const [name, domain] of [["default/plain", "default"], ["default/orders", "shop"]]) {
    await page.locator("#policies").getByRole("button", { name }).click();
    const answer = await explained(page, () => page.getByRole("dialog").getByRole("button", { name: "both" }).click());
    assert.match(answer, new RegExp(`in the domain ${domain}`));
  }
  for (const [client, domain] of [
    ["dGVhbQ=="], ["client_id=dGVhbQ=="], ["two words"], ["client_id=two words"],
    ["acme", "shop"], ["path=/search user=u-7", "api"],
  ]) assert.match(await typed(page, client, domain), /Denied/);
  assert.match(await typed(page, "client_id=new hits=2"), /never admits 2 at a time/);
  assert.match(await typed(page, "acme"), /client_id=acme in the domain default\s+Admitted.*also has limits in "shop"/);
  const elsewhere = await explained(page, () => page.getByRole("button", { name: "Explain in shop" }).click());
  assert.match(elsewhere, /client_id=acme in the domain shop\s+Denied/);
});

test("a click asks for the plan that selects an override, and shows no denial without it", async (context) => {
  const overrides = [{ match: [{ key: "plan", exact: "pro" }], limits: [{ name: "day", limit: 50_000 }] }];
  await startAlone(context, {
    any: { countBy: ["org"], overrides },
    listed: { countBy: ["team"], match: [{ key: "plan", in: ["free", "pro"] }], overrides },
  });
  for (const key of ["org", "team"]) await post(5, "/v1/check", { descriptors: [entries({ [key]: "acme", plan: "pro" })], hits: 686 });
  const page = await openLoaded(context, 5);
  for (const key of ["org", "team"]) {
    const question = await clicked(page, `${key}=acme`);
    assert.match(question, /Its limits depend on plan/);
    assert.doesNotMatch(question, /Denied/);
    await assertAccessible(page);
    await page.locator("#explanation").getByLabel("plan").fill("pro");
    assert.match(await explained(page, () => page.keyboard.press("Enter")), /Admitted.* 49313 of 50000 left/);
  }
});

test("the limit of every algorithm is shown, and an override says what hides it", async (context) => {
  const limits = {
    fixed: [{ algorithm: "FixedWindow", window: "1h" }, "1,000/1h"],
    sliding: [{ algorithm: "SlidingWindow", window: "1m" }, "1,000/1m"],
    bucket: [{ algorithm: "TokenBucket", window: "1s", burst: 2000 }, "1,000/1s burst 2,000"],
    calendar: [{ algorithm: "CalendarWindow", period: "Week" }, "1,000/week"],
    slots: [{ algorithm: "Concurrency", holdTimeout: "1m" }, "1,000 at once"],
  };
  await startAlone(context, Object.fromEntries(Object.entries(limits).map(([name, [limit]]) =>
    [name, { limits: [{ name: "only", limit: 1000, ...limit }] }])));
  const twins = ["first", "second"].map((name) => ({
    apiVersion: "quorate.dev/v1alpha1", kind: "QuotaOverride", metadata: { name },
    spec: { policyRef: { name: "fixed" }, match: [{ key: "org", exact: "acme" }], exempt: true },
  }));
  const batch = { method: "POST", body: JSON.stringify(twins) };
  await until("the overrides are written", async () => (await fetch(`http://${HOST}:21105/v1/overrides:batch`, batch)).ok);
  const page = await openLoaded(context, 5);
  for (const [name, [, text]] of Object.entries(limits)) assert.equal((await rowOf(page, "policies", `default/${name}`))[2], text);
  await page.locator("#policies").getByRole("button", { name: "default/fixed" }).click();
  await page.getByRole("dialog").getByText("Hidden").waitFor();
  assert.match((await rowOf(page, "overrides", "second"))[3], /^Hidden\n.*default\/first has the same conditions/);
});

test("of many similar clients only certain figures are shown, and the CSV is for Excel", async (context) => {
  await startAlone(context, { many: { limits: [{ name: "day", algorithm: "FixedWindow", limit: 10_000, window: "24h" }] } });
  await send(5, Array.from({ length: 1000 }, (_, i) => check(`Müller-${i}`, 7926)));
  const page = await openLoaded(context, 5);
  await page.locator("#policies").getByRole("button", { name: "default/many" }).click();
  await page.getByRole("dialog").getByText("≥ marks lower bounds").waitFor();
  const admitted = await page.locator("#clients td:nth-child(4), #policy-clients td:nth-child(2)").allInnerTexts();
  assert.equal(admitted.length, 20);
  for (const text of admitted) assert.ok(text.startsWith("≥") && Number(text.replace(/\D/g, "")) <= 7926, text);
  await page.keyboard.press("Escape");
  const [file] = await Promise.all([page.waitForEvent("download"), page.getByRole("button", { name: "Download as CSV" }).click()]);
  assert.match(await readFile(await file.path(), "utf8"), /^\ufeffpolicy,.*Müller/s);
});

test("no name turns the text around it, or widens the page", async (context) => {
  const odd = "a\u202eb\u001b<i>";
  await startAlone(context, { odd: { domain: odd, countBy: [odd] }, pairs: { countBy: ["1", "2"] } });
  await use(odd, { [odd]: odd });
  await use("default", { 1: "אב", 2: "גד" });
  await post(5, "/v1/holds", { domain: odd, descriptors: [entries({ [odd]: "other" })], owner: odd, ttl: "10m" });
  for (const name of [odd, "w".repeat(256)]) {
    await post(5, `/v1/locks/${encodeURIComponent(name)}`, { domain: odd, owner: name, ttl: "10m" });
  }
  const page = await openLoaded(context, 5, { viewport: { width: 360, height: 900 } });
  assert.doesNotMatch(await page.locator("body").textContent(), /\u202e/);
  assert.deepEqual(await tooWide(page), []);
  await page.setViewportSize({ width: 1100, height: 900 });
  const escaped = String.raw`a\u202eb\u001b<i>`;
  assert.deepEqual((await cells(page.locator("#locks tr").first())).slice(0, 3), [escaped, escaped, escaped]);
  const lefts = await page.locator("#clients tr", { hasText: "אב" }).locator("button bdi").evaluateAll((parts) =>
    parts.map((part) => part.getBoundingClientRect().left));
  assert.deepEqual([lefts.length, lefts], [4, lefts.toSorted((a, b) => a - b)], "keys and values stay in their order");
  assert.match(await clicked(page, `="${escaped}"`), /Denied/);
  await page.locator("#policies").getByRole("button", { name: "default/odd" }).click();
  const text = await page.locator("body").textContent();
  assert.ok(!text.includes("\u202e") && !text.includes("\u001b"), text);
});

test("the id of a bucket is masked, and its client can still be explained", async (context) => {
  const named = "0a1b2c3d-1111-4222-8333-444455556666";
  const buckets = { domain: "bucket", countBy: ["api_id"] };
  await startAlone(context, { all: buckets, named: { ...buckets, match: [{ key: "api_id", exact: named }] } });
  const { id } = await post(5, "/bucket", { name: "one" });
  await fetch(`${url(5)}/example`, { headers: { "X-Api-Id": id } });
  const page = await openLoaded(context, 5);
  assert.doesNotMatch(await page.content(), new RegExp(id));
  assert.match(await clicked(page, `api_id=${id.slice(0, 8)}...`), /Denied: the limit day of default\/all/);
  await page.locator("#policies").getByRole("button", { name: "default/named" }).click();
  await page.getByRole("dialog").getByText("api_id is 0a1b2c3d...").waitFor();
  assert.doesNotMatch(await page.content() + await page.locator("#client").inputValue(), new RegExp(`${id}|${named}`));
});

test("units, soft limits, balances and priorities are shown, and Explain takes costs", async (context) => {
  const overrides = [{ match: [{ key: "team", exact: "trial" }], limits: [{ name: "monthly", limit: 9000, soft: false }], priority: -1 }];
  await startAlone(context, {
    llm: ofTeams("llm", [{ ...monthly, startsOn: undefined, soft: true }, { ...credit, limit: 700 }],
      { overrides, accounts: { thresholds: [80, 100], keepPeriods: 3 } }),
  });
  const deal = {
    apiVersion: "quorate.dev/v1alpha1", kind: "QuotaOverride", metadata: { name: "deal" },
    spec: {
      policyRef: { name: "llm" }, match: [{ key: "team", exact: "big" }], limits: [{ name: "monthly", limit: 8_000_000 }], priority: 10,
    },
  };
  const batch = { method: "POST", body: JSON.stringify([deal]) };
  await until("the override is written", async () => (await fetch(`http://${HOST}:21105/v1/overrides:batch`, batch)).ok);
  await until("a cost is reserved", () => post(5, "/v1/holds", { ...spending("llm", "a", { tokens: 4000, "usd-micro": 200 }), ttl: "10m" }));
  const page = await openLoaded(context, 5);
  assert.equal((await rowOf(page, "policies", "default/llm"))[2], "5,000,000 tokens/month soft, balance starting at 700 usd-micro");
  assert.equal((await table(page, "holds"))[0][0], "default/llm monthly: 4,000 tokens, default/llm credit: 200 usd-micro");
  assert.match(await typed(page, "team=b cost.tokens=5200000 cost.usd-micro=100", "llm"), new RegExp(
    String.raw`Admitted.*monthly: 5,200,000 of 5,000,000 tokens used \(200,000 over\) until \S+ \(soft: denies nothing\); ` +
    "credit: 600 of 700 usd-micro left in the balance", "s"));
  assert.match(await typed(page, "team=a cost.usd-micro=501", "llm"), /Denied: the limit credit .* 500 of 700 usd-micro left/);
  assert.match(await typed(page, "team=a cost.tokens=1.5", "llm"), /costs/);
  await page.locator("#policies").getByRole("button", { name: "default/llm" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("deal").waitFor();
  assert.deepEqual((await dialog.locator("dt, dd").allInnerTexts()).slice(6, 13), [
    "Limits", "monthly: 5,000,000 tokens/month soft (CalendarWindow)", "credit: balance starting at 700 usd-micro (Balance)",
    "Accounts", "3 earlier periods kept; events at 80\u00a0%, 100\u00a0%",
    "Inline overrides", "if team is trial, monthly: 9,000 tokens not soft (priority -1)",
  ]);
  assert.equal((await rowOf(page, "overrides", "deal"))[2], "monthly: 8,000,000 tokens (priority 10)");
  assert.deepEqual(await dialog.getByRole("heading", { level: 3 }).allInnerTexts(),
    ["Customers exact, nearest to a limit first", "QuotaOverrides", "Traffic", "Heaviest clients estimates"]);
  await dialog.getByText("Read at").waitFor();
  await assertAccessible(page);
  await dialog.getByRole("link", { name: "team=a" }).first().click();
  await customerIsRead(page);
  assert.ok(await dialog.isHidden());
});

test("of 100,000 customers the nearest to their limits are listed, and any is found", async (context) => {
  for (let first = 0; first < CUSTOMERS; first += 1000) {
    const checks = Array.from({ length: 1000 }, (_, i) => spending("llm", `team-${first + i}`, { tokens: 30 * (first + i + 1) }));
    const { results } = await post(6, "/v1/check", { checks });
    assert.equal(results.filter((result) => result.admitted).length, 1000);
  }
  await adjust(6, "llm", "support", { id: "extra", name: "monthly", grant: 1_000_000 });
  for (const [team, tokens] of Object.entries({ search: 6_000_000, ads: 4_999_999, support: 4_200_000, mobile: 3_700_000 })) {
    await post(6, "/v1/report", spending("llm", team, { tokens }));
  }
  await post(6, "/v1/holds", { ...spending("llm", "support", { tokens: 900_000 }), ttl: "10m" });
  const page = await openLoaded(context, 6);
  await customersAreRead(page);
  const nearest = await table(page, "customers");
  assert.deepEqual([nearest.length, ...nearest.slice(0, 5)], [10,
    ["team=search", "monthly", "6,000,000 of 5,000,000 tokens 120 %", "0", "1,000,000"],
    ["team=ads", "monthly", "4,999,999 of 5,000,000 tokens 99 %", "1", "–"],
    ["team=support", "monthly", "4,200,000 + 900,000 reserved of 6,000,000 tokens 85 %", "900,000", "–"],
    ["team=mobile", "monthly", "3,700,000 of 5,000,000 tokens 74 %", "1,300,000", "–"],
    ["team=team-99999", "monthly", "3,000,000 of 5,000,000 tokens 60 %", "2,000,000", "–"],
  ]);
  const bars = await page.locator("#customers .bar").evaluateAll((bars) => bars.map((bar) =>
    [...bar.children].map((part) => `${part.className} ${Math.round(100 * part.offsetWidth / bar.offsetWidth)}`).join(", ")));
  assert.deepEqual(bars.slice(0, 4), ["used 83, overage 17", "used 100", "used 70, reserved 15", "used 74"]);
  assert.deepEqual((await page.getByRole("heading", { level: 2 }).allInnerTexts()).slice(3, 5),
    ["Customers exact, nearest to a limit first", "Heaviest clients"]);
  await assertAccessible(page);
  if (shots) await page.locator("#customers-section").screenshot({ path: join(shots, "page-customers.png") });

  const scans = [];
  page.on("request", (request) => request.url().includes("/v1/accounts/") && scans.push(request.url()));
  await page.locator("#customers-more").click();
  await page.getByText("These are the 100 nearest").waitFor();
  assert.equal((await table(page, "customers")).length, 100);
  await page.getByRole("searchbox", { name: "Customer" }).pressSequentially("team-1");
  await refreshes(page, 2);
  assert.deepEqual(scans, [], "neither Show more, typing nor time makes the node read all accounts");

  assert.deepEqual((await searched(page, "AM-7777")).map(([name]) => name),
    [..."9876543210", ""].map((digit) => `team=team-7777${digit}`));
  const [file] = await Promise.all([page.waitForEvent("download", { timeout: 60_000 }), page.locator("#customers-csv").click()]);
  const lines = (await readFile(await file.path(), "utf8")).trim().split("\r\n");
  assert.deepEqual([file.suggestedFilename(), lines.length], ["default-llm.csv", 12]);
  assert.deepEqual(await searched(page, "team=team-0"), [["team=team-0", "monthly", "30 of 5,000,000 tokens < 1 %", "4,999,970", "–"]]);
  await post(6, "/v1/report", spending("llm", "team-0", { tokens: 499_970 }));
  assert.equal((await listed(page, () => page.locator("#customers-refresh").click()))[0][2], "500,000 of 5,000,000 tokens 10 %");
  await page.getByRole("link", { name: "team=team-0" }).click();
  await customerIsRead(page);
  const before = scans.length;
  await page.goBack();
  await page.locator("#customers").getByRole("link", { name: "team=team-0" }).waitFor();
  assert.equal(scans.length, before, "the list is kept");
  await until("the list is in view again", () =>
    page.locator("#customers a").evaluate((link) => link.getBoundingClientRect().bottom <= innerHeight));
  assert.deepEqual(await searched(page, "team=nobody"), [["No customer matches this search."]]);
});

test("the link to a customer shows its open and earlier periods and its adjustments", async (context) => {
  await adjust(6, "prepaid", "search", { id: "ticket-7", name: "credit", used: 1_250_000 });
  await adjust(6, "prepaid", "search", { id: "refund-3", name: "credit", grant: -1_000_000 });
  // Only if this test runs alone is the minute not over yet.
  await new Promise((resolve) => setTimeout(resolve, Date.parse(minuteEnd) - Date.now()));
  await until("the period has ended", async () => {
    const answer = await fetch(`${url(6)}/v1/accounts/default/prepaid?key.team=open&endedBy=${minuteEnd}`);
    return (await answer.json()).periods.length > 0;
  });
  const page = await openLoaded(context, 6, { fragment: "#accounts/default/prepaid?key.team=search" });
  await customerIsRead(page);
  const timeless = async (id) => (await table(page, id)).map((row) => row.map((cell) => cell.replace(/\d{4}-\d\d-\d\d [\d:]+/g, "T")));
  assert.deepEqual(await timeless("customer-open"), [
    ["minute", "T to T", "0 of 1,000 tokens 0 %", "–", "1,000", "–"],
    ["credit", "balance since T", "1,250,000 of 4,000,000 usd-micro 31 %", "+4,000,000", "2,750,000", "–"],
  ]);
  assert.deepEqual(await timeless("customer-ended"), [["minute", "T to T", "1,200 of 1,000 tokens 120 %", "–", "final", "200"]]);
  assert.deepEqual((await timeless("customer-adjustments")).map((row) => row.slice(0, 4)), [
    ["T", "credit", "grant of -1,000,000 usd-micro", "refund-3"],
    ["T", "credit", "used set to 1,250,000 usd-micro", "ticket-7"],
    ["T", "credit", "grant of +5,000,000 usd-micro", "pay-81"],
  ]);
  assert.equal(await page.title(), "team=search – Quorate: Healthy");
  assert.ok(await page.locator(".tiles").isHidden());
  await assertAccessible(page);
  await page.setViewportSize({ width: 360, height: 640 });
  await page.emulateMedia({ colorScheme: "dark" });
  assert.deepEqual(await tooWide(page), []);
  assert.match((await table(page, "customer-open"))[1][2], /\+4,000,000 granted, 2,750,000 left$/);
  await assertAccessible(page);
  await page.setViewportSize({ width: 1100, height: 900 });

  assert.match(await explained(page, () => page.getByRole("button", { name: "Explain a decision" }).click()),
    /team=search in the domain prepaid\s+Admitted.*credit: 2,750,000 of 4,000,000 usd-micro left/s);
  assert.equal(await page.title(), "Quorate: Healthy");
  await page.goto(`${url(6)}/ui#accounts/default/prepaid?key.team=open`);
  await page.locator("#customer-ended").getByText("300 reserved").waitFor();
  assert.deepEqual(await table(page, "customer-ended").then(([row]) => [row[1].slice(-16), ...row.slice(2)]),
    [minuteEnd.slice(0, 16).replace("T", " "), "0 + 300 reserved of 1,000 tokens 30 %", "–", "not final", "–"]);
  await listed(page, () => page.getByRole("link", { name: "All customers" }).click());
  const ofCredit = await listed(page, () => page.getByRole("combobox", { name: "Limit" }).selectOption("credit"));
  assert.deepEqual(ofCredit.map((row) => row.slice(0, 2)), [["team=search", "credit"], ["team=open", "credit"]]);
});

const plans = {
  countBy: ["team"], accounts: { thresholds: [80, 100] },
  limits: [{ name: "monthly", algorithm: "CalendarWindow", period: "Month", limit: 1000 }],
  overrides: [
    { match: [{ key: "plan", exact: "pro" }], limits: [{ name: "monthly", limit: 100_000 }] },
    { match: [{ key: "plan", exact: "metered" }], limits: [{ name: "monthly", soft: true }] },
  ],
};
const hitsOf = (client, hits, domain = "default") => ({ domain, descriptors: [entries(client)], hits });
const overrideOf = (team, spec) => ({
  apiVersion: "quorate.dev/v1alpha1", kind: "QuotaOverride", metadata: { name: team },
  spec: { policyRef: { name: "plans" }, match: [{ key: "team", exact: team }], ...spec },
});

test("one page says that a customer is blocked after its trial, with its plan, events and adjustments", async (context) => {
  const beginDay = await startOn(context, "2027-03-10", { plans });
  const acme = { team: "acme", plan: "free" };
  const trial = { limits: [{ name: "monthly", limit: 100_000 }], expiresAt: "2027-03-24T00:00:00Z" };
  await administer("PUT", "/v1/overrides/default/acme", overrideOf("acme", trial));
  await administer("PUT", "/v1/overrides/default/zen", overrideOf("zen", { ...trial, expiresAt: "2027-03-25T00:00:00Z" }));
  await post(5, "/v1/check", hitsOf(acme, 85_000));
  await adjust(5, "plans", "acme", { id: "ticket-4711", name: "monthly", used: 50_000, note: "Our retry loop, not their traffic" });
  const page = await openLoaded(context, 5);
  assert.deepEqual(await statusOf(page, "plans?key.team=acme"), ["Not blocked"]);
  assert.deepEqual(await table(page, "customer-plan"),
    [["monthly", "100,000", "the QuotaOverride acme: team is acme owner: direct, until 2027-03-24 00:00 UTC"]]);

  // The page knows it before the customer's next request.
  await beginDay("2027-03-25");
  await page.clock.setFixedTime("2027-03-25T12:05:00Z");
  const blocked = ["Blocked", "monthly has nothing left, and resets at 2027-04-01 00:00 UTC. The plan now allows 1,000.",
    "The QuotaOverride acme (monthly: 100,000) expired at 2027-03-24 00:00 UTC."];
  assert.deepEqual(await statusOf(page, "plans?key.team=acme"), blocked);
  assert.equal((await fetch(`${url(5)}/v1/check`, { method: "POST", body: JSON.stringify(hitsOf(acme, 1)) })).status, 429);
  await post(5, "/v1/check", hitsOf({ team: "other" }, 1000));
  assert.deepEqual(await statusOf(page, "plans?key.team=acme"), blocked);
  assert.deepEqual(await table(page, "customer-plan"), [["monthly", "1,000", "the policy"]]);
  assert.equal(await page.locator("#customer-keys").innerText(), "Last sent: plan=free");
  assert.deepEqual((await table(page, "customer-open"))[0].slice(2),
    ["50,000 of 50,000 100 % The plan allows 1,000. A higher one covered more.", "–", "0", "–"]);
  assert.deepEqual(await tableAtNoon(page, "customer-events"), [
    ["2027-03-25 noon", "monthly", "request denied", "50,000 of 50,000"],
    ["2027-03-10 noon", "monthly", "reached 80 %", "85,000 of 100,000"],
  ]);
  assert.deepEqual(await tableAtNoon(page, "customer-adjustments"), [
    ["2027-03-10 noon", "monthly", "used set to 50,000", "ticket-4711", "anyone", "Our retry loop, not their traffic", "85,000 of 100,000"],
  ]);
  await assertAccessible(page);
  await page.locator("#problem").waitFor({ state: "hidden" });
  await shoot(page, "page-customer");
  await page.setViewportSize({ width: 360, height: 640 });
  await page.emulateMedia({ colorScheme: "dark" });
  assert.deepEqual(await tooWide(page), []);
  assert.match((await table(page, "customer-adjustments"))[0][2], /by anyone Our retry loop, not their traffic before: 85,000 of 100,000$/);
  await assertAccessible(page);

  await adjust(5, "plans", "acme", { id: "pay-81", name: "monthly", grant: 5000 });
  await page.getByRole("button", { name: "Refresh" }).click();
  await page.getByRole("heading", { name: "Not blocked" }).waitFor();
  await page.route("**/v1/events/**", (route) => route.fulfill({ status: 503, json: { error: "no leader" } }));
  assert.deepEqual(await statusOf(page, "plans?key.team=acme"), ["Not blocked"]);
  assert.deepEqual(await table(page, "customer-events"), [["The events could not be read: no leader"]]);
});

test("a customer is called blocked only if its requests are denied, and the page says by what", async (context) => {
  const daily = { name: "daily", algorithm: "FixedWindow", limit: 1, window: "24h" };
  await startOn(context, "2027-03-10", {
    plans,
    shadow: { ...plans, domain: "shadow", enforcement: "Shadow" },
    paced: { ...plans, domain: "paced", limits: [...plans.limits, daily] },
    prepaid: ofTeams("prepaid", [credit]),
    regional: { ...plans, domain: "regional" },
    staffed: { ...plans, domain: "staffed" },
    users: { domain: "staffed", countBy: ["team", "user"] },
    regions: { domain: "regional", countBy: ["team"], overrides: [{ match: [{ key: "region", exact: "eu" }], limits: [{ name: "day", limit: 9 }] }] },
  });
  for (const [client, hits, domain] of [
    [{ team: "pro", plan: "pro" }, 5000], [{ team: "metered", plan: "metered" }, 1200], [{ team: "friend" }, 1000],
    [{ team: "large" }, 998], [{ team: "a" }, 2000, "shadow"], [{ team: "a" }, 1, "paced"], [{ team: "a", region: "eu" }, 2, "regional"],
    [{ team: "a", user: "ann" }, 1, "staffed"],
    [{ team: "vague", plan: "longer than an account remembers".padEnd(256, ".") }, 1000],
  ]) await post(5, "/v1/report", hitsOf(client, hits, domain));
  await post(5, "/v1/holds", { ...hitsOf({ team: "busy" }, 1000), ttl: "10m" });
  await send(5, [hitsOf({ team: "large" }, 7)]);
  await administer("PUT", "/v1/overrides/default/friend", overrideOf("friend", { exempt: true }));
  const page = await openLoaded(context, 5);
  for (const [link, ...expected] of [
    ["plans?key.team=metered", "Not blocked", "monthly is soft, so it denies nothing. Its overage is 200."],
    ["plans?key.team=friend", "Not blocked", "It is exempt by the QuotaOverride default/friend."],
    ["shadow?key.team=a", "Not blocked", "The policy denies nothing, because its enforcement is Shadow."],
    ["plans?key.team=busy", "Blocked", "monthly has nothing left, and resets at 2027-04-01 00:00 UTC. Open reservations hold 1,000."],
    ["plans?key.team=large", "Larger requests are denied", "monthly has 2 left. A request that needed more was denied at 2027-03-10 noon UTC."],
    ["plans?key.team=vague", "Probably blocked", "monthly has nothing left, and resets at 2027-04-01 00:00 UTC.",
      "Its limits depend on plan, which its account does not know."],
    ["plans?key.team=misspelled", "No account"],
    ["staffed?key.team=a", "Not blocked by this policy", "default/users depends on user, and may deny some of its requests.",
      "Explain a decision with all keys that it sends."],
    ["regional?key.team=a", "Unknown", "No account blocks it, but its other limits depend on region. Explain a decision with what it sends."],
  ]) assert.deepEqual(await statusOf(page, link), expected);
  assert.match((await statusOf(page, "paced?key.team=a")).join(" "), /^Blocked Denied: the limit daily of default\/paced has 0 of 1 left/);
  assert.match((await statusOf(page, "prepaid?key.team=new")).join(" "), /^Blocked Denied: the limit credit of default\/prepaid/);
  await assertAccessible(page);

  assert.deepEqual(await statusOf(page, "plans?key.team=pro"), ["Not blocked"]);
  assert.deepEqual(await table(page, "customer-plan"), [["monthly", "100,000", "the inline override: plan is pro"]]);
  assert.match(await explained(page, () => page.getByRole("button", { name: "Explain a decision" }).click()),
    /team=pro plan=pro in the domain default\s+Admitted.* 94999 of 100000 left/s);
});

test("a customer whose month is used up is on credit, and blocked only when that is used up too", async (context) => {
  const limits = [{ ...monthly, startsOn: 1, limit: 1000, overflowTo: "packs" }, { ...credit, name: "packs", unit: "tokens" }];
  const beginDay = await startOn(context, "2027-03-10", { llm: ofTeams("llm", limits, { accounts: { thresholds: [100], grace: "48h" } }) });
  const [acme, note] = ["<b>acme</b>", "<i>Failed job</i>"];
  for (const [team, grant, tokens] of [[acme, 500, 1300], ["cut", 100, 1100], ["new", 0, 100], ["short", 100, 1090], ["topped", 0, 999]]) {
    if (grant > 0) await adjust(5, "llm", team, { id: `pay-${team}`, name: "packs", grant });
    await post(5, "/v1/check", spending("llm", team, { tokens }));
  }
  await send(5, ["short", "topped"].map((team) => spending("llm", team, { tokens: 50 })));
  await adjust(5, "llm", "topped", { id: "pay-later", name: "packs", grant: 100 });
  await adjust(5, "llm", acme, { id: "job-17", name: "monthly", refund: 100, note });
  const page = await openLoaded(context, 5);
  await customersAreRead(page);
  const onCredit = "1,000 of 1,000 tokens, and 200 drawn from credit 100 % On credit: packs has 300 tokens left.";
  const levels = (id) => page.locator(`#${id} .meter`).evaluateAll((meters) => meters.map((meter) => meter.dataset.level));
  const [rows, colours] = [await table(page, "customers"), await levels("customers")];
  const listedRows = rows.map((row, at) => [...row.slice(0, 3), colours[at]]);
  assert.deepEqual(listedRows.slice(0, 2), [
    [`team=${acme}`, "monthly", onCredit, "warning"],
    ["team=cut", "monthly", "1,000 of 1,000 tokens, and 100 drawn from credit 100 % No credit is left in packs.", "bad"],
  ]);
  assert.deepEqual(listedRows.slice(4, 6), [
    ["team=new", "monthly", "100 of 1,000 tokens 10 % Then packs.", undefined],
    ["team=cut", "packs", "100 of 100 tokens 100 % Pays after monthly.", "warning"],
  ]);
  const [file] = await Promise.all([page.waitForEvent("download"), page.locator("#customers-csv").click()]);
  assert.match(await readFile(await file.path(), "utf8"), /^client.team,.*,drawn,overdrawn\r\n/);
  assert.deepEqual(listedRows.at(-1), ["team=new", "packs", "0 of 0 tokens Pays after monthly.", undefined]);
  assert.equal((await rowOf(page, "policies", "default/llm"))[2], "1,000 tokens/month then packs, balance in tokens");
  await assertAccessible(page);
  await page.locator("#policies").getByText("default/llm").click();
  assert.match(await page.locator("#policy-facts").innerText(), /monthly: 1,000 tokens\/month then packs .*grace of (48h|2d) for late usage/s);
  await page.keyboard.press("Escape");
  assert.match(await typed(page, "team=new", "llm"), /monthly: 900 of 1,000 tokens left until 2027-04-01T00:00:00Z, then packs/);

  const ofAcme = `llm?key.team=${encodeURIComponent(acme)}`;
  for (const [link, ...expected] of [
    ["llm?key.team=new", "Not blocked"],
    ["llm?key.team=topped", "Not blocked"],
    ["llm?key.team=cut", "Blocked",
      "monthly has nothing left, and resets at 2027-04-01 00:00 UTC. No credit is left in packs; a grant to it also helps."],
    ["llm?key.team=short", "Larger requests are denied",
      "packs has 10 tokens left. A request that needed more was denied at 2027-03-10 noon UTC."],
    [ofAcme, "Not blocked, on credit", "monthly is used up. On credit: packs has 300 tokens left."],
  ]) assert.deepEqual(await statusOf(page, link), expected);
  assert.equal((await table(page, "customer-plan"))[0][1], "1,000 tokens, then packs");
  assert.equal((await table(page, "customer-open"))[0][2], onCredit);
  assert.deepEqual((await table(page, "customer-events"))[0].slice(2), ["reached 100 %", "1,000 of 1,000 tokens, and 300 drawn from credit"]);
  assert.deepEqual((await table(page, "customer-adjustments")).find((row) => row[3] === "job-17").slice(2),
    ["refund of 100 tokens", "job-17", "anyone", note, "1,000 of 1,000, and 300 drawn from credit"]);
  await page.setViewportSize({ width: 360, height: 640 });
  assert.deepEqual(await tooWide(page), []);
  await assertAccessible(page);
  await page.setViewportSize({ width: 1100, height: 900 });

  await post(5, "/v1/report", spending("llm", "debtor", { tokens: 1050 }));
  await statusOf(page, "llm?key.team=debtor");
  assert.deepEqual((await table(page, "customer-events")).find((row) => row[1] === "monthly").slice(2),
    ["reached 100 %, cut off", "1,000 of 1,000 tokens, and 50 drawn from credit (50 overdrawn)"]);

  await beginDay("2027-04-01");
  for (const link of ["llm?key.team=cut", "llm?key.team=short", ofAcme]) assert.deepEqual(await statusOf(page, link), ["Not blocked"]);
  assert.deepEqual((await table(page, "customer-ended"))[0].slice(2, 5), ["1,000 of 1,000 tokens, and 200 drawn from credit 100 %", "–", "not final"]);
  assert.deepEqual(await levels("customer-ended"), ["warning"]);
  assert.match(await page.locator("#customer-unsettled").innerText(), /during its grace of (48h|2d), or while/);
});

test("the credit of a renamed balance is shown as retired, and its customer as blocked", async (context) => {
  await startAlone(context, { plain: {} });
  const write = (spec) => administer("PUT", "/v1/policies/default/prepaid",
    { apiVersion: "quorate.dev/v1alpha1", kind: "QuotaPolicy", metadata: { name: "prepaid" }, spec });
  await write(ofTeams("llm", [credit], { countBy: ["team", "user"] }));
  await until("the node has a date", () => post(5, "/v1/explain", spending("llm", "any", {})));
  await adjust(5, "prepaid", "", { id: "pay-1", client: { team: "acme", user: "ann" }, name: "credit", grant: 1000 });
  await write(ofTeams("llm", [{ ...credit, name: "wallet" }]));
  const page = await openLoaded(context, 5);
  await customersAreRead(page);
  assert.deepEqual(await table(page, "customers"),
    [["team=acme user=ann", "credit retired", "0 of 1,000 usd-micro 0 %", "1,000 unusable", "–"]]);
  assert.ok(await page.locator("#customers-statement").isHidden(), "a balance has no months");
  for (const [keys, name] of [["key.team=acme", "credit retired team=acme user=ann"], ["key.team=acme&key.user=ann", "credit retired"]]) {
    assert.match((await statusOf(page, `prepaid?${keys}`)).join(" "),
      /^Blocked Denied: the limit wallet.* credit was retired with 1,000 usd-micro left/);
    assert.deepEqual((await table(page, "customer-open")).map((row) => [row[0], row[4]]), [[name, "1,000 unusable"]]);
  }
  await assertAccessible(page);
});

test("a closed month is exported once it is final, and one that has lost a row says so", async (context) => {
  const beginDay = await startOn(context, "2027-03-31", {
    plans: { ...plans, limits: [{ ...plans.limits[0], timeZone: "America/Los_Angeles" }] },
  });
  await post(5, "/v1/report", hitsOf({ team: "Müller", plan: "metered" }, 1200));
  const { hold } = await post(5, "/v1/holds", { ...hitsOf({ team: "late" }, 50), ttl: "1h" });
  await beginDay("2027-04-01");
  const page = await openLoaded(context, 5);
  const files = [];
  page.on("download", (file) => files.push(file));
  const exported = async (form, result) => {
    await form.getByRole("button", { name: "Export as CSV" }).click();
    await form.getByRole("status").getByText(result).waitFor();
  };
  const saved = async (count) => {
    await until("the file is saved", async () => files.length >= count);
    assert.equal(files.length, count);
    const [head, ...rows] = (await readFile(await files.at(-1).path(), "utf8")).trimEnd().split("\r\n");
    return [files.at(-1).suggestedFilename(), head, ...rows.sort()];
  };
  await page.locator("#policies").getByRole("button", { name: "default/plans" }).click();
  const dialog = page.getByRole("dialog");
  const months = await dialog.getByLabel("Closed month").locator("option").allInnerTexts();
  assert.deepEqual([months[0], months.at(-1)], ["March 2027", "March 2026"], "by the cluster's date, not the browser's");
  await exported(dialog, /^Nothing was saved: .*not_final/);
  await assertAccessible(page);

  await post(5, `/v1/holds/${hold.id}/settle`, { hits: 30 });
  await exported(dialog, "It has all periods that ended after 2027-03-01 08:00 and by 2027-04-01 07:00 UTC.");
  const head = "\ufeffclient.team,name,unit,start,end,limit,granted,used,reserved,overage,final,planLimit,soft,retired,override,keys,drawn,overdrawn";
  const march = "monthly,,2027-03-01T08:00:00Z,2027-04-01T07:00:00Z";
  const metered = `"Müller",${march},1000,0,1200,0,200,true,1000,true,false,,"{""plan"":""metered""}",,`;
  assert.deepEqual(await saved(1), ["default-plans-2027-03.csv", head, metered, `late,${march},1000,0,30,0,0,true,1000,false,false,,"{}",,`]);
  if (shots) await dialog.locator("#policy-statement").screenshot({ path: join(shots, "page-month.png") });
  await page.setViewportSize({ width: 360, height: 640 });
  assert.deepEqual(await tooWide(page), []);
  await page.keyboard.press("Escape");

  await administer("DELETE", "/v1/accounts/default/plans?key.team=late");
  const form = page.locator("#customers-statement");
  await form.getByLabel("Periods of").selectOption("monthly");
  await exported(form, /Rows may be missing or wrong for the periods .* deleted: /);
  assert.deepEqual(await saved(2), ["default-plans-monthly-2027-03-incomplete.csv", head, metered]);
  assert.deepEqual(await tooWide(page), []);
  await assertAccessible(page);

  // Asunción skipped this midnight, and Havana had it twice.
  const starts = await page.evaluate(async () => {
    const { monthStart } = await import("./ui/statement.js");
    return [[2023, 9, "America/Asuncion"], [2020, 10, "America/Havana"], [2027, 0, "Asia/Kathmandu"], [2027, 0, "UTC"]]
      .map(([year, month, zone]) => monthStart(12 * (year - 1970) + month, zone));
  });
  assert.deepEqual(starts, ["2023-10-01T04:00:00Z", "2020-11-01T04:00:00Z", "2026-12-31T18:15:00Z", "2027-01-01T00:00:00Z"]);
});

test("names of customers stay text, and each leads to its own page", async (context) => {
  await startAlone(context, { odd: ofTeams("llm", [{ ...monthly, limit: 1e12 }]) });
  const names = new Map([
    ["=1+1"], ["<script>alert(1)</script>"], ["a\u202eb\u001b[31m", String.raw`"a\u202eb\u001b[31m"`], ["a&key.team=b#c?%41/.."],
    ["two words", '"two words"'], ["אב"], ["w".repeat(256)],
  ].map(([name, shown = name]) => [name, `team=${shown}`]));
  await until("the node has a date", () => post(5, "/v1/explain", spending("llm", "any", {})));
  for (const [index, name] of [...names.keys()].entries()) {
    // Only a charge creates an account for a name with control characters.
    await post(5, "/v1/report", spending("llm", name, { tokens: 1 }));
    await adjust(5, "odd", name, { id: `<b>\u202e${"i".repeat(40)}${index}`, name: "monthly", used: 9e15 - index, note: name });
  }
  const page = await openLoaded(context, 5, { viewport: { width: 360, height: 900 } });
  await customersAreRead(page);
  assert.deepEqual(await page.locator("#customers a").allTextContents(), [...names.values()]);
  assert.deepEqual(await tooWide(page), []);
  await assertAccessible(page);
  for (const [index, shown] of [...names.values()].entries()) {
    await page.locator("#customers a").nth(index).click();
    await page.locator("#customer-open").getByText(`${(9e15 - index).toLocaleString("en")} of`).waitFor();
    assert.equal(await page.locator("#customer-title").textContent(), shown);
    assert.doesNotMatch(await page.locator("html").textContent(), /\u202e/);
    assert.deepEqual(await tooWide(page), []);
    await page.getByRole("link", { name: "All customers" }).click();
  }
  const parts = [["=1+1", "team==1+1"], ["<SCRIPT>", "team=<script>alert(1)</script>"]];
  for (const [text, shown] of [...parts, ...[...names.values()].map((whole) => [whole, whole])]) {
    await searched(page, text);
    assert.deepEqual(await page.locator("#customers a").allTextContents(), [shown]);
  }
});

test("a customer with several keys, or with a network, has a page too", async (context) => {
  await startAlone(context, {
    sites: {
      countBy: ["org", "address"], addresses: [{ key: "address", ipv4Prefix: 24 }],
      limits: [{ ...monthly, unit: undefined }], accounts: {},
    },
  });
  await until("a hit is counted", () => use("default", { org: "acme", address: "192.0.2.7" }));
  await use("default", { org: "zen", address: "192.0.2.8" });
  const page = await openLoaded(context, 5);
  await customersAreRead(page);
  assert.deepEqual((await searched(page, "org=acme")).map(([name]) => name), ["address=192.0.2.0/24 org=acme"]);
  await page.locator("#customers a").click();
  await customerIsRead(page);
  assert.deepEqual((await table(page, "customer-open")).map((row) => row[2]), ["1 of 5,000,000 < 1 %"]);
  assert.deepEqual(await table(page, "customer-adjustments"), [["none"]]);
});

test("missing customers, wrong links and failed lists say what is wrong", async (context) => {
  await startAlone(context, { llm: ofTeams("llm", [monthly]), plain: {} });
  await until("the node has a date", () => post(5, "/v1/explain", spending("llm", "any", {})));
  const page = await openLoaded(context, 5);
  await page.locator("#customers").getByText("No customers yet").waitFor();
  await post(5, "/v1/report", spending("llm", "search", { tokens: 1 }));
  for (const [link, message] of [
    ["llm?key.team=nobody", "This client has no account"], ["llm?key.org=search", 'does not count by the key "org"'],
    ["plain?key.client_id=a", 'no policy "default/plain" with accounts'], ["gone", 'no policy "default/gone" with accounts'],
  ]) {
    await page.goto(`${url(5)}/ui#accounts/default/${link}`);
    await page.getByText(message).waitFor();
    await assertAccessible(page);
  }
  await page.goto(`${url(5)}/ui#accounts/default/gone?key.team=search`);
  await page.getByRole("button", { name: "default/gone" }).click();
  await page.getByRole("dialog").getByText("deleted").waitFor();
  await page.goBack();

  // The answer for the first search comes after that for the second.
  await listed(page, () => page.getByRole("combobox", { name: "Policy" }).selectOption("default/llm"));
  let delayed;
  await page.route(/search=sea/, (route) => {
    delayed = route;
  });
  await page.getByRole("searchbox", { name: "Customer" }).fill("sea");
  await page.keyboard.press("Enter");
  await until("the search is sent", async () => delayed);
  assert.deepEqual(await table(page, "customers"), [["Reading the accounts…"]]);
  await searched(page, "other");
  await delayed.continue();
  await refreshes(page, 1);
  assert.deepEqual(await table(page, "customers"), [["No customer matches this search."]]);

  await listed(page, () => page.getByRole("searchbox", { name: "Customer" }).clear());
  await page.locator("#customers").getByRole("link", { name: "team=search" }).click();
  await customerIsRead(page);
  await stop(5);
  await page.getByRole("button", { name: "Refresh" }).click();
  await page.getByText("The account could not be read").waitFor();
  assert.equal((await table(page, "customer-open"))[0][2], "1 of 5,000,000 tokens < 1 %");
  await page.goBack();
  assert.match((await listed(page, () => page.locator("#customers-refresh").click()))[0][0], /^The accounts could not be read/);
});

test("the link to a customer leads to it after the token is entered", async (context) => {
  const { stdout, stderr } = spawnSync(process.env.RATELIMITER_BIN, ["token", "support", "read,adjust"], { encoding: "utf8" });
  const token = stderr.split("\n")[1];
  await writeFile(join(folder, "billing-tokens"), stdout);
  await startWith(5, { prepaid: ofTeams("llm", [credit]) }, { TOKENS_FILE: join(folder, "billing-tokens"), ADMIN_OPEN: undefined });
  context.after(() => stop(5));
  const grant = {
    method: "POST", headers: { Authorization: `Bearer ${token}` },
    body: JSON.stringify({ id: "pay-1", client: { team: "search" }, name: "credit", grant: 50 }),
  };
  await until("the grant counts", async () => (await fetch(`${url(5)}/v1/accounts/default/prepaid:adjust`, grant)).ok);
  const page = await open(context, 5, { fragment: "#accounts/default/prepaid?key.team=search" });
  await page.getByLabel("This node asks for a token").fill(token);
  assert.ok(await page.locator("#customer-account").isHidden());
  await page.keyboard.press("Enter");
  await customerIsRead(page);
  assert.deepEqual((await table(page, "customer-adjustments"))[0].slice(1),
    ["credit", "grant of +50 usd-micro", "pay-1", "support", "–", "0 of 0"]);
  assert.equal((await listed(page, () => page.getByRole("link", { name: "All customers" }).click()))[0][0], "team=search");
});

for (const [colorScheme, width] of [["light", 1100], ["dark", 360]]) {
  test(`it is accessible in ${colorScheme} at a width of ${width}, and in the other scheme`, async (context) => {
    const page = await openLoaded(context, 1, { colorScheme, viewport: { width, height: 900 } });
    await page.locator("#client").fill("c1-zen");
    await page.locator("#explain button").click();
    await page.locator("#explanation li").first().waitFor();
    await curvesHave(page, 2);
    assert.deepEqual(await tooWide(page), []);
    await assertAccessible(page);
    await page.emulateMedia({ colorScheme: colorScheme === "light" ? "dark" : "light" });
    await assertAccessible(page);
  });
}

test("a node with tokens shows nothing until it gets one with the role read", async (context) => {
  const [reader, decider] = ["read", "decide"].map((role) => {
    const { stdout, stderr } = spawnSync(process.env.RATELIMITER_BIN, ["token", role, role], { encoding: "utf8" });
    return { line: stdout, token: stderr.split("\n")[1] };
  });
  await writeFile(join(folder, "tokens"), reader.line + decider.line);
  start(4, { CLUSTERS: `${HOST}:23004`, TOKENS_FILE: join(folder, "tokens"), POLICIES: undefined, ADMIN_OPEN: undefined });
  context.after(() => stop(4));
  await until("the node is ready", async () => (await fetch(`${url(4)}/ready`)).ok);
  const page = await open(context, 4);
  const enter = async (token) => {
    await page.getByLabel("This node asks for a token").fill(token);
    await page.keyboard.press("Enter");
  };
  await enter(decider.token);
  await page.getByRole("alert").getByText("read").waitFor();
  assert.equal(await page.locator("#members tr").count(), 0);
  await assertAccessible(page);
  await enter(reader.token);
  await page.getByText("Led by node-4").waitFor();
  // Locks need the role hold, which is no reason to ask again.
  await page.locator("#locks").getByText("hold").waitFor();
  assert.ok(await page.locator("#login").isHidden() && await page.locator("#problem").isHidden());
  await page.reload();
  await page.getByText("Led by node-4").waitFor();
});

test("a missing node, a missing leader and a missing answer are shown", async (context) => {
  const page = await openLoaded(context, 1);
  await stop(3);
  await page.getByText(/Led by node-[12], 2 of 3 voters reachable/).waitFor();
  await page.locator("#problem").waitFor({ state: "hidden" });
  await assertInTree(page, /row "node-3 Voter no/, /definition: Degraded/);
  await assertAccessible(page);
  await stop(2);
  await page.getByText("No leader, 1 of 3 voters reachable").waitFor();
  await page.getByText("The cluster has no leader").waitFor();
  await assertNothingIsRepeated(page);
  await assertInTree(page, /alert: The cluster has no leader, so it makes no decisions/, /definition: Down/);
  await assertAccessible(page);
  await stop(1);
  await page.getByRole("alert").getByText("This node does not answer").waitFor();
  assert.equal(await page.title(), "Quorate: No answer");
  await assertAccessible(page);
  [1, 2, 3].forEach((node) => start(node));
  await page.locator("#problem").waitFor({ state: "hidden" });
});
