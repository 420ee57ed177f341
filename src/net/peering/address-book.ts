/**
 * The addresses of peers, and the sources that reported them. Discovery fills it, peering dials
 * from it. Pure: the caller passes the time.
 *
 * | address                                           | kept                                     |
 * | ------------------------------------------------- | ---------------------------------------- |
 * | proven: it answered, or the peer or an operator   | the newest 16                            |
 * | named it                                          |                                          |
 * | claimed by mDNS or the DHT, where nobody signs    | the newest 4 of each source              |
 *
 * A claim must never displace a proven address. Members are never forgotten, strangers are limited.
 * An address needs no trust: Noise proves the identity of the host that answers.
 * @module
 */
import { multiaddr } from '@multiformats/multiaddr';
import type { PeerId } from '../../base/brands.ts';
import { compareText } from '../../base/bytes.ts';
import { LIMITS } from '../../base/limits.ts';

/** Sources of addresses, as `bzzz peers` shows them. */
export const SOURCES = ['mdns', 'dht', 'bootstrap', 'announce', 'token'] as const;
export type Source = (typeof SOURCES)[number];

const CLAIMING = ['mdns', 'dht'] as const;
type Claiming = (typeof CLAIMING)[number];

/** Whether any host can report false addresses of another through this source. */
export const isClaim = (source: Source | undefined): source is Claiming =>
  source === 'mdns' || source === 'dht';

/** Address -> when it was last sighted, or answered. */
type Sightings = Map<string, number>;

interface Known {
  readonly proven: Sightings;
  readonly claims: Readonly<Record<Claiming, Sightings>>;
  readonly sources: Set<Source>;
  sightedAt: number;
}

/** Known addresses of a peer, newest first. */
export interface Addresses {
  readonly proven: readonly string[];
  readonly claimed: readonly string[];
}

/** Remembered peers that are not members; a joining node needs them. */
const STRANGERS = 256;
/** Claimed addresses of one peer from one source. */
const CLAIMS = 4;

/** Addresses by peer, without their peer ids. */
export class AddressBook {
  readonly #known = new Map<PeerId, Known>();

  /**
   * Adds the addresses that a source reported.
   * @param source undefined for addresses of a connection, and for stored ones.
   * @returns the addresses that are new.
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

  /** Keeps all members and the most recently reported strangers. */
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
 * A TCP multiaddr without its peer id.
 * @returns undefined for anything else, and for an address that names another peer.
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
