/** Checks of locks, and of values with a TTL. All times are on the checker's monotonic clock. */
import { all, type History, majorityOf, type Operation, successes } from '../history.ts';
import { votersDuring } from './availability.ts';
import { type Check, contradiction, groups } from './check.ts';

/** A lease must be free this long after its TTL. */
const TAKEOVER_MS = 2_000;
/** A host counts as down for this long after its fault, because it must reconnect. */
const RECONNECT_MS = 5_000;
/** These faults leave the other hosts healthy. No time limit applies during any other. */
const OUTAGES = ['kill', 'absence', 'restart', 'pause', 'partition', 'loss'];

/** A response that gave an owner the lock. */
interface Grant {
  readonly op: Operation;
  readonly address: string;
  readonly owner: unknown;
  readonly token: number;
  /** The owner had the token by this time. */
  readonly from: number;
  /** The owner could rely on the lock until this time, which a slow response can put before `from`. */
  readonly until: number;
}

function grantsOf(history: History): Grant[] {
  const releases = Map.groupBy(all(history, 'release'), ({ input }) => input.owner);
  const requested = [...successes(history, 'acquire'), ...successes(history, 'renew')].map((op) => {
    const { address, owner, ttlMs } = op.input;
    const { token, waitedMs } = op.output;
    const released = (releases.get(owner) ?? []).map(({ begin }) => begin);
    const until = Math.min(op.begin + waitedMs + ttlMs, ...released);
    return { op, address, owner, token, from: op.end, until };
  });
  const held = all(history, 'library-lock').map((op) => ({
    op,
    ...op.input,
    owner: op,
    from: op.begin,
    // Without a duration, the signal may have aborted before `lock` returned.
    until: op.end > op.begin ? op.end : -Infinity,
  }));
  return [...requested, ...held];
}

const grantsByLock = (history: History): Grant[][] =>
  groups(grantsOf(history), ({ address }) => address);

export const lockExclusive: Check = function* (history) {
  const losses = all(history, 'renew').filter((op) => op.result !== 'ok' && op.code === 'GONE');
  for (const grants of grantsByLock(history)) {
    for (const { op, owner, token, until } of grants) {
      const next = grants.find((other) => other.token > token && other.from < until);
      if (next) yield contradiction('a lock was granted while its owner still had it', op, next.op);
      const loss = losses.find(
        ({ input, end }) => input.owner === owner && input.token === token && end < until,
      );
      if (loss) yield contradiction('an owner lost its lock before the TTL', op, loss);
    }
  }
};

export const tokenMonotonic: Check = function* (history) {
  for (const grants of grantsByLock(history)) {
    for (const { op, owner, token, from, until } of grants) {
      const twin = grants.find((other) => other.token === token && other.owner !== owner);
      if (twin && twin.from <= from) yield contradiction('two owners got one token', twin.op, op);
      // The token was the current one at this time or later.
      const current = until > from ? from : op.kind === 'library-lock' ? -Infinity : op.begin;
      const higher = grants.find((other) => other.token > token && other.from < current);
      if (higher) yield contradiction('a token went back', higher.op, op);
    }
  }
  for (const op of successes(history, 'renew')) {
    if (op.output.token !== op.input.token) yield contradiction('a renewal changed the token', op);
  }
};

/** Nobody deletes these values, and all writes to one address have the same TTL. */
export const ttlRespected: Check = function* (history) {
  const writes = Map.groupBy(successes(history, 'ttl-write'), ({ input }) => input.address);
  for (const read of successes(history, 'ttl-read').filter(({ output }) => !output.exists)) {
    const write = writes
      .get(read.input.address)
      ?.find(
        ({ begin, end, input, output }) =>
          read.end < begin + input.ttlMs &&
          (output.version < read.output.version || (end < read.begin && !read.input.isEvent)),
      );
    if (write) yield contradiction('a value expired before its TTL', write, read);
  }
};

interface DueTakeover {
  readonly op: Operation<'takeover'>;
  readonly limitMs: number;
  readonly faults: readonly Operation<'fault'>[];
}

/** The takeovers during which the client's host and a majority of the voters were up. */
export function* dueTakeovers(history: History): Generator<DueTakeover> {
  const reports = successes(history, 'leader').toSorted((a, b) => a.end - b.end);
  for (const op of all(history, 'takeover')) {
    const { ttlMs } = op.input;
    const longestMs = Math.max(2 * ttlMs, ttlMs + TAKEOVER_MS);
    const period = { begin: op.begin, end: Math.min(op.end, op.begin + longestMs) };
    const faults = all(history, 'fault').filter(
      ({ begin, end, input }) =>
        begin < period.end && (input.fault === 'loss' || end + RECONNECT_MS > period.begin),
    );
    const outages = faults.filter(({ input }) => input.fault !== 'clock');
    if (outages.some(({ input }) => !OUTAGES.includes(input.fault))) continue;
    const down = new Set(outages.flatMap(({ input }) => input.hosts));
    const reported = votersDuring(history, period);
    const hasMajority = (voters: readonly string[]): boolean =>
      voters.filter((host) => !down.has(host)).length >= majorityOf(voters);
    if (down.has(op.host) || !(reported.length > 0 ? reported : [history.hosts]).every(hasMajority))
      continue;
    const mayHaveLed = outages.some(({ begin, input }) => {
      const leader = reports.findLast(({ end }) => end < begin)?.output.leader;
      return leader === undefined || input.hosts.includes(leader);
    });
    yield { op, faults, limitMs: mayHaveLed ? longestMs : ttlMs + TAKEOVER_MS };
  }
}

export const takeoverTimely: Check = function* (history) {
  for (const { op, limitMs, faults } of dueTakeovers(history)) {
    if (op.end - op.begin <= limitMs) continue;
    const text = `a dead owner's ${op.input.of} was not free within ${limitMs} ms`;
    yield contradiction(text, op, ...faults);
  }
};
