// Takes the pictures of a whole cluster for docs/images. The cluster of the tests has 2,000 made-up policies.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "playwright-core";

const HOST = "127.67.0.2";
const ORIGIN = `http://${HOST}:21001`;
const LIMITS = {
  search: { limit: 100, window: "1s" },
  uploads: { limit: 50, window: "1s" },
  exports: { limit: 20, window: "1h" },
};

function start(folder, node) {
  const port = (first) => String(first + node);
  const env = {
    NODE_ID: `node-${node}`, BIND_HOST: HOST, ADMIN_HOST: HOST, ADMIN_OPEN: "true", DEFAULT_LIMIT: "none",
    SERVER_PORT: port(21000), ADMIN_PORT: port(21100), GRPC_PORT: port(21200), HEALTH_PORT: port(21300),
    RAFT_PORT: port(22000), DISCOVERY_PORT: port(23000), CLUSTERS: `${HOST}:23001,${HOST}:23002,${HOST}:23003`,
    DATA_DIR: join(folder, `node-${node}`), POLICIES: join(folder, "policies"),
  };
  return spawn(process.env.RATELIMITER_BIN, [], { env, stdio: ["ignore", "ignore", "inherit"] });
}

async function stop(node) {
  if (node.kill("SIGKILL")) await once(node, "exit");
}

async function untilServing() {
  const deadline = AbortSignal.timeout(30_000);
  while (!(await fetch(`${ORIGIN}/v1/policies/shop/search`).catch(() => null))?.ok) await sleep(50, null, { signal: deadline });
}

// Requests that rise and fall. They fail while the cluster has no leader.
function sendTraffic() {
  const wave = (seconds, hits) => Math.ceil(hits * (1.4 + Math.sin(2 * Math.PI * Date.now() / 1000 / seconds)));
  const check = (domain, value, hits) => ({ domain, descriptors: [[{ key: "client_id", value }]], hits });
  const checks = [
    check("search", "acme", wave(20, 6)), check("search", "zen", 6), check("uploads", "zen", wave(13, 2)), check("exports", "acme", 1),
  ];
  fetch(`${ORIGIN}/v1/check`, { method: "POST", body: JSON.stringify({ checks }) }).catch(() => {});
}

async function open(browser, width, colorScheme) {
  const page = await browser.newPage({ viewport: { width, height: 900 }, colorScheme });
  await page.goto(`${ORIGIN}/ui`);
  await page.waitForFunction(() => document.querySelector("polyline")?.points.length >= 20, null, { timeout: 90_000 });
  return page;
}

// Saves the page from its top down to the section with this table.
async function shoot(page, name, table) {
  const box = await page.locator(`section:has(#${table})`).boundingBox();
  const clip = { x: 0, y: 0, width: page.viewportSize().width, height: box.y + box.height + 7 };
  await page.screenshot({ path: join(process.env.SHOTS, `${name}.png`), fullPage: true, clip });
}

const folder = await mkdtemp(join(tmpdir(), "quorate-pictures-"));
await mkdir(join(folder, "policies"));
for (const [name, limit] of Object.entries(LIMITS)) {
  const spec = { domain: name, limits: [limit] };
  const policy = { apiVersion: "quorate.dev/v1alpha1", kind: "QuotaPolicy", metadata: { name, namespace: "shop" }, spec };
  await writeFile(join(folder, "policies", `${name}.yaml`), JSON.stringify(policy));
}
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM_BIN });
const nodes = [1, 2, 3].map((node) => start(folder, node));
try {
  await untilServing();
  setInterval(sendTraffic, 100).unref();
  const [search, overview, phone] =
    await Promise.all([open(browser, 1100, "light"), open(browser, 1100, "light"), open(browser, 360, "dark")]);
  await search.locator("#client").fill("acme");
  await search.locator("#domain").fill("exports");
  await search.locator("#explain button").click();
  await search.locator("#explanation li").first().waitFor();
  await shoot(search, "page", "policies");
  await shoot(phone, "page-phone", "policies");

  await stop(nodes[2]);
  await overview.getByText(/Led by node-[12], 2 of 3 voters reachable/).waitFor();
  await overview.locator("#problem").waitFor({ state: "hidden" });
  await shoot(overview, "page-node-down", "members");
  await stop(nodes[1]);
  await overview.getByText("No leader, 1 of 3 voters reachable").waitFor();
  await overview.getByText("The cluster has no leader").waitFor();
  await shoot(overview, "page-no-leader", "members");
} finally {
  await browser.close();
  await Promise.all(nodes.map(stop));
  await rm(folder, { recursive: true });
}
