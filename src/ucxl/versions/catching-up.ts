/**
 * What a host does that may lack versions of the others: each one after its start, a new one, one
 * whose disk was replaced.
 *
 * | since its start, this host has | a write at an address, and a vote that nothing stands there |
 * | --- | --- |
 * | followed so many members that one of any majority is among them | wait for nothing |
 * | after 5 s, followed a majority with itself, and tried all that are connected | the same |
 * | neither | wait until the versions are here that the others have there |
 *
 * Members that it followed may be as new as itself. Therefore one is not enough.
 *
 * One faulty member must not block writes. A member that lists versions and does not deliver them
 * is skipped, unless a second member fails too, or a version signed by another member shows that
 * the history exists. Nor can a member whose feed never ends delay catching up beyond `GRACE_MS`.
 * @module
 */
import type { PeerId, VersionId } from '../../base/brands.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import { majority } from '../../roster/entry.ts';
import { parseSeries } from '../parse.ts';
import { type BringingDeps, bring } from './bringing.ts';
import { closed, Partner, type PartnerDeps } from './partner.ts';
import type { ReceiveBuffers } from './receive-buffers.ts';
import type { Rounds } from './rounds.ts';
import type { VersionStore } from './store.ts';
import type { Version } from './version.ts';

export interface CatchingUpDeps extends PartnerDeps {
  readonly self: PeerId;
  readonly members: () => readonly PeerId[];
  /** They decide which of several conditional writes succeeds. */
  readonly voters: () => readonly PeerId[];
  /** Members that exchange versions and are connected. */
  readonly partners: () => readonly PeerId[];
  readonly rounds: Pick<Rounds, 'heard' | 'isOld' | 'knows' | 'untried'>;
  readonly store: Pick<VersionStore, 'has' | 'head'>;
  readonly buffers: ReceiveBuffers;
  readonly open: BringingDeps['open'];
  readonly add: (versions: readonly Version[], from: PeerId) => Promise<unknown>;
  readonly clock: Clock;
  readonly log: Logger;
}

/** After a start the other members connect, one after the other. */
const SETTLED_MS = 5_000;
/** For the answers that a client waits for. */
const CLIENT_MS = 5_000;
/** The same for a voter, whose own answer has to be there after 5 s. */
const VOTER_MS = 2_000;
/** For one member to deliver the versions of one address. */
const BRING_MS = 2_000;
const LOOK_AGAIN_MS = 100;
/** After a start, how long a single member is waited for that claims to have more versions. */
const GRACE_MS = 300_000;

/** The open versions of an address at another member. */
interface Listed {
  readonly peer: PeerId;
  readonly ids: readonly VersionId[];
}

/** The result of asking members for the versions of an address. */
interface Fetched {
  /** Members whose versions are all here. Those of an earlier release count: they have none. */
  readonly heard: number;
  /** A member that listed versions and did not deliver them. */
  readonly failed?: PeerId;
}

/** Brings versions of single addresses here, before the feeds of the others do. */
export class CatchingUp {
  readonly #deps: CatchingUpDeps;
  #settledMs: number;
  #isDone = false;

  constructor(deps: CatchingUpDeps) {
    this.#deps = deps;
    this.#settledMs = deps.clock.now() + SETTLED_MS;
  }

  start(): void {
    this.#settledMs = this.#deps.clock.now() + SETTLED_MS;
  }

  /** Whether this host lacks nothing that a majority had when it followed them. */
  get isDone(): boolean {
    const { members, rounds } = this.#deps;
    const all = members();
    if (all.length < 2) return true;
    this.#isDone ||= this.followed(all);
    if (this.#isDone) return true;
    const hasTried = rounds.untried <= (this.#isInGrace ? 0 : 1);
    return this.#isSettled && hasTried && rounds.heard + 1 >= majority(all.length);
  }

  get #isInGrace(): boolean {
    return this.#deps.clock.now() < this.#settledMs + GRACE_MS;
  }

  get #isSettled(): boolean {
    return this.#deps.clock.now() >= this.#settledMs;
  }

