/**
 * The leader task `voters`, a loop that runs only on the Raft leader. It promotes and demotes
 * members to maintain the desired number of voters. Voters are also scored by their suitability as
 * leader, and this task transfers leadership to a voter that has clearly outscored the leader for
 * long enough. It runs when the roster, a connection or an announcement changes, and rarely
 * otherwise.
 *
 * A learner is never promoted, and each change waits until the hosts have synced for the last one.
 *
 * Every endorser checks the leader's plan with {@link wouldPlan}.
 * @module
 */

import { millis, type PeerId, type Term } from '../../base/brands.ts';
import { toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { Wakeup } from '../../base/pause.ts';
import type { Env } from '../../base/ports.ts';
import { type LeaderTask, type Progress, sleepInTask } from '../../election/leader-task.ts';
import { type TransferWatch, transferTarget } from '../../election/machine/score.ts';
import { planVoters, type VoterFacts } from '../../election/machine/voters.ts';
import type { ElectionService } from '../../election/service.ts';
import type { Network } from '../../net/network.ts';
import { isSameSubject } from '../../roster/endorsement-rules.ts';
import { type Change, majority } from '../../roster/entry.ts';
import { overlapsMajorities } from '../../roster/quorums.ts';
import type { RosterService } from '../../roster/service.ts';
import type { StateTransfer } from '../../ucxl/versions/quorum/state-transfer.ts';
import type { VoterRanking } from './voter-ranking.ts';

export interface VotersTaskOptions {
  readonly autoPromote: () => boolean;
  readonly minTermMs: number;
}

export interface VotersTaskDeps extends Pick<Env, 'clock' | 'log'> {
  readonly roster: RosterService;
  readonly network: Network;
  readonly election: ElectionService;
  readonly ranking: VoterRanking;
  readonly transfer: Pick<StateTransfer, 'isSynced' | 'isEnabled' | 'isRestoring'>;
  /**
   * Whether a majority of the current voters has the latest table of background jobs. The voters
   * may change only then, or jobs could be lost.
   */
  readonly jobsReplicated: () => boolean;
  /** Whether a voter would take over the programs of `bzzz leader run` that work on this host. */
  readonly runsPrograms: (voter: PeerId) => boolean;
}

/** Interval between checks while a voter change or a transfer is outstanding. */
const INTERVAL_MS = 500;
/** Interval between checks otherwise. Scores and absences change without an event. */
const IDLE_INTERVAL_MS = 5_000;
/** Delay from an event to its check, so that a burst of events causes one check. */
const DEBOUNCE_MS = 100;
/**
 * The interval right after a change. Voters change one at a time, so their number is even between
 * two changes. This interval keeps that period short.
 */
const FAST_INTERVAL_MS = 25;
/** How long the shorter interval applies. */
const FAST_PERIOD_MS = 2_000;

/** The task runs until its signal aborts, which happens when this node stops leading. */
export function votersTask(options: VotersTaskOptions, deps: VotersTaskDeps): LeaderTask {
  const { clock, roster, network } = deps;
  return {
    name: 'voters',
    async run(term, signal, progress) {
      let watch: TransferWatch = new Map();
      let fastUntil = clock.now();
      const wakeup = new Wakeup(signal);
      const onEvent = (): void => wakeup.wake();
      const subscriptions = [
        roster.onChange(onEvent),
        network.direct.onPeer(onEvent),
        network.announcer.onChange(onEvent),
        network.positions.onChange(onEvent),
      ];
      const sleep = (ms: number): Promise<void> => sleepInTask(clock, ms, signal, progress);
      try {
        while (!signal.aborted) {
          wakeup.reset();
          const change = options.autoPromote() ? nextChange(deps) : undefined;
          if (
            change !== undefined &&
            (await isHandedOver(deps, change, progress)) &&
            deps.jobsReplicated() &&
            isStillPlanned(deps, change) &&
            (await propose(change, deps, progress))
          ) {
            fastUntil = millis(clock.now() + FAST_PERIOD_MS);
          }
          watch = await considerTransfer(watch, term, options.minTermMs, deps, progress);
          if (clock.now() < fastUntil) await sleep(FAST_INTERVAL_MS);
          else if (change !== undefined || watch.size > 0) await sleep(INTERVAL_MS);
          else {
            await sleepInTask(clock, IDLE_INTERVAL_MS, wakeup.signal, progress);
            if (wakeup.signal.aborted) await sleep(DEBOUNCE_MS);
          }
        }
      } finally {
        for (const unsubscribe of subscriptions) unsubscribe();
      }
    },
  };
}

type Observed = Pick<VotersTaskDeps, 'roster' | 'network' | 'transfer'>;

/** Returns the next voter change, if one is needed. */
const nextChange = (deps: Observed): Change | undefined => planVoters(voterFacts(deps));

const isStillPlanned = (deps: Observed, change: Change): boolean => {
  const planned = nextChange(deps);
  return planned !== undefined && isSameSubject(planned, change);
};

function isHandedOver(deps: Observed, change: Change, progress: Progress): Promise<boolean> {
  progress(LIMITS.directRequestMs);
  return haveVotersSynced(deps, change);
}

/**
 * Whether the voters after a change can decide writes without the earlier ones, whichever minority
 * of them fails. That needs a synced host in every majority. A new voter must be synced itself.
 */
export async function haveVotersSynced(
  { roster, network, transfer }: Observed,
  change: Change,
): Promise<boolean> {
  if (change.kind !== 'promote' && change.kind !== 'demote') return true;
  // A restored sole voter refuses promotions until it has caught up.
  if (transfer.isRestoring && roster.view.voters.length === 1) return false;
  const added = change.kind === 'promote' ? [change.peer] : [];
  const voters = [...roster.view.voters.filter((voter) => voter !== change.peer), ...added];
  const online = [roster.self, ...network.direct.connected()];
  const synced = new Set<PeerId>();
  const isEnough = (): boolean =>
    added.every((peer) => synced.has(peer)) && overlapsMajorities(voters, synced);
  const enough = Promise.withResolvers<void>();
  const ask = async (peer: PeerId): Promise<void> => {
    if (online.includes(peer) && (await transfer.isSynced(peer))) synced.add(peer);
    if (isEnough()) enough.resolve();
  };
  await Promise.race([enough.promise, Promise.all(voters.map(ask))]);
  return isEnough();
}

/**
 * Whether this host sees the need for a change that the leader has planned. Either host may prefer
 * another spare, and only the leader knows the epochs of the others promptly.
 */
export function wouldPlan(deps: Observed, change: Change): boolean {
  if (change.kind !== 'promote' && change.kind !== 'demote') return false;
  const facts = voterFacts(deps);
  const connected = new Set([...facts.connected, facts.self]);
  const self = facts.voters.find((voter) => connected.has(voter));
  const members = [...facts.members].map((one) => ({
    ...one,
    wasDemoted: one.peerId !== change.peer,
  }));
  const planned =
    self && planVoters({ ...facts, self, connected, members, epochOf: () => facts.epoch });
  return planned !== undefined && isSameSubject(planned, change);
}

function voterFacts({ roster, network, transfer }: Observed): VoterFacts {
  const { view, chain } = roster;
  const peers = new Map(network.peers().map((peer) => [peer.peerId, peer]));
  const connected = [...peers.values()].filter((peer) => peer.connected && peer.fresh);
  // A restored host abstains until it restarts, so its promotion must not raise the quorum.
  const raisesQuorum = majority(view.voters.length + 1) > majority(view.voters.length);
  const isEligible = (peer: PeerId): boolean =>
    (peer === roster.self || network.announcer.isReady(peer)) &&
    // A host that does not replicate is no source, so its learners could wait forever.
    !(transfer.isEnabled && peers.get(peer)?.announcement?.learner !== undefined) &&
    !(raisesQuorum && peers.get(peer)?.announcement?.restored !== undefined);
  return {
    self: roster.self,
    voters: view.voters,
    members: [...view.members.values()].filter(({ peerId }) => isEligible(peerId)),
    connected: new Set(connected.map(({ peerId }) => peerId)),
    epochOf: (peer) => peers.get(peer)?.position?.rosterEpoch,
    epoch: view.epoch,
    absentMs: (peer) => network.presence.absentMs(peer),
    maxVoters: chain.genesis.policy.maxVoters,
  };
}

/** Returns whether the change was applied. */
async function propose(change: Change, deps: VotersTaskDeps, progress: Progress): Promise<boolean> {
  const { roster, election, log } = deps;
  progress(election.longestRequestMs);
  try {
    await roster.propose(change);
    log.info({ ...change }, 'changed the voters');
    return true;
  } catch (thrown) {
    // The next check plans the change again if it is still needed.
    const { code, message } = toBzzzError(thrown);
    const level = code === 'APPROVAL_REQUIRED' ? 'debug' : 'info';
    log[level]({ ...change, code, message }, 'failed to change the voters');
    return false;
  }
}

async function considerTransfer(
  watch: TransferWatch,
  term: Term,
  minTermMs: number,
  deps: VotersTaskDeps,
  progress: Progress,
): Promise<TransferWatch> {
  const { roster, network, clock, ranking, election, log } = deps;
  // A higher score is no reason to stop a program, unless this host is not ready for work.
  const isCandidate = (voter: PeerId): boolean =>
    voter === roster.self || deps.runsPrograms(voter) || !network.announcer.isReady(roster.self);
  const scores = new Map([...ranking.scores()].filter(([voter]) => isCandidate(voter)));
  const input = { self: roster.self, scores, term, now: clock.now(), minTermMs };
  const advice = transferTarget(watch, input);
  if (advice.target === undefined) return advice.watch;
  progress(election.longestRequestMs);
  try {
    await election.transfer(advice.target);
    log.info({ to: advice.target }, 'transferred leadership to a more suitable host');
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    log.info({ to: advice.target, code, message }, 'failed to transfer leadership');
  }
  return new Map();
}
