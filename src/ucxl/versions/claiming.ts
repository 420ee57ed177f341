/**
 * The writer's side of claims.ts: asks the voters to agree to a version before anybody gets it.
 *
 * When several hosts ask at once, as timers on all hosts do, each may get a few votes and none a
 * majority. Then those give up that the first voter refused, and the one that it agreed to asks
 * again.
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
  /** This host's own vote. */
  readonly voting: Pick<Voting, 'answer' | 'holds'>;
  readonly direct: Pick<Direct, 'request'>;
  readonly clock: Clock;
  readonly log: Logger;
  readonly voters: () => readonly PeerId[];
  /** Connected members that know what a claim is. */
  readonly partners: () => readonly PeerId[];
  /** Whether others are told of what is written at an address. */
  readonly isOpen: (at: string) => boolean;
  /** How long to wait for an answer, in ms. */
  readonly patienceMs: (peer: PeerId) => number;
  /** Takes versions that a voter has. */
  readonly learn: (from: PeerId, versions: readonly Uint8Array[]) => Promise<unknown>;
}

/** How often a host asks that the first voter agreed to: until others gave up, or for about 3 s. */
const ROUNDS = 16;
/** Until others have given up; longer in each round. */
const PAUSE_MS = 25;

/** Claims versions for the writes of this host. */
export class Claiming {
  readonly #deps: ClaimingDeps;

  constructor(deps: ClaimingDeps) {
    this.#deps = deps;
  }

  /**
   * Claims the place of a version that this host is about to send.
   * @returns the voters, of whom a majority agreed, and has to hold the version in the end;
   * undefined if others stand there, which this host now knows.
   * @throws NO_QUORUM; CONFLICT while another host writes there.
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

  /** Whether this host's own vote is for the version, which is on its disk. */
  async holds(version: Version, voters: readonly PeerId[]): Promise<boolean> {
    return voters.includes(this.#deps.self) && this.#deps.voting.holds(version);
  }

  /** Lets other hosts write: this version will not be sent. */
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
   * Ends as soon as a majority agreed; or when none can any more, and it is known to whom the first
   * voter agreed, because all others give way to that host.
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

  /** Undefined for a voter that gave no answer. */
  async #ask(voter: PeerId, wish: ClaimWish): Promise<Claimed | undefined> {
    const { self, voting, direct, log, patienceMs } = this.#deps;
    try {
      if (voter === self) return await voting.answer(self, wish);
      const body = encodeClaim(wish);
      return decodeClaimed(await direct.request(voter, TOPICS.claim, body, patienceMs(voter)));
    } catch (thrown) {
      // It counts as a no; whoever needs it for a majority says so.
      log.debug({ peer: voter, error: errorText(thrown) }, 'a voter did not answer a claim');
      return undefined;
    }
  }
}

const isOther = ({ answer }: Claimed): boolean => answer === 'other';

const agreed = (answers: ReadonlyMap<PeerId, Claimed>): number =>
  [...answers.values()].filter(({ answer }) => answer === 'yes').length;

/** Whether others are in the way, and have to give way. */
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
