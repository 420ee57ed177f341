/**
 * Looks up a member's latest announcement, the signed message in which it publishes its addresses
 * and state. Clients read it as the record `…:node@<cluster>:registry/self`.
 *
 * Unlike other records, announcements are not stored in the DHT, because every host already caches
 * them. If the cached announcement is stale, this host asks the member itself and a few other
 * members for their latest copy.
 * @module
 */

import { z } from 'zod';
import type { PeerId } from '../base/brands.ts';
import { field, wireObject } from '../base/codec.ts';
import { BzzzError, errorText } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Direct } from '../base/ports.ts';
import { messageCodec, rpc } from '../base/rpc.ts';
import { majority } from '../roster/entry.ts';
import type { RosterView } from '../roster/types.ts';
import { type AnnouncementEntry, ageOf, verifyAnnouncement } from './announcement.ts';
import type { Announcer } from './announcer.ts';
import type { NetEnv } from './common/env.ts';

/** How many other members to ask, in addition to the member itself. */
const FANOUT = 3;
const TIMEOUT_MS = 1_000;

export const requestSchema = wireObject({ v: z.literal(1), peer: field.peerId });
export const responseSchema = wireObject({
  v: z.literal(1),
  heard: wireObject({
    age: field.uint,
    sealed: field.bytesUpTo(LIMITS.announcementBytes),
  }).nullable(),
});
/**
 * The request names a member. The response has that member's latest signed announcement, as far as
 * the responder knows, and its age in ms.
 */
const LOOKUP = rpc(
  'announce/ask',
  messageCodec('announcement request', requestSchema, 256),
  messageCodec('announcement response', responseSchema, LIMITS.announcementBytes + 256),
);

/** The latest announcement found. */
export interface LookupResult {
  readonly entry: AnnouncementEntry;
  /** Whether the announcement has expired, so that the member counts as offline. */
  readonly isExpired: boolean;
  /** The host that supplied the announcement: this host, the member itself or a third member. */
  readonly holder: PeerId;
}

/**
 * The consistency level of a lookup.
 *
 * - `local`: use only this host's cache.
 * - `fresh`: also ask peers, unless the cached announcement is fresh.
 * - `quorum`: always ask, and fail unless the member itself or a majority of members responds.
 */
export type LookupLevel = 'local' | 'fresh' | 'quorum';

export interface AnnouncementLookupDeps extends NetEnv {
  readonly announcer: Pick<Announcer, 'entry'>;
  readonly direct: Pick<Direct, 'handle' | 'request' | 'connected'>;
  readonly roster: () => RosterView;
  readonly self: PeerId;
}

/** The constructor registers the request handler. */
export class AnnouncementLookup {
  readonly #deps: AnnouncementLookupDeps;

  constructor(deps: AnnouncementLookupDeps) {
    this.#deps = deps;
    LOOKUP.handle(deps.direct, (_from, { peer }) => {
      const entry = this.#isMember(peer) ? deps.announcer.entry(peer) : undefined;
      const heard = entry && {
        age: ageOf(entry, deps.clock.now()),
        sealed: new Uint8Array(entry.signed),
      };
      return { v: 1 as const, heard: heard ?? null };
    });
  }

  /** The cached announcements of all members, including this host. */
  known(): readonly LookupResult[] {
    return [...this.#deps.roster().members.keys()].flatMap((peer) => this.#cached(peer) ?? []);
  }

  /** @throws NO_QUORUM at level `quorum` if too few members respond. */
  async find(peer: PeerId, level: LookupLevel): Promise<LookupResult | undefined> {
    const cached = this.#cached(peer);
    if (level === 'local' || peer === this.#deps.self) return cached;
    if (level === 'fresh' && cached?.isExpired === false) return cached;
    const queried = this.#peersToAsk(peer, level);
    const responses = await Promise.all(queried.map((holder) => this.#request(holder, peer)));
    const received = responses.filter((one) => one !== undefined);
    const needed = majority(this.#deps.roster().members.size) - 1;
    if (
      level === 'quorum' &&
      received.length < needed &&
      !received.some(({ holder }) => holder === peer)
    ) {
      throw new BzzzError('NO_QUORUM', 'too few hosts responded');
    }
    const all = [
      ...(cached === undefined ? [] : [cached]),
      ...received.flatMap(({ result }) => result ?? []),
    ];
    return all.reduce<LookupResult | undefined>((a, b) => (a && !isLater(b, a) ? a : b), undefined);
  }

  #cached(peer: PeerId): LookupResult | undefined {
    const { announcer, self } = this.#deps;
    const entry = announcer.entry(peer);
    if (entry === undefined) return undefined;
    return peer === self ? { entry, isExpired: false, holder: self } : this.#toResult(entry, self);
  }

  #toResult(entry: AnnouncementEntry, holder: PeerId): LookupResult {
    return {
      entry,
      holder,
      isExpired: ageOf(entry, this.#deps.clock.now()) >= LIMITS.announceAgeMs,
    };
  }

  /** The members to ask, starting with the member itself. */
  #peersToAsk(peer: PeerId, level: LookupLevel): readonly PeerId[] {
    const { direct, roster } = this.#deps;
    const members = direct.connected().filter((one) => this.#isMember(one));
    const others = members.filter((one) => one !== peer);
    const count = level === 'quorum' ? majority(roster().members.size) : FANOUT;
    return [...members.filter((one) => one === peer), ...others.slice(0, count)];
  }

  /**
   * Asks `holder` for its copy of `peer`'s announcement. Returns undefined if `holder` does not
   * respond, or sends an announcement that is invalid or describes another member.
   */
  async #request(
    holder: PeerId,
    peer: PeerId,
  ): Promise<{ readonly holder: PeerId; readonly result: LookupResult | undefined } | undefined> {
    const { direct, roster, clock, log } = this.#deps;
    try {
      const { heard } = await LOOKUP.call(direct, holder, { v: 1, peer }, TIMEOUT_MS);
      if (heard === null) return { holder, result: undefined };
      const announcement = verifyAnnouncement(roster().clusterId, heard.sealed);
      if (announcement.peerId !== peer) {
        throw new BzzzError('BAD_MESSAGE', `${holder} returned the announcement of the wrong host`);
      }
      const currentAt = clock.now() - heard.age;
      const entry = { announcement, signed: new Uint8Array(heard.sealed), currentAt };
      return { holder, result: this.#toResult(entry, holder) };
    } catch (thrown) {
      log.debug(
        { peer: holder, error: errorText(thrown) },
        'failed to fetch an announcement from host',
      );
      return undefined;
    }
  }

  #isMember(peer: PeerId): boolean {
    return this.#deps.roster().statusOf(peer) === 'member';
  }
}

/**
 * Whether the first announcement is later than the second. Compares their signed counters, not
 * their reported ages, so that a peer cannot pass off an old announcement as the latest. Of two
 * copies of one announcement, the one that was current more recently counts as later.
 */
function isLater({ entry: a }: LookupResult, { entry: b }: LookupResult): boolean {
  const [one, other] = [a.announcement, b.announcement];
  return (one.boot - other.boot || one.seq - other.seq || a.currentAt - b.currentAt) > 0;
}
