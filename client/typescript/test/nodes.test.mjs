// Which node and which connection a call uses, on a virtual clock.

import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import dns from "node:dns/promises";
import { once } from "node:events";
import http from "node:http";
import { test } from "node:test";
import { Client } from "quorate-client";
import { virtualClock } from "./clock.mjs";
import { admitAll, fakeNode, recordingLogger, scriptedNode } from "./servers.mjs";

const FAILS_OPEN = [200, { admitted: true, limits: [], unavailable: true }];
const asLeader = (request) => [...admitAll(request), { "quorate-role": "leader" }];
const paths = (node) => node.requests.map(({ path }) => path);

function clientOf(t, urls, options) {
  const client = new Client(urls, { onUnavailable: "throw", logger: recordingLogger(), ...options });
  t.after(() => client.close());
  return client;
}

/** Returns a client that prefers `leader`. */
async function twoNodes(t) {
  const [leader, other] = [await scriptedNode(t), await scriptedNode(t)];
  const clock = virtualClock(t);
  const client = clientOf(t, [leader.url, other.url]);
  leader.handle = asLeader;
  while (leader.requests.length === 0) await client.check("a");
  [leader.requests, other.requests] = [[], []];
  return { leader, other, clock, client };
}

test("overdue leader gets only health checks, until it answers one", async (t) => {
  const { leader, other, clock, client } = await twoNodes(t);
  leader.handle = () => undefined;
  client.check("waits", { timeoutMs: 60_000 }).catch(() => {});
  await clock.advance(500);
  for (let i = 0; i < 4; i++) await client.check("a");
  await clock.advance(1500);
  await client.check("a");
  await clock.advance(0);
  assert.deepEqual([paths(leader), other.requests.length], [["/v1/check", "/health"], 5]);

  leader.handle = asLeader;
  await clock.advance(2600);
  for (let i = 0; i < 4; i++) await clock.measure(client.check("a"));
  assert.deepEqual(paths(leader).slice(2, 4), ["/health", "/v1/check"]);
});

test("frozen leader is left even if each caller gives up immediately", async (t) => {
  const { leader, clock, client } = await twoNodes(t);
  leader.handle = () => undefined;
  const controller = new AbortController();
  const aborted = assert.rejects(client.check("a", { signal: controller.signal }), { name: "AbortError" });
  await clock.advance(0);
  controller.abort();
  await aborted;
  await clock.advance(500);
  assert.equal((await clock.measure(client.check("a"))).ms, 0);
});

test("long poll does not make a node overdue", async (t) => {
  const { leader, other, clock, client } = await twoNodes(t);
  leader.handle = (request) => (request.path === "/v1/check" ? asLeader(request) : undefined);
  client
    .events("default")
    .next()
    .catch(() => {});
  await clock.advance(600);
  await client.check("a");
  assert.deepEqual(paths(other), []);
});

test("node that fails open is left, and a repeatable check asks a healthy one", async (t) => {
  const { leader, other, client } = await twoNodes(t);
  leader.handle = () => FAILS_OPEN;
  assert.equal((await client.check("a", { exactlyOnce: true })).unavailable, false);
  for (let i = 0; i < 2; i++) await client.check("a");
  assert.deepEqual([leader.requests.length, other.requests.length], [1, 3]);
});

test("answer of a policy that fails open is kept if no decision follows", async (t) => {
  const { leader, other, clock, client } = await twoNodes(t);
  leader.handle = () => (leader.requests.length === 1 ? FAILS_OPEN : undefined);
  other.handle = () => undefined;
  const { value } = await clock.measure(client.check("a", { exactlyOnce: true, timeoutMs: 1000 }));
  assert.deepEqual([value.admitted, value.unavailable, value.error], [true, true, undefined]);
});

test("check announces its attempt's time, and goes on after an answer that used it up", async (t) => {
  const [node, clock] = [await scriptedNode(t), virtualClock(t)];
  const client = clientOf(t, node.url);
  for (const timeoutMs of [undefined, 1000, 200, 10]) await client.check("a", { timeoutMs });
  node.handle = () => {
    node.handle = admitAll;
    clock.skip(2450);
    return FAILS_OPEN;
  };
  assert.equal((await clock.measure(client.check("a", { exactlyOnce: true }))).value.unavailable, false);
  const announced = node.requests.map(({ headers }) => headers["quorate-timeout"]);
  assert.deepEqual(announced, ["3000ms", "950ms", "180ms", "3000ms", "2450ms", "1200ms"]);
});

test("checks that have timed out together are repeated singly", async (t) => {
  const [node, clock] = [await scriptedNode(t), virtualClock(t)];
  const client = clientOf(t, node.url, { timeoutMs: 1000 });
  node.handle = () => undefined;
  for (const id of "abc") client.check(id, { id }).catch(() => {});
  await clock.advance(650);
  assert.deepEqual(
    node.requests.map(({ body }) => body.requests?.length ?? 1),
    [1, 2, 1, 1, 1],
  );
});

