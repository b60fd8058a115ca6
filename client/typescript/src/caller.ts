// Sends a message to one node after the other until one answers, for as long as that cannot charge twice.

import { DAY_MS, invalid, whole } from "./encoding.js";
import { AbortError, UnavailableError } from "./errors.js";
import { type Cancel, codeOf, type Done, type Message, type Outcome, type Reply, reasonOf } from "./messages.js";
import { type Node, Nodes } from "./nodes.js";
import type { CallOptions, ClientOptions } from "./options.js";
import { poolSettings } from "./pool.js";

/** The pause after all nodes have failed. It doubles with each round. */
const PAUSE_MIN_MS = 10;
const PAUSE_MAX_MS = 500;
/** A node has at least this long to connect or answer before the next one is asked. */
const PATIENCE_MIN_MS = 100;
/** Nodes remember an `id` for a minute, and would charge a later repetition again. */
const REPEAT_MAX_MS = 50_000;

/**
 * A repeatable message has its effect once, however often it arrives. A node may hold its answer for `waitMs`. Then
 * `message` is a function of the wait that is left, because a node that waited longer would count as unavailable.
 */
type Call = { message: Message | ((waitMs: number) => Message); isRepeatable: boolean; waitMs?: number };

export class Caller {
  readonly #options: { timeoutMs: number; combine: boolean; preferLeader: boolean };
  readonly #nodes: Nodes;
  /** Each function ends the current attempt or pause of a call with this signal. */
  readonly #interruptions = new Map<AbortSignal | undefined, Set<() => void>>();
  /** The one listener for all calls with a signal, because adding a listener takes longer the more there are. */
  readonly #onAbort = ({ target }: Event) => {
    for (const interrupt of this.#interruptions.get(target as AbortSignal) ?? []) interrupt();
  };
  #isClosed = false;

  constructor(urls: readonly string[], options: ClientOptions) {
    const { timeoutMs = 5000, combine = true, preferLeader = true } = options;
    this.#options = { timeoutMs: whole("timeoutMs", timeoutMs, 1, DAY_MS), combine, preferLeader };
    this.#nodes = new Nodes(urls, poolSettings(options, Math.max(timeoutMs / 3, PATIENCE_MIN_MS)));
  }

  /** Returns the first reply that is not a failure, or rejects with an `UnavailableError` or an `AbortError`. */
  async call(call: Call, { signal, timeoutMs }: CallOptions): Promise<Reply> {
    if (signal && !(signal instanceof AbortSignal)) throw invalid("signal", signal, "an AbortSignal");
    const waitEnd = performance.now() + (call.waitMs ?? 0);
    let deadline = waitEnd + whole("timeoutMs", timeoutMs ?? this.#options.timeoutMs, 1, DAY_MS);
    let tried: Node[] = [];
    let reason: string | undefined;
    let code: string | undefined;
    let mayHaveHappened = false;
    for (let pauseMs = PAUSE_MIN_MS; ; ) {
      if (this.#isClosed || signal?.aborted)
        throw new AbortError(signal?.reason ?? "the client is closed", mayHaveHappened);
      const now = performance.now();
      const leftMs = deadline - now;
      if (leftMs <= 0 || (mayHaveHappened && !call.isRepeatable))
        throw new UnavailableError(reason ?? "the timeout is too short", mayHaveHappened, code);
      const node = this.#nodes.next(tried);
      if (!node) {
        await this.#within(Math.min(pauseMs, leftMs), signal, () => () => false);
        pauseMs = Math.min(pauseMs * 2, PAUSE_MAX_MS);
        tried = [];
        continue;
      }
      const waitMs = Math.max(Math.ceil(waitEnd - now), 0);
      const message = typeof call.message === "function" ? call.message(waitMs) : call.message;
      // A message that can be repeated leaves half of its time for the next node.
      const patienceMs = call.isRepeatable ? waitMs + Math.max((leftMs - waitMs) / 2, PATIENCE_MIN_MS) : leftMs;
      const sender = this.#options.combine && message.path === "/v1/check" ? node.combiner : node.lanes[message.lane];
      const outcome = await this.#within(Math.min(patienceMs, leftMs), signal, (done) => sender.send(message, done));
      if ("status" in outcome && isAnswer(outcome)) {
        if (outcome.role === "leader" && this.#options.preferLeader) this.#nodes.leader = node;
        if (outcome.role === "follower" && this.#nodes.leader === node) this.#nodes.leader = undefined;
        return outcome;
      }
      // A late abort counts as a failure, or impatient callers would never leave a frozen node.
      if (!signal?.aborted || performance.now() - now >= waitMs + PATIENCE_MIN_MS) this.#nodes.avoid(node);
      tried.push(node);
      // An attempt that the deadline has ended before it was sent would hide why the earlier ones failed.
      const isCutShort = "failure" in outcome && !outcome.mayHaveArrived && performance.now() >= deadline;
      if (reason === undefined || !isCutShort)
        reason = `${node.name}: ${"failure" in outcome ? outcome.failure : `status ${outcome.status}: ${reasonOf(outcome)}`}`;
      if ("status" in outcome || outcome.mayHaveArrived) {
        const next = "status" in outcome ? codeOf(outcome) : undefined;
        code = mayHaveHappened ? commonCode(code, next) : next;
        mayHaveHappened = true;
      }
      if (mayHaveHappened) deadline = Math.min(deadline, now + waitMs + REPEAT_MAX_MS);
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const interruptions of this.#interruptions.values()) for (const interrupt of interruptions) interrupt();
    for (const pool of this.#nodes.all.flatMap((node) => Object.values(node.lanes))) pool.agent.destroy();
  }

  /** Starts something, and cancels it after `ms`, when `signal` is aborted, or when the client is closed. */
  #within(ms: number, signal: AbortSignal | undefined, start: (done: Done) => Cancel): Promise<Outcome> {
    return new Promise((resolve) => {
      const interruptions = this.#interruptions.get(signal) ?? new Set();
      const done: Done = (outcome) => {
        clearTimeout(timer);
        resolve(outcome);
        interruptions.delete(interrupt);
        if (interruptions.size > 0) return;
        this.#interruptions.delete(signal);
        signal?.removeEventListener("abort", this.#onAbort);
      };
      const cancel = start(done);
      const interrupt = () => done({ failure: `no response within ${Math.ceil(ms)} ms`, mayHaveArrived: cancel() });
      // A timer can fire up to 1 ms early, which would leave time for an attempt that cannot succeed.
      const timer = setTimeout(interrupt, Math.ceil(ms) + 1);
      signal?.addEventListener("abort", this.#onAbort);
      this.#interruptions.set(signal, interruptions.add(interrupt));
    });
  }
}

/** The codes which say that a request may have taken effect. */
const UNCERTAIN_CODES = new Set<string | undefined>(["deadline_exceeded", "outcome_unknown", "internal"]);

/** The code that holds for two attempts. Most codes promise that nothing was changed, but only for their own attempt. */
function commonCode(earlier: string | undefined, later: string | undefined): string | undefined {
  if (UNCERTAIN_CODES.has(later)) return later;
  return UNCERTAIN_CODES.has(earlier) || earlier === later ? earlier : undefined;
}

/** Whether every node would reply in this way. A 507 means that a share of the cluster's memory is full. */
const isAnswer = ({ status, body }: Reply) => (status < 300 ? body !== undefined : status < 500 || status === 507);
