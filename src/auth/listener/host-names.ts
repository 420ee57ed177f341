/**
 * Protection against DNS rebinding and cross-origin requests. The `Host` header must be one of this
 * host's names or addresses, and a request from a browser must come from a page that this host
 * served.
 * @module
 */

import type { IncomingHttpHeaders } from 'node:http';
import { hostname } from 'node:os';
import { BoundedMap } from '../../base/bounded-map.ts';
import { BzzzError } from '../../base/errors.ts';
import { rankAddresses } from '../../system/address-ranking.ts';
import { localAddresses } from '../../system/local-addresses.ts';

/** How long the list of names is cached. Interface addresses can change at any time. */
const CACHE_MS = 2_000;

/** The names that a host commonly has on a local network. */
const localNames = (): readonly string[] => {
  const full = hostname().toLowerCase();
  const [short = full] = full.split('.');
  return [...new Set([full, short, `${short}.local`, 'localhost'])];
};

/** The host's current names, and its addresses by rank. */
export class HostNames {
  readonly #configured: () => readonly string[];
  readonly #now: () => number;
  readonly #reached: (() => ReadonlySet<string> | undefined) | undefined;
  #list: readonly string[] = [];
  #atMs = Number.NEGATIVE_INFINITY;

  /**
   * @param configured returns additional names.
   * @param now monotonic time in ms.
   * @param reached returns the addresses at which members have seen this host.
   */
  constructor(
    configured: () => readonly string[],
    now: () => number,
    reached?: () => ReadonlySet<string> | undefined,
  ) {
    this.#reached = reached;
    this.#configured = configured;
    this.#now = now;
  }

  get list(): readonly string[] {
    if (this.#now() - this.#atMs < CACHE_MS) return this.#list;
    this.#atMs = this.#now();
    const configured = this.#configured().map((name) => name.toLowerCase());
    const addresses = rankAddresses(localAddresses(), this.#reached?.());
    this.#list = [...new Set([...configured, ...localNames(), ...addresses])];
    return this.#list;
  }

  has(name: string): boolean {
    return this.list.some((own) => matchesName(own, name));
  }
}

/** Every request would otherwise parse its `Host` header and each of this host's names as a URL. */
const parsedNames = new BoundedMap<string, string>(256);

/** Returns the lower-case name from `name` or `name:port`, or undefined if it is malformed. */
function nameOf(host: string): string | undefined {
  const known = parsedNames.get(host);
  if (known !== undefined) return known;
  const url = /[/?#@\\\s]/.test(host) ? null : URL.parse(`http://${host}`);
  const name = url?.hostname.replace(/^\[|\]$/g, '');
  if (name !== undefined) parsedNames.set(host, name);
  return name;
}

export interface RequestHead {
  readonly httpVersion: string;
  readonly headers: IncomingHttpHeaders;
}

/** Headers that reverse proxies add. A page of another origin cannot send them. */
const PROXY_HEADERS = ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-host'];

/**
 * Checks the `Host` and `Origin` headers. The port in `Host` is ignored, because tunnels and
 * containers change it.
 * @throws UNAUTHORISED if the request is for another host or comes from another origin.
 */
export function checkHostAndOrigin(head: RequestHead, names: readonly string[]): void {
  const { host = '', origin } = head.headers;
  const name = nameOf(host);
  if (name === undefined || !names.some((own) => matchesName(own, name))) {
    throw new BzzzError(
      'UNAUTHORISED',
      host === '' ? 'missing Host header' : `unrecognized host name ${host}`,
      {
        why: 'the Host header does not match any name or address of this host',
        hint: "use the host's IP address, or add the name to BZZZ_HTTP_NAMES on the host",
      },
    );
  }
  if (origin === undefined || isOwnPage(head, names)) return;
  throw new BzzzError('UNAUTHORISED', `cross-origin requests from ${origin} are not allowed`, {
    why: 'browsers can access the API only from the web UI that this host serves',
    hint: "open this host's web UI; if you use a reverse proxy, add its name to BZZZ_HTTP_NAMES",
  });
}

/**
 * Whether a browser sent the request for a page that this host served. Normally `Origin` equals
 * `Host`, but a reverse proxy may have replaced `Host`. The header `Sec-Fetch-Site` then decides,
 * because only the browser can set it. Browsers omit that header over plain HTTP. Without it, a
 * proxied request passes if `Origin` has one of this host's names.
 */
function isOwnPage({ httpVersion, headers }: RequestHead, names: readonly string[]): boolean {
  const origin = URL.parse(headers.origin ?? '');
  if (origin === null) return false;
  if (origin.host === headers.host?.toLowerCase()) return true;
  const site = headers['sec-fetch-site'];
  if (site !== undefined) return site === 'same-origin';
  // HTTP/1.0 also indicates a proxy. Browsers never use it, and it is the default of nginx, which
  // adds no proxy header.
  const isProxied = httpVersion === '1.0' || PROXY_HEADERS.some((header) => header in headers);
  const name = nameOf(origin.host);
  return isProxied && name !== undefined && names.some((own) => matchesName(own, name));
}

/** Matches a name against one of ours, which may be a wildcard such as `*.home.arpa`. */
function matchesName(own: string, name: string): boolean {
  if (own.startsWith('*.')) return name.slice(name.indexOf('.')) === own.slice(1);
  return nameOf(own.includes(':') ? `[${own}]` : own) === name;
}
