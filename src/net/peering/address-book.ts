/**
 * The address book: known multiaddrs of each peer and the sources that reported them. Discovery
 * writes it and peering dials from it. Pure: the caller passes the time.
 *
 * - A *proven* address worked before, or came from the peer itself or an operator. The newest 16
 *   are kept.
 * - A *claimed* address came from mDNS or the DHT, which are unauthenticated. The newest 4 per
 *   source are kept, and they never displace a proven address.
 *
 * Members are never evicted, while the number of non-members is bounded. A false address cannot
 * impersonate a peer, because the Noise handshake authenticates whoever is there.
 * @module
 */
import { multiaddr } from '@multiformats/multiaddr';
import type { PeerId } from '../../base/brands.ts';
import { compareText } from '../../base/bytes.ts';
import { LIMITS } from '../../base/limits.ts';

/** The address sources, as named in `bzzz peers`. */
export const SOURCES = ['mdns', 'dht', 'bootstrap', 'announce', 'token'] as const;
export type Source = (typeof SOURCES)[number];

const CLAIMING = ['mdns', 'dht'] as const;
type Claiming = (typeof CLAIMING)[number];

/** Whether the source is unauthenticated, so that anyone can report false addresses through it. */
export const isClaim = (source: Source | undefined): source is Claiming =>
  source === 'mdns' || source === 'dht';

/** Maps each address to the time at which it was last reported or used. */
type Sightings = Map<string, number>;

interface Known {
  readonly proven: Sightings;
  readonly claims: Readonly<Record<Claiming, Sightings>>;
  readonly sources: Set<Source>;
  sightedAt: number;
}

/** A peer's known addresses, newest first. */
export interface Addresses {
  readonly proven: readonly string[];
  readonly claimed: readonly string[];
}

/**
 * The most non-members remembered. A joining node needs them, as it does not know the members yet.
 */
const STRANGERS = 256;
/** The most claimed addresses per peer and source. */
const CLAIMS = 4;

/** Addresses are stored without the `/p2p/ID` suffix. */
export class AddressBook {
  readonly #known = new Map<PeerId, Known>();

  /**
   * Adds the addresses that a source reported.
   * @param source undefined for addresses from a connection or from disk.
   * @returns the addresses that were not known before.
   */
  sighted(
    source: Source | undefined,
    peer: PeerId,
    addrs: readonly string[],
    nowMs: number,
  ): readonly string[] {
    const usable = addrs.flatMap((addr) => normalise(addr, peer) ?? []);
    const known = this.#known.get(peer) ?? newcomer();
    if (usable.length === 0 && all(known).size === 0) return [];
    this.#known.set(peer, known);
    known.sightedAt = nowMs;
    if (source !== undefined) known.sources.add(source);
    const before = all(known);
    if (isClaim(source)) {
      const news = usable.filter((addr) => !known.proven.has(addr));
      keepNewest(known.claims[source], news, nowMs, CLAIMS);
    } else {
      keepNewest(known.proven, usable, nowMs, LIMITS.addressesPerPeer);
      for (const name of CLAIMING) for (const addr of usable) known.claims[name].delete(addr);
    }
    const after = all(known);
    return [...new Set(usable)].filter((addr) => !before.has(addr) && after.has(addr));
  }

  /** All addresses of a peer, best first. */
  addrs(peer: PeerId): readonly string[] {
    const { proven, claimed } = this.choice(peer);
    return [...proven, ...claimed];
  }

  choice(peer: PeerId): Addresses {
    const known = this.#known.get(peer);
    if (known === undefined) return { proven: [], claimed: [] };
    const { mdns, dht } = known.claims;
    const claimed = newestFirst(new Map([...dht, ...mdns]));
    return { proven: newestFirst(known.proven), claimed };
  }

  sources(peer: PeerId): readonly Source[] {
    const seen = this.#known.get(peer)?.sources;
    return SOURCES.filter((source) => seen?.has(source) === true);
  }

  peers(): readonly PeerId[] {
    return [...this.#known.keys()];
  }

  /** Evicts the least recently reported non-members beyond the limit. */
  prune(isMember: (peer: PeerId) => boolean): void {
    const strangers = [...this.#known].filter(([peer]) => !isMember(peer));
    strangers.sort(([, a], [, b]) => b.sightedAt - a.sightedAt);
    for (const [peer] of strangers.slice(STRANGERS)) this.#known.delete(peer);
  }
}

const newcomer = (): Known => ({
  proven: new Map(),
  claims: { mdns: new Map(), dht: new Map() },
  sources: new Set(),
  sightedAt: 0,
});

const all = ({ proven, claims: { mdns, dht } }: Known): ReadonlySet<string> =>
  new Set([...proven.keys(), ...mdns.keys(), ...dht.keys()]);

function keepNewest(
  sightings: Sightings,
  addrs: readonly string[],
  nowMs: number,
  most: number,
): void {
  for (const addr of addrs) sightings.set(addr, nowMs);
  for (const addr of newestFirst(sightings).slice(most)) sightings.delete(addr);
}

const newestFirst = (addrs: ReadonlyMap<string, number>): readonly string[] =>
  [...addrs].sort(([a, t], [b, u]) => u - t || compareText(b, a)).map(([addr]) => addr);

/**
 * Normalizes a TCP multiaddr and strips its peer id.
 * @returns undefined if it is not a dialable TCP address, or names a different peer.
 */
export function normalise(text: string, peer?: PeerId): string | undefined {
  try {
    const parts = multiaddr(text).getComponents();
    const [host, tcp, p2p, ...rest] = parts;
    const hosts = ['ip4', 'ip6', 'dns', 'dns4', 'dns6'];
    if (host === undefined || !hosts.includes(host.name) || tcp?.name !== 'tcp') return undefined;
    if (Number(tcp.value) < 1 || rest.length > 0) return undefined;
    if (p2p !== undefined && (p2p.name !== 'p2p' || (peer !== undefined && p2p.value !== peer))) {
      return undefined;
    }
    if (host.value === '0.0.0.0' || host.value === '::') return undefined;
    return `/${host.name}/${host.value}/tcp/${tcp.value}`;
  } catch {
    // Not a multiaddr.
    return undefined;
  }
}
