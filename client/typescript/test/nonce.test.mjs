// Which nonce a call sends, and what it does when that is refused, on a virtual clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "quorate-client";
import { virtualClock } from "./clock.mjs";
import { admission, admitAll, fakeNode, recordingLogger, scriptedNode } from "./servers.mjs";

const N = 1_800_000_000_000;
const ID = { id: "key" };
const ADMITS = [200, { ...admission("a"), hold: { id: "h", expiresInSeconds: 3600 } }];
const FAILS_OPEN = [200, { admitted: true, limits: [], unavailable: true }];
const UNCERTAIN = [504, { code: "deadline_exceeded" }];
const UNCONFIRMED = [503, { code: "denial_unconfirmed" }];
const DECLINES = [503, { code: "overloaded" }];
const refusal = (nonce) => [409, { code: "stale_nonce", error: "stale", nonce }];
const renewal = (nonce) => [...ADMITS, { "quorate-nonce": nonce }];
const denial = (seconds) => [429, { admitted: false, limits: [] }, { "retry-after": seconds }];
const retry = (nonce) => `${nonce};retry`;
const nonceOf = ({ headers: { "quorate-nonce": text } }) => (/^\d+$/.test(text) ? Number(text) : text);

function clientOf(t, urls, options) {
  const logger = recordingLogger();
  const client = new Client(urls, { onUnavailable: "throw", logger, ...options });
  t.after(() => client.close());
  return { client, logger };
}

/** The nodes give `responses` in turn, and then admit. A function is called for its response. Probes get none. */
async function cluster(t, responses, { size = 1, ...options } = {}) {
  const nodes = await Promise.all(Array.from({ length: size }, () => scriptedNode(t)));
  const clock = virtualClock(t);
  const [requests, probes] = [[], []];
  for (const node of nodes) {
    node.handle = (request) => {
      if (request.path === "/health") return [200, {}];
      if (request.headers["quorate-probe"]) {
        probes.push(request);
        return admitAll(request);
      }
      requests.push({ ...request, node, at: performance.now() });
      const response = responses.shift() ?? ADMITS;
      return typeof response === "function" ? response(clock) : response;
    };
  }
  const urls = nodes.map(({ url }) => url);
  return { ...clientOf(t, urls, options), clock, requests, probes, nonces: () => requests.map(nonceOf) };
}

const after = (ms, response) => (clock) => {
  clock.skip(ms);
  return response;
};

test("header replaces the nonce only if it is a higher number, and a refusal always does", async (t) => {
  const ignored = [N + 4, "soon", "1e15", 2 ** 53].map(renewal);
  const { client, nonces } = await cluster(t, [refusal(N), renewal(N + 5), ...ignored, refusal(N - 9)]);
  for (let i = 0; i < 7; i++) await client.check("a", ID);
  assert.deepEqual(nonces(), [0, N, ...Array(5).fill(N + 5), N - 9, N - 9]);
});

test("nonce is fresh for 10 s, which the same one in a header does not prolong", async (t) => {
  const { client, clock, nonces } = await cluster(t, [refusal(N), ADMITS, renewal(N)]);
  for (const ms of [0, 9999, 1]) {
    clock.skip(ms);
    await client.check("a", ID);
  }
  assert.deepEqual(nonces(), [0, N, N, 0]);
});

test("refusal without a number is an ordinary 409", async (t) => {
  const bodies = [undefined, String(N), -1, 0.5];
  const { client } = await cluster(t, bodies.map(refusal));
  for (const _ of bodies) await assert.rejects(client.check("a", ID), { name: "RefusedError", status: 409 });
});

test("only checks with an id, reports and reservations send a nonce", async (t) => {
  const { client, nonces } = await cluster(t, []);
  for (const options of [ID, { exactlyOnce: true }, { waitMs: 1000 }]) await client.check("a", options);
  await client.report("a", { hits: 1 });
  await (await client.reserve("a")).settle();
  for (const hits of [0, 1]) await client.check("a", { hits });
  assert.deepEqual(nonces(), [0, 0, 0, 0, 0, undefined, undefined, undefined]);
});

test("combined request has the lowest nonce, and a refused member takes that of the refusal", async (t) => {
  const [node, clock] = [await fakeNode(t), virtualClock(t)];
  const { client } = clientOf(t, node.url, { timeoutMs: 60_000 });
  const first = client.check("first", ID);
  (await node.next()).respond(...renewal(N));
  await first;
  // This keeps the node busy, so that the next checks are collected.
  clock.skip(9999);
  const checks = [client.check("lone"), client.check("old", ID)];
  clock.skip(1);
  checks.push(client.check("new", ID), client.check("plain"));
  (await node.next()).admit();
  const combined = await node.next();
  assert.deepEqual([combined.ids, nonceOf(combined)], [["old", "new", "plain"], 0]);
  const [status, body] = refusal(N + 10_000);
  combined.respond(200, {
    responses: [
      { status, body },
      { status, body },
      { status: 200, body: admission("plain") },
    ],
  });
  for (const _ of ["old", "new"]) {
    const resent = await node.next();
    assert.equal(nonceOf(resent), N + 10_000);
    resent.admit();
  }
  assert.ok((await Promise.all(checks)).every(({ admitted }) => admitted));
});

