/**
 * Announces this node to all members every 10 s and after changes, and collects their
 * announcements. They travel over gossip. Two members that connect also exchange all that they
 * know, so a new node learns everybody's address with its first connection. A forged announcement
 * is never passed on.
 * @module
 */
import { z } from 'zod';
import type { PeerId, Term } from '../base/brands.ts';
import { toHex } from '../base/bytes.ts';
import { decode, encode, field, wireObject } from '../base/codec.ts';
import { BzzzError, errorText } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Cancel, Clock, Direct, Gossip, Logger, Signer } from '../base/ports.ts';
import type { SharedSetting } from '../config/shared.ts';
import type { Resources } from '../election/machine/score.ts';
import type { RosterView } from '../roster/types.ts';
import {
  type Announcement,
  AnnouncementBook,
  ageOf,
  boundedResources,
  type Entry,
  openAnnouncement,
  type RestoreStage,
  sealAnnouncement,
} from './announcement.ts';
import { Echoes } from './echoes.ts';

/** The part of an announcement that changes while the node runs. */
export interface SelfState {
  readonly partyReady: boolean;
  readonly draining: boolean;
  readonly suites: readonly string[];
  readonly protocols: readonly string[];
  readonly load: number;
  /** Highest election term seen; absent with the election switched off. */
  readonly term?: Term;
  readonly configHash: string;
  /** Settings that should be the same on every host and are not as by default. */
  readonly settings?: readonly SharedSetting[];
  /** @default false */
  readonly backupOutdated?: boolean;
  /** @default false */
  readonly backupMissing?: boolean;
  readonly restored?: RestoreStage;
}

export interface AnnouncerOptions {
  readonly intervalMs: number;
  readonly boot: number;
  /** 8 random bytes of this run. */
  readonly run: Uint8Array;
  readonly version: string;
  readonly name: string | undefined;
  readonly state: SelfState;
  /** Changes within this time are announced together. @default 50 */
  readonly coalesceMs?: number;
}

export interface AnnouncerDeps {
  readonly signer: Signer;
  readonly clock: Clock;
  readonly log: Logger;
  readonly direct: Direct & {
    onPeer(listener: (peer: PeerId, live: boolean) => void): Cancel;
  };
  readonly gossip: Gossip;
  readonly roster: () => RosterView;
  /** Multiaddrs without a peer id. */
  readonly addrs: () => readonly string[];
  /** Reads this host's resources for each announcement; absent: they are not announced. */
  readonly resources?: () => Resources;
  /** Whether all members can read fields that version 0.1.0 does not know. */
  readonly newFields: () => boolean;
  /** Whether a member answers announcements that name it; absent: nobody does. */
  readonly answers?: (peer: PeerId) => boolean;
  /** Called with each new announcement of a member. */
  readonly heard: (announcement: Announcement) => void;
  /** Called when two processes use one identity; `peer` may be this node itself. */
  readonly copied: (peer: PeerId) => void;
}

/** Announcements that were not used. */
export interface AnnouncerCounters {
  forged: number;
  old: number;
}

/** Length of all addresses beside which settings have room. */
const SHORT_ADDRESSES = 2_048;
const TOPIC = 'announce';
const SYNC = 'announce/sync';
const HEARD = 'announce/heard';
/** Announcements in one sync message, which keeps it far below the frame limit. */
const BATCH = 64;
/**
 * Known announcements that a member may send in a row, without a new one among them. Some come with
 * every new connection; more than this are a flood.
 */
const STALE = 8 * LIMITS.rosterMembers;

export const syncSchema = z
  .array(wireObject({ age: field.uint, sealed: z.instanceof(Uint8Array) }))
  .max(BATCH);

/** The number of the announcement that was heard. */
export const heardSchema = wireObject({ seq: field.uint });
/**
 * An answer that is older tells nothing. A host takes longer to restart, so none is left for an
 * earlier release there, which would refuse it.
 */
const HEARD_MS = 500;

