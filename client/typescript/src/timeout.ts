// A timeout for the network that does not blame the nodes for a busy event loop.

/** A timer that is this late shows that the event loop was blocked, or the process paused. */
export const LATE_MS = 50;
/** What the network gets after that, because the request may not even have been written. */
const EXTENSION_MS = 100;

/**
 * Calls `expire` after `ms`, and returns a function that cancels this. Node.js runs timers before it reads sockets, so
 * a plain timer would ignore a denial that has long arrived, and `"allow"` would admit the request.
 */
export function networkTimeout(expire: () => void, ms: number, { keepsProcessAlive = true } = {}): () => void {
  const dueAt = performance.now() + ms;
  let immediate: NodeJS.Immediate | undefined;
  const start = (then: () => void, delayMs: number) => {
    const started = setTimeout(then, delayMs);
    return keepsProcessAlive ? started : started.unref();
  };
  const expireAfterReading = () => {
    immediate = setImmediate(expire);
  };
  let timer = start(() => {
    if (performance.now() - dueAt < LATE_MS) expireAfterReading();
    else timer = start(expireAfterReading, EXTENSION_MS);
  }, ms);
  return () => {
    clearTimeout(timer);
    clearImmediate(immediate);
  };
}
