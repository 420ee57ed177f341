/**
 * The retry loop for changes to the roster, the cluster's membership log. Each applied change
 * starts a new epoch. The loop sends a change to the leader and follows leader changes until the
 * change is applied, is refused or times out.
 *
 * | outcome of an attempt                          | next action                               |
 * | ---------------------------------------------- | ----------------------------------------- |
 * | success                                        | return the epoch                          |
 * | there is no leader                             | wait for one                              |
 * | the leader changed                             | retry with the new leader                 |
 * | NOT_LEADER, BUSY                               | retry after a short delay                 |
 * | LEADERSHIP_LOST, TIMEOUT, PEER_UNREACHABLE,    | retry, and remember that the change may   |
 * | INTERRUPTED, DRAINING                          | already have been applied                 |
 * | a refusal after such an ambiguous error        | succeed if the roster has the change      |
 * | a refusal of a shareable change                | succeed if the roster has the change      |
 * | any other refusal                              | throw it                                  |
 * @module
 */
import type { Epoch, PeerId } from '../base/brands.ts';
import { BzzzError, type ErrorCode, toBzzzError } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';
import type { LeaderWatch } from './leader-watch.ts';
import type { Leadership } from './machine/types.ts';

/** Retryable errors after which the change has definitely not been applied. */
const NOT_APPLIED: ReadonlySet<ErrorCode> = new Set(['NOT_LEADER', 'BUSY', 'NO_LEADER']);
/** Retryable errors after which the change may have been applied, or may still be applied later. */
const AMBIGUOUS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'LEADERSHIP_LOST',
  'TIMEOUT',
  'PEER_UNREACHABLE',
  'INTERRUPTED',
  'DRAINING',
]);
/** Delay between attempts, during which this node may learn of a new leader. */
const RETRY_DELAY_MS = 25;

export interface RetryDeps {
  readonly clock: Clock;
  readonly watch: LeaderWatch;
  /** Returns the other voters that are not connected. */
  readonly missing: () => readonly PeerId[];
}

export interface RetriedRequest {
  /** Timeout for all attempts together, in ms. */
  readonly timeoutMs: number;
  /** Whether the request also succeeds if a simultaneous request made the same change. */
  readonly isShareable?: boolean;
  /** Sends the request to a leader. `leftMs` is the remaining time. */
  readonly attempt: (leader: Leadership, leftMs: number) => Promise<Epoch>;
  /**
   * Returns the epoch at which the change was applied, if any. Called only after an ambiguous
   * error, or the refusal of a shareable change.
   */
  readonly findResult: (leader: Leadership | undefined) => Promise<Epoch | undefined>;
}

/**
 * Retries according to the table above.
 * @throws the leader's refusal; the reason why the election service stopped; NO_LEADER; or TIMEOUT,
 * in which case the change may have been applied.
 */
export async function retryUntilDone(request: RetriedRequest, deps: RetryDeps): Promise<Epoch> {
  const { clock, watch } = deps;
  const deadline = clock.now() + request.timeoutMs;
  let last: BzzzError | undefined;
  let maybeApplied = false;
  for (;;) {
    if (watch.ended !== undefined) throw watch.ended;
    const left = deadline - clock.now();
    const leader = watch.current;
    if (left <= 0) {
      const epoch = maybeApplied ? await request.findResult(leader) : undefined;
      if (epoch !== undefined) return epoch;
      throw leader === undefined ? noLeader(deps.missing(), last) : timeoutError(request, last);
    }
    if (leader === undefined) {
      await watch.until((now) => now !== undefined, left);
      continue;
    }
    try {
      return await untilReplaced(request.attempt(leader, left), leader, left, watch);
    } catch (thrown) {
      last = toBzzzError(thrown);
      const ambiguous = AMBIGUOUS.has(last.code);
      if (!ambiguous && !NOT_APPLIED.has(last.code)) {
        const mayExist = maybeApplied || request.isShareable;
        const epoch = mayExist ? await request.findResult(leader) : undefined;
        if (epoch !== undefined) return epoch;
        throw last;
      }
      maybeApplied ||= ambiguous;
    }
    const pause = Math.min(RETRY_DELAY_MS, deadline - clock.now());
    await watch.until((now) => now !== undefined && isOther(now, leader), pause);
  }
}

const isOther = (a: Leadership, b: Leadership): boolean =>
  a.term !== b.term || a.leader !== b.leader;

/** Abandons the attempt when another leader is elected, because a dead leader never responds. */
async function untilReplaced(
  attempt: Promise<Epoch>,
  leader: Leadership,
  leftMs: number,
  watch: LeaderWatch,
): Promise<Epoch> {
  const wait = watch.wait((now) => now !== undefined && isOther(now, leader), leftMs);
  const replaced = wait.result.then((changed): never => {
    if (!changed)
      throw new BzzzError('TIMEOUT', `${leader.leader} did not respond within ${leftMs} ms`);
    throw new BzzzError('LEADERSHIP_LOST', `${leader.leader} is no longer the leader`);
  });
  try {
    return await Promise.race([attempt, replaced]);
  } finally {
    wait.cancel();
  }
}

/** @param missing the voters that are not connected. */
export function noLeader(missing: readonly PeerId[], cause?: BzzzError): BzzzError {
  return new BzzzError('NO_LEADER', 'the cluster has no leader', {
    why:
      missing.length === 0
        ? 'the voters are connected but have not elected a leader yet'
        : `an election requires a quorum, and these voters are not connected: ${missing.join(', ')}`,
    details: { missing },
    ...(cause === undefined ? {} : { cause }),
  });
}

const timeoutError = (request: RetriedRequest, cause: BzzzError | undefined): BzzzError =>
  new BzzzError('TIMEOUT', `membership change timed out after ${request.timeoutMs} ms`, {
    why: cause?.message ?? 'the leader did not respond in time',
    hint: 'run `bzzz roster` to check the result, because the change may still be applied',
    ...(cause === undefined ? {} : { cause }),
  });
