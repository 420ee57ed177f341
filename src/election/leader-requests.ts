/**
 * The client side of requests to the leader: leadership transfers, step-downs and changes to the
 * roster. The roster is the cluster's membership log, and each of its entries starts a new epoch. A
 * request goes to the local election state machine if this node leads, and over the network
 * otherwise. serve-requests.ts is the server side.
 * @module
 */

import type { Epoch, PeerId, Term } from '../base/brands.ts';
import type { Topic } from '../base/budgets.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { pause } from '../base/pause.ts';
import type { Direct, Env } from '../base/ports.ts';
import { epochOfChange, isShareable } from '../roster/chain.ts';
import type { Change } from '../roster/entry.ts';
import { majority } from '../roster/entry.ts';
import type { RosterService } from '../roster/service.ts';

import type { LeaderWatch } from './leader-watch.ts';
import { LEADER_TOPICS, leaderWire, MAX_WAIT_MS } from './leader-wire.ts';
import type { Leadership } from './machine/types.ts';
import type { PendingElectionRequests } from './pending-requests.ts';
import { noLeader, retryUntilDone } from './retry-request.ts';

export interface RequestsDeps extends Pick<Env, 'clock' | 'log'> {
  readonly self: PeerId;
  readonly roster: Pick<
    RosterService,
    'view' | 'chain' | 'extend' | 'onChange' | 'assertMayCommit'
  >;
  readonly direct: Pick<Direct, 'request' | 'connected'>;
  readonly watch: LeaderWatch;
  /** Requests to the local machine, used while this node is the leader. */
  readonly requests: PendingElectionRequests;
  readonly exchange: (peer: PeerId) => Promise<void>;
  /** Timeout for a roster change, in ms. */
  readonly changeTimeoutMs: number;
  /** How long to wait for a leader, in ms. */
  readonly leaderWaitMs: number;
}

/** Delay before retrying a leader that is not ready or was just replaced. */
const RETRY_DELAY_MS = 25;

/** The errors are documented on the corresponding methods of `ElectionService`. */
export class LeaderRequests {
  readonly #deps: RequestsDeps;

  constructor(deps: RequestsDeps) {
    this.#deps = deps;
  }

  /**
   * The longest that any request can take. A transfer waits three times: for a leader, for that
   * leader's response, and for the new leader.
   */
  get longestMs(): number {
    const { changeTimeoutMs, leaderWaitMs } = this.#deps;
    return Math.max(changeTimeoutMs + LIMITS.directRequestMs, 3 * leaderWaitMs);
  }

  /** Returns the other voters that are not connected. */
  missing(): readonly PeerId[] {
    const { self, roster, direct } = this.#deps;
    const connected = new Set(direct.connected());
    return roster.view.voters.filter((voter) => voter !== self && !connected.has(voter));
  }

  async propose(
    change: Change,
    invitationId: Uint8Array | undefined,
    endorsements?: readonly Uint8Array[],
  ): Promise<Epoch> {
    const { self, clock, roster, changeTimeoutMs } = this.#deps;
    const leaves = change.kind === 'remove' && change.peer === self;
    if (!leaves && endorsements === undefined) this.#assertVoter('change the roster');
    const deadline = clock.now() + changeTimeoutMs;
    const epoch = await retryUntilDone(
      {
        timeoutMs: changeTimeoutMs,
        isShareable: isShareable(roster.chain, change),
        attempt: (leader, leftMs) =>
          this.#attempt(leader, change, invitationId, leftMs, endorsements),
        findResult: async (leader) => {
          // The leader may have refused because the change is already applied. Fetch the leader's
          // newest entries to check.
          if (leader !== undefined) await this.#catchUp(leader.leader);
          return epochOfChange(roster.chain, change);
        },
      },
      { ...this.#deps, missing: () => this.missing() },
    );
    // A host that removes itself never receives the entry that removes it, so it must not wait for
    // that entry.
    if (!leaves) await this.#waitForEpoch(epoch, deadline);
    return epoch;
  }

  /** Proposes a change as the leader, unless it would leave the cluster without a quorum. */
  async proposeLocally(
    change: Change,
    invitationId: Uint8Array | undefined,
    waitMs: number,
    endorsements?: readonly Uint8Array[],
  ): Promise<Epoch> {
    const { clock, requests } = this.#deps;
    const deadline = clock.now() + waitMs;
    this.#deps.roster.assertMayCommit(change);
    await this.#assertQuorumRemains(change, Math.min(waitMs, LIMITS.connectingMs));
    const more = { ...(invitationId && { invitationId }), ...(endorsements && { endorsements }) };
    const time = clock.wallMs();
    return requests.submit({ type: 'propose', change, ...more, time }, deadline - clock.now());
  }

  /**
   * Checks that a majority of the voters would be connected after the change. Waits briefly for
   * voters that may still be connecting.
   * @throws REFUSED_BY_POLICY.
   */
  async #assertQuorumRemains(change: Change, waitMs: number): Promise<void> {
    const { self, roster, watch, clock } = this.#deps;
    const end = clock.now() + waitMs;
    while (watch.current?.leader === self) {
      const refusal = quorumLossError(roster.view.voters, change, this.missing());
      if (refusal === undefined) return;
      if (clock.now() >= end) throw refusal;
      await pause(clock, RETRY_DELAY_MS);
    }
  }

