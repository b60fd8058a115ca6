import { InvalidArgumentError } from "./errors.js";

export function parseUrls(urls: readonly string[]): URL[] {
  if (urls.length === 0) throw new InvalidArgumentError("urls: is empty; give the URL of at least one node");
  return urls.map(parseUrl);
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
export function hostOf(url: URL): string {
  return url.hostname.replace(/^\[|\]$/g, "");
}
