/**
 * The address book: known multiaddrs of each peer and the sources that reported them. Peer
 * discovery fills it, and dials use its addresses. Pure: the caller passes the time.
 *
 * - A *proven* address worked before, or came from the peer itself or an operator. The newest 16
 *   are kept.
 * - A *claimed* address came from mDNS or the DHT, which are unauthenticated. The newest 4 per
 *   source are kept, and they never displace a proven address.
 *
 * The addresses of one report keep their order, because hosts list their best address first. The
 * address of the last successful dial precedes them until the peer withdraws it.
 *
 * Members are never evicted, while the number of non-members is bounded. A false address cannot
 * impersonate a peer, because the Noise handshake authenticates the remote host.
 * @module
 */
import { multiaddr } from '@multiformats/multiaddr';
import type { PeerId } from '../../base/brands.ts';
import { LIMITS } from '../../base/limits.ts';

/**
 * The address sources, as named in `bzzz peers`. `announce` is the peer's own signed announcement.
 * `token` is a token in which the peer invites other members to a key generation.
 */
export const SOURCES = ['mdns', 'dht', 'bootstrap', 'announce', 'token'] as const;
export type Source = (typeof SOURCES)[number];

const UNTRUSTED_SOURCES = ['mdns', 'dht'] as const;
type UntrustedSource = (typeof UNTRUSTED_SOURCES)[number];

/** Whether the source is unauthenticated, so that anyone can report false addresses through it. */
export const isClaim = (source: Source | undefined): source is UntrustedSource =>
  source === 'mdns' || source === 'dht';

/** Maps each address to the time at which it was last reported or used. */
type LastSeen = Map<string, number>;

interface PeerRecord {
  readonly proven: LastSeen;
  readonly claims: Readonly<Record<UntrustedSource, LastSeen>>;
  readonly sources: Set<Source>;
  lastSeenAt: number;
  /** The last successful dial. A peer behind NAT never lists that address itself. */
  dialled: string | undefined;
  /** The addresses in the peer's last announcement. */
  announced: readonly string[];
}

/** A peer's known addresses, best first. */
export interface Addresses {
  readonly proven: readonly string[];
  readonly claimed: readonly string[];
}

/**
 * The most non-members remembered. A joining node needs their addresses, because it does not know
 * yet which peers are members.
 */
const MAX_NON_MEMBERS = 256;
/**
 * The most claimed addresses per peer and source. A DHT response has lost the peer's ranking, so a
 * whole announcement must fit.
 */
const MAX_CLAIMS = { mdns: 4, dht: LIMITS.addressesPerPeer } as const;

/** Addresses are stored without the `/p2p/ID` suffix. */
export class AddressBook {
  readonly #known = new Map<PeerId, PeerRecord>();

  /**
   * Adds the addresses that a source reported.
   * @param source undefined for addresses from a connection or from disk.
   * @returns the addresses that were not known before.
   */
  record(
    source: Source | undefined,
    peer: PeerId,
    addrs: readonly string[],
    nowMs: number,
  ): readonly string[] {
    const usable = addrs.flatMap((addr) => normalise(addr, peer) ?? []);
    const known = this.#known.get(peer) ?? emptyRecord();
    if (usable.length === 0 && all(known).size === 0) return [];
    this.#known.set(peer, known);
    known.lastSeenAt = nowMs;
    if (source !== undefined) known.sources.add(source);
    const before = all(known);
    if (isClaim(source)) {
      const unproven = usable.filter((addr) => !known.proven.has(addr));
      keepNewest(known.claims[source], unproven, nowMs, MAX_CLAIMS[source]);
    } else {
      if (source === 'announce') noteAnnounced(known, usable);
      const ranked = known.dialled ? [known.dialled, ...usable] : usable;
      keepNewest(known.proven, ranked, nowMs, LIMITS.addressesPerPeer);
      for (const name of UNTRUSTED_SOURCES)
        for (const addr of usable) known.claims[name].delete(addr);
    }
    const after = all(known);
    return [...new Set(usable)].filter((addr) => !before.has(addr) && after.has(addr));
  }

  /**
   * Moves a proven address to the front after a successful dial.
   * @returns whether it differs from the address of the previous dial.
   */
  prefer(peer: PeerId, text: string, nowMs: number): boolean {
    const [known, addr] = [this.#known.get(peer), normalise(text, peer)];
    if (known === undefined || addr === undefined || known.dialled === addr) return false;
    known.dialled = addr;
    keepNewest(known.proven, [addr], nowMs, LIMITS.addressesPerPeer);
    return true;
  }

  /** All addresses of a peer, best first. */
  addrs(peer: PeerId): readonly string[] {
    const { proven, claimed } = this.byTrust(peer);
    return [...proven, ...claimed];
  }

  byTrust(peer: PeerId): Addresses {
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
    const nonMembers = [...this.#known].filter(([peer]) => !isMember(peer));
    nonMembers.sort(([, a], [, b]) => b.lastSeenAt - a.lastSeenAt);
    for (const [peer] of nonMembers.slice(MAX_NON_MEMBERS)) this.#known.delete(peer);
  }
}

const emptyRecord = (): PeerRecord => ({
  proven: new Map(),
  claims: { mdns: new Map(), dht: new Map() },
  sources: new Set(),
  lastSeenAt: 0,
  dialled: undefined,
  announced: [],
});

const all = ({ proven, claims: { mdns, dht } }: PeerRecord): ReadonlySet<string> =>
  new Set([...proven.keys(), ...mdns.keys(), ...dht.keys()]);

function noteAnnounced(known: PeerRecord, addrs: readonly string[]): void {
  const { dialled = '', announced } = known;
  if (announced.includes(dialled) && !addrs.includes(dialled)) known.dialled = undefined;
  known.announced = addrs;
}

function keepNewest(
  lastSeen: LastSeen,
  addrs: readonly string[],
  nowMs: number,
  limit: number,
): void {
  const older = [...lastSeen];
  lastSeen.clear();
  // The insertion order breaks ties.
  for (const addr of addrs) lastSeen.set(addr, nowMs);
  for (const [addr, at] of older) if (!lastSeen.has(addr)) lastSeen.set(addr, at);
  for (const addr of newestFirst(lastSeen).slice(limit)) lastSeen.delete(addr);
}

const newestFirst = (addrs: ReadonlyMap<string, number>): readonly string[] =>
  [...addrs].sort(([, a], [, b]) => b - a).map(([addr]) => addr);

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
