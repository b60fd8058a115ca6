// Runs the calls of the shared cases through the public API. tests/clients/README.md describes the protocol.

import { createInterface } from "node:readline";
import * as quorate from "quorate-client";

/** Clients, reservations and the AbortControllers of running checks, by the number of their call. */
const clients = new Map();
const reservations = new Map();
const controllers = new Map();

const seconds = (date) => date && date.getTime() / 1000;
const period = (it) => ({ ...it, start: seconds(it.start), end: seconds(it.end) });
const decision = ({ limits, retryAfterSeconds, error, ...rest }) => ({
  ...rest,
  errorCode: error?.code,
  limits: limits.map((limit) => ({ ...limit, resetAt: seconds(limit.resetAt) })),
  retryAfter: retryAfterSeconds,
});

const operations = {
  client({ urls, onUnavailable, ...options }, n) {
    const choice = onUnavailable === "error" ? "throw" : onUnavailable;
    clients.set(n, new quorate.Client(urls, { ...options, onUnavailable: choice }));
    return {};
  },
  async check({ client, descriptors, ...options }, n) {
    const controller = new AbortController();
    controllers.set(n, controller);
    try {
      return decision(await clients.get(client).check(descriptors, { ...options, signal: controller.signal }));
    } finally {
      controllers.delete(n);
    }
  },
  cancel({ call }) {
    controllers.get(call)?.abort();
    return {};
  },
  async report({ client, descriptors, ...options }) {
    return decision(await clients.get(client).report(descriptors, options));
  },
  async reserve({ client, descriptors, ...options }, n) {
    const reservation = await clients.get(client).reserve(descriptors, options);
    reservations.set(n, reservation);
    return decision(reservation.decision);
  },
  settle: ({ reservation, hits, costs }) => reservations.get(reservation).settle({ hits, costs }),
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
  return { kind: error instanceof quorate.AbortError ? "cancelled" : "other" };
}

async function run({ n, op, ...fields }) {
  let result;
  try {
    result = { ok: await operations[op](fields, n) };
  } catch (error) {
    result = { error: { ...describe(error), code: error.code, message: error.message.toWellFormed() } };
  }
  process.stdout.write(`${JSON.stringify({ n, ...result })}\n`);
}

for await (const line of createInterface({ input: process.stdin })) {
  for (const call of JSON.parse(line)) void run(call);
}
for (const client of clients.values()) client.close();
