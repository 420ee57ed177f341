/**
 * Peer discovery. Collects addresses from mDNS, bootstrap peers, the DHT and the announcements that
 * members gossip about themselves, and keeps searching for members that are not connected. Any one
 * source is enough. This class never dials: it reports what it finds through `onPeerFound`.
 *
 * mDNS, announcements and the DHT are the *live sources*. The backend setting selects the sources:
 *
 * | Backend | Bootstrap peers, invitations, connections | Stored addresses | Live sources |
 * | --- | --- | --- | --- |
 * | mock | yes | yes | no |
 * | real | yes | no | yes |
 * | hybrid | yes | yes | yes, until they fail |
 *
 * When the live sources fail, `hybrid` dials all known addresses at once, and keeps trying the live
 * sources until one recovers.
 *
 * A DHT lookup queries up to twenty hosts, and every host misses the same offline member. Lookups are
 * therefore repeated with exponential back-off, and a host that is connected to the majority of a
 * large cluster makes none.
 * @module
 */

import type { AbortOptions, PeerId as LibPeerId, PeerInfo } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import type { CID } from 'multiformats/cid';
import { z } from 'zod';
import {
  BackendMeter,
  type FallbackChange,
  type ServingBackend,
} from '../../base/backend-meter.ts';
import { backoff } from '../../base/backoff.ts';
import type { PeerId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { errorText, toBzzzError } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import { graceMs } from '../../base/overload.ts';
import type { Cancel, KeyValue } from '../../base/ports.ts';
import { type Backend, mainBackend, Switch } from '../../base/switch.ts';
import { Timer } from '../../base/task.ts';
import type { RosterView } from '../../roster/types.ts';
import { batchingMs, isLargeCluster, isWellConnected } from '../common/batching.ts';
import type { NetEnv } from '../common/env.ts';
import { rendezvousCid } from '../wire/protocols.ts';
import { AddressBook, isClaim, type Source } from './address-book.ts';
import { LiveSources } from './live-sources.ts';

/** The parts of the DHT that discovery uses. */
export interface Finder {
  /** Number of peers in the routing table. */
  size(): number;
  findPeer(peer: LibPeerId, options: AbortOptions): Promise<PeerInfo>;
  provide(cid: CID, options: AbortOptions): Promise<void>;
  findProviders(cid: CID, options: AbortOptions): AsyncIterable<PeerInfo>;
}

export interface DiscoveryDeps extends NetEnv {
  readonly self: PeerId;
  readonly roster: () => RosterView;
  readonly isConnected: (peer: PeerId) => boolean;
  /** Whether a member has a fresh announcement, which lists its addresses. */
  readonly isAnnounced?: (peer: PeerId) => boolean;
  readonly finder: Finder;
  /** Persists the members' addresses across restarts. */
  readonly store: KeyValue;
  /**
   * Called when a source reports a peer.
   * @param fresh whether to dial at once, without back-off.
   */
  readonly onPeerFound: (peer: PeerId, fresh: boolean) => void;
  /** Called when the `hybrid` backend falls back to known addresses, and when it recovers. */
  readonly changed?: (change: FallbackChange) => void;
}

/** Whether the source learns addresses from the network, rather than from an operator. */
const isLive = (source: Source | undefined): boolean =>
  source === 'mdns' || source === 'announce' || source === 'dht';

const KEY = 'addresses';
const SAVE_MS = 1_000;
/**
 * Delay before the first search. It is short because the DHT may be the only source of a member's
 * address.
 */
const FIRST_SEARCH_MS = 1_500;
const LOOKUP_MS = 3_000;
const CONCURRENT_LOOKUPS = 4;
/** The longest interval between lookups of the same members, in multiples of `discovery.refresh`. */
const MAX_LOOKUP_INTERVALS = 16;
/** Delay before the next search after a backend switch. */
const SWITCHED_MS = 50;
/** Maximum interval between searches while the live sources are failing. */
const FAILED_MS = 2_000;
const STORED_BYTES = LIMITS.rosterMembers * LIMITS.addressesPerPeer * 320;

const storedSchema = z
  .array(
    z.strictObject({
      peer: field.peerId,
      addrs: z.array(z.string().max(256)).max(LIMITS.addressesPerPeer),
    }),
  )
  .max(LIMITS.rosterMembers);

/** The last round of DHT lookups. */
interface Lookups {
  readonly peers: ReadonlySet<PeerId>;
  /** The number of earlier rounds in a row that included these members. */
  readonly repeats: number;
  readonly startedAt: number;
  answered: boolean;
}

/** Accepts addresses from construction on. Searching begins at `start`. */
export class Discovery {
  readonly addressBook = new AddressBook();
  readonly choice: Switch;
  readonly meter: BackendMeter;
  readonly live: LiveSources;

  readonly #deps: DiscoveryDeps;
  readonly #searchTimer: Timer;
  readonly #save: Timer;
  #saving: Promise<void> = Promise.resolve();
  #isSearching = false;
  #lookups: Lookups | undefined;
  /** When this host started or the membership last changed. */
  #changedAt: number;
  #provided = false;
  #loaded = false;
  #stopped = false;
  #unsubscribe: Cancel | undefined;

  constructor(deps: DiscoveryDeps) {
    this.#deps = deps;
    this.#changedAt = deps.clock.now();
    this.#save = new Timer(deps.clock);
    this.#searchTimer = new Timer(deps.clock);
    const { settings } = deps;
    const backend = settings.current.discoveryBackend;
    this.choice = new Switch('discovery', { backend, percent: 100 });
    this.live = new LiveSources(() => settings.current.fallbackThresholdErrors);
    this.meter = new BackendMeter('discovery', () => this.live.fallback);
  }

  /** Loads the stored addresses, ignoring a corrupt record, and schedules the first search. */
  async start(): Promise<void> {
    this.#unsubscribe = this.choice.onChange(() => this.#switched());
    if (this.#backend !== 'real') await this.#load();
    this.#scheduleSearch(FIRST_SEARCH_MS);
  }

  /** The backend that `hybrid` is currently using. */
  get hybridBackend(): ServingBackend {
    return this.live.fallback.isActive ? 'mock' : 'real';
  }

  /** Describes the failure of the live sources; undefined if they work or are disabled. */
  get failure(): string | undefined {
    if (this.#backend === 'mock' || !this.live.fallback.isActive) return undefined;
    const { missing } = this.live.last ?? { missing: 0 };
    return `cannot find ${missing} ${missing === 1 ? 'host' : 'hosts'} through mDNS, announcements or the DHT`;
  }

  get #backend(): Backend {
    return mainBackend(this.choice.state);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#unsubscribe?.();
    this.#searchTimer.clear();
    this.#save.clear();
    this.#store();
    await this.#saving;
  }

  /**
   * Records a peer's addresses.
   * @param source undefined if they come from a connection.
   */
  record(source: Source | undefined, peer: PeerId, addrs: readonly string[]): void {
    if (isLive(source) && this.choice.backendFor(peer) === 'mock') return;
    this.#record(source, peer, addrs);
  }

  /** Records the address of an outbound connection, which the next dial then tries first. */
  recordDialled(peer: PeerId, addr: string): void {
    this.#record(undefined, peer, [addr]);
    if (this.addressBook.prefer(peer, addr, this.#deps.clock.now())) this.#saveSoon();
  }

  #record(source: Source | undefined, peer: PeerId, addrs: readonly string[]): void {
    if (peer === this.#deps.self || this.#stopped) return;
    if (isLive(source)) this.#changed(this.live.record());
    const fresh = this.addressBook.record(source, peer, addrs, this.#deps.clock.now());
    this.addressBook.prune((other) => this.#isMember(other));
    if (fresh.length > 0) {
      this.#deps.log.debug({ peer, source, addrs: fresh }, 'discovered new addresses for host');
      this.#saveSoon();
    }
    // The second argument resets the back-off. It is always true for a token (an invitation to a key
    // generation), because a user is waiting. It is never true for unauthenticated addresses, or
    // anyone could make this node dial nonstop.
    this.#deps.onPeerFound(peer, source === 'token' || (fresh.length > 0 && !isClaim(source)));
  }

  /** Schedules an early search, and stores the addresses of new members. */
  membersChanged(): void {
    // A host's address arrives before its admission, when it is not yet stored. Do not delay the write:
    // the new host now deletes its invitation, so after a crash of both, neither could find the other.
    this.#store();
    this.#changedAt = this.#deps.clock.now();
    const delayMs = FIRST_SEARCH_MS + batchingMs(this.#deps.roster().members.size);
    if (!this.#isSearching) this.#scheduleSearch(delayMs);
  }

  // -- searching

  #scheduleSearch(ms: number): void {
    if (this.#stopped) return;
    this.#searchTimer.set(ms, () => void this.#search());
  }

  /** Runs one search with the current backend and schedules the next. */
  async #search(): Promise<void> {
    this.#isSearching = true;
    const backend = this.#backend;
    try {
      const missing = this.#missing();
      const hasFallenBack = backend === 'hybrid' && this.live.fallback.isActive;
      if (backend === 'mock' || hasFallenBack) this.#dialKnown(missing);
      if (backend !== 'mock') await this.#searchLive(missing);
    } finally {
      this.#isSearching = false;
      // If the backend was switched during this search, search again soon.
      const same = backend === this.#backend;
      const maxIntervalMs = this.failure === undefined ? Infinity : FAILED_MS;
      this.#scheduleSearch(
        same ? Math.min(this.#deps.settings.current.discoveryRefresh, maxIntervalMs) : SWITCHED_MS,
      );
    }
  }

  #isAnnounced(peer: PeerId): boolean {
    return this.choice.backendFor(peer) !== 'mock' && this.#deps.isAnnounced?.(peer) === true;
  }

  #missing(): readonly PeerId[] {
    return [...this.#deps.roster().members.keys()].filter(
      (peer) => peer !== this.#deps.self && !this.#deps.isConnected(peer),
    );
  }

  /**
   * Requests an immediate dial, without back-off, of each missing member whose address is known.
   */
  #dialKnown(missing: readonly PeerId[]): void {
    const known = missing.filter((peer) => this.addressBook.addrs(peer).length > 0);
    for (const peer of known) this.#deps.onPeerFound(peer, true);
    this.meter.add('mock', 0, known.length === missing.length);
  }

  async #searchLive(missing: readonly PeerId[]): Promise<void> {
    const { clock, finder, log } = this.#deps;
    const started = clock.now();
    let answered = false;
    try {
      if (finder.size() > 0) {
        // A lookup that times out would be repeated in every search.
        if (graceMs(clock) === 0 || missing.length === 0) await this.#provide();
        answered = await this.#searchIfDue(this.#wanted(missing));
      }
    } catch (thrown) {
      // The other sources still work, and the next search retries the DHT.
      log.debug({ error: errorText(thrown) }, 'DHT search failed');
    }
    const ms = clock.now() - started;
    const errors = this.live.errors;
    const search = { missing: missing.length, answered, ms, wallMs: clock.wallMs() };
    this.#changed(this.live.searched(search));
    this.meter.add('real', ms, this.live.errors === errors);
  }

  /** The missing members that are worth a lookup. None can improve on a fresh announcement. */
  #wanted(missing: readonly PeerId[]): readonly PeerId[] {
    if (isWellConnected(this.#deps.roster().members.size, missing.length)) return [];
    return missing.filter((peer) => !this.#isAnnounced(peer));
  }

  /**
   * Looks up the members, unless all of them were looked up recently.
   * @returns whether the DHT returned any address in the last round.
   */
  async #searchIfDue(peers: readonly PeerId[]): Promise<boolean> {
    if (peers.length === 0) {
      this.#lookups = undefined;
      return true;
    }
    const startedAt = this.#deps.clock.now();
    const { discoveryRefresh: refreshMs } = this.#deps.settings.current;
    const last = this.#lookups;
    const isRepeat = last !== undefined && peers.every((peer) => last.peers.has(peer));
    if (isRepeat) {
      const waitMs = backoff(last.repeats, refreshMs, MAX_LOOKUP_INTERVALS * refreshMs);
      if (startedAt - last.startedAt < waitMs) return last.answered;
    }
    const repeats = isRepeat ? last.repeats + 1 : 0;
    const lookups: Lookups = { peers: new Set(peers), repeats, startedAt, answered: false };
    this.#lookups = lookups;
    lookups.answered = await this.#searchMissing(peers);
    return lookups.answered;
  }

  #changed(change: FallbackChange | undefined): void {
    if (change === undefined || this.#backend !== 'hybrid') return;

    this.#deps.log.info({ change }, 'discovery fallback state changed');
    this.#deps.changed?.(change);
    // Do not wait for the next search.
    if (change === 'fallback') this.#dialKnown(this.#missing());
  }

  #switched(): void {
    this.#lookups = undefined;
    if (this.#backend !== 'real') {
      this.#load().catch((thrown: unknown) => {
        this.#deps.log.warn(
          { error: errorText(thrown), hint: CHECK_DISK },
          'failed to read the stored host addresses; discovering them again',
        );
      });
    }
    if (!this.#isSearching) this.#scheduleSearch(SWITCHED_MS);
  }

  async #provide(): Promise<void> {
    const { self, roster, clock, settings } = this.#deps;
    if (this.#provided || !this.#isMember(self)) return;
    // This takes up to forty requests and is not urgent, so it waits until a burst of joins is over.
    const isSettled = clock.now() - this.#changedAt >= settings.current.discoveryRefresh;
    if (isLargeCluster(roster().members.size) && !isSettled) return;
    const cid = rendezvousCid(this.#deps.roster().clusterId);
    await this.#deps.finder.provide(cid, { signal: AbortSignal.timeout(LOOKUP_MS) });
    this.#provided = true;
  }

  /**
   * Looks up the members in the DHT.
   * @returns whether the DHT returned any address.
   */
  async #searchMissing(missing: readonly PeerId[]): Promise<boolean> {
    let answered = false;
    for (let at = 0; at < missing.length; at += CONCURRENT_LOOKUPS) {
      const some = missing.slice(at, at + CONCURRENT_LOOKUPS);
      const found = await Promise.all(some.map((peer) => this.#find(peer)));
      answered ||= found.includes(true);
    }
    const cid = rendezvousCid(this.#deps.roster().clusterId);
    const signal = AbortSignal.timeout(LOOKUP_MS);
    for await (const provider of this.#deps.finder.findProviders(cid, { signal })) {
      answered = this.#recordDhtResult(provider) || answered;
    }
    return answered;
  }

  async #find(peer: PeerId): Promise<boolean> {
    try {
      const signal = AbortSignal.timeout(LOOKUP_MS);
      return this.#recordDhtResult(
        await this.#deps.finder.findPeer(peerIdFromString(peer), { signal }),
      );
    } catch (thrown) {
      this.#deps.log.debug({ peer, error: errorText(thrown) }, 'host not found in the DHT');
      return false;
    }
  }

  /**
   * Records a DHT result. Unlike `record`, it does so even if the backend has since been switched
   * to `mock`, because a search finishes on the backend on which it started.
   */
  #recordDhtResult(info: PeerInfo): boolean {
    const peer = info.id.toString() as PeerId;
    if (info.multiaddrs.length === 0 || peer === this.#deps.self) return false;
    this.#record('dht', peer, info.multiaddrs.map(String));
    return true;
  }

  // -- stored addresses

  async #load(): Promise<void> {
    if (this.#loaded) return;
    this.#loaded = true;
    const bytes = await this.#deps.store.get(KEY);
    if (bytes === undefined) return;
    try {
      for (const { peer, addrs } of decode('stored addresses', storedSchema, bytes, STORED_BYTES)) {
        this.record(undefined, peer, addrs);
      }
    } catch (thrown) {
      const reason = toBzzzError(thrown).message;
      this.#deps.log.warn(
        { reason, hint: CHECK_DISK },
        'the stored host addresses are corrupt; discovering them again',
      );
    }
  }

  #saveSoon(): void {
    if (this.#save.isPending || this.#stopped) return;
    this.#save.set(SAVE_MS, () => this.#store());
  }

  #store(): void {
    // Removed hosts must find each other again if their operators roll back the roster.
    const { members, formerMembers } = this.#deps.roster();
    const hosts = [...members.keys(), ...[...formerMembers.keys()].reverse()].map((peer) => {
      const { proven, claimed } = this.addressBook.byTrust(peer);
      return { peer, addrs: proven.length > 0 ? proven : claimed };
    });
    const known = hosts.filter(({ addrs }) => addrs.length > 0).slice(0, LIMITS.rosterMembers);
    if (known.length === 0) return;
    this.#saving = this.#deps.store
      .put(KEY, encode(known), { sync: true, retry: true })
      .catch((thrown: unknown) => {
        this.#deps.log.warn(
          { error: errorText(thrown), hint: CHECK_DISK },
          'failed to store host addresses',
        );
      });
  }

  #isMember(peer: PeerId): boolean {
    return this.#deps.roster().statusOf(peer) === 'member';
  }
}
