// What middleware can count a request by.

import { isUtf8 } from "node:buffer";
import { createHash } from "node:crypto";
import { type AddressOptions, ipv6PrefixOf, networkOf } from "./address.js";
import { invalid, known, optionalFunction, text } from "./encoding.js";
import { type CountBy, warningsOf } from "./guard.js";

const FORWARDING_HEADERS = ["x-forwarded-for", "forwarded", "x-real-ip"];

type NodeHeaders = Record<string, string | string[] | undefined>;

/** A request of Express or Fastify. */
interface RequestWithAddress {
  ip?: string | undefined;
  headers?: NodeHeaders;
  socket?: { remoteAddress?: string | undefined };
}

export interface ByAddressOptions<Incoming> extends AddressOptions {
  /** Returns the client's address. Default: `request.ip`, which Express and Fastify have. */
  from?: CountBy<Incoming> | undefined;
}

/** Counts by a header of a Node.js request, a `Request` or a context of Hono. Set `hashed` if it has a secret. */
export function header(name: string, options: { hashed?: boolean | undefined } = {}): CountBy<unknown> {
  const { hashed } = known(options, ["hashed"]);
  const lowerCase = text("name", name).toLowerCase();
  return (request) => {
    const value = headerValue(request, lowerCase);
    // Both APIs return one character for each byte.
    const bytes = Buffer.from(value, "latin1");
    if (hashed) return hashedKey(bytes);
    if (!isUtf8(bytes)) throw invalid(name, value, "UTF-8");
    return bytes.toString();
  };
}

function headerValue(request: unknown, name: string): string {
  const { headers, req } = request as { headers?: NodeHeaders | Headers; req: { raw: Request } };
  const all = headers ?? req.raw.headers;
  return String((typeof all.get === "function" ? all.get(name) : (all as NodeHeaders)[name]) ?? "");
}

/** The name under which `header` counts a secret: the first 32 hex digits of its SHA-256, as in the other clients. */
export function hashedKey(secret: string | Uint8Array): string {
  const bytes = secret instanceof Uint8Array ? secret : text("secret", secret);
  return createHash("sha256").update(bytes).digest("hex").slice(0, 32);
}

/** Counts by the `addressKey` of the client's address. It warns if all visitors seem to share one quota. */
export function byAddress<Incoming = unknown>(
  options: ByAddressOptions<Incoming> = {},
): (request: Incoming) => Promise<string> {
  const { from } = known(options, ["from", "ipv6Prefix"]);
  optionalFunction("from", from);
  const prefix = ipv6PrefixOf(options);
  return async (request) => {
    const address = (from ? await from(request) : addressOf(request as RequestWithAddress)) ?? "";
    const network = networkOf(text("address", address), prefix);
    if (address === "") {
      warningsOf(request).warn("requests without an address share one quota", "set countBy, or `from` of byAddress");
    } else if (network === undefined) {
      warningsOf(request).warn("a request's address is not an IP address", "check which proxies are trusted");
    }
    return network ?? address;
  };
}

function addressOf(request: RequestWithAddress): string | undefined {
  const { ip, headers = {}, socket } = request;
  if (ip && ip === socket?.remoteAddress) {
    // A trusted proxy may also forward a request of its own host.
    const ignored = FORWARDING_HEADERS.find((name) => headers[name]);
    if (ignored && headers[ignored] !== ip) {
      const advice = `${ignored} is ignored; behind a proxy, set "trust proxy" in Express or trustProxy in Fastify`;
      warningsOf(request).warn("all visitors behind a proxy share one quota", advice);
    }
  }
  return ip;
}
