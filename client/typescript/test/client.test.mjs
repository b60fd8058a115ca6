import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import dns from "node:dns/promises";
import { getEventListeners } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";
import { after, test } from "node:test";
import { byAddress, Client, header, InvalidArgumentError, rateLimit, withRateLimit } from "quorate-client";
import { admission, fakeNode, freePort, PATIENCE_MS, recordingLogger, serve, startNode } from "./servers.mjs";

const OPTIONS = { timeoutMs: PATIENCE_MS, onUnavailable: "throw" };
const secure = await startNode({ isSecure: true });
after(secure.stop);

test("invalid settings throw when the client is created", () => {
  for (const urls of [[], "localhost:20001", "ftp://a", "http://user:secret@a", "http://a?b", undefined]) {
    assert.throws(() => new Client(urls), { name: "InvalidArgumentError", message: /^urls(?!.*secret)/ });
  }
  for (const options of [
    { onUnavailable: "Allow" },
    { timeoutMs: "5s" },
    { token: "a\nb" },
    { tls: { ca: "ca.crt" } },
    { getToken: "a" },
    { token: "a", getToken: () => "a" },
    { tls: {}, getTls: () => ({}) },
    { logger: console.warn },
    { onResult: {} },
  ]) {
    assert.throws(() => new Client("https://127.0.0.1", options), InvalidArgumentError);
  }
});

test("invalid URL is refused with what is wrong, and without its secrets", () => {
  for (const [url, fault] of [
    ["http://127.0.0.1:20001/v1/check", "has a path"],
    ["http://127.0.0.1?secret", "has a path, query or fragment"],
    ["http://127.0.0.1#secret", "fragment"],
    ["http://user:secret@127.0.0.1", "has a user or password"],
    ["localhost:20001", "does not begin with http:// or https://"],
    ["127.0.0.1:20001", "does not begin with http:// or https://"],
    ["http://127.0.0.1:99999", "has no valid host and port"],
    ["http://127.0.0.1:1,http://127.0.0.1:2", "has no valid host and port"],
  ]) {
    const message = new RegExp(`^urls\\[1\\]: (?!.*secret).*${fault}`);
    assert.throws(() => new Client(["http://127.0.0.1:1/", url]), { name: "InvalidArgumentError", message });
  }
});

test("unknown options are refused everywhere", async () => {
  const url = `http://127.0.0.1:${await freePort()}`;
  const client = new Client(url, { timeoutMs: 1, onUnavailable: "allow", logger: recordingLogger() });
  const reservation = await client.reserve("a");
  const uses = {
    client: (options) => new Client(url, options),
    tls: (tls) => new Client(url, { tls }),
    check: (options) => client.check("a", options),
    limit: (limit) => client.check("a", { limit }),
    reserve: (options) => client.reserve("a", options),
    settle: (options) => reservation.settle(options),
    report: (options) => client.report("a", options),
    account: (options) => client.account("default/plan", "a", options),
    adjust: (options) => client.adjust("default/plan", "a", options),
    shutdown: (options) => client.shutdown(options),
    byAddress,
    events: (options) => client.events("default", options).next(),
    header: (options) => header("a", options),
    rateLimit: (options) => rateLimit(client, options),
    withRateLimit: (options) => withRateLimit(client, options, () => new Response()),
  };
  for (const [name, use] of Object.entries(uses)) {
    const unknown = { name: "InvalidArgumentError", message: /'domian' is not valid; use one of \w+/ };
    await assert.rejects(async () => use({ domian: "llm" }), unknown, name);
    for (const options of [true, "llm", () => "a"]) {
      await assert.rejects(async () => use(options), InvalidArgumentError, name);
    }
  }
  await assert.rejects(client.check("a", { wait: 1 }), InvalidArgumentError);
  await assert.rejects(client.report("a", { partial: true }), InvalidArgumentError);
  reservation.add(1); // A refused settlement has not ended it.
});

test("values that JSON would change are rejected, even when failing open", async () => {
  const client = new Client(`http://127.0.0.1:${await freePort()}`, { onUnavailable: "allow" });
  const descriptors = ["\ud800", { "\ud800": "a" }, { team: undefined }, { team: 7 }, 7, null, new Map([["a", "b"]])];
  for (const each of descriptors) await assert.rejects(client.check(each), InvalidArgumentError);
  const amounts = [Number.NaN, 2 ** 53, 1.5, 1n, "1"].flatMap((n) => [{ hits: n }, { costs: { tokens: n } }]);
  for (const options of [...amounts, { id: "\udc00" }, { domain: "\udc00" }, { signal: new AbortController() }]) {
    await assert.rejects(client.check("a", options), InvalidArgumentError);
  }
});

test("aborted signal rejects, even when failing open or pausing", async () => {
  const client = new Client(`http://127.0.0.1:${await freePort()}`, { ...OPTIONS, onUnavailable: "allow" });
  for (const signal of [AbortSignal.abort(), AbortSignal.timeout(50)]) {
    await assert.rejects(client.check("a", { signal }), { name: "AbortError", mayHaveHappened: false });
  }
});

