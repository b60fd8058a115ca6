import assert from "node:assert/strict";
import { createServer } from "node:http";
import { after, describe, test } from "node:test";
import { createAdaptorServer } from "@hono/node-server";
import express from "express";
import { Hono } from "hono";
import {
  addressKey,
  byAddress,
  Client,
  decisionOf,
  FakeLimiter,
  hashedKey,
  header,
  InvalidArgumentError,
  rateLimit,
  withRateLimit,
} from "quorate-client";
import {
  fakeNode,
  freePort,
  PATIENCE_MS,
  policy,
  recordingLogger,
  scriptedNode,
  serve,
  startNode,
} from "./servers.mjs";

/** Servers with one limited route, which respond to an error with status 500 and its name. */
const frameworks = {
  express(client, options, { inner, text = () => "found", denial } = {}) {
    const onDenied = denial && ((decision, _request, response) => response.status(402).send(denial(decision)));
    const limits = [{ ...options, onDenied }, inner].filter(Boolean).map((each) => rateLimit(client, each));
    const app = express().get("/", ...limits, (request, response) => response.send(text(request)));
    return createServer(app.use((error, _request, response, _next) => response.status(500).send(error.name)));
  },
  hono(client, options, { inner, text = () => "found", denial } = {}) {
    const onDenied = denial && ((decision, c) => c.text(denial(decision), 402));
    const route = (c) => c.text(text(c));
    const handler = withRateLimit(
      client,
      { ...options, onDenied },
      inner ? withRateLimit(client, inner, route) : route,
    );
    const app = new Hono().get("/", handler).onError((error, c) => c.text(error.name, 500));
    return createAdaptorServer({ fetch: app.fetch, overrideGlobalObjects: false });
  },
};

const twice = { algorithm: "FixedWindow", limit: 2, window: "1h" };
const policies = Object.keys(frameworks).map((domain) => policy(domain, ["client_id"], twice));
const node = await startNode({ policies: [...policies, policy("tenants", ["tenant", "app"], twice)] });
after(node.stop);
const client = new Client(node.url, { timeoutMs: PATIENCE_MS });

