// The token and the TLS settings of a client. Either is fixed, or comes from a function that is called again.

import { X509Certificate } from "node:crypto";
import { createSecureContext, type SecureContext } from "node:tls";
import { known, optionalFunction } from "./encoding.js";
import { CredentialsError, InvalidArgumentError } from "./errors.js";
import type { ClientOptions, TlsOptions } from "./options.js";
import { Reloading } from "./reloading.js";
import type { Warnings } from "./warnings.js";

/** Options for an `https.Agent`. The object is replaced only if the settings change. */
export interface Tls {
  secureContext: SecureContext;
  servername: string | undefined;
}

export class Credentials {
  readonly #fixed: { authorization: string | undefined; tls: Tls | undefined };
  readonly #token: Reloading<string> | undefined;
  readonly #tls: Reloading<Tls> | undefined;

  constructor({ token, getToken, tls, getTls }: ClientOptions, warnings: Warnings) {
    if (token !== undefined && getToken) throw new InvalidArgumentError("token: is set with getToken; remove one");
    if (tls !== undefined && getTls) throw new InvalidArgumentError("tls: is set with getTls; remove one");
    // JavaScript programs pass null for "none".
    this.#fixed = { authorization: token == null ? undefined : bearer(token), tls: tls ? parseTls(tls) : undefined };
    const warn = (source: string) => (error: unknown) =>
      warnings.warn("the client keeps its previous credentials", `${source} failed: ${describe(error)}`, source);
    if (optionalFunction("getToken", getToken)) {
      this.#token = new Reloading(async () => bearer(await getToken()), warn("getToken"));
    }
    if (optionalFunction("getTls", getTls)) this.#tls = new Reloading(tlsReader(getTls), warn("getTls"));
  }

  /** The value of the header `Authorization`. */
  get authorization(): string | undefined {
    return this.#token?.value ?? this.#fixed.authorization;
  }

  get tls(): Tls | undefined {
    return this.#tls?.value ?? this.#fixed.tls;
  }

  /** False until each function has returned a valid value. Nothing may be sent before. */
  get areLoaded(): boolean {
    return !isMissing(this.#token) && !isMissing(this.#tls);
  }

  /** Says why the credentials are not loaded. */
  loadError(): CredentialsError {
    const [source, cause] = isMissing(this.#token) ? ["getToken", this.#token?.error] : ["getTls", this.#tls?.error];
    const fault = cause === undefined ? "did not return in time" : `failed: ${describe(cause)}`;
    return new CredentialsError(`nothing was sent, because ${source} ${fault}`, { cause });
  }

  poll(now: number): void {
    this.#token?.poll(now);
    this.#tls?.poll(now);
  }

  /** Calls the functions again. Never rejects. */
  async reload(): Promise<void> {
    await Promise.all([this.#token?.reload(), this.#tls?.reload()]);
  }
}

function isMissing(source: Reloading<unknown> | undefined): boolean {
  return source !== undefined && source.value === undefined;
}

/** The message of a foreign error may quote the secret, as that of `JSON.parse` does. */
function describe(error: unknown): string {
  if (error instanceof InvalidArgumentError) return error.message;
  const { code, name } = Object(error) as Partial<NodeJS.ErrnoException>;
  return String(code ?? name ?? "it threw a value that is not an Error");
}

function bearer(token: unknown): string {
  if (typeof token === "string" && /^\s*[!-~]+\s*$/.test(token)) return `Bearer ${token.trim()}`;
  throw new InvalidArgumentError("token: is empty or not printable ASCII; use one from `ratelimiter token`");
}

function parseTls(options: TlsOptions): Tls {
  const { ca, cert, key, serverName } = known(options, ["ca", "serverName", "cert", "key"], "tls");
  // Node.js ignores a CA that it cannot parse.
  if ([ca, cert, key].some((pem) => pem !== undefined && !String(pem).includes("-----BEGIN"))) {
    throw new InvalidArgumentError('tls: ca, cert or key is not PEM text; use readFileSync(path, "utf8")');
  }
  return { secureContext: createSecureContext(options), servername: serverName };
}

function tlsReader(getTls: NonNullable<ClientOptions["getTls"]>): () => Promise<Tls> {
  let last: { text: string; tls: Tls } | undefined;
  return async () => {
    const options = await getTls();
    // The usual error would show the value, which may be a private key.
    if (typeof options !== "object") throw new InvalidArgumentError("tls: is not an object; return { ca }");
    const text = JSON.stringify(options);
    if (text !== last?.text) {
      const tls = parseTls(options);
      // This throws for a file that is only half written.
      if (options.ca) new X509Certificate(options.ca);
      last = { text, tls };
    }
    return last.tls;
  };
}