test("name with one address is followed, and kept while it does not resolve", async (t) => {
  const before = await scriptedNode(t);
  const after = await scriptedNode(t, before.port, "127.0.0.2");
  const lookup = t.mock.method(dns, "lookup", async () => [{ address: "127.0.0.1", family: 4 }]);
  const clock = virtualClock(t);
  const client = clientOf(t, `http://localhost:${before.port}`);
  const checkAfterLookup = async () => {
    clock.skip(5000);
    for (let i = 0; i < 2; i++) await client.check("a");
  };
  await checkAfterLookup();
  const closed = once(before.requests[0].socket, "close");
  lookup.mock.mockImplementation(async () => [{ address: "127.0.0.2", family: 4 }]);
  await checkAfterLookup();
  assert.equal(after.requests.length, 1);
  await closed;

  lookup.mock.mockImplementation(() => Promise.reject(new Error("no DNS")));
  after.server.closeAllConnections();
  await clock.advance(0);
  await checkAfterLookup();
  assert.equal(after.requests.length, 3);
});

test("connection is replaced after about a minute, and no check fails", async (t) => {
  const [node, clock] = [await scriptedNode(t), virtualClock(t)];
  const client = clientOf(t, node.url);
  for (const ms of [0, 49_000, 22_000, 0, 0]) {
    clock.skip(ms);
    await clock.measure(client.check("a"));
  }
  const sockets = node.requests.map(({ socket }) => socket);
  assert.deepEqual(
    sockets.map((socket) => sockets.indexOf(socket)),
    [0, 0, 0, 3, 3],
  );
});

test("check is not lost on a connection that the node has just closed", async (t) => {
  const node = await scriptedNode(t);
  const client = clientOf(t, node.url, { timeoutMs: 60_000 });
  const sockets = [];
  const onSocket = ({ socket }) => sockets.push(socket);
  subscribe("net.client.socket", onSocket);
  t.after(() => unsubscribe("net.client.socket", onSocket));
  await client.check("a");
  const check = new Promise((resolve) => {
    let checking;
    const send = () => {
      checking ??= client.check("b");
      resolve(checking);
    };
    // Some releases of Node.js 26 destroy an idle socket without "end". At both events, the agent still has it.
    sockets[0].once("end", send).prependOnceListener("close", send);
  });
  node.requests[0].socket.end();
  assert.ok((await check).admitted);
});

for (const method of ["check", "report"]) {
  test(`${method} is not repeated after a suspension in which its id was forgotten`, async (t) => {
    const node = await scriptedNode(t);
    const client = clientOf(t, node.url, { timeoutMs: 60_000, onUnavailable: "allow" });
    t.mock.timers.enable({ apis: ["Date"] });
    const requests = () => node.requests.filter(({ body }) => body.id === "1");
    node.handle = ({ body }) => {
      if (body.id === "1") t.mock.timers.tick(30_000);
      return [500, {}];
    };
    const { admitted, error } = await client[method]("a", { hits: 1, id: "1" }).catch((error) => ({ error }));
    assert.ok(!admitted && error.mayHaveHappened);
    assert.equal(requests().length, 2);
  });
}

for (const combine of [true, false]) {
  test(`repetition that outlasts its id is neither sent nor admitted, combine: ${combine}`, async (t) => {
    const node = await scriptedNode(t);
    const client = clientOf(t, node.url, { timeoutMs: 60_000, onUnavailable: "allow", combine });
    const clock = virtualClock(t);
    node.handle = () => [500, {}];
    const { request } = http;
    let attempts = 0;
    // The process is paused when the second attempt has begun, and before it has a connection.
    t.mock.method(http, "request", (options) => {
      const isAttempt = options.method === "POST" && !options.headers["quorate-probe"];
      if (isAttempt && ++attempts === 2) clock.skip(60_000);
      return request(options);
    });
    const { admitted, error } = (await clock.measure(client.check("a", { id: "1" }))).value;
    assert.equal(admitted, false);
    assert.match(error.message, /charged twice/);
    assert.equal(node.requests.filter(({ body }) => body.id === "1").length, 1);
  });
}

test("waiting check is repeated after silence while its id is kept", async (t) => {
  const node = await fakeNode(t);
  const client = new Client(node.url, { timeoutMs: 40_000 });
  const clock = virtualClock(t);
  const checking = client.check("a", { waitMs: 600_000 });
  const first = await node.next();
  await clock.advance(53_000, 1000);
  const second = await node.next();
  assert.equal(second.body.id, first.body.id);
  second.admit();
  assert.ok((await checking).admitted);
});
