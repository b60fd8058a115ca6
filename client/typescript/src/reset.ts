// Resets the counters that one policy has for a client.

import type { Caller } from "./caller.js";
import { CALL_OPTIONS, descriptorEntries, known, text } from "./encoding.js";
import { post, read } from "./messages.js";
import type { CallOptions, Descriptors } from "./options.js";

export interface ResetOptions extends CallOptions {
  /** `namespace/name`, or a name in the namespace `default`. */
  policy: string;
  /** The domain of the policy. Default: `"default"`. */
  domain?: string | undefined;
}

/** Limits are named `namespace/policy/limit`. */
export interface Reset {
  /** The limits whose hits and blocks were deleted. */
  reset: string[];
  /** The limits that a reset leaves unchanged: accounts and slots. */
  skipped: string[];
}

type LimitNames = { policy: string; name: string }[];

/** @internal */
export function resetBody(descriptors: Descriptors, options: ResetOptions) {
  const { policy, domain = "default" } = known(options, ["policy", "domain", ...CALL_OPTIONS]);
  return {
    domain: text("domain", domain),
    descriptors: (Array.isArray(descriptors) ? descriptors : [descriptors]).map(descriptorEntries),
    policy: text("policy", policy).includes("/") ? policy : `default/${policy}`,
  };
}

/** @internal */
export async function resetPolicy(caller: Caller, descriptors: Descriptors, options: ResetOptions): Promise<Reset> {
  const message = post("/v1/reset", resetBody(descriptors, options));
  const reply = await caller.call({ purpose: "other", message, isRepeatable: true }, options);
  const names = (limits: LimitNames) => limits.map(({ policy, name }) => `${policy}/${name}`);
  return read(reply, (body: { reset: LimitNames; skipped?: LimitNames }) => ({
    reset: names(body.reset),
    skipped: names(body.skipped ?? []),
  }));
}
