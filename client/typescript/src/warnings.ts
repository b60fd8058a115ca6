import type { Logger } from "./options.js";

const WARN_EVERY_MS = 60_000;
/** Bounds the memory and the log if domains or units come from requests. */
const SUBJECTS_MAX = 100;

const PROCESS_WARNINGS: Logger = { warn: (message) => process.emitWarning(message, "QuorateWarning") };

/** The log of one client. No message may contain a token, a password or the value of a key. */
export class Warnings {
  readonly #logger: Logger;
  /** When each problem was last logged, by subject. */
  readonly #loggedAt = new Map<string, Map<string, number>>();
  /** The details with which `warnOnce` has logged each problem. */
  readonly #loggedOnce = new Map<string, Set<string>>();

  constructor(logger: Logger = PROCESS_WARNINGS) {
    this.#logger = logger;
  }

  /**
   * A problem recurs with each request, so it is logged once a minute for each `subject`, such as a domain or a unit.
   * `problem` must be a constant.
   */
  warn(problem: string, detail: unknown, subject = ""): void {
    if (this.#isDue(problem, subject)) this.log("warn", `${problem}: ${String(detail)}`);
  }

  /** Logs once for each `detail`. Those beyond `SUBJECTS_MAX` share one warning a minute. */
  warnOnce(problem: string, detail: string): void {
    const details = this.#loggedOnce.getOrInsertComputed(problem, () => new Set());
    if (details.has(detail)) return;
    if (details.size >= SUBJECTS_MAX) {
      this.warn(problem, detail);
    } else {
      details.add(detail);
      this.log("warn", `${problem}: ${detail}`);
    }
  }

  /** Logs without throttling, for what cannot happen often. */
  log(level: keyof Logger, message: string): void {
    try {
      const logger = this.#logger;
      const result: unknown = level === "info" && logger.info ? logger.info(message) : logger.warn(message);
      if (result instanceof Promise) result.catch(() => {});
    } catch {
      // A broken logger must not change a decision, and nothing is left to report it to.
    }
  }

  #isDue(problem: string, subject: string): boolean {
    const now = performance.now();
    const subjects = this.#loggedAt.getOrInsertComputed(problem, () => new Map());
    // The oldest entries come first.
    for (const [each, loggedAt] of subjects) {
      if (now - loggedAt < WARN_EVERY_MS) break;
      subjects.delete(each);
    }
    if (subjects.has(subject) || subjects.size >= SUBJECTS_MAX) return false;
    subjects.set(subject, now);
    return true;
  }
}

/** For code that has no client at hand. */
export const defaultWarnings = new Warnings();

/** Lets middleware use the log of its client, without making that log a part of the client's API. */
export const warningsByClient = new WeakMap<object, Warnings>();