for (const [domain, framework] of Object.entries(frameworks)) {
  /** Returns a function that sends a request with a key, or without one. */
  async function start(t, options = {}, from = client, parts = {}) {
    const url = await serve(t, framework(from, { domain, countBy: header("X-Key"), ...options }, parts));
    return (key) => fetch(url, { headers: key === undefined ? {} : { "x-key": key } });
  }
  const remaining = async (key) => (await client.check(key, { domain, hits: 0 })).remaining;
  const summary = async (response) => [response.status, await response.text()];

  describe(domain, () => {
    test("admitted and denied requests have the headers", async (t) => {
      const get = await start(t);
      const first = await get("ann");
      assert.deepEqual(await summary(first), [200, "found"]);
      assert.equal(first.headers.get("ratelimit-policy"), `"default/${domain}/main";q=2;w=3600`);
      assert.equal(first.headers.get("ratelimit"), `"default/${domain}/main";r=1;t=3600`);
      assert.equal(first.headers.get("quorate-role"), null);
      await get("ann");
      const denied = await get("ann");
      assert.deepEqual(await summary(denied), [429, '{"title":"The quota is used up","status":429}']);
      assert.equal(denied.headers.get("content-type"), "application/problem+json");
      assert.equal(denied.headers.get("ratelimit").split(";t=")[1], denied.headers.get("retry-after"));
      assert.equal((await get("bob")).status, 200);
    });

    test("requests without a key share a quota, and only skip exempts", async (t) => {
      const statuses = [];
      for (const countBy of [header("X-Key"), () => undefined, async () => null]) {
        statuses.push((await (await start(t, { countBy }))()).status);
      }
      for (const skip of [async () => false, () => true]) statuses.push((await (await start(t, { skip }))()).status);
      assert.deepEqual(statuses, [200, 200, 429, 429, 200]);
    });

    test("value that cannot be counted gets 400, even when failing open", async (t) => {
      const expected = [400, '{"title":"The request cannot be counted","status":400}'];
      const get = await start(t, { onUnavailable: "allow" });
      for (const key of ["x".repeat(257), "\xff"]) assert.deepEqual(await summary(await get(key)), expected);
      // As from a JSON body. These keys would match no policy.
      const getWithObject = await start(t, { countBy: () => ({ other: "key" }) });
      assert.deepEqual(await summary(await getWithObject()), expected);
    });

    test("header is counted as UTF-8, or by its hash", async (t) => {
      await (await start(t))(Buffer.from("zoë").toString("latin1"));
      await (await start(t, { countBy: header("x-KEY", { hashed: true }) }))("sk-demo-7f3a");
      assert.equal(hashedKey("sk-demo-7f3a"), "88acab661f8405db1f1a5c65ca40a323");
      assert.deepEqual([await remaining("zoë"), await remaining(hashedKey("sk-demo-7f3a"))], [1, 1]);
    });

    test("several keys make one descriptor", async (t) => {
      const get = await start(t, { domain: "tenants", countBy: { tenant: header("X-Key"), app: () => domain } });
      await get("acme");
      assert.equal((await client.check({ tenant: "acme", app: domain }, { domain: "tenants" })).remaining, 0);
    });

    test("without a decision, onUnavailable applies", async (t) => {
      const lost = new Client(`http://127.0.0.1:${await freePort()}`, { timeoutMs: 20 });
      const results = [];
      for (const onUnavailable of [undefined, "allow", "throw"]) {
        results.push(await summary(await (await start(t, { onUnavailable }, lost))("ann")));
      }
      const unavailable = [503, '{"title":"The quota cannot be checked now","status":503}'];
      assert.deepEqual(results, [unavailable, [200, "found"], [500, "UnavailableError"]]);
    });

    test("refused token goes to the error handler", async (t) => {
      const fake = await fakeNode(t);
      const response = (await start(t, {}, new Client(fake.url, { timeoutMs: PATIENCE_MS })))("ann");
      (await fake.next()).respond(401, { error: "no token" });
      assert.deepEqual(await summary(await response), [500, "RefusedError"]);
    });

    test("two limits in a row are both in the headers", async (t) => {
      const inner = { countBy: () => `two-${domain}` };
      const { headers } = await (await start(t, {}, client, { inner }))("two");
      for (const name of ["ratelimit", "ratelimit-policy"]) {
        const names = headers.get(name).match(/"[^"]+"/g);
        assert.deepEqual(names.sort(), [`"default/${domain}/main"`, '"quorate/default/default"']);
      }
    });

    test("handler gets the decision, and onDenied responds with the headers", async (t) => {
      const parts = { text: (request) => `${decisionOf(request).remaining} left`, denial: ({ deniedBy }) => deniedBy };
      const get = await start(t, {}, client, parts);
      assert.deepEqual(await summary(await get("own")), [200, "1 left"]);
      await get("own");
      const denied = await get("own");
      assert.deepEqual(await summary(denied), [402, `default/${domain}/main`]);
      assert.ok(denied.headers.has("retry-after") && denied.headers.has("ratelimit"));
    });

    test("onDenied that throws lets no request pass", async (t) => {
      const denial = () => assert.fail();
      const get = await start(t, {}, new FakeLimiter(() => false), { denial });
      assert.deepEqual(await summary(await get("ann")), [500, "AssertionError"]);
    });

    test("each reason for a 400 is logged once, without the value", async (t) => {
      const logger = recordingLogger();
      const get = await start(t, {}, new Client(node.url, { timeoutMs: PATIENCE_MS, logger }));
      for (const key of ["secret".repeat(50), "secret".repeat(51), "secret\xff"]) await get(key);
      assert.equal(logger.lines.length, 2);
      for (const line of logger.lines) assert.match(line, /^a request was refused(?!.*secret)/);
    });

    test("invalid countBy throws at the start", () => {
      for (const countBy of ["X-Key", {}, { tenant: "X-Key" }]) {
        assert.throws(() => framework(client, { countBy }), InvalidArgumentError);
      }
    });
  });
}

test("immutable response gets the headers, and the handler all its arguments", async () => {
  const redirect = (_request, { to }) => Response.redirect(to);
  const handler = withRateLimit(client, { countBy: () => "moved" }, redirect);
  const { status, headers } = await handler(new Request("http://localhost/"), { to: "http://localhost/new" });
  assert.deepEqual([status, headers.get("location")], [302, "http://localhost/new"]);
  assert.equal(headers.get("ratelimit"), '"quorate/default/default";r=9;t=60');
});

