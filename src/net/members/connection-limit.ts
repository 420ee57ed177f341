/**
 * A fair limit on connections from non-members. At capacity, a new connection evicts the oldest
 * connection of the IP address that has the most connections. Idle connections therefore cannot
 * lock anyone out, and one host cannot displace all others. This class does no I/O: the caller
 * closes the evicted connection.
 * @module
 */
import type { Multiaddr } from '@multiformats/multiaddr';

/** @typeParam T the connection type. Connections are only compared by identity. */
export class ConnectionLimit<T> {
  readonly #capacity: number;
  /** Each connection's address, in arrival order. */
  readonly #addresses = new Map<T, string>();

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get size(): number {
    return this.#addresses.size;
  }

  /**
   * Adds a connection.
   * @returns the evicted connection, if the limit was exceeded.
   */
  add(connection: T, address: string): T | undefined {
    this.#addresses.set(connection, address);
    if (this.#addresses.size <= this.#capacity) return undefined;
    const counts = new Map<string, number>();
    for (const from of this.#addresses.values()) counts.set(from, (counts.get(from) ?? 0) + 1);
    const highest = Math.max(...counts.values());
    const [oldest] = [...this.#addresses].find(([, from]) => counts.get(from) === highest) ?? [
      connection,
    ];
    this.#addresses.delete(oldest);
    return oldest;
  }

  remove(connection: T): void {
    this.#addresses.delete(connection);
  }
}

/** The remote address without its port, such as `/ip4/192.168.1.7`. */
export const hostOf = ({ remoteAddr }: { readonly remoteAddr: Multiaddr }): string =>
  remoteAddr.toString().split('/').slice(0, 3).join('/');
