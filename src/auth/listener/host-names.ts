/**
 * The names and addresses by which clients may call this host. A request for any other one comes
 * from a web page that had its own name lead here, so it is refused.
 * @module
 */
import type { IncomingHttpHeaders } from 'node:http';
import { hostname, networkInterfaces } from 'node:os';
import { BzzzError } from '../../base/errors.ts';

/** How long a list holds. Addresses come and go. */
const FRESH_MS = 2_000;

/** Names that people give to a host in a home network. */
const localNames = (): readonly string[] => {
  const full = hostname().toLowerCase();
  const [short = full] = full.split('.');
  return [...new Set([full, short, `${short}.local`, 'localhost'])];
};

const addresses = (): readonly string[] =>
  Object.values(networkInterfaces()).flatMap((all = []) =>
    // A zone names an interface of this host, which means nothing to others.
    all.map(({ address }) => address.split('%')[0] ?? address),
  );

/** The host's names now. */
export class HostNames {
  readonly #given: () => readonly string[];
  readonly #now: () => number;
  #list: readonly string[] = [];
  #atMs = Number.NEGATIVE_INFINITY;

  /** @param given further names. @param now monotonic, in ms. */
  constructor(given: () => readonly string[], now: () => number) {
    this.#given = given;
    this.#now = now;
  }

  get list(): readonly string[] {
    if (this.#now() - this.#atMs < FRESH_MS) return this.#list;
    this.#atMs = this.#now();
    const given = this.#given().map((name) => name.toLowerCase());
    this.#list = [...new Set([...given, ...localNames(), ...addresses()])];
    return this.#list;
  }
}

/** `name:port` or a name alone, without the port and in lower case; undefined if it is neither. */
function nameOf(host: string): string | undefined {
  const url = /[/?#@\\\s]/.test(host) ? null : URL.parse(`http://${host}`);
  return url?.hostname.replace(/^\[|\]$/g, '');
}

export interface CallHead {
  readonly httpVersion: string;
  readonly headers: IncomingHttpHeaders;
}

/** Headers that reverse proxies add. A page of another origin cannot send them. */
const PROXY_HEADERS = ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-host'];

/**
 * @throws UNAUTHORISED for another host, and for a request by a page of another origin. The port in
 * `Host` is free, because tunnels and containers change it.
 */
export function checkCalled(head: CallHead, names: readonly string[]): void {
  const { host = '', origin } = head.headers;
  const name = nameOf(host);
  if (name === undefined || !names.some((own) => isCalled(own, name))) {
    throw new BzzzError('UNAUTHORISED', `this host is not called ${host || 'nothing'}`, {
      why: 'the request names another host than this one',
      hint: 'use its address, or add the name to BZZZ_HTTP_NAMES on the host',
    });
  }
  if (origin === undefined || isOwnPage(head, names)) return;
  throw new BzzzError('UNAUTHORISED', `pages of ${origin} may not call this host`, {
    why: 'browsers may use the page that this host serves itself',
    hint: "open the page of this host; behind a reverse proxy, add the proxy's name to BZZZ_HTTP_NAMES",
  });
}

/**
 * Whether a browser sent the request for a page that this host served. A reverse proxy may have
 * replaced `Host`. Then the browser's own `Sec-Fetch-Site` decides, which pages cannot set. Browsers
 * omit it over plain HTTP, and in that case the origin must have one of the host's names.
 */
function isOwnPage({ httpVersion, headers }: CallHead, names: readonly string[]): boolean {
  const origin = URL.parse(headers.origin ?? '');
  if (origin === null) return false;
  if (origin.host === headers.host?.toLowerCase()) return true;
  const site = headers['sec-fetch-site'];
  if (site !== undefined) return site === 'same-origin';
  // Browsers never speak HTTP/1.0. nginx does by default, and adds no header.
  const isProxied = httpVersion === '1.0' || PROXY_HEADERS.some((header) => header in headers);
  const name = nameOf(origin.host);
  return isProxied && name !== undefined && names.some((own) => isCalled(own, name));
}

/** A certificate may have `*.home.arpa` for all names with one more part. */
function isCalled(own: string, name: string): boolean {
  if (own.startsWith('*.')) return name.slice(name.indexOf('.')) === own.slice(1);
  return nameOf(own.includes(':') ? `[${own}]` : own) === name;
}
