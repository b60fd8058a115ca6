import { isIPv4, isIPv6 } from "node:net";
import { known, text, whole } from "./encoding.js";

export interface AddressOptions {
  /** How many bits of an IPv6 address count. Default: 64, because one subscriber usually has a whole /64. */
  ipv6Prefix?: number | undefined;
}

/**
 * The value under which an IP address is counted: an IPv4 address itself, and the network of an IPv6 address, such as
 * `2001:db8:1:2::`. A port or zone is removed. Text that is not an address is returned unchanged.
 */
export function addressKey(address: string, options: AddressOptions = {}): string {
  const prefix = ipv6PrefixOf(known(options, ["ipv6Prefix"]));
  return networkOf(text("address", address), prefix) ?? address;
}

/** @internal */
export function ipv6PrefixOf({ ipv6Prefix = 64 }: AddressOptions): number {
  return whole("ipv6Prefix", ipv6Prefix, 1, 128);
}

/** @internal Undefined unless `text` is an address. */
export function networkOf(text: string, ipv6Prefix: number): string | undefined {
  if (isIPv4(text)) return text;
  // Some proxies write 192.0.2.1:4711 or [2001:db8::1]:4711.
  const [, bracketed, beforePort] = /^(?:\[(.*)\](?::\d+)?|([\d.]+):\d+)$/.exec(text) ?? [];
  const address = (bracketed ?? beforePort ?? text).replace(/%[^%]+$/, "");
  if (isIPv4(address)) return address;
  if (!isIPv6(address) || !URL.canParse(`http://[${address}]`)) return undefined;
  const groups = groupsOf(address);
  if (String(groups.slice(0, 6)) === "0,0,0,0,0,65535") {
    const bytes = groups.slice(6).flatMap((group) => [group >> 8, group & 0xff]);
    return bytes.join(".");
  }
  const network = groups.map((group, index) => {
    const keptBits = Math.min(Math.max(ipv6Prefix - 16 * index, 0), 16);
    return group & (0xffff << (16 - keptBits));
  });
  return canonical(network.map((group) => group.toString(16)).join(":"));
}

/** URLs have the form of RFC 5952, without a dotted end. */
function canonical(ipv6: string): string {
  return new URL(`http://[${ipv6}]`).hostname.slice(1, -1);
}

/** The eight groups of 16 bits. */
function groupsOf(ipv6: string): number[] {
  const parse = (part: string) => (part ? part.split(":").map((group) => Number.parseInt(group, 16)) : []);
  const [head = [], tail = []] = canonical(ipv6).split("::").map(parse);
  return [...head, ...new Array<number>(8 - head.length - tail.length).fill(0), ...tail];
}
