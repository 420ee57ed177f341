/**
 * The writer's side of a cluster-wide compare-and-swap. Before a host publishes a conditional
 * write, it asks a majority of the voters for a reservation: the exclusive right to replace the
 * current version. reservations.ts describes the protocol.
 *
 * Concurrent writers, such as timers that fire on all hosts, can split the vote. The first voter in
 * roster order breaks the tie: the writer that it accepted retries, and the others give up.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Clock, Direct, Logger } from '../../base/ports.ts';
import { majority } from '../../roster/entry.ts';
import type { Version } from './version.ts';
import { hashOfVoters, type Voting } from './voting.ts';
import { type Claimed, type ClaimWish, decodeClaimed, encodeClaim, TOPICS } from './wire.ts';

export interface ClaimingDeps {
  readonly self: PeerId;
  /** This host's own voter. */
  readonly voting: Pick<Voting, 'answer' | 'holds'>;
  readonly direct: Pick<Direct, 'request'>;
  readonly clock: Clock;
  readonly log: Logger;
  readonly voters: () => readonly PeerId[];
  /** Connected members that support reservations. */
  readonly partners: () => readonly PeerId[];
  /** Whether writes at this address are replicated. */
  readonly isOpen: (at: string) => boolean;
  /** The request timeout for a peer. */
  readonly patienceMs: (peer: PeerId) => number;
  /** Ingests versions that a voter returned. */
  readonly learn: (from: PeerId, versions: readonly Uint8Array[]) => Promise<unknown>;
}

/** Attempts of the writer that won the tie-break. They take about 3 s in total. */
const ROUNDS = 16;
/** Linear back-off step between attempts, which gives the other writers time to give up. */
const PAUSE_MS = 25;

/** Obtains reservations for this host's conditional writes. */
export class Claiming {
  readonly #deps: ClaimingDeps;

  constructor(deps: ClaimingDeps) {
    this.#deps = deps;
  }

  /**
   * Reserves the right to publish `version`.
   * @returns the voter set, a majority of which granted the reservation and must later confirm the
   * version. Undefined if a voter has different heads; they have then been ingested.
   * @throws NO_QUORUM; CONFLICT if another host holds the reservation.
   */
  async claim(version: Version): Promise<readonly PeerId[] | undefined> {
    const voters = this.#deps.voters();
    const wish = wishFor(version, voters);
    let answers = await this.#askAll(voters, wish);
    for (let round = 1; round < ROUNDS && isPreferred(voters, answers); round++) {
      await pause(this.#deps.clock, round * PAUSE_MS);
      answers = await this.#askAll(voters, wish);
    }
    if (agreed(answers) >= majority(voters.length)) return voters;
    this.end(version);
    for (const [peer, { answer, versions }] of answers) {
      if (answer !== 'other') continue;
      await this.#deps.learn(peer, versions);
      return undefined;
    }
    if (this.#deps.isOpen(version.at)) throw refusal(version, voters, answers);
    throw new BzzzError('NO_QUORUM', `nothing was written at ${version.at}`, {
      why: 'this host asks no voters: the backend of sync is local (BZZZ_SYNC_BACKEND)',
      hint: 'write without --if-version, or `bzzz backend set sync hybrid`',
    });
  }

  /** Whether this host is a voter and confirms the version, which must be on its disk. */
  async holds(version: Version, voters: readonly PeerId[]): Promise<boolean> {
    return voters.includes(this.#deps.self) && this.#deps.voting.holds(version);
  }

  /** Releases the reservation of a version that will not be published. */
  end(version: Version): void {
    const voters = this.#deps.voters();
    const wish = { ...wishFor(version, voters), ends: true };
    for (const voter of this.#reachable(voters, wish.at)) void this.#ask(voter, wish);
  }

  #reachable(voters: readonly PeerId[], at: string): readonly PeerId[] {
    const { self, partners, isOpen } = this.#deps;
    const there = new Set(isOpen(at) ? [self, ...partners()] : [self]);
    return voters.filter((voter) => there.has(voter));
  }

  /**
   * Asks all reachable voters, and returns as soon as a majority agrees. If a majority has become
   * impossible, it still waits for the first voter's response, which breaks the tie.
   */
  async #askAll(voters: readonly PeerId[], wish: ClaimWish): Promise<ReadonlyMap<PeerId, Claimed>> {
    const answers = new Map<PeerId, Claimed>();
    const { promise, resolve } = Promise.withResolvers<void>();
    const asked = this.#reachable(voters, wish.at);
    const need = majority(voters.length);
    const open = new Set(asked);
    const check = (): void => {
      const yes = agreed(answers);
      const [next] = open;
      const isFirstKnown = next !== asked[0] || [...answers.values()].some(isOther);
      const isRefused = answers.size > yes && yes + open.size < need && isFirstKnown;
      if (yes >= need || isRefused || open.size === 0) resolve();
    };
    check();
    for (const voter of asked) {
      void this.#ask(voter, wish).then((answer) => {
        open.delete(voter);
        if (answer !== undefined) answers.set(voter, answer);
        check();
      });
    }
    await promise;
    return answers;
  }

