import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { appendFileSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, CredentialsError, rateLimit } from "quorate-client";
import { settleSockets } from "./clock.mjs";
import {
  admitAll,
  createCertificates,
  createToken,
  eventually,
  PATIENCE_MS,
  recordingLogger,
  scriptedNode,
  startNode,
} from "./servers.mjs";

const OPTIONS = { timeoutMs: PATIENCE_MS, onUnavailable: "allow" };

/** Makes the next call find the credentials old. */
function skipASecond(t) {
  const now = performance.now.bind(performance);
  t.mock.method(performance, "now", () => now() + 1000);
}

test("token and CA are replaced under load, and no check fails", async (t) => {
  const node = await startNode({ isSecure: true });
  t.after(node.stop);
  const path = (...parts) => join(node.directory, ...parts);
  createCertificates(path("next"));
  const next = { ...createToken(), ca: readFileSync(path("next/ca.crt"), "utf8") };
  const nextSerial = new X509Certificate(readFileSync(path("next/node/tls.crt"))).serialNumber;
  const tryOnce = async ({ token, ca }) => {
    const client = new Client(node.url, { timeoutMs: 500, onUnavailable: "throw", token, tls: { ca } });
    return client
      .check("a")
      .catch((error) => error)
      .finally(() => client.close());
  };

  let current = { token: node.token, ca: node.ca };
  const [failures, logger] = [[], recordingLogger()];
  const client = new Client(node.url, {
    ...OPTIONS,
    getToken: async () => `${current.token}\n`,
    getTls: () => ({ ca: current.ca }),
    onResult: ({ error, decision }) => (error || decision.unavailable) && failures.push(error ?? decision.error),
    logger,
  });
  let isLoaded = true;
  t.after(() => {
    isLoaded = false;
    client.close();
  });
  const load = Array.from({ length: 4 }, async () => {
    while (isLoaded) await Promise.allSettled([client.check("a"), client.check("b"), sleep(40)]);
  });

  current = { ...current, ca: node.ca + next.ca };
  appendFileSync(path("tokens"), next.line);
  for (const name of readdirSync(path("next/node"))) renameSync(path("next/node", name), path("certs/node", name));
  await eventually("the node has the new token and certificate", async () => !((await tryOnce(next)) instanceof Error));
  current = next;
  writeFileSync(path("tokens"), next.line);
  await eventually(
    "the old token is refused",
    async () => (await tryOnce({ ...next, token: node.token })).status === 401,
  );

  const serials = [];
  const onResponse = ({ response: { socket } }) => {
    // A resumed session shows no certificate.
    if (!socket.isSessionReused()) serials.push(socket.getPeerCertificate().serialNumber);
  };
  subscribe("http.client.response.finish", onResponse);
  t.after(() => unsubscribe("http.client.response.finish", onResponse));
  await eventually(
    "all connections have the new certificate",
    () => serials.length - serials.findLastIndex((each) => each !== nextSerial) > 10,
  );
  isLoaded = false;
  await Promise.all(load);
  assert.deepEqual([failures, logger.lines], [[], []]);
});

test("failed handshake asks for the CA again", async (t) => {
  const node = await startNode({ isSecure: true });
  t.after(node.stop);
  createCertificates(join(node.directory, "other"));
  const cas = [readFileSync(join(node.directory, "other/ca.crt"), "utf8"), node.ca];
  // With this clock, the settings never become old.
  const now = performance.now();
  t.mock.method(performance, "now", () => now);
  const client = new Client(node.url, {
    ...OPTIONS,
    token: node.token,
    getTls: () => ({ ca: cas.shift() ?? node.ca }),
  });
  assert.equal((await client.check("a", { signal: AbortSignal.timeout(PATIENCE_MS) })).remaining, 9);
});

test("refused token is replaced, and the check repeated once", async (t) => {
  const node = await scriptedNode(t);
  node.handle = (request) => (request.headers.authorization === "Bearer 2" ? admitAll(request) : [401, {}]);
  let count = 0;
  const client = new Client(node.url, { ...OPTIONS, getToken: () => String(Math.min(++count, 2)) });
  assert.equal((await client.check("a")).unavailable, false);

  node.requests = [];
  const neverRight = new Client(node.url, { ...OPTIONS, getToken: () => `wrong-${++count}` });
  await assert.rejects(neverRight.check("a"), { name: "RefusedError", status: 401 });
  assert.equal(node.requests.length, 2);
});

test("source that has never worked is an error, even when failing open", async (t) => {
  const node = await scriptedNode(t);
  for (const options of [
    { getToken: () => "secret\nsecret" },
    { getToken: () => undefined },
    { getToken: () => JSON.parse("secret") },
    { getToken: () => new Promise(() => {}), timeoutMs: 10 },
    { getTls: () => "secret" },
    { getTls: () => ({ ca: "-----BEGIN CERTIFICATE-----\nsecret" }) },
  ]) {
    const client = new Client(node.url, { ...OPTIONS, ...options });
    await assert.rejects(client.check("a"), { name: "CredentialsError", message: /^nothing was sent(?!.*secret)/ });
  }
  const limit = rateLimit(new Client(node.url, { ...OPTIONS, getToken: () => "" }), { countBy: () => "a" });
  assert.ok((await new Promise((next) => limit({}, {}, next))) instanceof CredentialsError);
  assert.deepEqual(node.requests, []);
});

test("source that breaks leaves the last good token, with a warning", async (t) => {
  const [node, logger] = [await scriptedNode(t), recordingLogger()];
  const tokens = ["good"];
  const client = new Client(node.url, { ...OPTIONS, logger, getToken: () => tokens.shift() ?? "secret\0" });
  await client.check("a");
  skipASecond(t);
  await client.check("a");
  await settleSockets();
  await client.check("a");
  assert.equal(node.requests.at(-1).headers.authorization, "Bearer good");
  assert.match(logger.lines.join("\n"), /^the client keeps its previous credentials: getToken(?!.*secret).*$/);
});
