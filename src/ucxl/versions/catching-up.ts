/**
 * Quorum reads for a host that may be behind, because it has just started, is new, or has a
 * replaced disk.
 *
 * Until the host has caught up, it backfills an address from other members before it writes there
 * or votes that the address is empty. It has caught up once it has fully synced with either:
 *
 * - enough other members to intersect every majority, or
 * - enough members to form a majority with itself, provided that 5 s have passed since the start
 *   and it has tried every connected member.
 *
 * One peer is not enough, because that peer may be just as far behind.
 *
 * One faulty member must not block writes. A member that lists versions but does not deliver them
 * is skipped, unless a second member fails too, or a version signed by another member proves that
 * the history exists. A member with an endless feed delays catch-up by at most `GRACE_MS`.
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
  /** The members that arbitrate conditional writes. */
  readonly voters: () => readonly PeerId[];
  /** Connected members that support version sync. */
  readonly partners: () => readonly PeerId[];
  readonly rounds: Pick<Rounds, 'heard' | 'isOld' | 'knows' | 'untried'>;
  readonly store: Pick<VersionStore, 'has' | 'head'>;
  readonly buffers: ReceiveBuffers;
  readonly open: BringingDeps['open'];
  readonly add: (versions: readonly Version[], from: PeerId) => Promise<unknown>;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Time allowed after a start for the other members to connect. */
const SETTLED_MS = 5_000;
/** Timeout for querying peers while a client waits. */
const CLIENT_MS = 5_000;
/** Timeout for querying peers before a vote, which is itself due within 5 s. */
const VOTER_MS = 2_000;
/** Timeout for one member to deliver the versions of one address. */
const BRING_MS = 2_000;
const LOOK_AGAIN_MS = 100;
/** How long after a start to wait for a single member that claims to have more versions. */
const GRACE_MS = 300_000;

/** The heads that a peer reports for an address. */
interface Listed {
  readonly peer: PeerId;
  readonly ids: readonly VersionId[];
}

/** The result of querying members for the versions of an address. */
interface Fetched {
  /**
   * The number of members whose heads are all stored here. Legacy members count, since they have no
   * versions.
   */
  readonly heard: number;
  /** A member that listed versions but did not deliver them. */
  readonly failed?: PeerId;
}

/** Tracks whether this host has caught up, and backfills single addresses on demand. */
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

  /** Whether this host has every version that a majority had at the time of its syncs. */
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

  /** Whether this host has synced with enough of `hosts` to intersect every majority of them. */
  followed(hosts: readonly PeerId[]): boolean {
    const others = this.#othersOf(hosts);
    return others.filter((peer) => this.#deps.rounds.knows(peer)).length >= overlap(others.length);
  }

  #othersOf(hosts: readonly PeerId[]): readonly PeerId[] {
    return hosts.filter((peer) => peer !== this.#deps.self);
  }

  /**
   * Resolves when this host may write at an address.
   * @throws BUSY if other members have versions of it that could not be fetched.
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
   * Quorum read: fetches the versions that a majority of the members has at an address.
   * @throws NO_QUORUM if too few respond; BUSY as for `forWrite`.
   */
  async forRead(at: string): Promise<void> {
    const others = this.#othersOf(this.#deps.members());
    const need = majority(others.length + 1) - 1;
    if ((await this.#bringNewest(at, others, need, CLIENT_MS)).heard >= need) return;
    throw new BzzzError('NO_QUORUM', 'too few members answered');
  }

  /** Whether this host has the versions that a majority of the voters has at an address. */
  async forVote(at: string): Promise<boolean> {
    const { voters, partners, log } = this.#deps;
    const others = this.#othersOf(voters());
    // With no sync peers, only this host sees the vote, and one vote is not a majority.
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
   * Fetches the heads that other members have at an address, with their ancestors.
   * @param need the number of responses to wait for. Fewer are accepted if no more members can be
   * reached in time.
   * @throws BUSY if versions are missing and more than one member attests that they exist.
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

  /** One attempt of `#fetchHeads`. Stops at the first member that does not deliver. */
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
    // Backfill sequentially, because peers usually have the same versions.
    for (const [i, { peer, ids }] of lists.entries()) {
      await this.bring(peer, ids, BRING_MS, received);
      if (!(await this.#hasAll(ids))) return { heard: i + old(), failed: peer };
    }
    return { heard: lists.length + old() };
  }

  /**
   * Backfills an address from peers until version `seq` is here, for at most 5 s.
   * @throws DISK_FAILED.
   */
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
   * Sends one request to each peer in parallel, including peers that connect in the meantime.
   * @param ms the overall timeout.
   * @param isEnough is checked after each response or failure, and periodically. Its errors
   * propagate.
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
   * Fetches versions and their ancestors from one peer. Gives up without an error after `ms`.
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
      // Regular replication delivers the versions later.
      log.debug({ peer, error: errorText(thrown) }, 'versions of an address were not fetched');
    } finally {
      cancel();
    }
  }
}

/**
 * The number of other hosts needed to intersect every majority. This host does not count, because
 * it may have lost data.
 */
const overlap = (others: number): number => Math.min(others, others + 2 - majority(others + 1));

const lacks = (at: string): BzzzError =>
  new BzzzError('BUSY', `this host still gets the versions at ${at}`, {
    why: 'it has just started, or is new, and the others have more there',
    hint: 'try again in a moment, or write on another host',
  });
