/**
 * The leader task `voters`, a loop that runs only on the leader. It promotes and demotes members to
 * maintain the desired number of voters. It also transfers leadership to a voter that has clearly
 * outscored the leader for long enough.
 * @module
 */
import { millis, type Term } from '../../base/brands.ts';
import { toBzzzError } from '../../base/errors.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import { type Duty, type Progress, rest } from '../../election/duty.ts';
import { type TransferWatch, transferTarget } from '../../election/machine/score.ts';
import { planVoters } from '../../election/machine/voters.ts';
import type { ElectionService } from '../../election/service.ts';
import type { Network } from '../../net/network.ts';
import type { RosterService } from '../../roster/service.ts';
import type { VoterRanking } from './voter-ranking.ts';

export interface VotersDutyOptions {
  readonly autoPromote: () => boolean;
  readonly minTermMs: number;
}

export interface VotersDutyDeps {
  readonly roster: RosterService;
  readonly network: Network;
  readonly election: ElectionService;
  readonly ranking: VoterRanking;
  /** Whether a majority of the current voters has the job table. Voters may change only then. */
  readonly settled: () => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Interval between checks. */
const EVERY_MS = 500;
/** A shorter interval right after a change, so that an even number of voters lasts only briefly. */
const SOON_MS = 25;
/** How long the shorter interval applies. */
const HURRY_MS = 2_000;

/** The task runs until its signal aborts, which happens when this node stops leading. */
export function votersDuty(options: VotersDutyOptions, deps: VotersDutyDeps): Duty {
  const { clock } = deps;
  return {
    name: 'voters',
    async run(term, signal, progress) {
      let watch: TransferWatch = new Map();
      let hurryUntil = clock.now();
      while (!signal.aborted) {
        const changed =
          options.autoPromote() && deps.settled() && (await arrangeVoters(deps, progress));
        if (changed) hurryUntil = millis(clock.now() + HURRY_MS);
        watch = await considerTransfer(watch, term, options.minTermMs, deps, progress);
        await rest(clock, clock.now() < hurryUntil ? SOON_MS : EVERY_MS, signal, progress);
      }
    },
  };
}

/** Proposes the next voter change, if one is needed. Returns whether the voters changed. */
async function arrangeVoters(deps: VotersDutyDeps, progress: Progress): Promise<boolean> {
  const { roster, network, election, logger } = deps;
  const { view, chain } = roster;
  const peers = new Map(network.peers().map((peer) => [peer.peerId, peer]));
  const connected = [...peers.values()].filter((peer) => peer.connected && peer.fresh);
  const change = planVoters({
    self: roster.self,
    voters: view.voters,
    members: [...view.members.values()].filter(({ peerId }) => network.announcer.isReady(peerId)),
    connected: new Set(connected.map(({ peerId }) => peerId)),
    epochOf: (peer) => peers.get(peer)?.announcement?.rosterEpoch,
    epoch: view.epoch,
    absentMs: (peer) => network.presence.absentMs(peer),
    maxVoters: chain.genesis.policy.maxVoters,
  });
  if (change === undefined) return false;
  progress(election.longestRequestMs);
  try {
    await roster.propose(change);
    logger.info({ ...change }, 'changed the voters');
    return true;
  } catch (thrown) {
    // The next check plans the change again if it is still needed.
    const { code, message } = toBzzzError(thrown);
    logger.info({ ...change, code, message }, 'could not change the voters now');
    return false;
  }
}

async function considerTransfer(
  watch: TransferWatch,
  term: Term,
  minTermMs: number,
  deps: VotersDutyDeps,
  progress: Progress,
): Promise<TransferWatch> {
  const { roster, clock, ranking, election, logger } = deps;
  const scores = ranking.scores();
  const input = { self: roster.self, scores, term, now: clock.now(), minTermMs };
  const advice = transferTarget(watch, input);
  if (advice.target === undefined) return advice.watch;
  progress(election.longestRequestMs);
  try {
    await election.transfer(advice.target);
    logger.info({ to: advice.target }, 'handed over to a better host');
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    logger.info({ to: advice.target, code, message }, 'could not hand over now');
  }
  return new Map();
}
