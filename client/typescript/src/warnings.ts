const WARN_EVERY_MS = 60_000;
const warnedAt = new Map<string, number>();

/** Emits a process warning. A problem recurs with each request, so each constant `problem` appears once a minute. */
export function warn(problem: string, detail: unknown): void {
  if (performance.now() - (warnedAt.get(problem) ?? -Infinity) < WARN_EVERY_MS) return;
  warnedAt.set(problem, performance.now());
  process.emitWarning(`${problem}: ${String(detail)}`, "QuorateWarning");
}
