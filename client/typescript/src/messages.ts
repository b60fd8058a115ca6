import { InvalidArgumentError, RefusedError, UnavailableError } from "./errors.js";

/** Each lane has its own requests in flight, so renewals and settlements (`upkeep`) never queue behind checks. */
export type Lane = "ordinary" | "upkeep" | "waiting";

export interface Message {
  method: "GET" | "POST";
  path: string;
  lane: Lane;
  bytes: number;
  /** Called once a connection is ready, so a combined request omits the checks that were cancelled until then. */
  body(): string;
}

export interface Reply {
  status: number;
  headers: Readonly<Record<string, unknown>>;
  /** Undefined unless the response is a JSON object. */
  body: Readonly<Record<string, unknown>> | undefined;
  /** The header `Quorate-Role`. */
  role: unknown;
  sentAt: number;
}

export type Outcome = Reply | { failure: string; mayHaveArrived: boolean };
/** Called at most once: never before `send` has returned, and never after `Cancel`. */
export type Done = (outcome: Outcome) => void;
/** Gives up on a message, and returns whether it may have arrived. */
export type Cancel = () => boolean;

/** A node may hang up on a body that is too long, which would pass for an outage. No valid check has 1 MiB. */
export function post(path: string, body: object, lane: Lane = "ordinary"): Message {
  const json = JSON.stringify(body);
  const bytes = Buffer.byteLength(json);
  const bytesMax = path === "/v1/check" ? 1 << 20 : 256 << 10;
  if (bytes > bytesMax) throw new InvalidArgumentError(`the request has ${bytes} bytes; give at most ${bytesMax}`);
  return { method: "POST", path, lane, bytes, body: () => json };
}

export function get(path: string, lane: Lane = "ordinary"): Message {
  return { method: "GET", path, lane, bytes: path.length, body: () => "" };
}

export const asObject = (value: unknown) =>
  typeof value === "object" && value !== null ? (value as Record<string, unknown>) : undefined;

export const reasonOf = ({ body }: Reply) =>
  typeof body?.error === "string" ? body.error : "the response gives no reason; check the URL";

export const codeOf = ({ body }: Reply) => (typeof body?.code === "string" ? body.code : undefined);

/** Converts the body of a reply with one of `statuses`. If `convert` throws, the reply is not from a node. */
export function read<Body, Result>(reply: Reply, convert: (body: Body) => Result, statuses = [200]): Result {
  if (!statuses.includes(reply.status)) throw new RefusedError(reply.status, reasonOf(reply), codeOf(reply));
  try {
    return convert(reply.body as Body);
  } catch {
    throw new UnavailableError(`a response with status ${reply.status} is not that of a node; check the URL`, true);
  }
}