  /** Returns undefined if the voter does not respond. */
  async #ask(voter: PeerId, wish: ClaimWish): Promise<Claimed | undefined> {
    const { self, voting, direct, log, patienceMs } = this.#deps;
    try {
      if (voter === self) return await voting.answer(self, wish);
      const body = encodeClaim(wish);
      return decodeClaimed(await direct.request(voter, TOPICS.claim, body, patienceMs(voter)));
    } catch (thrown) {
      // This counts as a refusal. The caller reports a missing quorum.
      log.debug({ peer: voter, error: errorText(thrown) }, 'a voter did not answer a claim');
      return undefined;
    }
  }
}

const isOther = ({ answer }: Claimed): boolean => answer === 'other';

const agreed = (answers: ReadonlyMap<PeerId, Claimed>): number =>
  [...answers.values()].filter(({ answer }) => answer === 'yes').length;

/** Whether the vote is split and this host won the tie-break, so that it should retry. */
function isPreferred(voters: readonly PeerId[], answers: ReadonlyMap<PeerId, Claimed>): boolean {
  const said = voters.flatMap((voter) => answers.get(voter)?.answer ?? []);
  const isContested = said.includes('claimed') && !said.includes('other');
  return isContested && said[0] === 'yes' && agreed(answers) < majority(voters.length);
}

const wishFor = ({ at, seq, id, parents }: Version, voters: readonly PeerId[]): ClaimWish => ({
  at,
  seq,
  id,
  old: parents[0] ?? null,
  voters: hashOfVoters(voters),
  ends: false,
});

function refusal(
  { at, seq }: Version,
  voters: readonly PeerId[],
  answers: ReadonlyMap<PeerId, Claimed>,
): BzzzError {
  const said = [...answers.values()];
  const writer = said.find(({ answer }) => answer === 'claimed')?.by ?? undefined;
  if (writer !== undefined) {
    return new BzzzError('CONFLICT', `another host is writing at ${at}`, {
      why: `${writer} asked the voters first`,
      hint: 'read what stands there in a moment, then write again',
      details: { newest: seq - 1, writer },
    });
  }
  const [yes, need] = [agreed(answers), majority(voters.length)];
  const details = { agreed: yes, need, voters };
  if (said.some(({ answer }) => answer === 'voters')) {
    return new BzzzError('NO_QUORUM', `nothing was written at ${at}`, {
      why: 'the voters are changing, and not all hosts know the new ones yet',
      hint: 'try again in a moment',
      details,
    });
  }
  const agreement = `${yes} of ${voters.length} voters agreed, and --if-version needs ${need}`;
  const count = (what: Claimed['answer']): number =>
    said.filter(({ answer }) => answer === what).length;
  const [behind, silent] = [count('behind'), count('silent')];
  if (behind > 0) {
    return new BzzzError('NO_QUORUM', `nothing was written at ${at}`, {
      why: `${agreement}; ${behind} of them still get the versions that are there`,
      hint: 'try again in a moment, or write without --if-version',
      details,
    });
  }
  if (silent > 0) {
    return new BzzzError('NO_QUORUM', `nothing was written at ${at}`, {
      why: `${agreement}; ${silent} of them keep silent, because their disks were restored`,
      hint: '`bzzz status` on those hosts says how they vote again',
      details,
    });
  }
  return new BzzzError('NO_QUORUM', `nothing was written at ${at}`, {
    why: agreement,
    hint: 'start more voters, or write without --if-version',
    details,
  });
}
