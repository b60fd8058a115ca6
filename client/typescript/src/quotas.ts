// The limits of a decision as a request experiences them: one that overflows and its balance are one quota.

/** The state of one limit after a request, in hits or in its `unit`. A `soft` limit denies nothing. */
export interface Limit {
  policy: string;
  name: string;
  limit: number;
  remaining: number;
  resetSeconds: number;
  resetAt?: Date;
  /** What is used or reserved of a calendar limit or a balance. It can exceed `limit`. */
  used?: number;
  unit?: string;
  soft?: boolean;
  /** Negative `hits` or the request's own `limit` had no effect, because this is an account. */
  skipped?: boolean;
  /** The name of the balance in its policy that pays when nothing is left. A request can take what both have left. */
  overflowTo?: string;
  /** How long its `blockFor` still blocks the client, rounded up. */
  blockedSeconds?: number;
}

/**
 * The least that is left of the limits with this unit, or of those without a unit. It ignores soft limits, and counts
 * one that overflows and its balance as their sum. Undefined if no such limit applies.
 */
export function remainingIn({ limits }: { limits: Limit[] }, unit?: string): number | undefined {
  const left = quotas(limits)
    .filter((quota) => !quota.soft && quota.unit === unit)
    .map(({ remaining }) => remaining);
  return left.length > 0 ? left.reduce((a, b) => Math.min(a, b)) : undefined;
}

function quotas(limits: Limit[]): Limit[] {
  // Each descriptor has its own states, so the nth state of a limit belongs to the nth of its balance.
  const balances = new Map<string, Limit[]>();
  for (const { policy, overflowTo } of limits) if (overflowTo) balances.set(`${policy}/${overflowTo}`, []);
  if (balances.size === 0) return limits;
  for (const limit of limits) balances.get(`${limit.policy}/${limit.name}`)?.push(limit);
  const others = limits.filter(({ policy, name }) => !balances.has(`${policy}/${name}`));
  return others.map((limit) => {
    const balance = limit.overflowTo && balances.get(`${limit.policy}/${limit.overflowTo}`)?.shift();
    return balance ? { ...limit, remaining: limit.remaining + balance.remaining, soft: balance.soft === true } : limit;
  });
}
