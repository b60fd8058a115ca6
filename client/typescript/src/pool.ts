// Persistent connections to one node. It uses node:http, because `fetch` accepts no private CA.

import * as http from "node:http";
import * as https from "node:https";
import type { LookupFunction } from "node:net";
import { detached } from "./context.js";
import type { Credentials, Tls } from "./credentials.js";
import { Exchange, type ExchangeSettings } from "./exchange.js";
import type { Cancel, Done, Message, Sender } from "./messages.js";

/** Bounds the requests that wait for a connection, each of which takes about `REQUEST_BYTES` and its body. */
const PENDING_BYTES_MAX = 128 << 20;
const REQUEST_BYTES = 4096;
/** An idle connection closes long before a node would close it, and does not keep the process alive. */
const IDLE_MS = 60_000;

export interface PoolSettings extends ExchangeSettings {
  credentials: Credentials;
}

export interface Endpoint {
  url: URL;
  /** The host of `url`, or one of its IP addresses. */
  host: string;
  lookup: LookupFunction;
}

export class Pool implements Sender {
  readonly #endpoint: Endpoint;
  readonly #settings: PoolSettings;
  readonly #connectionsMax: number;
  /** Created for the first request, and replaced when the TLS settings change. */
  #agent: http.Agent | undefined;
  #agentTls: Tls | undefined;
  /** The requests that have a connection or wait for one, the oldest first. */
  readonly #exchanges = new Set<Exchange>();
  #pendingBytes = 0;

  constructor(endpoint: Endpoint, settings: PoolSettings, connectionsMax: number) {
    this.#endpoint = endpoint;
    this.#settings = settings;
    this.#connectionsMax = connectionsMax;
  }

  /** If a new request would have to queue: when the oldest one was sent. */
  get blockedSince(): number | undefined {
    if (this.#exchanges.size < this.#connectionsMax) return undefined;
    const [oldest] = this.#exchanges;
    return oldest?.sentAt;
  }

  get isConnecting(): boolean {
    return this.#exchanges.values().some(({ sentAt }) => sentAt === undefined);
  }

  send(message: Message, done: Done): Cancel {
    if (this.#pendingBytes >= PENDING_BYTES_MAX) return refuse(done);
    const request = message.isDetached ? detached(() => this.#open(message)) : this.#open(message);
    const exchange = new Exchange(request, message, this.#settings, done);
    const bytes = message.bytes + REQUEST_BYTES;
    this.#exchanges.add(exchange);
    this.#pendingBytes += bytes;
    request.once("close", () => {
      this.#exchanges.delete(exchange);
      this.#pendingBytes -= bytes;
    });
    return () => exchange.cancel();
  }

  /** Closes each connection as soon as it is idle. A later request gets a new one. */
  retire(): void {
    if (!this.#agent) return;
    this.#agent.maxFreeSockets = 0;
    for (const socket of Object.values(this.#agent.freeSockets).flat()) socket?.destroy();
    this.#agent = undefined;
  }

  close(): void {
    this.#agent?.destroy();
  }

  #open(message: Message): http.ClientRequest {
    const { url, host } = this.#endpoint;
    const { authorization } = this.#settings.credentials;
    // The agent also takes the name that it expects in the certificate from the header `host`.
    const headers: Record<string, string> = { "content-type": "application/json", host: url.host, ...message.headers };
    if (authorization) headers.authorization = authorization;
    const { method, path } = message;
    const agent = this.#currentAgent();
    const request = http.request({ protocol: url.protocol, host, port: url.port, method, path, headers, agent });
    if (message.isDetached) {
      // If this package was loaded during a request, as Next.js does, a tracer has added that request's context.
      for (const name of request.getHeaderNames()) if (!(name in headers)) request.removeHeader(name);
    }
    return request;
  }

  #currentAgent(): http.Agent {
    const { tls } = this.#settings.credentials;
    if (tls !== this.#agentTls) this.retire();
    if (!this.#agent) {
      const { url, lookup } = this.#endpoint;
      const Agent = url.protocol === "https:" ? https.Agent : http.Agent;
      const options = { keepAlive: true, timeout: IDLE_MS, maxSockets: this.#connectionsMax, lookup, ...tls };
      this.#agent = new Agent(options);
      this.#agentTls = tls;
    }
    return this.#agent;
  }
}

function refuse(done: Done): Cancel {
  let isCancelled = false;
  // Unlike a timer, this cannot come after the caller's timeout.
  queueMicrotask(() => {
    if (!isCancelled) done({ kind: "crowded", reason: "too many calls are waiting for it", mayHaveArrived: false });
  });
  return () => {
    isCancelled = true;
    return false;
  };
}
