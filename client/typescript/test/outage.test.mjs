// Failing open, on a virtual clock.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import { promisify } from "node:util";
import { Client, InvalidArgumentError, UnavailableError } from "quorate-client";
import { settleSockets, virtualClock } from "./clock.mjs";
import { admission, admitAll, freePort, PACKAGE, recordingLogger, scriptedNode } from "./servers.mjs";

const frozen = () => undefined;
const noLeader = () => [503, { error: "no leader", code: "deadline_exceeded" }];
const failsOpen = () => [200, { admitted: true, limits: [], unavailable: true }];
const isProbe = ({ headers }) => headers["quorate-probe"] === "true";

async function setUp(t, handle, options) {
  const node = await scriptedNode(t);
  node.handle = handle;
  const [clock, logger, results] = [virtualClock(t), recordingLogger(), []];
  const onResult = (result) => results.push(result);
  const client = new Client(node.url, { onUnavailable: "allow", logger, onResult, ...options });
  t.after(() => client.close());
  return { node, clock, client, logger, results };
}

/** Returns a client that knows of an outage. */
async function inOutage(t, handle = noLeader) {
  const setup = await setUp(t, handle);
  await setup.clock.measure(setup.client.check("first", { domain: "shop" }));
  await setup.clock.advance(3600);
  return setup;
}

for (const [name, handle] of Object.entries({ frozen, noLeader, failsOpen })) {
  test(`${name}: known outage admits without sending, until a probe is answered`, async (t) => {
    const { node, clock, client, logger, results } = await inOutage(t, handle);
    const sent = node.requests.length;
    // The clock stands still, so these cannot have waited.
    const [decision, reservation] = [await client.check("a"), await client.reserve("a")];
    await clock.advance(0);
    assert.deepEqual([decision.admitted, decision.error.mayHaveHappened], [true, false]);
    assert.ok(reservation.decision.unavailable);
    assert.equal(node.requests.length, sent);
    assert.deepEqual(
      results.slice(1).map(({ operation, failedOpen }) => `${operation} ${failedOpen}`),
      ["check client", "reserve client"],
    );
    await assert.rejects(client.check("a", { hits: 0.5 }), InvalidArgumentError);
    await assert.rejects(client.reserve("x".repeat(300 << 10), { waitMs: 1 }), InvalidArgumentError);

    const { domain, hits } = node.requests.findLast(isProbe).body;
    assert.deepEqual([domain, hits], ["shop", 0]);
    node.handle = admitAll;
    await clock.advance(300);
    assert.equal((await client.check("a")).unavailable, false);
    const outageLines = logger.lines.filter((line) => /^the (cluster has an )?outage/.test(line));
    assert.match(outageLines.join("\n"), /^the cluster has an outage.*shop\)\nthe outage has ended.*$/);
    const probes = node.requests.filter(isProbe).length;
    await clock.advance(1000);
    assert.equal(node.requests.filter(isProbe).length, probes);
  });
}

test("waiting check is released 3.5 s after a call has found the node overdue", async (t) => {
  const { clock, client } = await setUp(t, frozen);
  const first = client.check("a");
  await clock.advance(500);
  const { value, ms } = await clock.measure(client.check("b"));
  assert.deepEqual([value.admitted, value.error.mayHaveHappened, ms], [true, true, 3550]);
  assert.ok((await first).admitted);
});

test("reservation that has waited for over a minute is released by an outage", async (t) => {
  let answer;
  const { node, clock, client } = await setUp(t, () => new Promise((resolve) => (answer = resolve)));
  const reserving = client.reserve("a", { waitMs: 600_000 });
  await clock.advance(61_000, 1000);
  node.handle = frozen;
  answer([503, { error: "stopping", code: "not_ready" }]);
  const { value, ms } = await clock.measure(reserving);
  assert.deepEqual([value.decision.admitted, value.decision.unavailable], [true, true]);
  assert.ok(ms < 4000, `${ms} ms`);
});

test("calls that fail closed, reports and patient calls wait in a known outage", async (t) => {
  const { clock, client } = await inOutage(t, frozen);
  assert.equal((await clock.measure(client.check("a", { onUnavailable: "deny", timeoutMs: 200 }))).ms, 250);
  assert.ok((await clock.measure(client.report("a", { timeoutMs: 200 }))).error.mayHaveHappened);
  assert.ok((await clock.measure(client.check("a", { timeoutMs: 8000 }))).ms > 2000);
});

test("client that fails closed sends no probes", async (t) => {
  const { node, clock, client } = await setUp(t, noLeader, { onUnavailable: "deny" });
  await client.check("a");
  await clock.advance(1000);
  assert.equal(node.requests.length, 1);
});

