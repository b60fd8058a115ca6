// Servers for the tests: real nodes, and a fake one whose responses a test controls.

import { execFileSync, spawn, spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { on, once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

export const PACKAGE = join(import.meta.dirname, "..");
const PROGRAM = process.env.RATELIMITER_BIN ?? join(PACKAGE, "../../target/debug/ratelimiter");
/** Long enough for a busy machine. No passing test waits for it. */
export const PATIENCE_MS = 60_000;

export function temporaryDirectory() {
  const directory = mkdtempSync(join(tmpdir(), "quorate-typescript-"));
  process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** Polls until `condition` returns something truthy, and returns that. */
export async function eventually(what, condition) {
  for (const deadline = Date.now() + PATIENCE_MS; Date.now() < deadline; await sleep(20)) {
    const result = await condition();
    if (result) return result;
  }
  throw new Error(`timed out waiting until ${what}`);
}

// `fetch` refuses some ports up to 10080. Python's and Go's tests, which may run at the same time, use those from 15000.
const unusedPorts = Array.from({ length: 4900 }, (_, index) => 10_100 + index);

/** Returns each port only once, because a test may rely on a port that stays closed. */
function unusedPort() {
  return unusedPorts.splice(randomInt(unusedPorts.length), 1)[0];
}

/** Listens on `port`, or else on a free one, and returns the port. */
export async function listen(server, port = undefined, host = "127.0.0.1") {
  for (;;) {
    try {
      await once(server.listen(port ?? unusedPort(), host), "listening");
      return server.address().port;
    } catch (error) {
      if (error.code !== "EADDRINUSE" || port) throw error;
    }
  }
}

export async function freePort() {
  const server = createServer();
  const port = await listen(server);
  await once(server.close(), "close");
  return port;
}

/** Serves until the test ends, and returns the URL. */
export async function serve(t, server, port, host = "127.0.0.1") {
  t.after(() => server.close().closeAllConnections());
  return `http://${host}:${await listen(server, port, host)}`;
}

export function policy(domain, countBy, limit) {
  const spec = { domain, countBy, limits: [{ name: "main", ...limit }] };
  return { apiVersion: "quorate.dev/v1alpha1", kind: "QuotaPolicy", metadata: { name: domain }, spec };
}

/** Starts a cluster of one node. A secure one has TLS on its data port, and requires a token for `decide`. */
export async function startNode({ policies = [], isSecure = false } = {}) {
  const directory = temporaryDirectory();
  const env = { NODE_ID: "node-1", DATA_DIR: join(directory, "data"), BIND_HOST: "127.0.0.1", LOG: "error" };
  for (const name of ["SERVER", "ADMIN", "GRPC", "HEALTH", "RAFT", "DISCOVERY"]) env[`${name}_PORT`] = await freePort();
  env.CLUSTERS = `127.0.0.1:${env.DISCOVERY_PORT}`;
  const security = isSecure ? secure(directory, env) : {};
  const child = spawn(PROGRAM, { env: { ...env, STOP_WITH_STDIN: "true" }, stdio: ["pipe", "ignore", "inherit"] });
  const exited = once(child, "exit");
  const stop = () => child.kill("SIGKILL") && exited;
  const adminUrl = `http://127.0.0.1:${env.ADMIN_PORT}`;
  try {
    await awaitReadiness(child, `http://127.0.0.1:${env.HEALTH_PORT}/ready`);
    for (const each of policies) await putPolicy(adminUrl, each);
  } catch (error) {
    // A running node would keep the process of the failed test from ending.
    await stop();
    throw error;
  }
  const url = `${isSecure ? "https" : "http"}://127.0.0.1:${env.SERVER_PORT}`;
  return { url, adminUrl, port: env.SERVER_PORT, directory, stop, ...security };
}

function awaitReadiness(child, url) {
  return eventually(`${url} says that the node is ready`, async () => {
    if (child.exitCode !== null) throw new Error(`${PROGRAM} exited with status ${child.exitCode}`);
    return (await fetch(url).catch(() => undefined))?.ok;
  });
}

async function putPolicy(adminUrl, policy) {
  const put = { method: "PUT", body: JSON.stringify(policy) };
  const response = await fetch(`${adminUrl}/v1/policies/default/${policy.metadata.name}`, put);
  if (!response.ok) throw new Error(await response.text());
}

/** Writes a new `ca.crt`, and a node's files into `node`. */
export function createCertificates(directory) {
  execFileSync(PROGRAM, ["certs", "--dir", directory], { stdio: "pipe" });
}

/** Returns a token, and its line for `TOKENS_FILE`. */
export function createToken() {
  const { stdout, stderr } = spawnSync(PROGRAM, ["token", "tests", "decide", "default"], { encoding: "utf8" });
  return { token: stderr.split(/\s+/).reduce((a, b) => (b.length > a.length ? b : a)), line: stdout };
}

function secure(directory, env) {
  createCertificates(join(directory, "certs"));
  const { token, line } = createToken();
  env.SERVER_TLS_DIR = join(directory, "certs/node");
  env.TOKENS_FILE = join(directory, "tokens");
  writeFileSync(env.TOKENS_FILE, line);
  return { token, ca: readFileSync(join(directory, "certs/ca.crt"), "utf8") };
}

/** `next()` returns the next request, with the client ids of its checks. It gets no response until the test gives one. */
export async function fakeNode(t, port, host) {
  const server = createServer();
  const url = await serve(t, server, port, host);
  // Only now, because the iterator would also throw the error of a port that was in use.
  const requests = on(server, "request");
  const next = async () => {
    const [request, response] = (await requests.next()).value;
    const closed = new Promise((resolve) => response.once("close", resolve));
    const body = await json(request);
    const ids = (body.requests ?? [body]).map((check) => check.descriptors?.[0][0].value);
    const respond = (status, content, headers) => response.writeHead(status, headers).end(JSON.stringify(content));
    const responses = ids.map((id) => ({ status: 200, headers: {}, body: admission(id) }));
    const admit = (headers) => respond(200, body.requests ? { responses } : admission(ids[0]), headers);
    return { path: request.url, headers: request.headers, body, ids, closed, respond, admit };
  };
  return { url, port: server.address().port, next };
}

/**
 * A node that passes each request to `node.handle`, which a test can replace. That returns `[status, body, headers]`,
 * or nothing to leave the request without a response. By default it admits.
 */
export async function scriptedNode(t, port, host) {
  const node = { requests: [], handle: admitAll };
  node.server = createServer(async (incoming, response) => {
    const body = incoming.method === "POST" ? await json(incoming).catch(() => ({})) : {};
    const request = { path: incoming.url, headers: incoming.headers, socket: incoming.socket, body };
    node.requests.push(request);
    const [status, content, headers] = (await node.handle(request)) ?? [];
    if (status) response.writeHead(status, headers).end(JSON.stringify(content));
  });
  node.url = await serve(t, node.server, port, host);
  node.port = node.server.address().port;
  return node;
}

export function admitAll({ body }) {
  const responses = body.requests?.map(() => ({ status: 200, body: admission("a") }));
  return [200, responses ? { responses } : admission("a")];
}

/** Returns a logger, whose `lines` are what it has got. */
export function recordingLogger() {
  const lines = [];
  return { lines, warn: (line) => lines.push(line) };
}

/** Names its limit after the client, so that a test sees whose answer it has. */
export function admission(id) {
  return { admitted: true, limits: [{ policy: "default/fake", name: id, limit: 2, remaining: 1, resetSeconds: 1 }] };
}
