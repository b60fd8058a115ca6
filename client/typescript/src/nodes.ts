// Which nodes the URLs lead to, and which of them to ask next.

import { lookup } from "node:dns/promises";
import { Combiner } from "./combiner.js";
import { InvalidArgumentError } from "./errors.js";
import { Pool, type PoolSettings } from "./pool.js";

const RESOLVE_EVERY_MS = 5000;
const ADDRESSES_MAX = 256;
/** How long the other nodes are asked first after a node has failed. */
const AVOID_MS = 5000;

export type Node = ReturnType<typeof createNode>;

function createNode(url: URL, address: string, settings: PoolSettings) {
  const pool = (connections: number) => new Pool(url, address, settings, connections);
  const lanes = { ordinary: pool(64), upkeep: pool(64), waiting: pool(1024) };
  const name = address === hostOf(url) ? url.origin : `${url.origin} (${address})`;
  return { url, address, name, lanes, combiner: new Combiner(lanes.ordinary), avoidedUntil: 0 };
}

export class Nodes {
  /** Never empty. A name is one node until it is resolved, so no call waits for that. */
  all: Node[];
  /** Is asked first, until it fails or says that it is a follower. */
  leader: Node | undefined;
  readonly #settings: PoolSettings;
  /** The URLs that are not being resolved at the moment. */
  readonly #resolvable: Set<URL>;
  #resolveAt = 0;
  /** Clients that start together should not all begin with the first node. */
  #turn = Math.floor(Math.random() * ADDRESSES_MAX);

  constructor(urls: readonly string[], settings: PoolSettings) {
    if (urls.length === 0) throw new InvalidArgumentError("urls: is empty; give the URL of at least one node");
    this.#settings = settings;
    this.#resolvable = new Set(urls.map(parseUrl));
    this.all = [...this.#resolvable].map((url) => createNode(url, hostOf(url), settings));
  }

  /** The leader, or else the next node in turn, with avoided nodes last. Undefined if all were tried. */
  next(tried: readonly Node[]): Node | undefined {
    const now = performance.now();
    if (now >= this.#resolveAt) {
      this.#resolveAt = now + RESOLVE_EVERY_MS;
      for (const url of this.#resolvable) void this.#resolve(url);
    }
    const untried = this.all.filter((node) => !tried.includes(node));
    if (this.leader && untried.includes(this.leader)) return this.leader;
    const healthy = untried.filter((node) => node.avoidedUntil <= now);
    const candidates = healthy.length > 0 ? healthy : untried;
    return candidates[this.#turn++ % candidates.length];
  }

  avoid(node: Node): void {
    node.avoidedUntil = performance.now() + AVOID_MS;
    if (this.leader === node) this.leader = undefined;
  }

  /** Updates the nodes of a URL. If its name does not resolve they stay, because they may still work. */
  async #resolve(url: URL): Promise<void> {
    this.#resolvable.delete(url);
    const found = await lookup(hostOf(url), { all: true }).catch(() => []);
    this.#resolvable.add(url);
    if (found.length === 0) return;
    // A name with one address in each family, such as localhost, is a single node.
    const isSingle = new Set(found.map(({ family }) => family)).size === found.length;
    const addresses = isSingle ? [hostOf(url)] : found.slice(0, ADDRESSES_MAX).map(({ address }) => address);
    const known = new Map(this.all.filter((node) => node.url === url).map((node) => [node.address, node]));
    const current = addresses.map((address) => known.get(address) ?? createNode(url, address, this.#settings));
    this.all = [...this.all.filter((node) => node.url !== url), ...current];
  }
}

function parseUrl(text: string, index: number): URL {
  // The message omits the URL, which may contain a password.
  const wrong = (fault: string) => new InvalidArgumentError(`urls[${index}]: ${fault}; use only http[s]://HOST:PORT`);
  if (!/^\s*https?:\/\//i.test(text)) throw wrong("does not begin with http:// or https://");
  if (!URL.canParse(text)) throw wrong("has no valid host and port");
  const url = new URL(text);
  if (url.href === `${url.origin}/`) return url;
  throw wrong(url.username || url.password ? "has a user or password" : "has a path, query or fragment");
}

/** The host without the brackets of an IPv6 address. */
const hostOf = (url: URL) => url.hostname.replace(/^\[|\]$/g, "");
