/**
 * Collects the addresses of peers from mDNS, the bootstrap list, the DHT and announcements, and
 * searches for missing members. Peering dials what it finds. Any single source is enough, and the
 * search for a member must never end.
 *
 * An operator can switch its backend, which selects the sources:
 *
 * | backend | bootstrap, tokens, connected peers | stored addresses | mDNS, announcements, DHT |
 * | ------- | ---------------------------------- | ---------------- | ------------------------ |
 * | mock    | yes                                | yes              | no                       |
 * | real    | yes                                | no               | yes                      |
 * | hybrid  | yes                                | yes              | yes, until they fail     |
 *
 * When these fail, `hybrid` dials all known addresses at once, and waits for any of them to
 * recover.
 * @module
 */

import type { AbortOptions, PeerId as LibPeerId, PeerInfo } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import type { CID } from 'multiformats/cid';
import { z } from 'zod';
import { BackendMeter, type HybridCounts, type ServingBackend } from '../../base/backend-meter.ts';
import type { PeerId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { errorText, toBzzzError } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Cancel, Clock, KeyValue, Logger } from '../../base/ports.ts';
import { type Backend, mainBackend, Switch } from '../../base/switch.ts';
import type { RosterView } from '../../roster/types.ts';
import { rendezvousCid } from '../wire/protocols.ts';
import { AddressBook, isClaim, type Source } from './address-book.ts';
import { type LiveChange, LiveSources } from './live-sources.ts';

export interface DiscoveryOptions {
  readonly self: PeerId;
  /** `BZZZ_DISCOVERY_REFRESH`: time between two searches for missing members. */
  readonly refreshMs: number;
  /** @default hybrid */
  readonly backend?: Backend | undefined;
  /** Searches in a row without any answer after which the live sources have failed. @default 3 */
  readonly thresholdErrors?: (() => number) | undefined;
}

/** The parts of the DHT that discovery uses. */
export interface Finder {
  /** Number of peers in the routing table. */
  size(): number;
  findPeer(peer: LibPeerId, options: AbortOptions): Promise<PeerInfo>;
  provide(cid: CID, options: AbortOptions): Promise<void>;
  findProviders(cid: CID, options: AbortOptions): AsyncIterable<PeerInfo>;
}

export interface DiscoveryDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly roster: () => RosterView;
  readonly isConnected: (peer: PeerId) => boolean;
  readonly finder: Finder;
  /** A namespace of its own, which keeps members' addresses over a restart. */
  readonly store: KeyValue;
  /** Called when a source reports a peer. @param fresh whether an address is new. */
  readonly found: (peer: PeerId, fresh: boolean) => void;
  /** Called when the `hybrid` backend falls back to known addresses, and when it recovers. */
  readonly changed?: (change: 'fallback' | 'recovery') => void;
}

/** Whether a source lives on the network. An operator names the others. */
const isLive = (source: Source | undefined): boolean =>
  source === 'mdns' || source === 'announce' || source === 'dht';

const KEY = 'addresses';
const SAVE_MS = 1_000;
/** Delay of the first search: early, because only the DHT may know a member. */
const FIRST_LOOK_MS = 1_500;
const LOOKUP_MS = 3_000;
const LOOKUPS = 4;
/** Time until the next search after a switch of the backend. */
const SWITCHED_MS = 50;
/** Longest time between two searches while the live sources have failed. */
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

/** The book is filled from the first event on; `start` begins the searches. */
export class Discovery {
  readonly book = new AddressBook();
  readonly choice: Switch;
  readonly meter: BackendMeter;
  readonly live: LiveSources;
  readonly #options: DiscoveryOptions;
  readonly #deps: DiscoveryDeps;
  #look: Cancel | undefined;
  #save: Cancel | undefined;
  #saving: Promise<void> = Promise.resolve();
  #looking = false;
  #provided = false;
  #loaded = false;
  #stopped = false;
  #unsubscribe: Cancel | undefined;

