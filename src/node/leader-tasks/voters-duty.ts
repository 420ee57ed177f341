/**
 * The leader's duty `voters`: promotes and demotes members so that there are enough voters, and
 * hands the leadership to a voter that has scored clearly better for a long time. `leadership.ts`
 * runs it while this node leads.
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
  /** Whether a majority of the present voters has the job table; only then may voters change. */
  readonly settled: () => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Time between two looks at the voters. */
const EVERY_MS = 500;
/** The same shortly after a change: an even number of voters should last as briefly as possible. */
const SOON_MS = 25;
/** How long the shorter time applies after a change. */
const HURRY_MS = 2_000;

/** The duty runs until its signal ends it, which happens when this node no longer leads. */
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

/** @returns whether the voters changed. */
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
    // The next look plans it again if it is still needed.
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
