// Tests the page at /ui in a real browser, with a cluster of three processes and 2,000 policies: with the keyboard only,
// for accessibility (axe-core and the accessibility tree), in light and dark, on a phone, with a token, and while nodes are
// missing.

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

const policy = (name, prefix, limit) => `apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: { name: ${name}, namespace: shop }
spec:
  match: [{ key: client_id, prefix: "${prefix}" }]
  limits: [{ ${limit} }]
`;
const policies = [
  policy("search", "s-", "name: second, algorithm: SlidingWindow, limit: 100, window: 1s"),
  policy("upload", "u-", "name: second, algorithm: SlidingWindow, limit: 50, window: 1s"),
  ...Array.from({ length: POLICIES - 2 }, (_, i) =>
    policy(`api-${i}`, `c${i}-`, "name: day, algorithm: FixedWindow, limit: 20, window: 24h")),
];

const check = (client, hits) => ({ descriptors: [[{ key: "client_id", value: client }]], hits });
const send = (node, checks) => fetch(`${url(node)}/v1/check`, { method: "POST", body: JSON.stringify({ checks }) });

// Requests that rise and fall, so that the curves show something. They fail while nodes are missing.
function sendWave() {
  const wave = (seconds, hits) => Math.ceil(hits * (1.1 + Math.sin(2 * Math.PI * Date.now() / 1000 / seconds)));
  send(1, [check("s-acme", wave(20, 25)), check("s-zen", 4), check("u-acme", wave(13, 5))]).catch(() => {});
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
  const hold = { descriptors: [[{ key: "client_id", value: "c5-acme" }]], hits: 3, ttl: "10m", owner: "batch-7" };
  await fetch(`${url(1)}/v1/holds`, { method: "POST", body: JSON.stringify(hold) });
  await send(1, [check("s-acme", 90), check("u-acme", 40)]);
  traffic = setInterval(sendWave, 200);
  const isRoot = process.getuid?.() === 0;
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM_BIN, args: isRoot ? ["--no-sandbox"] : [] });
});

after(async () => {
  clearInterval(traffic);
  await browser?.close();
  await Promise.all([1, 2, 3, 4].map(stop));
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
  const clip = { x: 0, y: 0, width: page.viewportSize().width, height: box.y + box.height + 16 };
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

const cells = (row) => row.locator("th, td").allTextContents();

test("a client is looked up with the keyboard only", async (context) => {
  const page = await openLoaded(context, 2);
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter"); // Skip to the content.
  await page.keyboard.press("Tab"); // The table of members, which can scroll.
  await page.keyboard.press("Tab");
  assert.equal(await page.evaluate(() => document.activeElement.id), "client");
  await page.keyboard.type("c0-acme");
  await page.keyboard.press("Enter");
  await page.getByText("Denied: the limit day of shop/api-0 has 0 of 20 left").waitFor();
});

test("members, the most used policies, clients, locks and reservations are shown", async (context) => {
  const page = await openLoaded(context, 3);
  const row = (table, text) => cells(page.locator(`#${table} tr`, { hasText: text }));
  assert.equal(await page.locator("#members tr").count(), 3);
  assert.equal((await cells(page.locator("#policies tr").first()))[0], "shop/search");
  assert.deepEqual((await row("policies", "shop/api-0")).slice(1, 4), ["20/24h", "20", "10"]);
  assert.deepEqual(await row("clients", "c1-zen"), ["shop/api-1", "client_id=c1-zen", "20", "10", "4"]);
  assert.equal((await row("locks", "nightly-report"))[1], "worker-1");
  assert.equal((await row("holds", "shop/api-5 day: 3"))[1], "batch-7");
  await assertNothingIsRepeated(page);
  // Two answers later there is a rate.
  await page.locator("#policies svg").first().waitFor();
  await assertInTree(page,
    /status: Led by node-[123], 3 of 3 voters reachable/, /status: The 10 most used of 2,001 policies/,
    /textbox "Client"/, /searchbox "Filter"/, /columnheader "Denied"/, /rowheader "shop\/search"/,
    /img "now [1-9]\d* hits and \d+ denials per second"/,
    ...["Members", "Policies", "Heaviest clients", "Locks", "Reservations"].map((name) => new RegExp(`region "${name}"`)));
  await page.getByRole("button", { name: "Show more" }).click();
  assert.equal(await page.locator("#policies tr").count(), 100);
  await page.locator("#filter").fill("api-1099");
  assert.deepEqual(await row("policies", "shop"), ["shop/api-1099", "20/24h", "≤ 1", "≤ 1", ""]);
});

for (const [colorScheme, width] of [["light", 1100], ["dark", 360]]) {
  test(`it is accessible in ${colorScheme} at a width of ${width}, and in the other scheme`, async (context) => {
    const page = await openLoaded(context, 1, { colorScheme, viewport: { width, height: 900 } });
    await page.locator("#client").fill("c1-zen");
    await page.locator("#explain button").click();
    await page.locator("#explanation li").first().waitFor();
    // A picture needs longer curves.
    const points = shots ? 20 : 2;
    await page.waitForFunction((points) => document.querySelector("polyline")?.points.length >= points, points, { timeout: 90_000 });
    const tooWide = await page.locator("html, .scroll").evaluateAll((boxes) =>
      boxes.filter((box) => box.scrollWidth > box.clientWidth).map((box) => box.getAttribute("aria-labelledby")));
    assert.deepEqual(tooWide, []);
    await shoot(page, width > 360 ? "page" : "page-phone");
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
  await assertInTree(page, /row "node-3 Voter no/);
  await shoot(page, "page-node-down", "section:has(#members)");
  await assertAccessible(page);
  await stop(2);
  await page.getByText("No leader, 1 of 3 voters reachable").waitFor();
  await page.getByText("The cluster has no leader").waitFor();
  await assertNothingIsRepeated(page);
  await assertInTree(page, /alert: The cluster has no leader, so it makes no decisions/);
  await shoot(page, "page-no-leader", "section:has(#members)");
  await assertAccessible(page);
  await stop(1);
  await page.getByRole("alert").getByText("This node does not answer").waitFor();
  await assertAccessible(page);
  [1, 2, 3].forEach((node) => start(node));
  await page.locator("#problem").waitFor({ state: "hidden" });
});
