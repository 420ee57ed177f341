/** Checks of the client library under a burst of calls, and while hosts are slow. */
import { all, type History, majorityOf, type Operation, successes } from '../history.ts';
import { type Check, contradiction, faultsAround } from './check.ts';

/** The calls have a timeout of 10 seconds. The rest is for a busy machine. */
const MAX_DELAY_MS = 15_000;
/** For each host. It counts all that a burst opens, so it also catches a client that keeps reconnecting. */
const MAX_CONNECTIONS = 200;

/** These calls need a majority of the voters, who are fewer than the hosts after a demotion. */
const NEEDS_VOTERS = new Set(['put-conditional', 'get-consistent']);

/**
 * The sets of voters that hosts reported during a call, and the last one before it. Reports can be
 * seconds apart, so this adds the sets that result from a successful demotion in the same period.
 */
export function votersDuring(
  history: History,
  call: Pick<Operation, 'begin' | 'end'>,
): (readonly string[])[] {
  const reports = successes(history, 'voters').toSorted((a, b) => a.end - b.end);
  const since = reports.findLast(({ end }) => end <= call.begin)?.end ?? call.begin;
  const isInPeriod = ({ begin, end }: Operation): boolean => end >= since && begin < call.end;
  const reported = reports.filter(isInPeriod).map(({ output }) => output.voters);
  const afterDemotion = successes(history, 'change-member')
    .filter((op) => op.input.change === 'demote' && isInPeriod(op))
    .flatMap(({ input }) => reported.map((hosts) => hosts.filter((host) => host !== input.member)));
  return [...reported, ...afterDemotion];
}

export const quorumAvailable: Check = function* (history) {
  for (const op of all(history, 'call')) {
    if (op.result === 'ok' && op.end - op.begin <= MAX_DELAY_MS) continue;
    const faults = faultsAround(history, op);
    if (faults.length === 0 || faults.some(({ input }) => !input.isSlowdown)) continue;
    const slow = new Set(faults.flatMap(({ input }) => input.hosts));
    const hasQuorum = (hosts: readonly string[]): boolean =>
      hosts.filter((host) => !slow.has(host)).length >= majorityOf(hosts);
    if (!hasQuorum(history.hosts)) continue;
    if (NEEDS_VOTERS.has(op.input.call) && !votersDuring(history, op).every(hasQuorum)) continue;
    const what = op.result === 'ok' ? 'took too long' : 'failed';
    yield contradiction(`a call ${what} although only a minority was slow`, op, ...faults);
  }
};

export const burstQueued: Check = function* (history) {
  for (const op of successes(history, 'flood')) {
    const { failures, connections } = op.output;
    if (failures.DAEMON_UNREACHABLE)
      yield contradiction('a burst was reported as an unreachable cluster', op);
    else if (Object.keys(failures).length > 0) yield contradiction('calls of a burst failed', op);
    if (connections.opened > MAX_CONNECTIONS * history.hosts.length)
      yield contradiction(`a burst opened ${connections.opened} connections`, op);
  }
};
