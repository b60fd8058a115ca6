// Persistent connections to one node. It uses node:http, because `fetch` accepts no private CA.

import * as http from "node:http";
import * as https from "node:https";
import { createSecureContext } from "node:tls";
import { known } from "./encoding.js";
import { InvalidArgumentError } from "./errors.js";
import { asObject, type Cancel, type Done, type Message, type Outcome, type Reply } from "./messages.js";
import type { ClientOptions } from "./options.js";

/** More than the longest response of a node. */
const REPLY_BYTES_MAX = 16 << 20;
/** Bounds the requests that wait for a connection, each of which takes about `REQUEST_BYTES` and its body. */
const PENDING_BYTES_MAX = 128 << 20;
const REQUEST_BYTES = 4096;
/** An idle connection closes long before a node would close it, and does not keep the process alive. */
const IDLE_MS = 60_000;

export type PoolSettings = ReturnType<typeof poolSettings>;

export function poolSettings({ token, tls }: ClientOptions, connectMs: number) {
  if (token !== undefined && !/^\s*[!-~]+\s*$/.test(token)) {
    throw new InvalidArgumentError("token: is empty or not printable ASCII; use one from `ratelimiter token`");
  }
  const { ca, cert, key } = known(tls ?? {}, ["ca", "serverName", "cert", "key"], "tls");
  // Node.js ignores a CA that it cannot parse.
  if ([ca, cert, key].some((pem) => pem !== undefined && !String(pem).includes("-----BEGIN"))) {
    throw new InvalidArgumentError('tls: ca, cert or key is not PEM text; use readFileSync(path, "utf8")');
  }
  const headers = { "content-type": "application/json", ...(token && { authorization: `Bearer ${token.trim()}` }) };
  const secure = tls && { secureContext: createSecureContext(tls), servername: tls.serverName };
  return { headers, secure, connectMs };
}

export class Pool {
  readonly agent: http.Agent;
  #pendingBytes = 0;

  /** `address` is the host of `url`, or one of its IP addresses. */
  constructor(
    private readonly url: URL,
    private readonly address: string,
    private readonly settings: PoolSettings,
    maxSockets: number,
  ) {
    const Agent = url.protocol === "https:" ? https.Agent : http.Agent;
    this.agent = new Agent({ keepAlive: true, timeout: IDLE_MS, maxSockets, ...settings.secure });
  }

  send(message: Message, done: Done): Cancel {
    const request = this.#pendingBytes < PENDING_BYTES_MAX ? this.#open(message) : undefined;
    let sentAt: number | undefined;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isOver = false;
    const finish = (outcome?: Outcome) => {
      if (isOver) return;
      isOver = true;
      clearTimeout(timer);
      if (!outcome || "failure" in outcome) request?.destroy();
      if (outcome) done(outcome);
    };
    const fail = (failure: string) => finish({ failure, mayHaveArrived: sentAt !== undefined });
    const write = () => {
      if (isOver) return;
      clearTimeout(timer);
      sentAt = performance.now();
      request?.end(message.body());
    };
    // Unlike a timer, this cannot come after the caller's timeout.
    if (!request) queueMicrotask(() => fail("too many calls are waiting for it"));

    // A failure to connect over both IPv4 and IPv6 has only a code.
    request?.on("error", (error: NodeJS.ErrnoException) => fail(error.message || String(error.code)));
    request?.on("socket", (socket) => {
      if (!socket.connecting) return write();
      socket.once(this.url.protocol === "https:" ? "secureConnect" : "connect", write);
      timer = setTimeout(fail, this.settings.connectMs, "no connection was made in time").unref();
    });
    request?.on("response", (response) => receive(response, sentAt ?? 0, finish, fail));
    return () => {
      finish();
      return sentAt !== undefined;
    };
  }

  #open({ method, path, bytes }: Message): http.ClientRequest {
    const { protocol, host, port } = this.url;
    // The agent also takes the name that it expects in the certificate from the header `host`.
    const headers = { ...this.settings.headers, host };
    this.#pendingBytes += bytes + REQUEST_BYTES;
    return http
      .request({ protocol, host: this.address, port, path, agent: this.agent, method, headers })
      .once("close", () => {
        this.#pendingBytes -= bytes + REQUEST_BYTES;
      });
  }
}

function receive(response: http.IncomingMessage, sentAt: number, done: Done, fail: (failure: string) => void): void {
  const { statusCode: status = 0, headers } = response;
  const chunks: Buffer[] = [];
  let bytes = 0;
  response.on("error", (error) => fail(`the response broke off: ${error.message}`));
  response.on("data", (chunk: Buffer) => {
    bytes += chunk.length;
    if (bytes > REPLY_BYTES_MAX) fail(`the response is longer than ${REPLY_BYTES_MAX} bytes`);
    else chunks.push(chunk);
  });
  response.on("end", () => done({ status, headers, body: parse(chunks), role: headers["quorate-role"], sentAt }));
}

function parse(chunks: Buffer[]): Reply["body"] {
  try {
    return asObject(JSON.parse(Buffer.concat(chunks).toString()));
  } catch {
    return undefined;
  }
}
