// Adapts the guard to Express, and to handlers that return a `Response`.

import type { Decision } from "./decision.js";
import { known, optionalFunction } from "./encoding.js";
import { createGuard, type RateLimitOptions, type Verdict } from "./guard.js";
import { byAddress } from "./keys.js";
import type { Limiter } from "./limiter.js";
import type { Awaitable } from "./options.js";

const OPTIONS = ["countBy", "skip", "domain", "onUnavailable", "onDenied"];
const PROBLEM_TYPE = "application/problem+json";

/** The parts of Express's request and response that the middleware uses. */
type NodeRequest = { headers: Record<string, string | string[] | undefined>; ip?: string | undefined };
type NodeResponse = { statusCode: number; appendHeader(name: string, value: string): void; end(body: string): void };

export interface MiddlewareOptions<Incoming, Outgoing> extends Partial<RateLimitOptions<Incoming>> {
  /** Responds instead of the 429 or, with `decision.unavailable`, the 503. That status and the headers are set. */
  onDenied?: ((decision: Decision, request: Incoming, response: Outgoing) => unknown) | undefined;
}

export interface HandlerOptions<Incoming> extends RateLimitOptions<Incoming> {
  /** Returns the response to use instead of the 429 or, with `decision.unavailable`, the 503. It gets the headers. */
  onDenied?: ((decision: Decision, request: Incoming) => Awaitable<Response>) | undefined;
}

/** Middleware for Express. It counts `byAddress()` unless you set `countBy`. */
export function rateLimit<Incoming extends NodeRequest = NodeRequest, Outgoing extends NodeResponse = NodeResponse>(
  limiter: Pick<Limiter, "check">,
  options: MiddlewareOptions<Incoming, Outgoing> = {},
): (request: Incoming, response: Outgoing, next: (error?: unknown) => void) => Promise<void> {
  const { countBy, onDenied } = known(options, OPTIONS);
  optionalFunction("onDenied", onDenied);
  const guard = createGuard(limiter, { ...options, countBy: countBy ?? byAddress() });

  /** Returns whether the request may pass. Otherwise it has got its response. */
  async function admit(request: Incoming, response: Outgoing): Promise<boolean> {
    const verdict = await guard(request);
    for (const [name, value] of headersOf(verdict)) response.appendHeader(name, value);
    const problem = problemOf(verdict);
    if (!problem) return true;
    response.statusCode = problem.status;
    if (onDenied && typeof verdict === "object") {
      await onDenied(verdict, request, response);
    } else {
      response.appendHeader("content-type", PROBLEM_TYPE);
      response.end(JSON.stringify(problem));
    }
    return false;
  }

  return async (request, response, next) => {
    try {
      if (!(await admit(request, response))) return;
    } catch (error) {
      // Express 4 ignores a rejected promise, and takes `next(undefined)` for success.
      return next(error instanceof Error ? error : new Error("countBy, skip or onDenied failed", { cause: error }));
    }
    next();
  };
}

/** Limits a handler that returns a `Response`, as in Hono and Next.js. `countBy` gets the handler's first argument. */
export function withRateLimit<Incoming = Request, Rest extends unknown[] = []>(
  limiter: Pick<Limiter, "check">,
  options: HandlerOptions<NoInfer<Incoming>>,
  handler: (request: Incoming, ...rest: Rest) => Awaitable<Response>,
): (request: Incoming, ...rest: Rest) => Promise<Response> {
  const { onDenied } = known(options, OPTIONS);
  optionalFunction("onDenied", onDenied);
  const guard = createGuard(limiter, options);

  function respond(verdict: Verdict, request: Incoming, rest: Rest): Awaitable<Response> {
    const problem = problemOf(verdict);
    if (!problem) return handler(request, ...rest);
    if (onDenied && typeof verdict === "object") return onDenied(verdict, request);
    return new Response(JSON.stringify(problem), { status: problem.status, headers: { "content-type": PROBLEM_TYPE } });
  }

  return async (request, ...rest) => {
    const verdict = await guard(request);
    const original = await respond(verdict, request, rest);
    // The headers of a redirect or of a fetched response are immutable.
    const response = new Response(original.body, original);
    for (const [name, value] of headersOf(verdict)) {
      // The others are lists, to which each middleware adds its limits.
      if (name !== "retry-after" || !response.headers.has(name)) response.headers.append(name, value);
    }
    return response;
  };
}

function headersOf(verdict: Verdict): [string, string][] {
  return typeof verdict === "object" ? Object.entries(verdict.headers) : [];
}

/** The body of the response, as in RFC 9457. Undefined if the request may pass. */
function problemOf(verdict: Verdict): { title: string; status: number } | undefined {
  if (verdict === "uncountable") return { title: "The request cannot be counted", status: 400 };
  if (verdict === "skipped" || verdict.admitted) return undefined;
  if (verdict.unavailable) return { title: "The quota cannot be checked now", status: 503 };
  return { title: "The quota is used up", status: 429 };
}
