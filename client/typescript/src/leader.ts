// Finds the leader for calls that wait for quota, because only those at the same node are served in order.

import { CHECK_PATH, isReply, type Outcome, post } from "./messages.js";
import type { Node } from "./node.js";
import type { Nodes } from "./nodes.js";

/** How long the result of a search holds, unless that node fails or says that it follows. */
const SEARCH_EVERY_MS = 5000;

export class LeaderSearch {
  readonly #nodes: Nodes;
  #running: Promise<void> | undefined;
  #endedAt = -Infinity;
  #found: Node | undefined;

  constructor(nodes: Nodes) {
    this.#nodes = nodes;
  }

  /** Returns the search that concurrent calls share, or undefined if none is due. It never rejects. */
  runIfDue(domain: string, now: number): Promise<void> | undefined {
    const hasLostLeader = this.#found !== undefined && this.#nodes.leader === undefined;
    if (now - this.#endedAt < SEARCH_EVERY_MS && !hasLostLeader) return undefined;
    this.#running ??= this.#search(domain, now);
    return this.#running;
  }

  async #search(domain: string, now: number): Promise<void> {
    await this.#nodes.firstResolved(now);
    const healthy = this.#nodes.all.filter((node) => node.isHealthy(now));
    // It ends with the leader's answer, so a silent follower delays nothing.
    if (healthy.length > 1) await Promise.any(healthy.map((node) => this.#expectLeader(node, domain))).catch(() => {});
    this.#found = this.#nodes.leader;
    this.#endedAt = performance.now();
    this.#running = undefined;
  }

  async #expectLeader(node: Node, domain: string): Promise<void> {
    const body = { domain, descriptors: [[{ key: "quorate-probe", value: "1" }]], hits: 0 };
    const message = { ...post(CHECK_PATH, body), headers: { "quorate-probe": "true" } };
    const outcome = await new Promise<Outcome>((done) => node.sendInBackground(message, done));
    if (isReply(outcome) && outcome.status < 500) this.#nodes.answered(node, outcome.role);
    else this.#nodes.failed(node, performance.now());
    if (this.#nodes.leader !== node) throw new Error("it is not the leader");
  }
}