test("retry with a fixed nonce is not combined", async (t) => {
  const [node, clock] = [await fakeNode(t), virtualClock(t)];
  const { client } = clientOf(t, node.url, { timeoutMs: 60_000 });
  const fixed = client.check("fixed", ID);
  (await node.next()).respond(...refusal(N));
  (await node.next()).respond(...UNCERTAIN);
  await clock.advance(0);
  const checks = [fixed, client.check("lone")];
  const lone = await node.next();
  clock.block(20);
  await clock.advance(0);
  checks.push(client.check("new", ID), client.check("plain"));
  lone.admit();
  const alone = await node.next();
  assert.deepEqual([alone.ids, nonceOf(alone)], [["fixed"], retry(N)]);
  alone.admit();
  const combined = await node.next();
  assert.deepEqual([combined.ids, nonceOf(combined)], [["new", "plain"], N]);
  combined.admit();
  assert.ok((await Promise.all(checks)).every(({ admitted }) => admitted));
});

test("header of a combined response renews the nonce", async (t) => {
  const responses = [1, 2].map(() => ({ status: 200, body: admission("a") }));
  const { client, nonces } = await cluster(t, [ADMITS, [200, { responses }, { "quorate-nonce": N }]]);
  await Promise.all([client.check("lone"), client.check("a", ID), client.check("plain")]);
  await client.check("a", ID);
  assert.deepEqual(nonces(), [undefined, 0, N]);
});

for (const [name, responses, expected] of [
  ["keeps its nonce after an attempt that may have taken effect", [refusal(N), UNCERTAIN], [0, N, retry(N)]],
  ["takes the client's nonce after an attempt without effect", [refusal(N), DECLINES], [0, N, N + 1]],
  ["takes the client's nonce if it has sent only 0", [UNCERTAIN], [0, retry(N + 1)]],
]) {
  test(`call ${name}`, async (t) => {
    const failure = [...responses.at(-1), { "quorate-nonce": N + 1 }];
    const { client, clock, nonces } = await cluster(t, [...responses.slice(0, -1), failure]);
    assert.ok((await clock.measure(client.check("a", ID))).value.admitted);
    assert.deepEqual(nonces(), expected);
  });
}

test("0 is no retry, but the nonce that replaces it is", async (t) => {
  const { client, clock, nonces } = await cluster(t, [UNCERTAIN, refusal(N)]);
  assert.ok((await clock.measure(client.report("a", { hits: 1 }))).value.admitted);
  assert.deepEqual(nonces(), [0, 0, retry(N)]);
});

for (const offset of [-1, 0, 60_000]) {
  test(`fixed nonce that is refused at ${offset} ms ends the call, which does not fail open`, async (t) => {
    const responses = [refusal(N), UNCERTAIN, refusal(N + offset)];
    const { client, clock, nonces } = await cluster(t, responses, { onUnavailable: "allow" });
    const { admitted, error } = (await clock.measure(client.check("a", ID))).value;
    assert.deepEqual([admitted, error.mayHaveHappened, error.code], [false, true, "deadline_exceeded"]);
    assert.match(error.message, /charged twice/);
    await client.check("a", ID);
    assert.deepEqual(nonces(), [0, N, retry(N), N + offset]);
  });
}

test("admission by a policy that failed open is discarded when the nonce is refused", async (t) => {
  const responses = [refusal(N), FAILS_OPEN, refusal(N + 60_000)];
  const { client, clock, nonces } = await cluster(t, responses, { size: 2, onUnavailable: "allow" });
  const { value } = await clock.measure(client.check("a", ID));
  assert.deepEqual([value.admitted, value.unavailable, nonces()], [false, true, [0, N, retry(N)]]);
  assert.match(value.error.message, /charged twice/);
});

for (const [name, later] of [
  ["a policy that fails open", FAILS_OPEN],
  ["a full cluster", [503, { code: "disk_full" }]],
  ["the 429 of a proxy", [429, {}]],
]) {
  test(`${name} admits no call after an unconfirmed denial`, async (t) => {
    const responses = [FAILS_OPEN, UNCONFIRMED, ...Array(100).fill(later)];
    const { client, clock } = await cluster(t, responses, { size: 2, onUnavailable: "allow" });
    const { admitted, error } = (await clock.measure(client.check("a", ID))).value;
    assert.deepEqual([admitted, error?.mayHaveHappened, error?.code], [false, true, "denial_unconfirmed"]);
    assert.match(error.message, /has denied/);
  });
}

test("unconfirmed denial holds for later rounds", async (t) => {
  const responses = [UNCONFIRMED, denial(1), [503, { code: "disk_full" }]];
  const { client, clock } = await cluster(t, responses, { onUnavailable: "allow" });
  assert.equal((await clock.measure(client.check("a", { waitMs: 600_000 }))).value.admitted, false);
});

