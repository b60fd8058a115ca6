// Which nodes the URLs lead to, and which of them to ask next.

import type { LookupAddress } from "node:dns";
import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { detached } from "./context.js";
import { Node } from "./node.js";
import type { PoolSettings } from "./pool.js";
import { hostOf } from "./urls.js";

const RESOLVE_EVERY_MS = 5000;
/** A node that fails may have moved. */
const RESOLVE_AFTER_FAILURE_MS = 1000;
const ADDRESSES_MAX = 256;

export class Nodes {
  /** Never empty. A name is one node until it is resolved, so only calls with a wait await that. */
  all: readonly Node[];
  readonly #settings: PoolSettings;
  readonly #prefersLeader: boolean;
  /** Is asked first by the calls that prefer it, until it fails, is overdue, or says that it is a follower. */
  #leader: Node | undefined;
  /** The URLs with a name that is not being resolved at the moment. */
  readonly #resolvable: Set<URL>;
  #firstResolution: Promise<unknown> | undefined;
  #resolvedAt = -Infinity;
  /** Clients that start together should not all begin with the first node. */
  #turn = Math.floor(Math.random() * ADDRESSES_MAX);

  constructor(urls: readonly URL[], settings: PoolSettings, prefersLeader: boolean) {
    this.#settings = settings;
    this.#prefersLeader = prefersLeader;
    this.#resolvable = new Set(urls.filter((url) => !isIP(hostOf(url))));
    this.all = urls.map((url) => new Node(url, hostOf(url), settings));
  }

  get leader(): Node | undefined {
    return this.#leader;
  }

  /** Lets a new client learn that a name stands for several nodes. */
  async firstResolved(now: number): Promise<void> {
    this.#resolveIfOlder(RESOLVE_EVERY_MS, now);
    await this.#firstResolution;
  }

  /** Returns the best node that is not in `tried`, if there is one, and checks the overdue nodes that it skips. */
  next(tried: readonly Node[], now: number, needsLeader = false): Node | undefined {
    this.#resolveIfOlder(RESOLVE_EVERY_MS, now);
    if (this.#leader?.isOverdue(now)) this.#leader = undefined;
    const leader = this.#prefersLeader || needsLeader ? this.#leader : undefined;
    const chosen = leader && !tried.includes(leader) ? leader : this.#choose(tried, now);
    if (!chosen) return undefined;
    for (const node of this.all) {
      if (node !== chosen && node.isOverdue(now)) node.checkHealth(now);
    }
    return chosen;
  }

  /** Records the header `Quorate-Role` of an answer. */
  answered(node: Node, role: unknown): void {
    // A late answer can come from an address that the name has lost.
    if (role === "leader" && this.all.includes(node)) this.#leader = node;
    if (role === "follower" && this.#leader === node) this.#leader = undefined;
  }

  failed(node: Node, now: number, headStartMs = 0): void {
    node.failedAt = now - headStartMs;
    if (this.#leader === node) this.#leader = undefined;
    this.resolveSoon(now);
  }

  /** Resolves the names, but at most once a second. */
  resolveSoon(now: number): void {
    this.#resolveIfOlder(RESOLVE_AFTER_FAILURE_MS, now);
  }

  close(): void {
    for (const node of this.all) node.close();
  }

  /** Healthy nodes take turns. Then comes the one whose failure is oldest, and then the one that fell silent last. */
  #choose(tried: readonly Node[], now: number): Node | undefined {
    const untried = this.all.filter((node) => !tried.includes(node));
    const healthy = untried.filter((node) => node.isHealthy(now));
    if (healthy.length > 0) return healthy[this.#turn++ % healthy.length];
    const responsive = untried.filter((node) => !node.isOverdue(now));
    if (responsive.length > 0) return responsive.sort((a, b) => a.failedAt - b.failedAt)[0];
    return untried.sort((a, b) => b.silentSince - a.silentSince)[0];
  }

  #resolveIfOlder(ageMs: number, now: number): void {
    if (now - this.#resolvedAt < ageMs) return;
    this.#resolvedAt = now;
    const lookups = [...this.#resolvable].map((url) => detached(() => this.#resolve(url)));
    this.#firstResolution ??= Promise.all(lookups);
  }

  /** Updates the nodes of a URL. If its name does not resolve they stay, because they may still work. */
  async #resolve(url: URL): Promise<void> {
    this.#resolvable.delete(url);
    const found = await lookup(hostOf(url), { all: true }).catch(() => []);
    this.#resolvable.add(url);
    if (found.length === 0) return;
    const before = this.all.filter((node) => node.url === url);
    // A name with one address in each family, such as localhost, is a single node.
    const isSingle = new Set(found.map(({ family }) => family)).size === found.length;
    const after = isSingle
      ? [this.#nodeAt(url, hostOf(url), found, before)]
      : found.slice(0, ADDRESSES_MAX).map((each) => this.#nodeAt(url, each.address, [each], before));
    this.all = [...this.all.filter((node) => node.url !== url), ...after];
    for (const gone of before.filter((node) => !after.includes(node))) {
      gone.retire();
      if (this.#leader === gone) this.#leader = undefined;
    }
  }

  /** Returns the known node with these addresses, or a new one. So no connection stays at a former address. */
  #nodeAt(url: URL, host: string, addresses: LookupAddress[], known: Node[]): Node {
    const matches = (node: Node) =>
      node.addresses ? identity(node.addresses) === identity(addresses) : host === hostOf(url);
    const node = known.find(matches) ?? new Node(url, host, this.#settings);
    node.addresses = addresses;
    return node;
  }
}

function identity(addresses: LookupAddress[]): string {
  return String(addresses.map(({ address }) => address).sort());
}
