/**
 * This node's multiaddrs, best first and without the peer id. Announcements, identify, mDNS, links,
 * invitations and join tokens all use this order.
 * @module
 */
import type { Listener } from '@libp2p/interface';
import type { PeerId } from '../base/brands.ts';
import { LIMITS } from '../base/limits.ts';
import { inRankOrder, type LocalAddress, rankAddresses } from '../system/address-ranking.ts';
import { localAddresses } from '../system/local-addresses.ts';
import type { NetEnv } from './common/env.ts';
import { normalise } from './peering/address-book.ts';
import { isLoopback } from './peering/dial-order.ts';

interface Deps extends Pick<NetEnv, 'clock' | 'settings'> {
  readonly isMember: (peer: PeerId) => boolean;
  /** Defaults to this machine's addresses. */
  readonly localAddresses?: () => readonly LocalAddress[];
}

/** How long routes and address flags are cached. A new address refreshes them at once. */
const CACHE_MS = 10_000;
/** Listing many interfaces takes milliseconds, and a dial checks each of a peer's addresses. */
const LISTING_MS = 250;

const ipOf = (addr: string): string => addr.split('/')[2] ?? '';
const portOf = (addr: string): string | undefined => /\/tcp\/(\d+)/.exec(addr)?.[1];

export class OwnAddresses {
  /**
   * The open listeners. libp2p's own list lacks a public IP address until a host on the internet has
   * confirmed it, which never happens on a LAN.
   */
  readonly listeners = new Set<Pick<Listener, 'getAddrs'>>();
  readonly #deps: Deps;
  readonly #configured: readonly string[];
  /** The IP address at which each peer last saw this host. */
  readonly #observed = new Map<PeerId, string>();
  #listed: { listeners: number; at: number; addrs: readonly string[] } | undefined;
  #cache: { key: string; at: number; local: readonly LocalAddress[] } | undefined;

  constructor(deps: Deps) {
    this.#deps = deps;
    const { announceAddrs } = deps.settings.current;
    this.#configured = [...new Set(announceAddrs.flatMap((addr) => normalise(addr) ?? []))];
  }

  /**
   * `node.announce_addrs` in the operator's order, or else the listen addresses by rank. Loopback is
   * omitted unless there is nothing else, as in tests and the demo.
   */
  all(): readonly string[] {
    const isConfigured = this.#configured.length > 0;
    const addrs = isConfigured ? this.#configured : this.#listening();
    const outside = addrs.filter((addr) => !isLoopback(addr));
    if (outside.length === 0) return addrs;
    return isConfigured || outside.length === 1 ? outside : this.#ranked(outside);
  }

  announced(): readonly string[] {
    return this.all().slice(0, LIMITS.addressesPerPeer);
  }

  omitted(): readonly string[] {
    return this.all().slice(LIMITS.addressesPerPeer);
  }

  /**
   * Whether `addr` reaches this node, even if it is not announced. Another host can announce such an
   * address, because container bridges have the same one everywhere.
   */
  includes(addr: string): boolean {
    const own = [...this.#configured, ...this.#listening()];
    const ports = [...own, ...this.#deps.settings.current.listen].map(portOf);
    return own.includes(addr) || (isLoopback(addr) && ports.includes(portOf(addr)));
  }

  /**
   * Records a peer's report of this host's address. It counts only while the peer is a member, and a
   * false one can only move up one of this host's real interfaces.
   * @param isConnected tells which non-members to remember, because they may be joining.
   */
  observe(peer: PeerId, addr: string, isConnected: (peer: PeerId) => boolean): void {
    for (const other of this.#observed.keys())
      if (!this.#deps.isMember(other) && !isConnected(other)) this.#observed.delete(other);
    this.#observed.set(peer, ipOf(addr));
  }

  /** The IP addresses at which members last saw this host. */
  reached(): ReadonlySet<string> {
    const { isMember } = this.#deps;
    return new Set([...this.#observed].flatMap(([peer, ip]) => (isMember(peer) ? ip : [])));
  }

  #listening(): readonly string[] {
    const { clock } = this.#deps;
    const listeners = this.listeners.size;
    if (this.#listed?.listeners !== listeners || clock.now() - this.#listed.at >= LISTING_MS) {
      const all = [...this.listeners].flatMap((listener) => listener.getAddrs());
      const addrs = [...new Set(all.flatMap((addr) => normalise(String(addr)) ?? []))];
      this.#listed = { listeners, at: clock.now(), addrs };
    }
    return this.#listed.addrs;
  }

  #ranked(addrs: readonly string[]): readonly string[] {
    const { clock, localAddresses: read = localAddresses } = this.#deps;
    const [key, now] = [addrs.join(), clock.now()];
    if (this.#cache?.key !== key || now - this.#cache.at >= CACHE_MS)
      this.#cache = { key, at: now, local: read() };
    const ranked = rankAddresses(this.#cache.local, this.reached());
    return inRankOrder(addrs, ranked, (addr) => [ipOf(addr)]);
  }
}