test("each address of a name is a node, and the leader among them is preferred", async (t) => {
  const follower = await fakeNode(t);
  const leader = await fakeNode(t, follower.port, "127.0.0.2");
  const addresses = ["127.0.0.1", "127.0.0.2"].map((address) => ({ address, family: 4 }));
  t.mock.method(dns, "lookup", async () => addresses);
  const roles = [];
  for (const [role, node] of Object.entries({ follower, leader })) {
    void (async () => {
      for (;;) {
        const request = await node.next();
        roles.push(role);
        request.admit({ "quorate-role": role });
      }
    })();
  }
  const client = new Client(`http://localhost:${follower.port}`, OPTIONS);
  for (let i = 0; i < 6; i++) await client.check("a");
  // The first check does not wait for the addresses, and the second may be the follower's turn.
  assert.deepEqual(roles.slice(2), ["leader", "leader", "leader", "leader"]);
});

test("private CA and server name are verified before anything is sent", async () => {
  const { url, token, ca } = secure;
  const certificate = new X509Certificate(readFileSync(join(secure.directory, "certs/node/tls.crt")));
  const serverName = /DNS:(\w[^,]*)/.exec(certificate.subjectAltName)[1];
  assert.equal((await new Client(url, { ...OPTIONS, token, tls: { ca } }).check("a")).remaining, 9);
  assert.equal((await new Client(url, { ...OPTIONS, token, tls: { ca, serverName } }).check("a")).remaining, 8);
  const refused = [undefined, { ca, serverName: "other.example" }].map((tls) => {
    const check = new Client(url, { ...OPTIONS, timeoutMs: 1000, token, tls }).check("a");
    return assert.rejects(check, { name: "UnavailableError", mayHaveHappened: false });
  });
  await Promise.all(refused);
});

test("client certificate is presented", async (t) => {
  const [cert, key] = ["crt", "key"].map((it) => readFileSync(join(secure.directory, `certs/node/tls.${it}`), "utf8"));
  const server = createServer({ cert, key, ca: secure.ca, requestCert: true }, (request, response) => {
    response.end(JSON.stringify(admission(request.socket.getPeerCertificate().serialNumber)));
  });
  const url = (await serve(t, server)).replace("http:", "https:");
  const decision = await new Client(url, { ...OPTIONS, tls: { ca: secure.ca, cert, key } }).check("a");
  assert.equal(decision.limits[0].name, new X509Certificate(cert).serialNumber);
});

test("response of another service is no decision", async (t) => {
  const node = await fakeNode(t);
  const check = new Client(node.url, OPTIONS).check("a");
  (await node.next()).respond(200, { admitted: true });
  await assert.rejects(check, { name: "UnavailableError", message: /not that of a node/ });
});

test("frozen leader is left also if its callers abort", async (t) => {
  const nodes = [await fakeNode(t), await fakeNode(t)];
  const urls = nodes.map(({ url }) => url);
  const client = new Client(urls, OPTIONS);
  t.after(() => client.close());
  const first = client.check("a");
  const arrivals = nodes.map((node, index) => node.next().then((request) => ({ request, index })));
  const { request, index: leader } = await Promise.race(arrivals);
  request.admit({ "quorate-role": "leader" });
  await first;

  const controller = new AbortController();
  const aborted = client.check("b", { signal: controller.signal });
  await nodes[leader].next();
  setTimeout(() => controller.abort(), 150);
  await assert.rejects(aborted, { name: "AbortError" });
  client.check("c").catch(() => {});
  assert.equal((await Promise.race([arrivals[1 - leader], nodes[leader].next()])).index, 1 - leader);
});

test("calls share one listener of their signal, and leave none", async (t) => {
  const fake = await fakeNode(t);
  const client = new Client(fake.url, OPTIONS);
  t.after(() => client.close());
  const controller = new AbortController();
  const { signal } = controller;
  const first = client.check("a", { signal });
  (await fake.next()).admit();
  await first;
  assert.equal(getEventListeners(signal, "abort").length, 0);
  const calls = Promise.allSettled(Array.from({ length: 20 }, () => client.check("a", { signal })));
  assert.equal(getEventListeners(signal, "abort").length, 1);
  controller.abort();
  for (const { reason } of await calls) assert.equal(reason.name, "AbortError");
  assert.equal(getEventListeners(signal, "abort").length, 0);
});

test("unrecorded report warns once, unless it is exempt", async (t) => {
  const warnings = t.mock.method(process, "emitWarning", () => {});
  const node = await fakeNode(t);
  const client = new Client(node.url, OPTIONS);
  for (const [fields, count] of [
    [{}, 0],
    [{ recorded: false, reason: "exempt" }, 0],
    [{ recorded: false, reason: "no_policy" }, 1],
    [{ recorded: false, reason: "no_limit" }, 1],
  ]) {
    const reporting = client.report("a", { hits: 1 });
    (await node.next()).respond(200, { ...admission("a"), ...fields });
    await reporting;
    assert.equal(warnings.mock.callCount(), count);
  }
  assert.match(warnings.mock.calls[0].arguments[0], /was not recorded.*no_policy/);
});
