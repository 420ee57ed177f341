/**
 * Checks the two conditions on which Paxos rests: a ballot is durable before the voter responds, and
 * a proposal takes effect only after a majority has accepted it in one round. A run that breaks one
 * of them seldom also has the faults that would let a client see it.
 */
import type { VersionId } from '../../../src/base/brands.ts';
import { seriesId } from '../../../src/ucxl/address.ts';
import {
  BALLOT_PREFIX,
  type BallotStore,
} from '../../../src/ucxl/versions/conditional/ballot-store.ts';
import { openVersion, type Version } from '../../../src/ucxl/versions/store/version.ts';
import { Violation } from '../violation.ts';
import type { Host } from './host.ts';
import type { World } from './world.ts';

export class BallotChecker {
  readonly #world: World;
  /** The hosts that have begun to store each proposal, by round. */
  readonly #acceptors = new Map<VersionId, Map<number, Set<Host>>>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Intercepts the writes to a host's ballots. */
  observed(host: Host, ballots: BallotStore): BallotStore {
    const set = ballots.set.bind(ballots);
    ballots.set = async (entry, ballot) => {
      if (ballot.accepted !== undefined) {
        const { round, proposal } = ballot.accepted;
        const { id } = openVersion(this.#world.clusterId, proposal.version);
        const rounds = this.#acceptors.get(id) ?? new Map<number, Set<Host>>();
        rounds.set(round, (rounds.get(round) ?? new Set<Host>()).add(host));
        this.#acceptors.set(id, rounds);
      }
      const { disk } = host;
      await set(entry, ballot);
      if (!disk.isSynced(BALLOT_PREFIX + seriesId(entry.at)))
        this.#fail(`${host.name} voted on ${entry.at} before it had fsynced its ballot`);
    };
    return ballots;
  }

  /** Call this when a host has stored a version. */
  checkChosen(host: Host, { id, seq, at }: Version): void {
    const rounds = this.#acceptors.get(id);
    if (rounds === undefined) return;
    const most = Math.max(...[...rounds.values()].map(({ size }) => size));
    if (2 * most <= this.#world.hosts.length)
      this.#fail(`${host.name} stored version ${seq} of ${at}, which only ${most} voters accepted`);
  }

  #fail(message: string): void {
    this.#world.caught(new Violation('A11', message));
  }
}
