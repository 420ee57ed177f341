/**
 * A fair limit on connections from non-members. At capacity, a new connection evicts the oldest one
 * from the IP address that has the most. Idle connections therefore cannot lock anyone out, and one
 * host cannot displace all others. Pure: the caller closes the evicted connection.
 * @module
 */
import type { Multiaddr } from '@multiformats/multiaddr';

/** @typeParam T the connection type. Connections are only compared by identity. */
export class ConnectionLimit<T> {
  readonly #most: number;
  /** Each connection's address, in arrival order. */
  readonly #taken = new Map<T, string>();

  constructor(most: number) {
    this.#most = most;
  }

  get size(): number {
    return this.#taken.size;
  }

  /**
   * Adds a connection.
   * @returns the evicted connection, if the limit was exceeded.
   */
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

/** The remote address without its port, such as `/ip4/192.168.1.7`. */
export const hostOf = ({ remoteAddr }: { readonly remoteAddr: Multiaddr }): string =>
  remoteAddr.toString().split('/').slice(0, 3).join('/');