for (const [status, code] of [
  [401, "unauthenticated"],
  [503, "disk_full"],
]) {
  test(`probe that gets ${code} ends the outage`, async (t) => {
    const { node, clock, client } = await inOutage(t);
    node.handle = () => [status, { error: "no", code }];
    await clock.advance(300);
    const { value, error } = await clock.measure(client.check("a"));
    assert.equal((error ?? value.error).code, code);
    const sent = node.requests.length;
    await clock.advance(500);
    assert.equal(node.requests.length, sent);
  });
}

test("pause of the process does not count towards an outage", async (t) => {
  const { node, clock, client } = await inOutage(t);
  clock.skip(2500);
  assert.ok((await client.check("stale timer")).error.mayHaveHappened);
  await clock.advance(1000);
  node.handle = (request) => (isProbe(request) ? noLeader() : admitAll(request));
  assert.equal((await client.check("started again")).unavailable, false);
});

test("probes stop after a minute without calls, and on close", async (t) => {
  const { node, clock, client } = await inOutage(t);
  const assertNoProbes = async () => {
    const sent = node.requests.length;
    await clock.advance(600);
    assert.equal(node.requests.length, sent);
  };
  await clock.advance(57_000, 1500);
  await assertNoProbes();
  assert.ok((await client.check("a")).error.mayHaveHappened);
  client.close();
  await assertNoProbes();
  await assert.rejects(client.reserve("a"), { name: "AbortError", clientClosed: true });
});

test("tiny timeout of a call fails open only if the nodes are down", async (t) => {
  const { clock, client } = await setUp(t, frozen);
  const { error } = await clock.measure(client.check("a", { timeoutMs: 1 }));
  assert.ok(error instanceof UnavailableError);
  assert.ok((await clock.measure(client.check("a", { timeoutMs: 100 }))).value.admitted);

  const options = { onUnavailable: "allow", logger: recordingLogger() };
  const refused = new Client(`http://127.0.0.1:${await freePort()}`, options);
  t.after(() => refused.close());
  assert.ok((await clock.measure(refused.check("a", { timeoutMs: 1 }))).value.admitted);
});

test("policy that fails open reaches the hook and the log", async (t) => {
  const { client, logger, results } = await setUp(t, failsOpen, { onUnavailable: "deny" });
  for (const domain of ["shop", "shop", "blog"]) await client.check("secret", { domain });
  assert.deepEqual(
    results.map(({ failedOpen }) => failedOpen),
    ["policy", "policy", "policy"],
  );
  assert.match(logger.lines.join("\n"), /^.*without a decision.*shop\)\n.*blog\)$/);
});

