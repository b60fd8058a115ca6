import assert from "node:assert/strict";
import { after, test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Client, InvalidArgumentError } from "quorate-client";
import { admission, eventually, fakeNode, PATIENCE_MS, policy, recordingLogger, startNode } from "./servers.mjs";

const OPTIONS = { timeoutMs: PATIENCE_MS, onUnavailable: "throw" };
const slots = policy("slots", ["client_id"], { algorithm: "Concurrency", limit: 1, holdTimeout: "1m" });
const budget = policy("budget", ["client_id"], { algorithm: "Balance", limit: 10_000, unit: "tokens" });
budget.spec.accounts = {};
const node = await startNode({ policies: [slots, budget] });
after(node.stop);
const logger = recordingLogger();
const client = new Client(node.url, { ...OPTIONS, logger });
const remaining = async (id) => (await client.check(id, { hits: 0 })).remaining;
const hold = (expiresInSeconds) => ({ ...admission("a"), hold: { id: "h", expiresInSeconds } });

/** The client ends with the test. Otherwise it would go on retrying, and later tests would see its timers. */
function clientOf(t, fake) {
  const client = new Client(fake.url, OPTIONS);
  t.after(() => client.close());
  return client;
}

test("disposal settles what was added, and later counts throw", async () => {
  const reservation = await client.reserve("disposed", { hits: 8 });
  reservation.add(1);
  reservation.add(2);
  assert.throws(() => reservation.add(0.5), InvalidArgumentError);
  await reservation[Symbol.asyncDispose]();
  assert.equal(await remaining("disposed"), 7);
  assert.throws(() => reservation.add(1), InvalidArgumentError);
});

test("total replaces what was added, and another total is refused", async () => {
  const reservation = await client.reserve("total", { hits: 8 });
  reservation.add(1);
  assert.equal((await reservation.settle({ hits: 5 })).refunded, 3);
  await assert.rejects(reservation.settle({ hits: 4 }), { name: "RefusedError", status: 409 });
});

test("open reservation is renewed", async () => {
  const reservation = await client.reserve("renewed", { ttlMs: 9000 });
  let least = Infinity;
  await eventually("it expires later than before", async () => {
    const { holds } = await (await fetch(`${node.adminUrl}/v1/holds`)).json();
    least = Math.min(least, holds[0].expiresInSeconds);
    return holds[0].expiresInSeconds > least + 1;
  });
  await reservation.settle();
});

test("forgotten reservation is not renewed, so one that waits gets its slot", async () => {
  setFlagsFromString("--expose-gc");
  const collectGarbage = runInNewContext("gc");
  await client.reserve("forgotten", { domain: "slots", ttlMs: 1000 }).then(() => {});
  let successor;
  const waiting = client.reserve("forgotten", { domain: "slots", waitMs: PATIENCE_MS }).then((it) => {
    successor = it;
  });
  await eventually("the slot is free", () => collectGarbage() ?? successor);
  await waiting;
  await successor.settle();
  assert.match(logger.lines.join("\n"), /was never settled/);
});

test("disposal warns of each mistake, and none hides another", async () => {
  const logger = recordingLogger();
  const own = new Client(node.url, { ...OPTIONS, logger });
  for (const [amount, unit] of [
    [7, "tokns"],
    [7, "tokns"],
    [7, "toks"],
    [Number.MAX_SAFE_INTEGER, "tokens"],
  ]) {
    await using reservation = await own.reserve("careless", { domain: "budget", costs: { tokens: 40 } });
    reservation.add(amount, unit);
  }
  await own.check("careless", { domain: "budget", costs: { tokenz: 1 } });
  const expected = [/stay charged.*: tokens$/, /: tokns$/, /: toks$/, /was not settled.*status 400/, /: tokenz /];
  assert.equal(logger.lines.length, expected.length, logger.lines.join("\n"));
  for (const [index, pattern] of expected.entries()) assert.match(logger.lines[index], pattern);
});

test("adjustment grants or sets what is used, once", async () => {
  const admin = new Client(node.adminUrl, OPTIONS);
  const adjust = (options) => admin.adjust("default/budget", "adjusted", { name: "main", ...options });
  const granted = await adjust({ id: "payment", grant: 500, note: "paid" });
  assert.deepEqual([granted.period.remaining, granted.repeated, granted.before.granted], [10_500, false, 0]);
  assert.equal((await adjust({ id: "payment", grant: 500 })).repeated, true);
  assert.equal((await adjust({ id: "ticket", used: 100 })).period.remaining, 10_400);
  for (const options of [{ id: "a" }, { id: "a", grant: 1, used: 1 }, { grant: 1 }, { id: "a", used: -1 }]) {
    await assert.rejects(adjust(options), InvalidArgumentError);
  }
});