/** Registers its handlers at once, and announces from `start` on. */
export class Announcer {
  readonly #options: AnnouncerOptions;
  readonly #deps: AnnouncerDeps;
  readonly #book = new AnnouncementBook();
  readonly #listeners = new Set<(announcement: Announcement) => void>();
  readonly #warned = new Set<PeerId>();
  /** Known announcements that each member sent since its last new one. */
  readonly #stale = new Map<PeerId, number>();
  readonly counters: AnnouncerCounters = { forged: 0, old: 0 };
  /** Whether this node's announcements arrive. */
  readonly echoes: Echoes;
  #state: SelfState;
  #intervalMs: number;
  #seq = 0;
  /** This node's newest announcement. */
  #own: Entry | undefined;
  #tick: Cancel | undefined;
  #soon: Cancel | undefined;
  #unsubscribe: Cancel | undefined;
  #stopped = false;

  constructor(options: AnnouncerOptions, deps: AnnouncerDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#state = options.state;
    this.#intervalMs = options.intervalMs;
    this.echoes = new Echoes({
      clock: deps.clock,
      candidates: () => deps.direct.connected().filter((peer) => deps.answers?.(peer) === true),
    });
    deps.direct.handle(HEARD, async (from, body) => {
      this.echoes.heard(from, decode('answer to an announcement', heardSchema, body, 256).seq);
      return undefined;
    });
    deps.direct.handle(SYNC, async (from, body) => {
      this.#sync(from, body);
      return undefined;
    });
    deps.gossip.subscribe(
      TOPIC,
      (from, body) => this.#accept(from, body),
      (_from, body) => this.#answer(this.#hear(body, 0)),
    );
  }