test("probes do not keep the process alive, even while they connect", async (t) => {
  // A server that accepts nothing. Once its backlog is full, connections to it hang.
  const port = await freePort();
  const server = `require("node:net").createServer().listen({ port: ${port}, host: "127.0.0.1", backlog: 1 }, () => {
    require("node:fs").writeSync(1, "listening");
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120000);
    process.exit();
  })`;
  const child = spawn(process.execPath, ["-e", server], { stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => child.kill("SIGKILL"));
  await once(child.stdout, "data");
  const fillers = [1, 2, 3].map(() => connect(port, "127.0.0.1").on("error", () => {}));
  t.after(() => fillers.map((socket) => socket.destroy()));
  // The first connection fails after 500 ms, so a probe is connecting when the check ends.
  const program = `const { Client } = require("quorate-client");
    new Client("http://127.0.0.1:${port}", { onUnavailable: "allow", timeoutMs: 1500 }).check("a")`;
  // Probes would go on for a minute.
  await promisify(execFile)(process.execPath, ["-e", program], { cwd: PACKAGE, timeout: 45_000 });
});

test("wait for quota does not make a tiny timeout fail open", async (t) => {
  // The denial would come just after the wait.
  const { clock, client } = await setUp(t, frozen);
  const { error } = await clock.measure(client.reserve("a", { waitMs: 1000, timeoutMs: 1 }));
  assert.match(String(error), /too short to fail open/);
});

for (const isConnected of [true, false]) {
  test(`blocked event loop admits nothing ${isConnected ? "on an open" : "on a new"} connection`, async (t) => {
    const { clock, client } = await setUp(t, () => [429, { admitted: false, limits: [] }], { timeoutMs: 300 });
    if (isConnected) await client.check("a");
    const checking = client.check("a");
    // The request has its connection, but no socket has been read.
    await new Promise(process.nextTick);
    clock.block(500);
    assert.equal((await checking).admitted, false);
  });
}

test("refund and disposal are repeated after an outage", async (t) => {
  const held = (id) => [200, { admitted: true, limits: [], hold: { id, expiresInSeconds: 60 } }];
  const { node, clock, client } = await setUp(t, () => held("used"), { timeoutMs: 200 });
  const used = await client.reserve("a", { costs: { tokens: 4000 } });
  used.add(700, "tokens");
  node.handle = frozen;
  await clock.measure(used[Symbol.asyncDispose]());
  assert.ok((await clock.measure(client.reserve("b", { costs: { tokens: 4000 } }))).value.decision.unavailable);
  await clock.advance(2500);

  const settled = {};
  node.handle = ({ path, body }) => {
    if (!path.endsWith("/settle")) return held("lost");
    settled[path] = body;
    return [200, { charged: 0, refunded: 0, overdrawn: 0 }];
  };
  await clock.advance(2000);
  assert.deepEqual(settled, {
    "/v1/holds/used/settle": { costs: { tokens: 700 } },
    "/v1/holds/lost/settle": { hits: 0, costs: { tokens: 0 } },
  });
});

test("settlement that keeps failing blocks no other, and a full cluster gets no repetitions", async (t) => {
  const held = ({ body }) => [200, { admitted: true, limits: [], hold: { id: body.id, expiresInSeconds: 60 } }];
  const { node, clock, client } = await setUp(t, held, { timeoutMs: 200 });
  const reservations = [await client.reserve("a", { id: "stuck" }), await client.reserve("a", { id: "next" })];
  node.handle = () => [503, { error: "full", code: "counters_full" }];
  await clock.measure(client.reserve("b"));
  for (const reservation of reservations) await clock.measure(reservation[Symbol.asyncDispose]());

  const answered = [];
  node.handle = ({ path }) => {
    if (path.includes("stuck")) return noLeader();
    answered.push(path);
    return [200, { charged: 0, refunded: 1, overdrawn: 0 }];
  };
  await clock.advance(3000);
  assert.deepEqual(answered, ["/v1/holds/next/settle"]);
});

test("settlement is given up with a warning once it is too late", async (t) => {
  const held = () => [200, { admitted: true, limits: [], hold: { id: "h", expiresInSeconds: 60 } }];
  const { node, clock, client, logger } = await setUp(t, held, { timeoutMs: 200 });
  const reservation = await client.reserve("a");
  node.handle = frozen;
  await clock.measure(reservation[Symbol.asyncDispose]());
  clock.skip(120_000);
  await clock.advance(50);
  assert.match(logger.lines.at(-1), /given up on a settlement/);
});

for (const meanwhile of ["silence", "a decision", "a blocked event loop"]) {
  const isAdmitted = meanwhile === "silence";
  test(`check that times out in the queue is ${isAdmitted ? "admitted" : "denied"} after ${meanwhile}`, async (t) => {
    let answer;
    const handle = ({ body }) => (body.domain === "quick" ? new Promise((resolve) => (answer = resolve)) : undefined);
    const { node, clock, client } = await setUp(t, handle, { combine: false });
    const decided = client.check("a", { domain: "quick" });
    for (let count = 0; count < 64; count++) client.check("has a connection").catch(() => {});
    while (node.requests.length < 64) await settleSockets();
    const queued = client.check("queued", { timeoutMs: 400 });
    clock.skip(1);
    if (meanwhile === "a decision") {
      answer([200, admission("a")]);
      await decided;
    }
    decided.catch(() => {});
    if (meanwhile === "a blocked event loop") clock.block(1000);
    const { admitted, unavailable, error } = (await clock.measure(queued)).value;
    assert.deepEqual([admitted, unavailable, error.mayHaveHappened], [isAdmitted, true, false]);
  });
}

/** Starts and aborts more calls than a client has in flight without a flood. */
async function floodBriefly(client) {
  const controller = new AbortController();
  const checks = Array.from({ length: 2501 }, () => client.check("flood", { signal: controller.signal }));
  controller.abort();
  await Promise.allSettled(checks);
}

for (const [name, handle, isAdmitted] of [
  ["a timeout", frozen, false],
  ["an overloaded node", () => [503, { error: "busy", code: "overloaded" }], false],
  ["a full cluster", () => [503, { error: "full", code: "counters_full" }], true],
  ["a policy that fails open immediately", failsOpen, true],
]) {
  test(`${name} ${isAdmitted ? "admits" : "denies"} just after a flood, and admits a second later`, async (t) => {
    const { clock, client } = await setUp(t, handle, { timeoutMs: 500 });
    await floodBriefly(client);
    assert.equal((await clock.measure(client.check("a"))).value.admitted, isAdmitted);
    await clock.advance(1000);
    assert.equal((await clock.measure(client.check("a"))).value.admitted, true);
  });
}

test("policy that fails open at the announced time admits nothing of a flood", async (t) => {
  const late = () => new Promise((resolve) => setTimeout(() => resolve(failsOpen()), 450));
  const { clock, client } = await setUp(t, late, { timeoutMs: 500 });
  assert.equal((await clock.measure(client.check("a"))).value.admitted, true);
  await floodBriefly(client);
  assert.equal((await clock.measure(client.check("a"))).value.admitted, false);
});

test("known outage admits a flood", async (t) => {
  const { clock, client } = await setUp(t, frozen);
  const checks = Promise.all(Array.from({ length: 2501 }, () => client.check("flood")));
  await clock.advance(500);
  await clock.measure(client.check("finds the node overdue"));
  assert.ok((await checks).every(({ admitted }) => admitted));
});
