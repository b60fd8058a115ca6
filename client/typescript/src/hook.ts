import type { Decision } from "./decision.js";

export type Operation = "check" | "reserve" | "report";

/** How a check, reservation or report has ended. It has either a `decision` or an `error`. */
export interface CallResult {
  operation: Operation;
  domain: string;
  durationMs: number;
  /** Also for a denied reservation. If `decision.unavailable` is set, it is not from the limits. */
  decision?: Decision | undefined;
  error?: unknown;
  /** Whose `onUnavailable` has admitted the request without a decision. */
  failedOpen?: "client" | "policy" | undefined;
}