test("refusals are resent to the same node, unseen by the hook", async (t) => {
  const results = [];
  const options = { size: 3, onResult: (result) => results.push(result) };
  const { client, requests, nonces } = await cluster(t, [N, N + 1, N + 2].map(refusal), options);
  assert.equal((await client.report("a", { hits: 1 })).repeated, false);
  assert.deepEqual(nonces(), [0, N, N + 1, N + 2]);
  assert.deepEqual([new Set(requests.map(({ node }) => node)).size, results.length], [1, 1]);
});

for (const timeoutMs of [500, 700]) {
  test(`distant cluster denies a refused check within a timeout of ${timeoutMs} ms`, async (t) => {
    const distant = (response) => () => new Promise((resolve) => setTimeout(() => resolve(response), 200));
    const responses = [refusal(N), ...Array(5).fill(denial(1))].map(distant);
    const { client, clock, requests } = await cluster(t, responses, { timeoutMs, onUnavailable: "allow" });
    const checking = client.check("a", ID);
    while (requests.length === 0) await clock.advance(0);
    await clock.advance(timeoutMs, 10);
    const { value } = await clock.measure(checking);
    assert.deepEqual([value.admitted, value.unavailable], [false, false]);
  });
}

test("resent check has what is left of its wait, and the rest of its attempt's time anew", async (t) => {
  const { client, requests } = await cluster(t, [after(8000, refusal(N)), ADMITS, after(1000, refusal(N))]);
  await client.check("a", { waitMs: 20_000 });
  await client.check("a", ID);
  const sent = requests.map(({ body, headers }) => `${body.wait} ${headers["quorate-timeout"]}`);
  assert.deepEqual(sent, ["0h20s0ms 2450ms", "0h12s0ms 2450ms", "undefined 2450ms", "undefined 2450ms"]);
});

test("refusals that use up the call's time have no effect, and blame no node", async (t) => {
  const responses = [after(2500, refusal(N)), after(2500, refusal(N))];
  const { client, clock, requests, probes } = await cluster(t, responses, { size: 2, onUnavailable: "allow" });
  const { error } = await client.check("a", ID);
  assert.deepEqual([error.mayHaveHappened, error.code], [false, undefined]);
  assert.equal(requests[0].node, requests[1].node);
  await clock.advance(1000);
  assert.deepEqual(probes, []);
});

test("refusal that a blocked event loop reads too late does not fail open", async (t) => {
  const { client } = await cluster(t, [after(6000, refusal(N))], { onUnavailable: "allow" });
  const { admitted, error } = await client.check("a", ID);
  assert.deepEqual([admitted, error.mayHaveHappened], [false, false]);
});

test("resend that a blocked event loop has left too little time does not fail open", async (t) => {
  const { client, clock } = await cluster(t, [after(4990, refusal(N)), () => undefined], { onUnavailable: "allow" });
  assert.equal((await clock.measure(client.check("a", ID))).value.admitted, false);
});

for (const nonce of [0, N]) {
  test(`refund keeps the nonce ${nonce}, and a refusal ends it silently`, async (t) => {
    const controller = new AbortController();
    const lost = () => controller.abort();
    const responses = [...(nonce ? [refusal(N)] : []), lost, [...DECLINES, { "quorate-nonce": N + 1 }], refusal(N + 2)];
    const { client, clock, logger, nonces } = await cluster(t, responses);
    await assert.rejects(client.reserve("a", { signal: controller.signal }), { mayHaveHappened: true });
    await clock.advance(8000);
    assert.deepEqual([nonces(), logger.lines], [nonce ? [0, N, retry(N), retry(N)] : [0, 0, 0], []]);
  });
}

for (const method of ["check", "reserve"]) {
  test(`${method} waits for 40 s in a round, and leaves a silent node after 45 s`, async (t) => {
    const { client, clock, requests } = await cluster(t, [() => undefined], { timeoutMs: 40_000 });
    const waiting = client[method]("a", { waitMs: 600_000 });
    await clock.advance(44_000, 1000);
    assert.deepEqual(
      requests.map(({ body }) => body.wait),
      ["0h40s0ms"],
    );
    await clock.advance(3000, 500);
    assert.equal(requests.length, 2);
    await waiting;
  });

  test(`${method} pauses for at most 30 s after a round that may have taken effect`, async (t) => {
    const responses = [denial(100), refusal(N), UNCERTAIN, denial(100), denial(100)];
    const { client, clock, requests, nonces } = await cluster(t, responses);
    const waiting = client[method]("a", { waitMs: 600_000 });
    await clock.advance(140_000, 500);
    const tensOfSeconds = requests.map(({ at }) => Math.round((at - requests[0].at) / 10_000));
    assert.deepEqual(tensOfSeconds, [0, 7, 7, 7, 10, 13]);
    assert.deepEqual(nonces(), [0, 0, N, retry(N), 0, 0]);
    await waiting;
  });
}
