/**
 * Limits the number of strangers' connections. When all places are taken, a new connection replaces
 * the oldest one from the address that has the most. So idle connections keep nobody out, and one
 * host cannot displace all others. Pure; the caller closes the replaced connection.
 * @module
 */
import type { Multiaddr } from '@multiformats/multiaddr';

/** @typeParam T a connection; it is only compared. */
export class ConnectionLimit<T> {
  readonly #most: number;
  /** The address of each, in the order of arrival. */
  readonly #taken = new Map<T, string>();

  constructor(most: number) {
    this.#most = most;
  }

  get size(): number {
    return this.#taken.size;
  }

  /** @returns the one that must leave, if all places were taken. */
  take(guest: T, address: string): T | undefined {
    this.#taken.set(guest, address);
    if (this.#taken.size <= this.#most) return undefined;
    const counts = new Map<string, number>();
    for (const from of this.#taken.values()) counts.set(from, (counts.get(from) ?? 0) + 1);
    const highest = Math.max(...counts.values());
    const [oldest] = [...this.#taken].find(([, from]) => counts.get(from) === highest) ?? [guest];
    this.#taken.delete(oldest);
    return oldest;
  }

  leave(guest: T): void {
    this.#taken.delete(guest);
  }
}

/** The peer's address without its port, such as `/ip4/192.168.1.7`. */
export const hostOf = ({ remoteAddr }: { readonly remoteAddr: Multiaddr }): string =>
  remoteAddr.toString().split('/').slice(0, 3).join('/');
