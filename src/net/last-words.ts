/**
 * Finds the last announcement of a member, for its address `…:node@<cluster>:registry/self`.
 *
 * Every host hears every announcement anyway, and keeps the newest one of each member in memory. So
 * none is written to the record store, where each member would replace its own every 10 s. A host
 * that did not hear a member lately asks it, and asks others what they heard last.
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../base/brands.ts';
import { decode, encode, field, wireObject } from '../base/codec.ts';
import { BzzzError, errorText } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Clock, Direct, Logger } from '../base/ports.ts';
import type { TagSupport } from '../base/tags.ts';
import { majority } from '../roster/entry.ts';
import type { RosterView } from '../roster/types.ts';
import { ageOf, type Entry, openAnnouncement } from './announcement.ts';
import type { Announcer } from './announcer.ts';

/** Request: the peer id of a member; answered with what the host heard of it last. */
const TOPIC = 'announce/ask';
/** Members that are asked about one that is silent, beside that one itself. */
const WITNESSES = 3;
const ASK_MS = 1_000;

export const questionSchema = wireObject({ v: z.literal(1), peer: field.peerId });
export const answerSchema = wireObject({
  v: z.literal(1),
  heard: wireObject({
    age: field.uint,
    sealed: field.bytesUpTo(LIMITS.announcementBytes),
  }).nullable(),
});

/** The last announcement that was found. */
export interface LastWord {
  readonly entry: Entry;
  /** Whether it is so old that the member counts as gone. */
  readonly isOld: boolean;
  /** Who had it: this host, the member itself, or another one that heard it. */
  readonly holder: PeerId;
}

/**
 * Where to look. `here`: only what this host heard. `anywhere`: also asks, unless that is fresh.
 * `heard`: always asks, and fails unless the member itself or a majority of the members answers.
 */
export type Search = 'here' | 'anywhere' | 'heard';

export interface LastWordsDeps {
  readonly announcer: Pick<Announcer, 'entry'>;
  readonly direct: Pick<Direct, 'handle' | 'request' | 'connected'>;
  readonly tags: Pick<TagSupport, 'supports'>;
  readonly roster: () => RosterView;
  readonly self: PeerId;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Answers other members as soon as it exists. */
export class LastWords {
  readonly #deps: LastWordsDeps;

  constructor(deps: LastWordsDeps) {
    this.#deps = deps;
    deps.direct.handle(TOPIC, async (_from, body) => {
      const { peer } = decode('question about a member', questionSchema, body, 256);
      const entry = this.#isMember(peer) ? deps.announcer.entry(peer) : undefined;
      const heard = entry && { age: ageOf(entry, deps.clock.now()), sealed: entry.sealed };
      return encode({ v: 1, heard: heard ?? null });
    });
  }

  /** What this host heard of the members, and its own. */
  known(): readonly LastWord[] {
    return [...this.#deps.roster().members.keys()].flatMap((peer) => this.#here(peer) ?? []);
  }

  /** @throws NO_QUORUM with `heard`, if too few members answer. */
  async find(peer: PeerId, where: Search): Promise<LastWord | undefined> {
    const here = this.#here(peer);
    if (where === 'here' || peer === this.#deps.self) return here;
    if (where === 'anywhere' && here?.isOld === false) return here;
    const asked = this.#witnesses(peer, where);
    const answers = await Promise.all(asked.map((holder) => this.#ask(holder, peer)));
    const heard = answers.filter((one) => one !== undefined);
    const need = majority(this.#deps.roster().members.size) - 1;
    if (where === 'heard' && heard.length < need && !heard.some(({ holder }) => holder === peer)) {
      throw new BzzzError('NO_QUORUM', 'too few members answered');
    }
    const all = [...(here === undefined ? [] : [here]), ...heard.flatMap(({ word }) => word ?? [])];
    return all.reduce<LastWord | undefined>((a, b) => (a && !isLater(b, a) ? a : b), undefined);
  }

  #here(peer: PeerId): LastWord | undefined {
    const { announcer, self } = this.#deps;
    const entry = announcer.entry(peer);
    if (entry === undefined) return undefined;
    return peer === self ? { entry, isOld: false, holder: self } : this.#word(entry, self);
  }

  #word(entry: Entry, holder: PeerId): LastWord {
    return { entry, holder, isOld: ageOf(entry, this.#deps.clock.now()) >= LIMITS.announceAgeMs };
  }

  /** The member itself comes first. */
  #witnesses(peer: PeerId, where: Search): readonly PeerId[] {
    const { direct, tags, roster } = this.#deps;
    const able = direct
      .connected()
      .filter((one) => this.#isMember(one) && tags.supports(one, 'registry/1'));
    const others = able.filter((one) => one !== peer);
    const count = where === 'heard' ? majority(roster().members.size) : WITNESSES;
    return [...able.filter((one) => one === peer), ...others.slice(0, count)];
  }

  /** @returns undefined if the holder does not answer, or not with an announcement of `peer`. */
  async #ask(
    holder: PeerId,
    peer: PeerId,
  ): Promise<{ readonly holder: PeerId; readonly word: LastWord | undefined } | undefined> {
    const { direct, roster, clock, log } = this.#deps;
    try {
      const body = await direct.request(holder, TOPIC, encode({ v: 1, peer }), ASK_MS);
      const most = LIMITS.announcementBytes + 256;
      const { heard } = decode('answer about a member', answerSchema, body, most);
      if (heard === null) return { holder, word: undefined };
      const announcement = openAnnouncement(roster().clusterId, heard.sealed);
      if (announcement.peerId !== peer) {
        throw new BzzzError('BAD_MESSAGE', `${holder} was asked about another member`);
      }
      const receivedAt = clock.now() - heard.age;
      const entry = { announcement, sealed: new Uint8Array(heard.sealed), receivedAt };
      return { holder, word: this.#word(entry, holder) };
    } catch (thrown) {
      log.debug(
        { peer: holder, error: errorText(thrown) },
        'a member said nothing about another one',
      );
      return undefined;
    }
  }

  #isMember(peer: PeerId): boolean {
    return this.#deps.roster().standing(peer) === 'member';
  }
}

/**
 * By the numbers that the member signed, so that nobody can pass off an earlier announcement as its
 * last one.
 */
function isLater({ entry: a }: LastWord, { entry: b }: LastWord): boolean {
  const [one, other] = [a.announcement, b.announcement];
  return (one.boot - other.boot || one.seq - other.seq) > 0;
}
