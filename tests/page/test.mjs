// Tests the page at /ui in a real browser, with a cluster of three processes and 2,000 policies: with the keyboard only,
// for accessibility (axe-core and the accessibility tree), in light and dark, on a phone, with a token, with odd names, and
// while nodes are missing.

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
const url = (node) => `http://${HOST}:${21000 + node}`;
const shots = process.env.SHOTS;

let folder, browser, traffic;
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
  await send(1, [check("s-acme", 90), check("u-acme", 40, "files")]);
  traffic = setInterval(sendWave, 200);
  const isRoot = process.getuid?.() === 0;
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM_BIN, args: isRoot ? ["--no-sandbox"] : [] });
});

after(async () => {
  clearInterval(traffic);
  await browser?.close();
  await Promise.all([1, 2, 3, 4, 5].map(stop));
  if (folder) await rm(folder, { recursive: true, force: true });
});

// Opens the page, and fails at its end if it has used anything but its node, or has logged an error.
async function open(context, node, options = {}) {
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
  const response = await page.goto(`${url(node)}/ui`);
  assert.match(response.headers()["content-security-policy"], /default-src 'none'/);
  return page;
}

async function openLoaded(context, node, options) {
  const page = await open(context, node, options);
  await page.locator("#locks tr").first().waitFor();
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

// Starts node 5 as a cluster of its own. Each of these policies admits one hit a day, unless it has other limits.
async function startAlone(context, specs) {
  const own = await mkdtemp(join(folder, "alone-"));
  const limits = [{ name: "day", algorithm: "FixedWindow", limit: 1, window: "24h" }];
  const documents = Object.entries(specs).map(([name, spec]) =>
    JSON.stringify({ apiVersion: "quorate.dev/v1alpha1", kind: "QuotaPolicy", metadata: { name }, spec: { limits, ...spec } }));
  await mkdir(join(own, "policies"));
  await writeFile(join(own, "policies", "all.yaml"), documents.join("\n---\n"));
  start(5, { CLUSTERS: `${HOST}:23005`, DATA_DIR: join(own, "data"), POLICIES: join(own, "policies") });
  context.after(() => stop(5));
  for (const path of [`/v1/policies/default/${Object.keys(specs)[0]}`, "/v1/locks"]) {
    await until(`${path} answers`, async () => (await fetch(`${url(5)}${path}`)).ok);
  }
}

const entries = (client) => Object.entries(client).map(([key, value]) => ({ key, value }));
const use = (domain, client) => post(5, "/v1/check", { domain, descriptors: [entries(client)] });

test("a client is looked up with the keyboard only", async (context) => {
  const page = await openLoaded(context, 2);
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter"); // Skip to Explain.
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
  const tiles = await page.locator(".tiles > div").allInnerTexts();
  assert.deepEqual(tiles.map((tile) => tile.replace(/\s+/g, " ")), [
    "Cluster Healthy Led by node-5, 1 of 1 voter reachable",
    "Admitted 2 hits in 1 min now 0/s", "Denied 2 50 % of all hits now 0/s",
    "Policies 3 in 3 domains, 1 not enforced", "Locks 1 held, 0 waiting",
  ]);
  const box = await page.locator(".tiles").boundingBox();
  assert.ok(box.y + box.height <= 640, "they fit on the first screen of a phone");
  assert.match((await rowOf(page, "policies", "trial"))[0], /^default\/trial\sshadow/);
  assert.equal((await rowOf(page, "locks", "job"))[0], "job\nno-policy", "a phone shows the domain below the name");
});

test("a curve is drawn to its scale, and forgotten hits are no dip in it", async (context) => {
  const page = await openLoaded(context, 1);
  // In one turn of the page's event loop, so that no real answer comes between these.
  const drawn = await page.evaluate(async () => {
    const { remember, largeCurve, smallCurve } = await import("./ui/curves.js");
    const start = performance.now() + 3_600_000;
    for (const [seconds, hits, denied] of [[0, 0, 0], [2, 200, 0], [4, 700, 100], [6, 50, 0], [10, 650, 0]]) {
      performance.now = () => start + 1000 * seconds;
      remember({ reporting: 99, hits, denied, policies: [{ policy: "p", hits, denied }] });
    }
    const all = (curve, tag, read) => [...curve.querySelectorAll(tag)].map(read);
    return [largeCurve("p"), smallCurve("p")].map((curve) =>
      [all(curve, "small", (mark) => mark.textContent), all(curve, "polyline", (line) => line.getAttribute("points"))]);
  });
  // 100, 250 and 150 hits a second, and 50 denials. The top of the scale is at 0.
  const lines = ["0.0,66.7 25.0,16.7 100.0,50.0", "0.0,100.0 25.0,83.3 100.0,100.0"];
  assert.deepEqual(drawn, [[["300", "150", "0", "8 s ago", "now"], lines], [["300"], lines]]);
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
  const put = Array.from({ length: 12 }, (_, i) => ({
    apiVersion: "quorate.dev/v1alpha1", kind: "QuotaOverride", metadata: { name: `customer-${10 + i}` },
    spec: { policyRef: { name: "plan" }, match: [{ key: "tenant", exact: `<b>${i}` }], ...(specs[i] ?? { exempt: true }) },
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
    ["customer-10", "tenant is <b>0", "monthly: 5,000 from day 3", "Enforced\nuntil 2200-01-01T00:00:00Z"]);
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
  assert.ok(await dialog.getByRole("button", { name: "Next" }).isDisabled());
  await dialog.getByRole("button", { name: "Previous" }).click();
  await dialog.getByText("customer-10").waitFor();
  await page.setViewportSize({ width: 360, height: 640 });
  assert.deepEqual(await tooWide(page), []);

  assert.match(await explained(page, () => dialog.getByTitle("Explain this client").click()),
    /default\/plan counts address=192\.0\.2\.0\/24\. monthly: 998 of 1,000 left until \d{4}-\d\d-14T15:00:00Z/);
  assert.match(await typed(page, "plan=pro address=192.0.2.7 tenant=<b>5"),
    /default\/plan exempts address=\S+ \(QuotaOverride default\/customer-15: tenant is "<b>5"\)/);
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

for (const [colorScheme, width] of [["light", 1100], ["dark", 360]]) {
  test(`it is accessible in ${colorScheme} at a width of ${width}, and in the other scheme`, async (context) => {
    const page = await openLoaded(context, 1, { colorScheme, viewport: { width, height: 900 } });
    await page.locator("#client").fill("c1-zen");
    await page.locator("#explain button").click();
    await page.locator("#explanation li").first().waitFor();
    // A picture needs longer curves.
    await curvesHave(page, shots ? 20 : 2);
    assert.deepEqual(await tooWide(page), []);
    await (width > 360 ? shoot(page, "page") : shoot(page, "page-phone", "section:has(#policies)"));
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
  if (shots) await curvesHave(page, 10);
  await stop(3);
  await page.getByText(/Led by node-[12], 2 of 3 voters reachable/).waitFor();
  await page.locator("#problem").waitFor({ state: "hidden" });
  await assertInTree(page, /row "node-3 Voter no/, /definition: Degraded/);
  await shoot(page, "page-node-down", "section:has(#members)");
  await assertAccessible(page);
  await stop(2);
  await page.getByText("No leader, 1 of 3 voters reachable").waitFor();
  await page.getByText("The cluster has no leader").waitFor();
  await assertNothingIsRepeated(page);
  await assertInTree(page, /alert: The cluster has no leader, so it makes no decisions/, /definition: Down/);
  await shoot(page, "page-no-leader", "section:has(#members)");
  await assertAccessible(page);
  await stop(1);
  await page.getByRole("alert").getByText("This node does not answer").waitFor();
  assert.equal(await page.title(), "Quorate: No answer");
  await assertAccessible(page);
  [1, 2, 3].forEach((node) => start(node));
  await page.locator("#problem").waitFor({ state: "hidden" });
});
