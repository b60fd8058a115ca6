// Runs the calls of the shared cases through the public API. tests/clients/README.md describes the protocol.

import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import * as quorate from "quorate-client";

/** Clients, reservations and the AbortControllers of running checks, by the number of their call. */
const clients = new Map();
const reservations = new Map();
const controllers = new Map();
/** What the hook of each client has counted. */
const observed = new Map();
const WARNINGS_MAX = 1000;
const warnings = [];
const logger = {
  warn(line) {
    if (warnings.push(line) > WARNINGS_MAX) warnings.shift();
  },
  info() {},
};

/** The library denies a call that times out while the event loop is blocked for this long. */
const STALL_MS = 50;
const TICK_MS = 5;
let tickedAt = performance.now();
let stalledAt = -Infinity;
setInterval(() => {
  const now = performance.now();
  if (now - tickedAt >= STALL_MS) stalledAt = now;
  tickedAt = now;
}, TICK_MS).unref();

const seconds = (date) => date && date.getTime() / 1000;
const date = (text) => text && new Date(text);
const period = (it) => ({ ...it, start: seconds(it.start), end: seconds(it.end) });
const decision = ({ limits, retryAfterSeconds, error, ...rest }) => ({
  ...rest,
  remainingTokens: quorate.remainingIn({ limits }, "tokens"),
  errorCode: error?.code,
  overloaded: error?.message.includes("this process is too busy"),
  limits: limits.map((limit) => ({ ...limit, resetAt: seconds(limit.resetAt) })),
  retryAfter: retryAfterSeconds,
});

function category({ decision, failedOpen }) {
  if (failedOpen) return failedOpen === "client" ? "openByClient" : "openByPolicy";
  if (!decision || decision.unavailable) return "failed";
  return decision.admitted ? "admitted" : "denied";
}

/** Returns the start, the latency and the outcome of a check. */
async function sample({ client, descriptors, deadlineMs, ...options }) {
  const start = performance.now();
  const signal = deadlineMs === undefined ? undefined : AbortSignal.timeout(deadlineMs);
  let outcome;
  try {
    const { admitted, unavailable } = await clients.get(client).check(descriptors, { ...options, signal });
    if (unavailable) outcome = admitted ? "open" : "closed";
    else outcome = admitted ? "admit" : "deny";
  } catch {
    outcome = "error";
  }
  return [performance.timeOrigin + start, performance.now() - start, outcome];
}

const operations = {
  client({ urls, onUnavailable, ...options }, n) {
    const choice = onUnavailable === "error" ? "throw" : onUnavailable;
    const counts = { admitted: 0, denied: 0, openByClient: 0, openByPolicy: 0, failed: 0 };
    const onResult = (result) => counts[category(result)]++;
    clients.set(n, new quorate.Client(urls, { ...options, onUnavailable: choice, onResult, logger }));
    observed.set(n, counts);
    return {};
  },
  observed: ({ client }) => observed.get(client),
  warnings: () => ({ lines: warnings }),
  addressKey: ({ address }) => ({ key: quorate.addressKey(address) }),
  async close({ client, wait }) {
    if (wait) await clients.get(client).shutdown();
    else clients.get(client).close();
    return {};
  },
  async load({ rate, seconds, ...check }) {
    const start = performance.now();
    const samples = [];
    for (let index = 0; index < rate * seconds; index++) {
      const earlyMs = start + (index * 1000) / rate - performance.now();
      if (earlyMs > 0) await sleep(earlyMs);
      samples.push(sample(check));
    }
    return { samples: await Promise.all(samples) };
  },
  async check({ client, descriptors, deadlineMs, ...options }, n) {
    const controller = new AbortController();
    controllers.set(n, controller);
    const signal = deadlineMs === undefined ? controller.signal : AbortSignal.timeout(deadlineMs);
    try {
      return decision(await clients.get(client).check(descriptors, { ...options, signal }));
    } finally {
      controllers.delete(n);
    }
  },
  reset: ({ client, descriptors, ...options }) => clients.get(client).reset(descriptors, options),
  cancel({ call }) {
    controllers.get(call)?.abort();
    return {};
  },
  async report({ client, descriptors, time, ...options }) {
    return decision(await clients.get(client).report(descriptors, { ...options, time: date(time) }));
  },
  async reserve({ client, descriptors, ...options }, n) {
    const reservation = await clients.get(client).reserve(descriptors, options);
    reservations.set(n, reservation);
    return decision(reservation.decision);
  },
  async settle({ reservation: n, hits, costs, quietly }) {
    if (!quietly) return reservations.get(n).settle({ hits, costs });
    await using reservation = reservations.get(n);
    if (hits !== undefined) reservation.add(hits);
    for (const [unit, cost] of Object.entries(costs ?? {})) reservation.add(cost, unit);
    return {};
  },
  async adjust({ client, policy, key, time, ...options }) {
    const adjusted = await clients.get(client).adjust(policy, key, { ...options, time: date(time) });
    return { ...adjusted, period: adjusted.period && period(adjusted.period) };
  },
  async account({ client, policy, key }) {
    const periods = await clients.get(client).account(policy, key);
    const byName = Object.fromEntries(Object.entries(periods).map(([name, it]) => [name, period(it)]));
    return { periods: Object.values(byName), byName };
  },
  async events({ client, namespace, after }) {
    for await (const { events, cursor } of clients.get(client).events(namespace, { after })) {
      if (events.length > 0) return { cursor, events: events.map((it) => ({ ...it, period: period(it.period) })) };
    }
  },
};

function describe(error) {
  if (error instanceof quorate.InvalidArgumentError) return { kind: "invalid" };
  if (error instanceof quorate.MissedEventsError) return { kind: "missedEvents", oldest: error.oldest };
  if (error instanceof quorate.RefusedError) return { kind: "refused", status: error.status };
  if (error instanceof quorate.UnavailableError) return { kind: "unavailable", mayHaveHappened: error.mayHaveHappened };
  if (error instanceof quorate.DeniedError) return { kind: "denied", decision: decision(error.decision) };
  if (error instanceof quorate.AbortError) return { kind: error.clientClosed ? "closed" : "cancelled" };
  return { kind: "other" };
}

async function run({ n, op, ...fields }) {
  const startedAt = performance.now();
  let result;
  try {
    result = { ok: await operations[op](fields, n) };
  } catch (error) {
    result = { error: { ...describe(error), code: error.code, message: error.message.toWellFormed() } };
  }
  if ((result.ok ?? result.error?.decision)?.overloaded && stalledAt > startedAt) result.stalled = true;
  process.stdout.write(`${JSON.stringify({ n, ...result })}\n`);
}

for await (const line of createInterface({ input: process.stdin })) {
  for (const call of JSON.parse(line)) void run(call);
}
for (const client of clients.values()) client.close();