  /** Whether so many of these hosts were followed that one of any majority is among them. */
  followed(hosts: readonly PeerId[]): boolean {
    const others = this.#othersOf(hosts);
    return others.filter((peer) => this.#deps.rounds.knows(peer)).length >= overlap(others.length);
  }

  #othersOf(hosts: readonly PeerId[]): readonly PeerId[] {
    return hosts.filter((peer) => peer !== this.#deps.self);
  }

  /**
   * Resolves when this host may write at an address.
   * @throws BUSY if others have versions there that did not come.
   */
  async forWrite(at: string): Promise<void> {
    if (!this.#deps.isOpen() || this.isDone) return;
    const others = this.#othersOf(this.#deps.members());
    const { heard, failed } = await this.#bringNewest(
      at,
      others,
      overlap(others.length),
      CLIENT_MS,
    );
    // Without a majority, the member that failed may be the only source of a long history.
    const isOutvoted = heard + 1 >= majority(others.length + 1);
    if (failed !== undefined && !isOutvoted && this.#isInGrace) throw lacks(at);
  }

  /**
   * Brings what a majority of the members has at an address here, for a read.
   * @throws NO_QUORUM if too few answer; BUSY as `forWrite`.
   */
  async forRead(at: string): Promise<void> {
    const others = this.#othersOf(this.#deps.members());
    const need = majority(others.length + 1) - 1;
    if ((await this.#bringNewest(at, others, need, CLIENT_MS)).heard >= need) return;
    throw new BzzzError('NO_QUORUM', 'too few members answered');
  }

  /** Whether this host can say for a majority of the voters what stands at an address. */
  async forVote(at: string): Promise<boolean> {
    const { voters, partners, log } = this.#deps;
    const others = this.#othersOf(voters());
    // Without partners nobody else hears its word, which is no majority by itself.
    if (others.length === 0 || partners().length === 0 || this.followed(voters())) return true;
    try {
      const { heard } = await this.#bringNewest(at, others, overlap(others.length), VOTER_MS);
      return heard + 1 >= majority(others.length + 1);
    } catch (thrown) {
      log.debug({ at, error: errorText(thrown) }, 'a voter lacks versions of an address');
      return false;
    }
  }

  /**
   * Brings the versions here that others have at an address.
   * @param need how many of them have to answer; fewer do if no more can be reached in time.
   * @throws BUSY if versions are missing, and more than one member's word says that they exist.
   */
  async #bringNewest(
    at: string,
    others: readonly PeerId[],
    need: number,
    ms: number,
  ): Promise<Fetched> {
    const members = new Set(this.#deps.members());
    let proof: Version | undefined;
    const first = await this.#fetchFrom(at, others, need, ms, (version, from) => {
      const { author } = version;
      if (version.at !== at || author === from || !members.has(author)) return;
      if (proof === undefined || version.seq > proof.seq) proof = version;
    });
    const { failed } = first;
    if (failed === undefined) return first;
    const rest = others.filter((peer) => peer !== failed);
    const second = await this.#fetchFrom(at, rest, need, ms);
    if (second.failed !== undefined || !(await this.#hasAll(proof ? [proof.id] : []))) {
      throw lacks(at);
    }
    return { heard: second.heard, failed };
  }

  async #hasAll(ids: readonly VersionId[]): Promise<boolean> {
    for (const id of ids) if (!(await this.#deps.store.has(id))) return false;
    return true;
  }

  /** One attempt of `#bringNewest`. It ends at the first member that does not deliver. */
  async #fetchFrom(
    at: string,
    others: readonly PeerId[],
    need: number,
    ms: number,
    received?: (version: Version, from: PeerId) => void,
  ): Promise<Fetched> {
    const { partners, rounds } = this.#deps;
    const lists: Listed[] = [];
    const old = (): number => others.filter((peer) => rounds.isOld(peer)).length;
    const there = (): readonly PeerId[] => partners().filter((peer) => others.includes(peer));
    await this.#askEach(
      there,
      ms,
      async (partner) => {
        lists.push({ peer: partner.peer, ids: await partner.newest(at) });
      },
      (ended) => {
        const possible = this.#isSettled ? there().length : others.length - old();
        return lists.length + old() >= need || ended >= possible;
      },
    );
    // One after the other, as they usually have the same.
    for (const [i, { peer, ids }] of lists.entries()) {
      await this.bring(peer, ids, BRING_MS, received);
      if (!(await this.#hasAll(ids))) return { heard: i + old(), failed: peer };
    }
    return { heard: lists.length + old() };
  }

  /** Brings an address here from others, up to version `seq`, or for 5 s. @throws DISK_FAILED. */
  async reach(at: string, seq: number): Promise<void> {
    const { clock, partners, store } = this.#deps;
    const endMs = clock.now() + CLIENT_MS;
    await this.#askEach(
      partners,
      CLIENT_MS,
      async (partner) => this.bring(partner.peer, await partner.newest(at), endMs - clock.now()),
      async () => ((await store.head(parseSeries(at)))?.seq ?? 0) >= seq,
    );
  }

  /**
   * Asks each of these members once, also those that connect meanwhile.
   * @param isEnough is asked again when one has answered, or failed, and when others may have
   * connected. @param ms the longest time that this takes. @throws what `isEnough` throws.
   */
  async #askEach(
    whom: () => readonly PeerId[],
    ms: number,
    ask: (partner: Partner) => Promise<void>,
    isEnough: (ended: number) => boolean | Promise<boolean>,
  ): Promise<void> {
    const { clock, log } = this.#deps;
    const asked = new Map<PeerId, AbortController>();
    let wake = (): void => {};
    let isLate = false;
    const late = clock.after(ms, () => {
      isLate = true;
      wake();
    });
    let ended = 0;
    const askOne = async (peer: PeerId, { signal }: AbortController): Promise<void> => {
      try {
        await ask(new Partner(this.#deps, peer, signal));
      } catch (thrown) {
        log.debug({ peer, error: errorText(thrown) }, 'a member did not say what it has');
      }
      ended++;
      wake();
    };
    try {
      for (;;) {
        const next = Promise.withResolvers<void>();
        wake = next.resolve;
        if (isLate || (await isEnough(ended))) return;
        for (const peer of whom()) {
          if (asked.has(peer)) continue;
          const end = new AbortController();
          asked.set(peer, end);
          void askOne(peer, end);
        }
        const again = clock.after(LOOK_AGAIN_MS, wake);
        await next.promise;
        again();
      }
    } finally {
      late();
      for (const end of asked.values()) end.abort(closed());
    }
  }

  /**
   * Brings versions of a member here, and what they were built on, if that takes a moment only.
   * @param received is called for each version with a valid signature, even if it is not stored.
   */
  async bring(
    peer: PeerId,
    ids: readonly VersionId[],
    ms = BRING_MS,
    received?: (version: Version, from: PeerId) => void,
  ): Promise<void> {
    const { clock, store, buffers, log } = this.#deps;
    const end = new AbortController();
    const cancel = clock.after(Math.max(0, ms), () => end.abort(closed()));
    try {
      const partner = new Partner(this.#deps, peer, end.signal);
      const open: BringingDeps['open'] = async (envelopes) => {
        const versions = await this.#deps.open(envelopes);
        for (const version of versions) received?.(version, peer);
        return versions;
      };
      const add: BringingDeps['add'] = (versions) => this.#deps.add(versions, peer);
      await buffers.use(peer, (buffer) => bring(partner, ids, { store, buffer, open, add }));
    } catch (thrown) {
      // They come with the feed.
      log.debug({ peer, error: errorText(thrown) }, 'versions of an address were not fetched');
    } finally {
      cancel();
    }
  }
}

/** So many of the other hosts that one of any majority is among them, whatever this one forgot. */
const overlap = (others: number): number => Math.min(others, others + 2 - majority(others + 1));

const lacks = (at: string): BzzzError =>
  new BzzzError('BUSY', `this host still gets the versions at ${at}`, {
    why: 'it has just started, or is new, and the others have more there',
    hint: 'try again in a moment, or write on another host',
  });