test("renewal survives a failure, and a failed disposal only warns", async (t) => {
  const warnings = t.mock.method(process, "emitWarning", () => {});
  const fake = await fakeNode(t);
  const reserving = clientOf(t, fake).reserve("a", { hits: 5, ttlMs: 90_500 });
  (await fake.next()).respond(200, hold(0.1));
  const reservation = await reserving;
  for (const [status, expiresInSeconds] of [[503], [200, 0.1], [200, 3600]]) {
    const renewal = await fake.next();
    assert.deepEqual([renewal.path, renewal.body], ["/v1/holds/h/renew", { ttl: "0h90s500ms" }]);
    renewal.respond(status, { expiresInSeconds });
  }
  const disposing = reservation[Symbol.asyncDispose]();
  // On a busy machine, a renewal of so short a reservation times out and is repeated.
  const settlement = await eventually("it settles", async () => {
    const request = await fake.next();
    return request.path.endsWith("/settle") && request;
  });
  settlement.respond(404, { error: "it has ended" });
  await disposing;
  assert.match(warnings.mock.calls[0].arguments[0], /was not settled.*it has ended/);
});

test("reservation that is cancelled in flight is refunded", async (t) => {
  const fake = await fakeNode(t);
  const controller = new AbortController();
  const reserving = clientOf(t, fake).reserve("a", { costs: { tokens: 9 }, signal: controller.signal });
  const first = await fake.next();
  controller.abort();
  await assert.rejects(reserving, { name: "AbortError", mayHaveHappened: true });
  const repetition = await fake.next();
  assert.deepEqual(repetition.body, first.body);
  repetition.respond(200, hold(3600));
  const settlement = await fake.next();
  assert.deepEqual([settlement.path, settlement.body], ["/v1/holds/h/settle", { hits: 0, costs: { tokens: 0 } }]);
  settlement.respond(200, { charged: 0, refunded: 1, overdrawn: 0 });
});

test("signal ends the wait for events", async () => {
  const events = new Client(node.adminUrl, OPTIONS).events("default", { signal: AbortSignal.timeout(200) });
  await assert.rejects(
    async () => {
      for await (const batch of events) assert.deepEqual(batch.events, []);
    },
    { name: "AbortError" },
  );
});

// A node that still waits when the time is up would count as unavailable, and "allow" would admit.
test("wait for quota is not restarted after a failure", async (t) => {
  const fake = await fakeNode(t);
  const reserving = clientOf(t, fake).reserve("a", { waitMs: 60_000 });
  const first = await fake.next();
  first.respond(503, {});
  const again = await fake.next();
  again.respond(429, { admitted: false, limits: [] });
  await assert.rejects(reserving, { name: "DeniedError" });
  assert.deepEqual({ ...again.body, wait: first.body.wait }, first.body);
  assert.match(again.body.wait, /^0h[1-3]?\ds/);
});

test("renewal gets a third of the time that the node has granted", async (t) => {
  const fake = await fakeNode(t);
  const reserving = clientOf(t, fake).reserve("a", { ttlMs: 60_000 });
  // A policy's holdTimeout can shorten the TTL.
  (await fake.next()).respond(200, hold(1.5));
  const reservation = await reserving;
  const timers = t.mock.method(globalThis, "setTimeout");
  await fake.next();
  const patienceMs = timers.mock.calls.map((call) => call.arguments[1]).filter((ms) => ms < PATIENCE_MS / 3);
  assert.ok(patienceMs.length > 0 && Math.max(...patienceMs) <= 501, String(patienceMs));
  assert.ok(reservation.decision.admitted);
});

test("renewal does not take the wait for quota for time that is left", async (t) => {
  const fake = await fakeNode(t);
  const reserving = clientOf(t, fake).reserve("a", { waitMs: 60_000 });
  const request = await fake.next();
  const now = performance.now.bind(performance);
  t.mock.method(performance, "now", () => now() + 30_000);
  request.respond(200, hold(31.5));
  const reservation = await reserving;
  const timers = t.mock.method(globalThis, "setTimeout");
  await fake.next();
  const patienceMs = timers.mock.calls.map((call) => call.arguments[1]).filter((ms) => ms < PATIENCE_MS / 3);
  assert.ok(patienceMs.length > 0 && Math.max(...patienceMs) <= 501, String(patienceMs));
  assert.ok(reservation.decision.admitted);
});
