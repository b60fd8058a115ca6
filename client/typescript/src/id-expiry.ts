// Until when a check or report may be sent without being charged twice by a cluster that ignores nonces.

/** Nodes remember an `id` for a minute. */
export const ID_KEPT_MS = 55_000;

/** Returns a function that says whether nodes may have forgotten an id that they get now. */
export function idExpiry(now: number): () => boolean {
  // The clock of `performance.now()` stops while the machine is suspended, and the date can be set back.
  const date = Date.now();
  return () => Math.max(performance.now() - now, Date.now() - date) > ID_KEPT_MS;
}
