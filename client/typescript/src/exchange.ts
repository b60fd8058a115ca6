// One HTTP request and its response.

import type { ClientRequest, IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { asObject, CHECK_PATH, type Done, type Failure, type Message, type Outcome, type Reply } from "./messages.js";
import { networkTimeout } from "./timeout.js";

/** More than the longest response of a node. */
const REPLY_BYTES_MAX = 16 << 20;
const REJECTION_CODES = new Set<string | undefined>(["ECONNREFUSED", "ECONNRESET", "EPIPE"]);
/** Behind a load balancer, only a new connection can reach another node. The jitter spreads the reconnections. */
const CONNECTION_AGE_MIN_MS = 50_000;
const CONNECTION_AGE_JITTER_MS = 20_000;

const retiresAt = new WeakMap<Socket, number>();

export interface ExchangeSettings {
  connectMs: number;
  onHandshakeError(): void;
}

export class Exchange {
  /** Undefined until a connection is ready. Before that, the request cannot have arrived. */
  sentAt: number | undefined;
  readonly #request: ClientRequest;
  readonly #message: Message;
  readonly #settings: ExchangeSettings;
  readonly #done: Done;
  #cancelConnectTimeout: (() => void) | undefined;
  #isInHandshake = false;
  #isOver = false;

  constructor(request: ClientRequest, message: Message, settings: ExchangeSettings, done: Done) {
    this.#request = request;
    this.#message = message;
    this.#settings = settings;
    this.#done = done;
    request.on("socket", (socket) => this.#onSocket(socket));
    request.on("response", (response) => this.#receive(response));
    request.on("error", (error) => this.#onError(error));
  }

  /** Gives up, and returns whether the request may have arrived. */
  cancel(): boolean {
    if (!this.#isOver) {
      this.#isOver = true;
      this.#cancelConnectTimeout?.();
      this.#request.destroy();
    }
    return this.sentAt !== undefined;
  }

  #onSocket(socket: Socket): void {
    if (this.#message.lane === "background") socket.unref();
    if (socket.connecting) this.#awaitConnection(socket);
    // The agent may hand out an idle connection that the node has just closed. Another one can safely be tried.
    else if (socket.readableEnded) this.#fail("rejected", "the node has closed the connection");
    else this.#write(socket);
  }

  #awaitConnection(socket: Socket): void {
    const giveUp = () => this.#fail("other", "no connection was made in time");
    this.#cancelConnectTimeout = networkTimeout(giveUp, this.#settings.connectMs, { keepsProcessAlive: false });
    if (socket instanceof TLSSocket) {
      socket.once("connect", () => {
        this.#isInHandshake = true;
      });
      socket.once("secureConnect", () => this.#write(socket));
    } else {
      socket.once("connect", () => this.#write(socket));
    }
  }

  #write(socket: Socket): void {
    if (this.#message.isTooLate?.()) this.#fail("late", "it was delayed for so long that it could be charged twice");
    if (this.#isOver) return;
    this.#cancelConnectTimeout?.();
    const now = performance.now();
    this.#isInHandshake = false;
    this.sentAt = now;
    // An old connection closes after this response, so that its end fails no request.
    if (isOld(socket, now)) this.#request.shouldKeepAlive = false;
    const { answerBy, nonce, isRetry } = this.#message;
    if (nonce !== undefined) this.#request.setHeader("quorate-nonce", isRetry ? `${nonce};retry` : String(nonce));
    if (answerBy !== undefined) {
      this.#request.setHeader("quorate-timeout", `${Math.max(Math.ceil(answerBy - now), 1)}ms`);
    } else if (this.#message.path === CHECK_PATH) {
      // Without the header, a node does not fail open early for a check with an id.
      this.#request.setHeader("quorate-timeout", "3000ms");
    }
    this.#request.end(this.#message.body());
  }

  #receive(response: IncomingMessage): void {
    const { statusCode: status = 0, headers } = response;
    const chunks: Buffer[] = [];
    let bytes = 0;
    response.on("error", (error) => this.#fail("rejected", `the response broke off: ${error.message}`));
    response.on("data", (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes > REPLY_BYTES_MAX) this.#fail("other", `the response is longer than ${REPLY_BYTES_MAX} bytes`);
      else chunks.push(chunk);
    });
    response.on("end", () => {
      const { "quorate-role": role, "quorate-nonce": nonce } = headers;
      this.#finish({ status, headers, body: parse(chunks), role, nonce, sentAt: this.sentAt ?? 0 });
    });
  }

  #onError({ code, message }: NodeJS.ErrnoException): void {
    if (this.#isOver) return;
    if (this.#isInHandshake) this.#settings.onHandshakeError();
    // A failure to connect over both IPv4 and IPv6 has only a code.
    this.#fail(this.#isInHandshake || REJECTION_CODES.has(code) ? "rejected" : "other", message || String(code));
  }

  #fail(kind: Failure["kind"], reason: string): void {
    if (this.#isOver) return;
    const mayHaveArrived = this.cancel();
    this.#done({ kind, reason, mayHaveArrived });
  }

  #finish(outcome: Outcome): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#done(outcome);
  }
}

/** The age counts from the first request. */
function isOld(socket: Socket, now: number): boolean {
  const end = retiresAt.get(socket);
  if (end === undefined) retiresAt.set(socket, now + CONNECTION_AGE_MIN_MS + Math.random() * CONNECTION_AGE_JITTER_MS);
  return end !== undefined && now >= end;
}

function parse(chunks: Buffer[]): Reply["body"] {
  try {
    return asObject(JSON.parse(Buffer.concat(chunks).toString()));
  } catch {
    return undefined;
  }
}
