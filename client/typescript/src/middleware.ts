import { isUtf8 } from "node:buffer";
import { createHash } from "node:crypto";
import type { Client } from "./client.js";
import { choice, entries, invalid, known, text } from "./encoding.js";
import { InvalidArgumentError, RefusedError } from "./errors.js";
import type { CheckOptions } from "./options.js";
import { warn } from "./warnings.js";

const OPTIONS = ["countBy", "skip", "domain", "onUnavailable"];
type Awaitable<T> = T | Promise<T>;

/** Returns a value to count a request by. All requests without one share a quota, so none bypasses the limit. */
export type CountBy<Incoming> = (request: Incoming) => Awaitable<string | null | undefined>;

export interface RateLimitOptions<Incoming> extends Pick<CheckOptions, "domain" | "onUnavailable"> {
  /** A function for `client_id`, or one for each descriptor key. So a request never chooses its own keys. */
  countBy: CountBy<Incoming> | Readonly<Record<string, CountBy<Incoming>>>;
  /** Exempts the requests for which it returns `true`. */
  skip?: ((request: Incoming) => Awaitable<boolean>) | undefined;
}

/** The parts of Express's request and response that the middleware uses. */
type NodeRequest = { headers: Record<string, string | string[] | undefined>; ip?: string | undefined };
type NodeResponse = { statusCode: number; appendHeader(name: string, value: string): void; end(body: string): void };

/** The headers of the response, and its status and body if the application does not get the request. */
type Verdict = { headers: [string, string][]; refusal?: { status: number; body: string } };

/** Middleware for Express. It counts by `request.ip` unless you set `countBy`. */
export function rateLimit<Incoming extends NodeRequest = NodeRequest>(
  client: Client,
  options: Partial<RateLimitOptions<Incoming>> = {},
): (request: Incoming, response: NodeResponse, next: (error?: unknown) => void) => Promise<void> {
  const countBy = known(options, OPTIONS).countBy ?? ((request: Incoming) => request.ip);
  const judge = createJudge(client, { ...options, countBy });
  return async (request, response, next) => {
    try {
      const { headers, refusal } = await judge(request);
      for (const [name, value] of headers) response.appendHeader(name, value);
      if (refusal) {
        response.statusCode = refusal.status;
        return void response.end(refusal.body);
      }
    } catch (error) {
      // Express 4 ignores a rejected promise, and takes `next(undefined)` for success.
      return next(error instanceof Error ? error : new Error("countBy or skip failed", { cause: error }));
    }
    next();
  };
}

/** Limits a handler that returns a `Response`, as in Hono and Next.js. `countBy` gets the handler's first argument. */
export function withRateLimit<Incoming = Request, Rest extends unknown[] = []>(
  client: Client,
  options: RateLimitOptions<NoInfer<Incoming>>,
  handler: (request: Incoming, ...rest: Rest) => Awaitable<Response>,
): (request: Incoming, ...rest: Rest) => Promise<Response> {
  const judge = createJudge(client, options);
  return async (request, ...rest) => {
    const { headers, refusal } = await judge(request);
    if (refusal) return new Response(refusal.body, { status: refusal.status, headers });
    const original = await handler(request, ...rest);
    // The headers of a redirect or of a fetched response are immutable.
    const response = new Response(original.body, original);
    for (const [name, value] of headers) response.headers.append(name, value);
    return response;
  };
}

/** Counts by a header of a Node.js request, a `Request` or a context of Hono. Set `hashed` if it has a secret. */
export function header(name: string, options: { hashed?: boolean | undefined } = {}): CountBy<unknown> {
  const { hashed } = known(options, ["hashed"]);
  const lowerCase = text("name", name).toLowerCase();
  return (request) => {
    const { headers, req } = request as { headers?: NodeRequest["headers"] | Headers; req: { raw: Request } };
    const all = headers ?? req.raw.headers;
    const value = typeof all.get === "function" ? all.get(lowerCase) : (all as NodeRequest["headers"])[lowerCase];
    // Both APIs return one character for each byte.
    const bytes = Buffer.from(String(value ?? ""), "latin1");
    if (hashed) return hashedKey(bytes);
    if (!isUtf8(bytes)) throw invalid(name, value, "UTF-8");
    return bytes.toString();
  };
}

/** The name under which `header` counts a secret: the first 32 hex digits of its SHA-256, as in the other clients. */
export function hashedKey(secret: string | Uint8Array): string {
  const bytes = secret instanceof Uint8Array ? secret : text("secret", secret);
  return createHash("sha256").update(bytes).digest("hex").slice(0, 32);
}

/** Validates the options when the application starts, and returns what decides each request. */
function createJudge<Incoming>(client: Client, options: RateLimitOptions<Incoming>) {
  const { countBy, skip, domain = "default", onUnavailable } = known(options, OPTIONS);
  const sources = entries("countBy", typeof countBy === "object" ? countBy : { client_id: countBy });
  if (sources.length === 0 || sources.some(([, source]) => typeof source !== "function")) {
    throw invalid("countBy", countBy, 'a function such as header("X-Api-Key"), or one for each key');
  }
  const check = { domain: text("domain", domain), onUnavailable: onUnavailable && choice(onUnavailable) };
  return async (request: Incoming): Promise<Verdict> => {
    if ((await skip?.(request)) === true) return { headers: [] };
    try {
      const values: [string, string][] = [];
      for (const [key, source] of sources) values.push([key, (await source(request)) ?? ""]);
      const decision = await client.check(Object.fromEntries(values), check);
      const headers = Object.entries(decision.headers);
      if (decision.admitted) return { headers };
      if (decision.unavailable) return refuse(503, "The quota cannot be checked now", headers);
      return refuse(429, "The quota is used up", headers);
    } catch (error) {
      // The request chose a value that cannot be counted. Any other error means that the service is set up wrongly.
      const isRefusedValue = error instanceof RefusedError && error.status === 400;
      if (!(isRefusedValue || error instanceof InvalidArgumentError)) throw error;
      warn("a request was refused because it cannot be counted", error.message);
      return refuse(400, "The request cannot be counted", []);
    }
  };
}

function refuse(status: number, title: string, headers: Verdict["headers"]): Verdict {
  const body = JSON.stringify({ title, status });
  return { headers: [...headers, ["content-type", "application/problem+json"]], refusal: { status, body } };
}
