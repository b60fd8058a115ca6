import { setTimeout as sleep } from "node:timers/promises";
import { detached } from "./context.js";

const READ_EVERY_MS = 1000;
/** A wrong token makes every call ask for another one, which must not flood the source. */
const READ_GAP_MIN_MS = 100;
/** A read that hangs must not prevent all later ones. */
const READ_TIMEOUT_MS = 10_000;

/** The last good result of a function that is called again while the result is in use. */
export class Reloading<T> {
  /** Undefined until a read has succeeded. */
  value: T | undefined;
  /** Why the last read failed. */
  error: unknown;
  readonly #read: () => Promise<T>;
  readonly #onError: (error: unknown) => void;
  #readAt = -Infinity;
  #pending: Promise<void> | undefined;

  constructor(read: () => Promise<T>, onError: (error: unknown) => void) {
    this.#read = read;
    this.#onError = onError;
  }

  /** Reads in the background if the value is old. */
  poll(now: number): void {
    if (now - this.#readAt >= READ_EVERY_MS) void this.reload();
  }

  /** Starts a read, or joins the one that is running. Never rejects. */
  reload(): Promise<void> {
    const now = performance.now();
    if (!this.#pending || now - this.#readAt >= READ_TIMEOUT_MS) {
      const readAt = Math.max(now, this.#readAt + READ_GAP_MIN_MS);
      this.#readAt = readAt;
      this.#pending = detached(() => this.#load(readAt, readAt - now));
    }
    return this.#pending;
  }

  async #load(readAt: number, delayMs: number): Promise<void> {
    if (delayMs > 0) await sleep(delayMs, undefined, { ref: false });
    const [result] = await Promise.allSettled([this.#read()]);
    const isSuperseded = readAt !== this.#readAt;
    if (isSuperseded) return;
    this.#pending = undefined;
    if (result.status === "fulfilled") {
      this.value = result.value;
    } else {
      this.error = result.reason;
      if (this.value !== undefined) this.#onError(result.reason);
    }
  }
}