  async transfer(to: PeerId | undefined, force: boolean): Promise<Leadership> {
    const { self, watch, leaderWaitMs } = this.#deps;
    this.#assertVoter('transfer leadership');
    const old = await this.#withLeader(async (current) => {
      const { leader } = current;
      if (leader === to)
        throw new BzzzError('CONFLICT', `${to} is already the leader`, {
          hint: 'no action is needed',
        });
      if (leader === self) return this.transferLocally(to, force);
      const body = leaderWire.transfer.encode({ to: to ?? null, force });
      await this.#requestSuccession(current, LEADER_TOPICS.transfer, body, to);
    });
    await watch.until((now) => now !== undefined && now.term > old.term, leaderWaitMs);
    const now = watch.current;
    if (now !== undefined && now.term > old.term) return now;
    throw new BzzzError(
      'TIMEOUT',
      `${old.leader} stepped down, but no new leader has been confirmed yet`,
      {
        hint: 'run `bzzz leader` to check the current leader',
      },
    );
  }

  /** Transfers this node's own leadership. */
  async transferLocally(to: PeerId | undefined, force: boolean): Promise<void> {
    const { requests, leaderWaitMs } = this.#deps;
    const target = to === undefined ? {} : { to };
    await requests.submit({ type: 'transfer', force, ...target }, leaderWaitMs);
  }

  async stepDown(): Promise<{ readonly term: Term }> {
    const { self } = this.#deps;
    this.#assertVoter('request that the leader step down');
    const { term } = await this.#withLeader(async (current) => {
      if (current.leader === self) return this.stepDownLocally();
      await this.#requestSuccession(current, LEADER_TOPICS.stepDown, new Uint8Array());
    });
    return { term };
  }

  /**
   * Asks another node to end its leadership. If it is replaced before it responds, the request
   * succeeds, unless `to` names a different host than the successor.
   * @throws NOT_LEADER if the request must be repeated with the successor.
   */
  async #requestSuccession(
    { leader, term }: Leadership,
    topic: Topic,
    body: Uint8Array,
    to?: PeerId,
  ): Promise<void> {
    const { direct, watch, leaderWaitMs } = this.#deps;
    try {
      await watch.unlessReplaced(direct.request(leader, topic, body, leaderWaitMs));
    } catch (thrown) {
      const now = watch.current;
      const isReplaced = now !== undefined && now.term > term;
      if (!isReplaced || toBzzzError(thrown).code !== 'LEADERSHIP_LOST') throw thrown;
      if (to === undefined || to === now.leader) return;
      throw new BzzzError('NOT_LEADER', `${leader} is no longer the leader`, { cause: thrown });
    }
  }

  /** Ends this node's own leadership. */
  async stepDownLocally(): Promise<void> {
    const { requests, leaderWaitMs } = this.#deps;
    await requests.submit({ type: 'step-down' }, leaderWaitMs);
  }

  /**
   * Retries a transfer until another node leads, no other voter is left, or the timeout expires.
   */
  async handOver(timeoutMs: number): Promise<void> {
    const { self, clock, roster, watch, requests, log } = this.#deps;
    const deadline = clock.now() + timeoutMs;
    const isOther = (now: Leadership | undefined) => now !== undefined && now.leader !== self;
    while (watch.current?.leader === self && roster.view.voters.length > 1) {
      const left = deadline - clock.now();
      if (left <= 0) return;
      try {
        await requests.submit({ type: 'transfer', force: true }, left);
        await watch.until(isOther, deadline - clock.now());
      } catch (thrown) {
        const { code, message } = toBzzzError(thrown);
        log.debug({ code, message }, 'leadership transfer has not succeeded yet');
        // The machine has stopped and will refuse every request.
        if (code === 'DRAINING') return;
        await watch.until(isOther, Math.min(RETRY_DELAY_MS, left));
      }
    }
  }

  async #attempt(
    { leader }: Leadership,
    change: Change,
    invitationId: Uint8Array | undefined,
    leftMs: number,
    endorsements: readonly Uint8Array[] | undefined,
  ): Promise<Epoch> {
    const { self, roster, direct } = this.#deps;
    if (leader === self) return this.proposeLocally(change, invitationId, leftMs, endorsements);
    if (!roster.view.members.has(leader)) {
      throw new BzzzError(
        'NOT_LEADER',
        `the previous leader ${leader} is no longer a member of the cluster`,
      );
    }
    const body = leaderWire.propose.encode({
      change,
      invitationId: invitationId ?? null,
      ...(endorsements && { endorsements }),
      have: roster.view.epoch,
      waitMs: Math.min(Math.ceil(leftMs), MAX_WAIT_MS),
    });
    const response = await direct.request(leader, LEADER_TOPICS.propose, body, leftMs);
    const { epoch, entries } = leaderWire.proposed.decode(response);
    if (entries.length > 0) await roster.extend(entries);
    return epoch;
  }

  /**
   * Waits until the local roster has reached `epoch`.
   * @throws TIMEOUT.
   */
  async #waitForEpoch(epoch: Epoch, deadline: number): Promise<void> {
    const { roster, clock, watch } = this.#deps;
    if (roster.view.epoch >= epoch) return;
    const { leader } = watch.current ?? {};
    if (leader !== undefined) await this.#catchUp(leader);
    const arrived = await new Promise<boolean>((resolve) => {
      const end = (value: boolean): void => {
        unsubscribe();
        cancel();
        resolve(value);
      };
      const check = (): void => {
        if (roster.view.epoch >= epoch) end(true);
      };
      const unsubscribe = roster.onChange(check);
      const cancel = clock.after(Math.max(0, deadline - clock.now()), () => end(false));
      check();
    });
    if (arrived) return;
    throw new BzzzError(
      'TIMEOUT',
      `the change was committed in roster epoch ${epoch}, but this host has not received it yet`,
      {
        hint: 'no action is needed: this host will receive the change when it connects to another host',
      },
    );
  }

  async #catchUp(peer: PeerId): Promise<void> {
    const { self, exchange, log } = this.#deps;
    if (peer === self) return;
    try {
      await exchange(peer);
    } catch (thrown) {
      const { code, message } = toBzzzError(thrown);
      log.debug({ peer, code, message }, 'failed to fetch the roster from the leader');
    }
  }

  /** Runs `work` against the current leader, and retries it after NOT_LEADER. */
  async #withLeader(work: (leader: Leadership) => Promise<void>): Promise<Leadership> {
    const { watch, clock, leaderWaitMs } = this.#deps;
    const deadline = clock.now() + leaderWaitMs;
    for (;;) {
      await watch.until((now) => now !== undefined, deadline - clock.now());
      const leader = watch.current;
      if (leader === undefined) throw watch.ended ?? noLeader(this.missing());
      try {
        await work(leader);
        return leader;
      } catch (thrown) {
        const expired = clock.now() >= deadline;
        if (expired || toBzzzError(thrown).code !== 'NOT_LEADER') throw thrown;
      }
      await watch.until((now) => now?.term !== leader.term, RETRY_DELAY_MS);
    }
  }

  #assertVoter(what: string): void {
    const { self, roster } = this.#deps;
    const { voters } = roster.view;
    if (voters.includes(self)) return;
    throw new BzzzError('NOT_A_VOTER', `only a voter can ${what}`, {
      why: `the voters are ${voters.join(', ')}`,
    });
  }
}

/**
 * Returns an error if removing or demoting a voter would leave no connected majority. The roster
 * could not be changed again after that.
 * @param missing the voters that are not connected.
 */
function quorumLossError(
  voters: readonly PeerId[],
  change: Change,
  missing: readonly PeerId[],
): BzzzError | undefined {
  const removesVoter = change.kind === 'remove' || change.kind === 'demote';
  if (!removesVoter || !voters.includes(change.peer)) return undefined;
  const remaining = voters.filter((voter) => voter !== change.peer);
  const disconnected = remaining.filter((voter) => missing.includes(voter));
  const [first] = disconnected;
  if (first === undefined || remaining.length - disconnected.length >= majority(remaining.length))
    return undefined;
  return new BzzzError('REFUSED_BY_POLICY', `the voters would lose quorum without ${change.peer}`, {
    why: `offline voters: ${disconnected.join(', ')}`,
    hint: `start the offline voters, or first run \`bzzz roster demote ${first}\``,
  });
}
