import { setImmediate } from "node:timers/promises";

const STEP_MS = 50;

/** Lets the sockets of this process exchange what they have, which takes turns of the event loop but no time. */
export async function settleSockets() {
  for (let turn = 0; turn < 8; turn++) await setImmediate();
}

/**
 * Replaces `setTimeout` and `performance.now` with a clock that moves only when the test says so. The mock timers of
 * Node.js cancel a wrong timer if a socket of an earlier test clears its own.
 */
export function virtualClock(t) {
  let now = Math.ceil(performance.now());
  const timers = new Set();
  const real = { setTimeout, clearTimeout };
  performance.now = () => now;
  globalThis.setTimeout = (callback, ms) => {
    const timer = { callback, dueAt: now + ms, unref: () => timer };
    timers.add(timer);
    return timer;
  };
  globalThis.clearTimeout = (timer) => timers.delete(timer) || real.clearTimeout(timer);
  t.after(() => {
    delete performance.now;
    Object.assign(globalThis, real);
  });
  const fireDueTimers = () => {
    for (const timer of timers) if (timer.dueAt <= now && timers.delete(timer)) timer.callback();
  };
  const clock = {
    /** Time passes, and timers fire before any socket is read, as after long synchronous work. */
    block(ms) {
      now += ms;
      fireDueTimers();
    },
    /** Time passes, and no timer fires, as in a process that is paused. */
    skip(ms) {
      now += ms;
    },
    async advance(ms, stepMs = STEP_MS) {
      await settleSockets();
      for (let passed = 0; passed < ms; passed += stepMs) {
        now += stepMs;
        fireDueTimers();
        await settleSockets();
      }
    },
    /** Advances until `promise` is settled, and returns its value or error with the time that it took. */
    async measure(promise) {
      const start = now;
      let result;
      promise.then(
        (value) => (result = { value }),
        (error) => (result = { error }),
      );
      await settleSockets();
      while (!result) await clock.advance(STEP_MS);
      return { ...result, ms: now - start };
    },
  };
  return clock;
}