  constructor(options: DiscoveryOptions, deps: DiscoveryDeps) {
    this.#options = options;
    this.#deps = deps;
    const { backend = 'hybrid', thresholdErrors = () => 3 } = options;
    this.choice = new Switch('discovery', { backend, percent: 100 });
    this.live = new LiveSources(thresholdErrors);
    this.meter = new BackendMeter('discovery', () => this.#counts());
  }

  /** Reads the stored addresses, ignoring an invalid record, and begins to search. */
  async start(): Promise<void> {
    this.#unsubscribe = this.choice.onChange(() => this.#switched());
    if (this.#backend !== 'real') await this.#load();
    this.#plan(FIRST_LOOK_MS);
  }

  /** The backend that `hybrid` uses now. */
  get hybridArm(): ServingBackend {
    return this.live.failed ? 'mock' : 'real';
  }

  /** Why the live sources fail; undefined while they work or are switched off. */
  get trouble(): string | undefined {
    if (this.#backend === 'mock' || !this.live.failed) return undefined;
    const { missing } = this.live.last ?? { missing: 0 };
    return `mDNS, announcements and DHT say nothing of ${missing} missing members`;
  }

  get #backend(): Backend {
    return mainBackend(this.choice.state);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#unsubscribe?.();
    this.#look?.();
    this.#save?.();
    this.#store();
    await this.#saving;
  }

  /** Takes addresses of a peer. @param source undefined when they come from a connection. */
  sighted(source: Source | undefined, peer: PeerId, addrs: readonly string[]): void {
    if (isLive(source) && this.choice.backendFor(peer) === 'mock') return;
    this.#take(source, peer, addrs);
  }

  #take(source: Source | undefined, peer: PeerId, addrs: readonly string[]): void {
    if (peer === this.#options.self || this.#stopped) return;
    if (isLive(source)) this.#changed(this.live.sighted());
    const fresh = this.book.sighted(source, peer, addrs, this.#deps.clock.now());
    this.book.prune((other) => this.#isMember(other));
    if (fresh.length > 0) {
      this.#deps.log.debug({ peer, source, addrs: fresh }, 'new addresses of a peer');
      this.#saveSoon();
    }
    // `fresh` makes peering dial at once. A host that joins with a token waits for that. Claims
    // never count as fresh, or strangers could make this node dial without pause.
    this.#deps.found(peer, source === 'token' || (fresh.length > 0 && !isClaim(source)));
  }

  /** Searches soon, after the roster changed. */
  lookSoon(): void {
    if (!this.#looking) this.#plan(FIRST_LOOK_MS);
  }

  // -- the search

  #plan(ms: number): void {
    if (this.#stopped) return;
    this.#look?.();
    this.#look = this.#deps.clock.after(ms, () => void this.#sweep());
  }

  /** One search with the present backend; schedules the next one. */
  async #sweep(): Promise<void> {
    this.#looking = true;
    const backend = this.#backend;
    try {
      const missing = this.#missing();
      const fallen = backend === 'hybrid' && this.live.failed;
      if (backend === 'mock' || fallen) this.#tryKnown(missing);
      if (backend !== 'mock') await this.#searchLive(missing);
    } finally {
      this.#looking = false;
      // After a switch during this search, the next one follows soon.
      const same = backend === this.#backend;
      const pace = this.trouble === undefined ? Infinity : FAILED_MS;
      this.#plan(same ? Math.min(this.#options.refreshMs, pace) : SWITCHED_MS);
    }
  }

  #missing(): readonly PeerId[] {
    return [...this.#deps.roster().members.keys()].filter(
      (peer) => peer !== this.#options.self && !this.#deps.isConnected(peer),
    );
  }

  /** Makes peering dial known addresses at once, without the pauses after failures. */
  #tryKnown(missing: readonly PeerId[]): void {
    const known = missing.filter((peer) => this.book.addrs(peer).length > 0);
    for (const peer of known) this.#deps.found(peer, true);
    this.meter.add('mock', 0, known.length === missing.length);
  }

  async #searchLive(missing: readonly PeerId[]): Promise<void> {
    const { clock, finder, log } = this.#deps;
    const started = clock.now();
    let answered = false;
    try {
      if (finder.size() > 0) {
        await this.#provide();
        answered = await this.#searchMissing(missing);
      }
    } catch (thrown) {
      // The other sources continue, and the next search tries the DHT again.
      log.debug({ error: errorText(thrown) }, 'the search in the DHT failed');
    }
    const ms = clock.now() - started;
    const errors = this.live.errors;
    const sweep = { missing: missing.length, answered, ms, wallMs: clock.wallMs() };
    this.#changed(this.live.swept(sweep));
    this.meter.add('real', ms, this.live.errors === errors);
  }

  #changed(change: LiveChange): void {
    if (change === undefined || this.#backend !== 'hybrid') return;
    const what = change === 'failed' ? 'fallback' : 'recovery';
    this.#deps.log.info({ change: what }, 'discovery: the live sources');
    this.#deps.changed?.(what);
    // Do not wait for the next search.
    if (change === 'failed') this.#tryKnown(this.#missing());
  }

  #switched(): void {
    if (this.#backend !== 'real') {
      this.#load().catch((thrown: unknown) => {
        this.#deps.log.warn(
          { error: errorText(thrown), hint: CHECK_DISK },
          'the stored addresses of the other hosts could not be read; they are looked for anew',
        );
      });
    }
    if (!this.#looking) this.#plan(SWITCHED_MS);
  }

  /** Counts that the meter does not have: it only counts searches. */
  #counts(): HybridCounts {
    const { failures: fallbacks, recoveries } = this.live;
    return { fallbacks, recoveries };
  }

  async #provide(): Promise<void> {
    if (this.#provided || !this.#isMember(this.#options.self)) return;
    const cid = rendezvousCid(this.#deps.roster().clusterId);
    await this.#deps.finder.provide(cid, { signal: AbortSignal.timeout(LOOKUP_MS) });
    this.#provided = true;
  }

  /** @returns whether the DHT knew any of them. */
  async #searchMissing(missing: readonly PeerId[]): Promise<boolean> {
    if (missing.length === 0) return true;
    let answered = false;
    for (let at = 0; at < missing.length; at += LOOKUPS) {
      const some = missing.slice(at, at + LOOKUPS);
      const found = await Promise.all(some.map((peer) => this.#find(peer)));
      answered ||= found.includes(true);
    }
    const cid = rendezvousCid(this.#deps.roster().clusterId);
    const signal = AbortSignal.timeout(LOOKUP_MS);
    for await (const provider of this.#deps.finder.findProviders(cid, { signal })) {
      answered = this.#seen(provider) || answered;
    }
    return answered;
  }

  async #find(peer: PeerId): Promise<boolean> {
    try {
      const signal = AbortSignal.timeout(LOOKUP_MS);
      return this.#seen(await this.#deps.finder.findPeer(peerIdFromString(peer), { signal }));
    } catch (thrown) {
      this.#deps.log.debug({ peer, error: errorText(thrown) }, 'not found in the DHT');
      return false;
    }
  }

  /** Takes a result even after a switch: a search ends on the backend on which it began. */
  #seen(info: PeerInfo): boolean {
    const peer = info.id.toString() as PeerId;
    if (info.multiaddrs.length === 0 || peer === this.#options.self) return false;
    this.#take('dht', peer, info.multiaddrs.map(String));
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
        this.sighted(undefined, peer, addrs);
      }
    } catch (thrown) {
      const reason = toBzzzError(thrown).message;
      this.#deps.log.warn(
        { reason, hint: CHECK_DISK },
        'the stored addresses of the other hosts are damaged; they are looked for anew',
      );
    }
  }

  #saveSoon(): void {
    if (this.#save !== undefined || this.#stopped) return;
    this.#save = this.#deps.clock.after(SAVE_MS, () => this.#store());
  }

  #store(): void {
    this.#save = undefined;
    const members = [...this.#deps.roster().members.keys()].map((peer) => {
      const { proven, claimed } = this.book.choice(peer);
      return { peer, addrs: proven.length > 0 ? proven : claimed };
    });
    const known = members.filter(({ addrs }) => addrs.length > 0).slice(0, LIMITS.rosterMembers);
    if (known.length === 0) return;
    this.#saving = this.#deps.store.put(KEY, encode(known)).catch((thrown: unknown) => {
      this.#deps.log.warn(
        { error: errorText(thrown), hint: CHECK_DISK },
        'the addresses of the other hosts could not be stored',
      );
    });
  }

  #isMember(peer: PeerId): boolean {
    return this.#deps.roster().standing(peer) === 'member';
  }
}
