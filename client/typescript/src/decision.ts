import { QuorateError, type UnavailableError } from "./errors.js";
import { type Reply, read } from "./messages.js";
import { type Limit, remainingIn } from "./quotas.js";

const FORWARDED_HEADERS = ["ratelimit-policy", "ratelimit", "retry-after"];

export interface Decision {
  admitted: boolean;
  /** The hits that were admitted. Fewer than requested only with `partial`. */
  granted: number;
  /** Empty if no policy matches, or if the client is exempt. */
  limits: Limit[];
  /** The fewest hits left under any limit that is not soft and has no unit; see `remainingIn`. */
  remaining?: number | undefined;
  /** The limit that denies the request for the longest time, as `namespace/policy/limit`. */
  deniedBy?: string | undefined;
  /** The time until a denied request would be admitted. Undefined if it never would be. */
  retryAfterSeconds?: number | undefined;
  /** The same in milliseconds, while `retryAfterSeconds` is rounded up like its header. */
  retryAfterMs?: number | undefined;
  /** How long the client stays blocked by limits with `blockFor`. Undefined if it is not blocked. */
  blockedSeconds?: number | undefined;
  /** True if no policy matches, so that nothing limits the request. Nodes before 0.6 do not say. */
  unmatched?: boolean | undefined;
  /** `ratelimit-policy`, `ratelimit` and `retry-after`, to pass on to your own clients. */
  headers: Record<string, string>;
  /** The units in `costs` that no matching limit has. They were not charged. */
  unusedCosts: string[];
  /** No node decided, so `admitted` follows the `onUnavailable` of the policies or of the client. */
  unavailable: boolean;
  /** Why the client's `onUnavailable` applied. */
  error?: UnavailableError;
  /** Only for a report: a limit took it. Nodes before 0.5 do not say, which counts as true. */
  recorded?: boolean;
  /** Why a report was not recorded: `"no_policy"`, `"exempt"`, `"no_limit"`, or a reason of newer nodes. */
  reason?: string;
  /** Only for a report: its id had already counted. That may have been in this call, if an answer was lost. */
  repeated?: boolean;
  /** Only for a report: the period of its `time` was final, so the open one was charged. False if `repeated`. */
  late?: boolean;
}

export class DeniedError extends QuorateError {
  override name = "DeniedError";
  constructor(readonly decision: Decision) {
    const { error, deniedBy, retryAfterSeconds: seconds } = decision;
    const advice = seconds === undefined ? "reserve less, or raise the limit" : `try again in ${seconds} s`;
    const reason = error?.message ?? `${deniedBy ?? "a limit"} has too little left; ${advice}`;
    super(`the reservation was denied: ${reason}`);
  }
}

type ReportBody = Pick<Decision, "recorded" | "reason" | "repeated" | "late">;
type LimitBody = Omit<Limit, "resetAt"> & { resetAt?: string };
interface DecisionBody extends Partial<Pick<Decision, "admitted" | "granted" | "unusedCosts" | "unavailable">> {
  limits: LimitBody[];
  retryAfterMs?: number;
  unmatched?: boolean;
  deniedBy?: { policy: string; name: string };
}

/** @internal */
export function readDecision(reply: Reply, hits: number, statuses = [200, 429]): Decision {
  const headers: Record<string, string> = {};
  for (const name of FORWARDED_HEADERS) {
    const value = reply.headers[name];
    if (typeof value === "string") headers[name] = value;
  }
  const body = reply.body as unknown as DecisionBody;
  const limits = read(reply, () => body.limits.map(toLimit), statuses);
  const decision: Decision = {
    admitted: body.admitted === true,
    granted: body.granted ?? (body.admitted ? Math.max(hits, 0) : 0),
    limits,
    remaining: remainingIn({ limits }),
    deniedBy: body.deniedBy && `${body.deniedBy.policy}/${body.deniedBy.name}`,
    retryAfterSeconds: headers["retry-after"] ? Number(headers["retry-after"]) : undefined,
    headers,
    unusedCosts: body.unusedCosts ?? [],
    unavailable: body.unavailable === true,
  };
  if (decision.retryAfterSeconds !== undefined)
    decision.retryAfterMs = body.retryAfterMs ?? decision.retryAfterSeconds * 1000;
  if (body.unmatched === true) decision.unmatched = true;
  for (const { blockedSeconds } of limits) {
    if (blockedSeconds) decision.blockedSeconds = Math.max(decision.blockedSeconds ?? 0, blockedSeconds);
  }
  return decision;
}

/** @internal */
export function readReport(reply: Reply, hits: number): Decision {
  // No node denies a report, so a 429 is from a proxy.
  const decision = readDecision(reply, hits, [200]);
  const { recorded = true, reason, repeated = false, late = false } = reply.body as unknown as ReportBody;
  return { ...decision, recorded, repeated, late, ...(reason && { reason }) };
}

/** @internal A decision that no limit has made. */
export function plainDecision(admitted: boolean, hits: number): Decision {
  const granted = admitted ? Math.max(hits, 0) : 0;
  return { admitted, granted, limits: [], headers: {}, unusedCosts: [], unavailable: false };
}

function toLimit({ resetAt, ...limit }: LimitBody): Limit {
  return resetAt ? { ...limit, resetAt: new Date(resetAt) } : limit;
}
