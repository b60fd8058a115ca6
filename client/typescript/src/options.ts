import type { CallResult } from "./hook.js";

export type Awaitable<T> = T | Promise<T>;

/** A client id, which is short for `{ client_id: id }`, or descriptor keys with their values. */
export type Descriptor = string | Readonly<Record<string, string>>;
export type Descriptors = Descriptor | readonly Descriptor[];

/** What a check or reservation gets if no node decides. `"throw"` rejects with an `UnavailableError`. */
export type OnUnavailable = "deny" | "allow" | "throw";

export interface ClientOptions {
  token?: string | undefined;
  /**
   * Instead of `token`, for one that changes. While the client is in use, it calls this once a second, and after a
   * node has refused the token. If that fails, it keeps the last good token.
   */
  getToken?: (() => Awaitable<string>) | undefined;
  tls?: TlsOptions | undefined;
  /** Instead of `tls`, for certificates that change. It is called like `getToken`, and after a failed handshake. */
  getTls?: (() => Awaitable<TlsOptions>) | undefined;
  /** How long a call may take, with all its attempts. Default: 5000. */
  timeoutMs?: number | undefined;
  /** Default: `"deny"`. */
  onUnavailable?: OnUnavailable | undefined;
  /** Whether concurrent checks are combined into one request. Default: `true`. */
  combine?: boolean | undefined;
  /** Whether requests go to the leader once it is known. Otherwise the nodes take turns. Default: `true`. */
  preferLeader?: boolean | undefined;
  /** Called once for each finished check, reservation and report. If it throws, the result stays the same. */
  onResult?: ((result: CallResult) => void) | undefined;
  /** Default: process warnings with the name `QuorateWarning`. */
  logger?: Logger | undefined;
}

/** `console`, and the loggers of Pino and Winston, have this shape. */
export interface Logger {
  warn(message: string): void;
  /** For the end of an outage. Default: `warn`. */
  info?(message: string): void;
}

/** Certificates and keys are PEM text, not paths. `cert` and `key` are for mutual TLS. */
export interface TlsOptions {
  /** The CA that signed the nodes' certificates. Default: the CAs that Node.js trusts. */
  ca?: string | undefined;
  /** The name in the nodes' certificates. Default: the host of each URL. */
  serverName?: string | undefined;
  cert?: string | undefined;
  key?: string | undefined;
}

export interface CallOptions {
  /** Cancels the call, which then rejects with an `AbortError`, whatever `onUnavailable` says. */
  signal?: AbortSignal | undefined;
  /** Replaces the client's. Below 100 ms, it rejects instead of failing open, unless the nodes are known to be down. */
  timeoutMs?: number | undefined;
}

export interface Usage {
  /** What limits without a unit take. Default: 1, and 0 in a report. */
  hits?: number | undefined;
  /** What limits with a unit take, such as `{ tokens: 4000 }`. */
  costs?: Readonly<Record<string, number>> | undefined;
}

export interface ReportOptions extends Usage, CallOptions {
  /** The domain of the policies. Default: `"default"`. */
  domain?: string | undefined;
  /**
   * An idempotency key of at most 64 bytes. Requests with the same one are charged once within a minute. For a report
   * that charged an account, nodes since 0.5 keep it for a day.
   */
  id?: string | undefined;
  /**
   * Only for a report: when it was spent. Accounts charge the period that contains it; see `Decision.late`. Give the
   * same time when you send the report again. Nodes before 0.5 refuse it. Default: now.
   */
  time?: Date | undefined;
}

export interface DecisionOptions extends ReportOptions {
  /** Charges only as many hits as remain; see `Decision.granted`. */
  partial?: boolean | undefined;
  /** Sets every matching limit with this window to this many hits, for this request. */
  limit?: { hits: number; windowMs: number } | undefined;
  onUnavailable?: OnUnavailable | undefined;
}

export interface CheckOptions extends DecisionOptions {
  /** Gives the check a random `id`, so that it is repeated after a lost answer. */
  exactlyOnce?: boolean | undefined;
  /**
   * How long to wait for a turn instead of being denied, in addition to `timeoutMs`. The check is denied early if the
   * wait cannot be long enough, starts no block, and is charged exactly once. Default: 0.
   */
  waitMs?: number | undefined;
}

export interface ReserveOptions extends DecisionOptions {
  /** How long the reservation outlasts its last renewal: 1 s to 24 h. Default: 60,000. */
  ttlMs?: number | undefined;
  /** How many slots it takes of each `Concurrency` limit. Default: 1. */
  slots?: number | undefined;
  /** How long to wait for quota, in addition to `timeoutMs`. Default: 0. */
  waitMs?: number | undefined;
}
