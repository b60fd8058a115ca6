// What is sent to a node, and what comes back.

import { InvalidArgumentError, RefusedError, UnavailableError } from "./errors.js";

export const CHECK_PATH = "/v1/check";
/** A node may hang up on a body that is too long, which would pass for an outage. No valid check has 1 MiB. */
const CHECK_BYTES_MAX = 1 << 20;
const OTHER_BYTES_MAX = 256 << 10;
const DECLINING_CODES = new Set<string | undefined>(["not_joined", "not_ready", "removed", "overloaded"]);
const FULL_CODES = new Set<string | undefined>(["disk_full", "counters_full", "memory_full"]);

/** Each lane has its own connections, so that its requests never queue behind those of another lane. */
export type Lane =
  | "ordinary"
  /** Checks that a node has handed back, or that would queue behind checks that it keeps waiting. */
  | "overflow"
  /** Renewals and settlements. */
  | "upkeep"
  /** Requests that ask the node to wait. */
  | "waiting"
  /** Probes and health checks. They do not keep the process alive. */
  | "background";

export interface Message {
  method: "GET" | "POST";
  path: string;
  lane: Lane;
  bytes: number;
  /** Called once a connection is ready, so a combined request omits the checks that were cancelled until then. */
  body(): string;
  /** Called just before `body`, because the process may be paused at any time. If true, nothing is sent. */
  isTooLate?: (() => boolean) | undefined;
  headers?: Readonly<Record<string, string>>;
  /** When the node should answer at the latest, on the clock of `performance.now()`. */
  answerBy?: number | undefined;
  /** The header `Quorate-Nonce`. */
  nonce?: number | undefined;
  /** See `CallNonce.isRetry`. Nodes reject that in a combined request. */
  isRetry?: boolean | undefined;
  /** It is not sent by one caller for itself, so it must carry nobody's trace context. */
  isDetached?: boolean;
}

export interface Reply {
  status: number;
  headers: Readonly<Record<string, unknown>>;
  /** Undefined unless the response is a JSON object. */
  body: Readonly<Record<string, unknown>> | undefined;
  /** The header `Quorate-Role`. */
  role: unknown;
  /** The header `Quorate-Nonce`. */
  nonce: unknown;
  sentAt: number;
}

/** A request got no response. */
export interface Failure {
  /**
   * `"rejected"`: the connection was refused or closed. `"interrupted"`: the call stopped waiting. `"crowded"`: the
   * client's queue is full. `"late"`: see `Message.isTooLate`. `"stale"`: its nonce was refused, and it cannot be sent
   * again in this attempt.
   */
  kind: "rejected" | "interrupted" | "crowded" | "late" | "stale" | "other";
  reason: string;
  mayHaveArrived: boolean;
}

export type Outcome = Reply | Failure;
/** Called at most once: never before `send` has returned, and never after `Cancel`. */
export type Done = (outcome: Outcome) => void;
/** Gives up on a message, and returns whether it may have arrived. */
export type Cancel = () => boolean;

export interface Sender {
  send(message: Message, done: Done): Cancel;
}

export function post(path: string, body: object, lane: Lane = "ordinary"): Message {
  const json = JSON.stringify(body);
  const bytes = Buffer.byteLength(json);
  const bytesMax = path === CHECK_PATH ? CHECK_BYTES_MAX : OTHER_BYTES_MAX;
  if (bytes > bytesMax) throw new InvalidArgumentError(`the request has ${bytes} bytes; give at most ${bytesMax}`);
  return { method: "POST", path, lane, bytes, body: () => json };
}

export function get(path: string, lane: Lane = "ordinary"): Message {
  return { method: "GET", path, lane, bytes: path.length, body: () => "" };
}

export function isReply(outcome: Outcome): outcome is Reply {
  return "status" in outcome;
}

/** Whether the node had no decision, and admitted the request because its policies fail open. */
export function hasFailedOpen({ status, body }: Reply): boolean {
  return status === 200 && body?.unavailable === true;
}

export function asObject(value: unknown): Record<string, unknown> | undefined {
  return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : undefined;
}

export function reasonOf({ body }: Reply): string {
  return typeof body?.error === "string" ? body.error : "the response gives no reason; check the URL";
}

export function codeOf({ body }: Reply): string | undefined {
  return typeof body?.code === "string" ? body.code : undefined;
}

/** Whether nothing was changed, for a reason that concerns only this node. */
export function isDeclined(reply: Reply): boolean {
  return reply.status === 503 && DECLINING_CODES.has(codeOf(reply));
}

/** Whether nothing was changed for a lack of space, which every node would report. */
export function isFull(reply: Reply): boolean {
  return FULL_CODES.has(codeOf(reply));
}

/** Converts the body of a reply with one of `statuses`. If `convert` throws, the reply is not from a node. */
export function read<Body, Result>(reply: Reply, convert: (body: Body) => Result, statuses = [200]): Result {
  if (!statuses.includes(reply.status)) throw new RefusedError(reply.status, reasonOf(reply), codeOf(reply));
  try {
    return convert(reply.body as Body);
  } catch {
    throw new UnavailableError(`a response with status ${reply.status} is not that of a node; check the URL`, true);
  }
}
