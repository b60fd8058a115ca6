// Tracers find the current trace through AsyncLocalStorage, so work inherits the context of whoever starts it.

import { AsyncResource } from "node:async_hooks";

/** Node.js cannot create an empty context. The closest is the one in which the program loads its modules. */
const startup = new AsyncResource("quorate-client");

/** Runs work that belongs to no single caller, and all that it starts, outside the current caller's context. */
export function detached<T>(work: () => T): T {
  return startup.runInAsyncScope(work);
}

/** A timer that has no caller's context, and does not keep the process alive. */
export function backgroundTimer(work: () => void, ms: number): NodeJS.Timeout {
  return detached(() => setTimeout(work, ms).unref());
}