  async start(): Promise<void> {
    this.#unsubscribe = this.#deps.direct.onPeer((peer, live) => {
      if (live) void this.#greet(peer);
    });
    this.#beat();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#tick?.();
    this.#soon?.();
    this.#unsubscribe?.();
  }

  /** Changes this node's state and announces it soon. */
  update(change: Partial<SelfState>): void {
    this.#state = { ...this.#state, ...change };
    this.poke();
  }

  /** Changes how often this node announces itself. */
  every(intervalMs: number): void {
    if (intervalMs === this.#intervalMs) return;
    this.#intervalMs = intervalMs;
    if (this.#tick === undefined) return;
    this.#tick();
    this.#beat();
  }

  /** Announces soon, after a change of this node's addresses, its role or the roster. */
  poke(): void {
    if (this.#stopped || this.#soon !== undefined) return;
    this.#soon = this.#deps.clock.after(this.#options.coalesceMs ?? 50, () => {
      this.#soon = undefined;
      this.#say();
      this.#sayDirectly();
    });
  }

  /** Announces now, also directly to every connected member. Used before a stop. */
  async flush(change: Partial<SelfState> = {}): Promise<void> {
    this.#state = { ...this.#state, ...change };
    this.#say();
    const { direct } = this.#deps;
    await Promise.allSettled(direct.connected().map((peer) => this.#greet(peer, 500)));
  }

  /** Announcements of other members that are at most 30 s old. */
  fresh(): readonly Announcement[] {
    return this.#book.fresh(this.#deps.clock.now()).map((entry) => entry.announcement);
  }

  /** The newest announcement of a member, however old, and whether it is fresh. */
  latest(
    peer: PeerId,
  ): { readonly announcement: Announcement; readonly fresh: boolean } | undefined {
    const entry = this.#book.get(peer);
    if (entry === undefined) return undefined;
    const fresh = this.#book.isFresh(peer, this.#deps.clock.now());
    return { announcement: entry.announcement, fresh };
  }

  /** The newest signed announcement of a member, or of this node; however old. */
  entry(peer: PeerId): Entry | undefined {
    if (peer !== this.#deps.signer.peerId) return this.#book.get(peer);
    return this.#own ?? this.#seal();
  }

  /** false for a member, or this node, that last announced that it takes no new work. */
  isReady(peer: PeerId): boolean {
    const isSelf = peer === this.#deps.signer.peerId;
    const state = isSelf ? this.#state : this.#book.get(peer)?.announcement;
    return state === undefined || (state.partyReady && !state.draining);
  }

  /** Calls back at each new announcement, but not when one grows old: call `fresh` when needed. */
  onChange(listener: (announcement: Announcement) => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** This node's present announcement. */
  self(): Announcement {
    const { signer, roster, addrs, resources, newFields } = this.#deps;
    const { boot, run, version, name } = this.#options;
    const { partyReady, draining, suites, protocols, load, term, configHash } = this.#state;
    const { settings, backupOutdated = false, backupMissing = false, restored } = this.#state;
    const isNewer = newFields();
    const view = roster();
    const places = addrs().slice(0, LIMITS.addressesPerPeer);
    const hasRoom = places.join('').length < SHORT_ADDRESSES;
    return {
      v: 1,
      peerId: signer.peerId,
      boot,
      seq: this.#seq,
      run,
      addrs: places,
      role: view.members.get(signer.peerId)?.role ?? null,
      partyReady,
      draining,
      capabilities: { suites, protocols },
      load,
      ...(term === undefined ? {} : { term }),
      ...(resources === undefined ? {} : { resources: boundedResources(resources()) }),
      rosterEpoch: view.epoch,
      configHash,
      version,
      ...(name === undefined || name === '' ? {} : { name: name.slice(0, LIMITS.nameBytes) }),
      ...(settings !== undefined && hasRoom && isNewer ? { settings } : {}),
      ...(backupOutdated && isNewer ? { backupOutdated } : {}),
      ...(backupMissing && isNewer ? { backupMissing } : {}),
      ...(restored !== undefined && isNewer ? { restored } : {}),
    };
  }

  membersChanged(): void {
    this.#book.keep((peer) => this.#isMember(peer));
    for (const peer of this.#stale.keys()) if (!this.#isMember(peer)) this.#stale.delete(peer);
    this.poke();
  }

  // -- sending

  #beat(): void {
    if (this.#stopped) return;
    this.#say();
    this.#tick = this.#deps.clock.after(this.#intervalMs, () => this.#beat());
  }

  #say(): void {
    const isMember = this.#isMember(this.#deps.signer.peerId);
    const echo = isMember && this.#deps.newFields() ? this.echoes.ask(this.#seq + 1) : undefined;
    const { sealed } = this.#seal(echo);
    if (!isMember) return;
    this.#deps.gossip.publish(TOPIC, sealed).catch((thrown: unknown) => {
      this.#deps.log.warn(
        { error: errorText(thrown) },
        'this host could not tell the others what it can do; it is tried again',
      );
    });
  }

  /** Sends a change directly too, because gossip may have no stream to some members yet. */
  #sayDirectly(): void {
    const { direct, log } = this.#deps;
    const news = encode([{ age: 0, sealed: (this.#own ?? this.#seal()).sealed }]);
    for (const peer of direct.connected()) {
      direct.send(peer, SYNC, news).catch((thrown: unknown) => {
        log.debug({ peer, error: errorText(thrown) }, 'could not tell a member of a change');
      });
    }
  }

  /** @param echo the member that answers. */
  #seal(echo?: PeerId): Entry {
    this.#seq++;
    const { roster, signer } = this.#deps;
    const announcement = { ...this.self(), ...(echo === undefined ? {} : { echo }) };
    const sealed = sealAnnouncement(roster().clusterId, signer, announcement);
    this.#own = { announcement, sealed, receivedAt: this.#now() };
    return this.#own;
  }

  /** Sends a member all fresh announcements, beginning with this node's own. */
  async #greet(peer: PeerId, ttlMs?: number): Promise<void> {
    const { clock, direct, log } = this.#deps;
    const now = clock.now();
    const own = { age: 0, sealed: (this.#own ?? this.#seal()).sealed };
    const others = this.#book
      .fresh(now)
      .filter((entry) => entry.announcement.peerId !== peer)
      .map((entry) => ({ age: ageOf(entry, now), sealed: entry.sealed }));
    const all = [own, ...others];
    try {
      for (let at = 0; at < all.length; at += BATCH) {
        await direct.send(peer, SYNC, encode(all.slice(at, at + BATCH)), ttlMs);
      }
    } catch (thrown) {
      // Repeated when the stream to this member is open again.
      log.debug({ peer, error: errorText(thrown) }, 'could not greet a member');
    }
  }

  // -- receiving

  /** @returns whether gossipsub may pass an announcement on: its author must have signed it. */
  #accept(from: PeerId, body: Uint8Array): boolean {
    try {
      return openAnnouncement(this.#deps.roster().clusterId, body).peerId === from;
    } catch {
      this.counters.forged++;
      return false;
    }
  }

  /** @throws BAD_MESSAGE when an announcement was forged, or far too many were known already. */
  #sync(from: PeerId, body: Uint8Array): void {
    const most = BATCH * (LIMITS.announcementBytes + 64);
    let refusal: unknown;
    for (const { age, sealed } of decode('announcements', syncSchema, body, most)) {
      try {
        this.#hear(sealed, age, from);
      } catch (thrown) {
        // Read on: the other announcements may be genuine.
        refusal ??= thrown;
      }
    }
    if (refusal !== undefined) throw refusal;
    if ((this.#stale.get(from) ?? 0) < STALE) return;
    this.#stale.delete(from);
    throw new BzzzError('BAD_MESSAGE', `${from} sent ${STALE} old announcements in a row`);
  }

  /** Tells the author that its announcement came by gossip, if that asks for it. */
  #answer({ peerId, seq, echo }: Announcement): void {
    const { direct, signer, log } = this.#deps;
    if (echo !== signer.peerId || !this.#isMember(peerId)) return;
    direct.send(peerId, HEARD, encode({ seq }), HEARD_MS).catch((thrown: unknown) => {
      log.debug({ peer: peerId, error: String(thrown) }, 'an announcement was not answered');
    });
  }

  /** @throws BAD_MESSAGE. */
  #hear(sealed: Uint8Array, ageMs: number, from?: PeerId): Announcement {
    let announcement: Announcement;
    try {
      announcement = openAnnouncement(this.#deps.roster().clusterId, sealed);
    } catch (thrown) {
      this.counters.forged++;
      throw thrown;
    }
    const { peerId } = announcement;
    if (peerId === this.#deps.signer.peerId) {
      this.#mirror(announcement);
      return announcement;
    }
    if (!this.#isMember(peerId)) return announcement;
    const word = { announcement, sealed: new Uint8Array(sealed), ageMs, own: from === peerId };
    const { isNew, isCopy } = this.#book.take(word, this.#now());
    if (isCopy) this.#copied(peerId);
    if (!isNew) {
      this.counters.old++;
      if (from !== undefined) this.#stale.set(from, (this.#stale.get(from) ?? 0) + 1);
      return announcement;
    }
    if (from !== undefined) this.#stale.delete(from);
    this.#deps.heard(announcement);
    for (const listener of this.#listeners) listener(announcement);
    return announcement;
  }

  /** Checks an announcement of this node's own identity: another run must not exist beside it. */
  #mirror(announcement: Announcement): void {
    const { boot, run } = this.#options;
    const former = announcement.boot < boot;
    if (former || toHex(announcement.run) === toHex(run)) return;
    this.#copied(announcement.peerId);
  }

  #copied(peer: PeerId): void {
    if (this.#warned.has(peer)) return;
    this.#warned.add(peer);
    this.#deps.log.error(
      { peer, hint: 'stop one of the two hosts for good' },
      'one identity runs twice: its data directory was copied',
    );
    this.#deps.copied(peer);
  }

  #isMember(peer: PeerId): boolean {
    return this.#deps.roster().standing(peer) === 'member';
  }

  #now(): number {
    return this.#deps.clock.now();
  }
}
