// Whose trace context a request carries, with the OpenTelemetry SDK.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import { context, propagation, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { CompositePropagator, W3CBaggagePropagator, W3CTraceContextPropagator } from "@opentelemetry/core";
import { HttpInstrumentation } from "@opentelemetry/instrumentation-http";
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
import { admission, admitAll, eventually, PACKAGE, PATIENCE_MS, recordingLogger, scriptedNode } from "./servers.mjs";

const exporter = new InMemorySpanExporter();
const propagators = [new W3CTraceContextPropagator(), new W3CBaggagePropagator()];
context.setGlobalContextManager(new AsyncLocalStorageContextManager());
propagation.setGlobalPropagator(new CompositePropagator({ propagators }));
trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));
new HttpInstrumentation({ disableIncomingRequestInstrumentation: true }).enable();

const require = createRequire(import.meta.url);
const OPTIONS = { timeoutMs: PATIENCE_MS, onUnavailable: "allow", logger: recordingLogger() };
const callersByTrace = new Map();

/** Loads the package anew, after the instrumentation. */
function load() {
  for (const path of Object.keys(require.cache)) if (path.startsWith(join(PACKAGE, "dist"))) delete require.cache[path];
  return require("quorate-client").Client;
}

/** Runs `work` in a trace of its own, with the name as baggage. */
function as(name, work) {
  const span = trace.getTracer("test").startSpan(name);
  callersByTrace.set(span.spanContext().traceId, name);
  const baggage = propagation.createBaggage({ user: { value: name } });
  return context.with(propagation.setBaggage(trace.setSpan(context.active(), span), baggage), work);
}

/** The caller whose trace a request has, and its baggage. */
const contextOf = ({ headers }) => [callersByTrace.get(headers.traceparent?.split("-")[1]), headers.baggage];
const ANN = ["ann", "user=ann"];
const NOBODY = [undefined, undefined];

for (const [when, Client] of [
  ["at startup", load()],
  ["during a request", as("loader", load)],
]) {
  test(`loaded ${when}: only a check that its caller sends has a context`, async (t) => {
    const node = await scriptedNode(t);
    const client = as("creator", () => new Client(node.url, OPTIONS));
    const now = performance.now();
    t.mock.method(performance, "now", () => now);
    const check = (name) => as(name, () => client.check(name).then(() => propagation.getActiveBaggage()));
    node.handle = (request) =>
      request.body.requests
        ? [200, { responses: [{ resend: true }, { status: 200, body: admission("a") }] }]
        : admitAll(request);
    const baggages = await Promise.all(["ann", "bob", "eve"].map(check));
    await Promise.all(["ann", "bob"].map(check));

    // Ann's check, the combined request, Bob's check that was handed back; then Ann's, and Bob's that waited for it.
    const summary = ({ body, headers }) => [body.descriptors?.[0][0].value ?? "shared", ...contextOf({ headers })];
    const expected = [
      ["ann", ...ANN],
      ["ann", ...ANN],
      ["bob", ...NOBODY],
      ["bob", ...NOBODY],
      ["shared", ...NOBODY],
    ];
    assert.deepEqual(node.requests.map(summary).sort(), expected);
    assert.deepEqual(
      baggages.map((baggage) => baggage.getEntry("user").value),
      ["ann", "bob", "eve"],
    );
  });
}

test("probes and renewals have no caller's context, and their spans no caller's trace", async (t) => {
  const node = await scriptedNode(t);
  const client = new (load())(node.url, OPTIONS);
  t.after(() => client.close());
  exporter.reset();
  const hold = { id: "h", expiresInSeconds: 0.6 };
  node.handle = ({ path }) => (path === "/v1/check" ? [503, {}] : [200, { ...admission("a"), hold, ...hold }]);
  const reservation = await as("ann", () => client.reserve("a"));
  await as("ann", () => client.check("a"));
  const isRenewal = ({ path }) => path.endsWith("/renew");
  const isProbe = ({ headers }) => headers["quorate-probe"];
  await eventually("both are sent", () => node.requests.some(isRenewal) && node.requests.some(isProbe));
  for (const request of node.requests) {
    assert.deepEqual(contextOf(request), isRenewal(request) || isProbe(request) ? NOBODY : ANN);
  }
  const spans = await eventually(
    "their spans end",
    () => exporter.getFinishedSpans().length >= 4 && exporter.getFinishedSpans(),
  );
  assert.equal(spans.filter((span) => callersByTrace.has(span.spanContext().traceId)).length, 2);
  await reservation.settle();
});