test("admin port admits nothing, even when failing open", async (t) => {
  const misdirected = new Client(node.adminUrl, { onUnavailable: "allow", timeoutMs: PATIENCE_MS });
  t.after(() => misdirected.close());
  const handler = withRateLimit(misdirected, { countBy: () => "a" }, () => new Response());
  await assert.rejects(handler(new Request("http://localhost/")), { name: "RefusedError", status: 404 });
});

// A node hangs up on a body that is too long, which must not pass for an outage.
test("huge key is invalid, even when failing open", async () => {
  const failOpen = { onUnavailable: "allow" };
  const handler = withRateLimit(client, { ...failOpen, countBy: () => "x".repeat(5e6) }, () => new Response());
  assert.equal((await handler(new Request("http://localhost/"))).status, 400);
  await assert.rejects(client.reserve("x".repeat(300 << 10), failOpen), InvalidArgumentError);
  await assert.rejects(client.report("x".repeat(300 << 10)), InvalidArgumentError);
});

test("address is counted by its network", () => {
  for (const [address, key, options] of [
    ["2001:db8:1:2:3:4:5:6", "2001:db8:1:2::"],
    ["2001:0DB8:1:2::ffff", "2001:db8:1:2::"],
    ["2001:db8:0:0:1::", "2001:db8::"],
    ["[2001:db8:1:2::9]:4711", "2001:db8:1:2::"],
    ["fe80::1%eth0", "fe80::"],
    ["::1", "::"],
    ["2001:db8:1:2ff::1", "2001:db8:1:200::", { ipv6Prefix: 56 }],
    ["2001:db8::1", "2001:db8::1", { ipv6Prefix: 128 }],
    ["192.0.2.1", "192.0.2.1"],
    ["192.0.2.1:4711", "192.0.2.1"],
    ["::ffff:192.0.2.1", "192.0.2.1"],
    ["::ffff:c000:201", "192.0.2.1"],
    ["unknown", "unknown"],
  ]) {
    assert.equal(addressKey(address, options), key, address);
  }
  assert.throws(() => byAddress({ ipv6Prefix: 129 }), InvalidArgumentError);
});

test("default key is the network, and an ignored proxy is logged", async (t) => {
  const fake = await scriptedNode(t);
  for (const [isTrusted, forwarded, key, warnings] of [
    [true, "2001:db8:1:2::7", "2001:db8:1:2::", []],
    [true, "127.0.0.1", "127.0.0.1", []],
    [false, undefined, "127.0.0.1", []],
    [false, "2001:db8:1:2::7", "127.0.0.1", ["all visitors behind a proxy share one quota"]],
    [true, "unknown", "unknown", ["a request's address is not an IP address"]],
  ]) {
    const logger = recordingLogger();
    const limit = rateLimit(new Client(fake.url, { timeoutMs: PATIENCE_MS, logger }));
    const app = express().set("trust proxy", isTrusted).use(limit);
    await fetch(await serve(t, createServer(app)), { headers: forwarded ? { "x-forwarded-for": forwarded } : {} });
    assert.equal(fake.requests.at(-1).body.descriptors[0][0].value, key);
    assert.deepEqual(
      logger.lines.map((line) => line.split(":")[0]),
      warnings,
    );
  }
});

test("request without an address is logged, and from can supply one", async (t) => {
  const [fake, logger] = [await scriptedNode(t), recordingLogger()];
  const own = new Client(fake.url, { timeoutMs: PATIENCE_MS, logger });
  const request = new Request("http://localhost/", { headers: { "x-real-ip": "2001:db8:1:2::7" } });
  await withRateLimit(own, { countBy: byAddress({ from: header("X-Real-IP") }) }, () => new Response())(request);
  assert.deepEqual([fake.requests[0].body.descriptors[0][0].value, logger.lines], ["2001:db8:1:2::", []]);
  await rateLimit(own)({ headers: {} }, { appendHeader() {} }, () => {});
  assert.match(logger.lines.join(), /^requests without an address share one quota/);
});
