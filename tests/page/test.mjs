// Tests the page at /ui in a real browser, with a cluster of three processes and 2,000 policies: with the keyboard only,
// for accessibility (axe-core), in light and dark, on a phone, and while nodes are missing.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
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

let folder, browser;
const nodes = [];

function start(node) {
  const ports = (first) => String(first + node);
  const contacts = [1, 2, 3].map((other) => `${HOST}:${23000 + other}`).join(",");
  const env = {
    PATH: process.env.PATH, NODE_ID: `node-${node}`, BIND_HOST: HOST, ADMIN_HOST: HOST, ADMIN_OPEN: "true",
    SERVER_PORT: ports(21000), ADMIN_PORT: ports(21100), GRPC_PORT: ports(21200), HEALTH_PORT: ports(21300),
    RAFT_PORT: ports(22000), DISCOVERY_PORT: ports(23000), CLUSTERS: contacts, DATA_DIR: join(folder, `node-${node}`),
    POLICIES: join(folder, "policies"), DRAIN_DELAY: "0s", DEFAULT_LIMIT: "none",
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

const policy = (number) => `apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: { name: api-${number}, namespace: shop }
spec:
  match: [{ key: client_id, prefix: "c${number}-" }]
  limits: [{ name: day, algorithm: FixedWindow, limit: 20, window: 24h }]
`;

before(async () => {
  folder = await mkdtemp(join(tmpdir(), "quorate-page-"));
  await mkdir(join(folder, "policies"));
  await writeFile(join(folder, "policies", "all.yaml"), Array.from({ length: POLICIES }, (_, i) => policy(i)).join("---\n"));
  [1, 2, 3].forEach(start);
  await until("the policies are in force", async () => {
    const answer = await fetch(`${url(1)}/v1/policies/shop/api-${POLICIES - 1}`);
    return answer.ok;
  });
  for (let i = 0; i < 120; i++) {
    await fetch(`${url(1 + i % 3)}/rate/increment?client_id=c${i % 4}-${["acme", "zen"][i % 2]}`, { method: "POST" });
  }
  const lock = { owner: "worker-1", ttl: "10m" };
  await fetch(`${url(1)}/v1/locks/nightly-report`, { method: "POST", body: JSON.stringify(lock) });
  const hold = { descriptors: [[{ key: "client_id", value: "c5-acme" }]], hits: 3, ttl: "10m", owner: "batch-7" };
  await fetch(`${url(1)}/v1/holds`, { method: "POST", body: JSON.stringify(hold) });
  const isRoot = process.getuid?.() === 0;
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM_BIN, args: isRoot ? ["--no-sandbox"] : [] });
});

after(async () => {
  await browser?.close();
  await Promise.all([1, 2, 3].map(stop));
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
  await page.locator("#clients tr").nth(3).waitFor();
  return page;
}

async function shoot(page, name) {
  if (shots) await page.screenshot({ path: join(shots, `${name}.png`), fullPage: false });
}

test("a client is looked up with the keyboard only", async (context) => {
  const page = await open(context, 2);
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter"); // Skip to the content.
  while (!(await page.locator("#client").evaluate((input) => input === document.activeElement))) {
    await page.keyboard.press("Tab");
  }
  await page.keyboard.type("c0-acme");
  await page.keyboard.press("Enter");
  await page.getByText("Denied: the limit day of shop/api-0 has 0 of 20 left").waitFor();

});

test("members, the most used policies, clients, locks and reservations are shown", async (context) => {
  const page = await open(context, 3);
  const summary = await page.locator("#summary").textContent();
  assert.match(summary, /led by node-[123], 3 of 3 voters reachable/);
  assert.equal(await page.locator("#members tr").count(), 3);
  assert.equal(await page.locator("#shown").textContent(), `the 100 most used of ${POLICIES + 1}`);
  assert.match(await page.locator("#policies tr").first().textContent(), /^shop\/api-[0-3]20\/24h20/);
  assert.match(await page.locator("#clients tr").first().textContent(), /client_id=c[0-3]-(acme|zen)20104$/);
  assert.match(await page.locator("#locks tr").first().textContent(), /nightly-reportworker-1/);
  assert.match(await page.locator("#holds tr").first().textContent(), /^shop\/api-5 day: 3batch-7/);
  await page.locator("#filter").fill("api-1999");
  assert.equal(await page.locator("#policies tr").count(), 1);
  await page.locator("#filter").fill("");
  // Two answers later there is a rate.
  await page.locator("#policies svg").first().waitFor();
});

for (const colorScheme of ["light", "dark"]) {
  for (const width of [1100, 360]) {
    test(`it is accessible in ${colorScheme} at a width of ${width}`, async (context) => {
      const page = await open(context, 1, { colorScheme, viewport: { width, height: 900 }, bypassCSP: true });
      await page.locator("#client").fill("c1-zen");
      await page.locator("#explain button").click();
      await page.locator("#explanation li").first().waitFor();
      await page.locator("#policies svg").first().waitFor();
      const overflow = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
      assert.ok(overflow <= 0, `the page is ${overflow} pixels too wide`);
      await shoot(page, `page-${colorScheme}-${width}`);
      await page.addScriptTag({ content: await readFile("node_modules/axe-core/axe.min.js", "utf8") });
      const { violations } = await page.evaluate(() => axe.run());
      assert.deepEqual(violations.map(({ id, nodes }) => [id, nodes.map((node) => node.html)]), []);
    });
  }
}

test("a missing node, a missing leader and a missing answer are shown", async (context) => {
  const page = await open(context, 1);
  await stop(3);
  await page.locator("#members .bad").waitFor();
  await stop(2);
  await page.getByText("The cluster has no leader, so it makes no decisions.").waitFor();
  await shoot(page, "page-no-leader");
  await stop(1);
  await page.getByText("This node does not answer").waitFor();
  [1, 2, 3].forEach(start);
  await page.locator("#problem").waitFor({ state: "hidden" });
});
