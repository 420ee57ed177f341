/** Gives each check small histories that it must accept, and similar ones that it must reject. */
import { describe, expect, it } from 'vitest';
import { LOAD_FAULTS, withoutNamespaces } from './faults.ts';
import {
  busyAsRefusal,
  type History,
  type Input,
  type Kind,
  type Operation,
  type Outcome,
  type Output,
  ok,
  type Session,
  type Value,
  type WriteRequest,
} from './history.ts';
import { checkHistory, PROPERTIES } from './properties.ts';
import { Counts, formatViolations } from './report.ts';

/** @param at a host, the second of the beginning, and optionally that of the end: `h1 3 9`. */
function op<K extends Kind>(
  at: string,
  kind: K,
  input: Input<K>,
  outcome: Outcome<Output<K>> = ok(undefined),
): Operation {
  const [host = '', begin, end = Number(begin) + 0.5] = at.split(' ');
  return { kind, host, begin: Number(begin) * 1_000, end: Number(end) * 1_000, input, ...outcome };
}

const historyOf = (operations: readonly Operation[], isMixed = false): History => ({
  hosts: ['h1', 'h2', 'h3'],
  isMixed,
  operations,
});

const LOST = { result: 'unknown', code: 'NO_RESPONSE' } as const;
const TIMEOUT = { result: 'unknown', code: 'TIMEOUT' } as const;
const CONFLICT = { result: 'failed', code: 'CONFLICT' } as const;
const NOT_FOUND = { result: 'failed', code: 'NOT_FOUND' } as const;
const GONE = { result: 'failed', code: 'GONE' } as const;
const BUSY = busyAsRefusal<never>({ result: 'unknown', code: 'BUSY' });
const address = 'file';

/** A number is the version that a quorum acknowledged. */
type Result = number | Outcome<Output<'write'>>;

const put = (
  at: string,
  value: Value,
  result: Result,
  rest: Partial<WriteRequest> = { ack: 'local' },
) =>
  op(
    at,
    'write',
    { address, key: String(value), value, ...rest },
    typeof result === 'number' ? ok({ version: result, ack: 'quorum' }) : result,
  );
const swap = (at: string, value: Value, result: Result) => put(at, value, result, { ifVersion: 0 });
const quorum = (at: string, value: Value, result: Result) => put(at, value, result, {});
const read = (
  at: string,
  value: Value,
  version: number,
  { consistent = true, conflicts = 0, matchesHash = true } = {},
) =>
  op(
    at,
    'read',
    { address, consistent },
    ok({ value, version, conflicts, matchesHash, stale: false }),
  );
const pausedRead = (at: string, version: number, stale = false) =>
  op(
    at,
    'read',
    { address, consistent: false, isHostPaused: true },
    ok({ value: 'a', version, conflicts: 0, matchesHash: true, stale }),
  );

/** @param rows the values at each version number, starting with the winner. */
function final(
  rows: Value[][],
  { host = 'h1', conflicts = 0, version = rows.length } = {},
): Operation {
  const versions = rows.flatMap((row, i) =>
    row.map((value, j) => ({
      id: `${i}${value}`,
      version: i + 1,
      value,
      parents: (rows[i - 1] ?? []).map((parent) => `${i - 1}${parent}`),
      isSibling: j > 0,
    })),
  );
  const latest = { version, value: rows.at(-1)?.[0] ?? null, conflicts };
  return op(`${host} 99`, 'final-file', { address, versions, latest });
}

const revisit = (value: Value) =>
  op('h1 99', 'earlier-file', {
    address,
    before: { version: 1, value: 'a', conflicts: 0 },
    now: { version: 1, value, conflicts: 0 },
  });
const earlier = (outcome: Outcome<string>) =>
  op('h4 99', 'earlier-data', { what: 'file', name: address, expected: 'a' }, outcome);
const loss = (host: string) => op(`${host} 9`, 'fault', { fault: 'loss', hosts: [host] });
const content = (path: string, isReadable: boolean) =>
  op('h2 99', 'final-content', { address: path, value: 'a', isReadable });
const decrypt = (at: string, value: string) => op(at, 'decrypt', { address }, ok({ value }));
const watched = (value: Value, version: number, event = 'put') =>
  op('h1 9', 'watch-event', { address, event, value, version });
const deleted = (writeId: string, version: number) =>
  op('h1 9', 'watch-event', { address, event: 'rm', value: null, version, writeId });
const request = { key: 'frost', message: 'm' };
const sign = (
  at: string,
  signature: string,
  { isValid = true, sessionId = 's', path = 'm' } = {},
) =>
  op(
    at,
    'sign',
    { ...request, path },
    ok({ signature, isValid, sessionId, signers: ['h1', 'h2'] }),
  );
const result = (outcome: Outcome<Output<'read-result'>>) =>
  op('h3 99', 'read-result', request, outcome);
const forbidden = (outcome: Outcome<object>) => op('h1 2', 'forbidden-sign', request, outcome);
const settled = (at: string, signature: string, isAtAddress = true) =>
  op(at, 'final-signature', { ...request, signature, isAtAddress });
const session = (fields: Partial<Session>) =>
  op('h1 99', 'sessions', {
    sessions: [
      { id: 's', state: 'completed', overdueMs: 60_000, hasReason: false, culprits: [], ...fields },
    ],
  });
const create = (at: string, publicKey: string) =>
  op(at, 'create-key', { name: 'k', holders: ['h1', 'h2'] }, ok({ publicKey }));
const partition = (seconds: string, ...hosts: string[]) =>
  op(`all ${seconds}`, 'fault', { fault: 'partition', hosts });
const slowdown = (seconds: string, ...hosts: string[]) =>
  op(`all ${seconds}`, 'fault', { fault: 'stalled-disk', hosts, isSlowdown: true });
const call = (seconds: string, outcome: Outcome<object> = ok({}), name = 'sign') =>
  op(`app ${seconds}`, 'call', { call: name }, outcome);
const voters = (second: number, ...names: string[]) =>
  op(`h2 ${second}`, 'voters', {}, ok({ voters: names }));
const demote = (seconds: string, member: string, outcome?: typeof CONFLICT) =>
  op(`h2 ${seconds}`, 'change-member', { change: 'demote', member }, outcome ?? ok({ epoch: 1 }));
/** A conditional write that fails after the last report of the voters. */
const afterReport = (...names: string[]) => [
  voters(29, ...names),
  call('31 41', TIMEOUT, 'put-conditional'),
];
const flood = (opened: number, failures: Record<string, number> = {}) =>
  op(
    'app 1 30',
    'flood',
    { calls: ['sign'], count: 2_000 },
    ok({ connections: { opened, peak: 9 }, failures }),
  );
const publish = (second: number, message: string) => op(`h2 ${second}`, 'publish', { message });
const notice = (second: number, event: string) =>
  op(`h1 ${second}`, 'channel-event', { subscription: 1, event });
const receive = (second: number, message: string, sender = 'h2') =>
  op(`h1 ${second}`, 'channel-event', { subscription: 1, event: 'message', message, sender });
const leader = (at: string, name: string, term: number) =>
  op(at, 'leader', {}, ok({ leader: name, term }));
const program = (at: string, term: number) => op(at, 'leader-program', { term });
const roster = (at: string, hash: string) =>
  op(at, 'roster', { entries: [{ epoch: 1, hash, change: 'admit', member: 'guest' }] });
const changed = (change: string, second = 1) =>
  op(`h1 ${second}`, 'change-member', { change, member: 'guest' }, ok({ epoch: 1 }));
const shutdown = (at: string, status: string) => op(at, 'shutdown', {}, ok({ status }));
const recovered = (overdueMs: number) =>
  op('all 1', 'recovery', { goal: 'it works' }, ok({ overdueMs }));
/** @param values those of the versions from `first` on. */
const kept = (at: string, first: number, values: string, isFinal = at.endsWith(' 99')) =>
  op(
    at,
    'kept-history',
    { address, ...(isFinal && { isFinal }) },
    ok({ versions: [...values].map((value, i) => ({ version: first + i, value })) }),
  );
const compact = (at: string, keep: number, result: number | typeof LOST | typeof CONFLICT) =>
  op(at, 'compact', { address, keep }, typeof result === 'number' ? ok({ first: result }) : result);
const keptEvent = (version: number, lagged = false) =>
  op('h1 9', 'kept-event', { address, version, lagged });
const lease = { address, ttlMs: 5_000 };
const acquire = (at: string, owner: string, token: number, waitedMs = 0) =>
  op(at, 'acquire', { ...lease, owner }, ok({ token, waitedMs }));
const renew = (at: string, result: number | Outcome<never>) =>
  op(
    at,
    'renew',
    { ...lease, owner: 'a', token: 2 },
    typeof result === 'number' ? ok({ token: result, waitedMs: 0 }) : result,
  );
const release = (at: string, owner: string) => op(at, 'release', { address, owner }, LOST);
const held = (seconds: string, token: number) =>
  op(`app ${seconds}`, 'library-lock', { address, token });
const beat = (at: string, version: number) => op(at, 'ttl-write', lease, ok({ version }));
const gone = (at: string, version: number, rest: { isEvent?: true } = {}) =>
  op(at, 'ttl-read', { address, ...rest }, ok({ version, exists: false }));
const takeover = (at: string) => op(at, 'takeover', { ...lease, of: 'lock' }, ok({}));
const fault = (name: string, seconds: string, ...hosts: string[]) =>
  op(`all ${seconds}`, 'fault', { fault: name, hosts });

interface Examples {
  /** The operations with which each of the histories starts. */
  readonly given?: Operation[];
  readonly good: Operation[][];
  readonly bad: Operation[][];
}

const EXAMPLES: Readonly<Record<string, Examples>> = {
  'write-durable': {
    given: [put('h1 1', 'a', 1), put('h2 1', 'b', LOST)],
    good: [[final([['a']])], [final([['b', 'a']])], [revisit('a')]],
    bad: [[final([['b']])], [put('h1 2', null, 2), final([['a']])], [revisit('b')]],
  },
  'data-kept': {
    good: [[earlier(ok('a'))]],
    bad: [[earlier(ok('absent'))], [earlier({ result: 'unknown', code: 'NO_QUORUM' })]],
  },
  'write-once': {
    given: [
      put('h1 1', 'a', LOST),
      put('h2 2', 'a', 1),
      put('h1 3', null, 2),
      put('h2 3', null, 2),
    ],
    good: [
      [final([['a'], [null]])],
      [put('h3 1', 'b', 1), put('h1 4', 'c', LOST, { ifVersion: 1 }), final([['a', 'b'], ['a']])],
    ],
    bad: [
      [final([['a', 'a']])],
      [final([['a'], [null, null]])],
      [put('h3 1', 'b', 1), final([['a', 'b'], ['a']])],
    ],
  },
  'retry-result': {
    given: [quorum('h1 1', 'a', 1)],
    good: [[quorum('h2 2', 'a', 1)], [quorum('h2 1', 'a', 2)]],
    bad: [[quorum('h2 2', 'a', 2)], [quorum('h1 1', 'a', 2)]],
  },
  'refusal-final': {
    given: [swap('h1 1', 'a', LOST), swap('h2 2', 'a', CONFLICT)],
    good: [
      [final([['b']])],
      [put('h3 1', 'b', 1), final([['b', 'a']])],
      [put('h1 3', 'c', BUSY), put('h2 4', 'c', 1), final([['c']])],
    ],
    bad: [
      [put('h1 3', 'c', BUSY), final([['c']])],
      [put('h3 1', 'b', 1), swap('h1 3', 'c', CONFLICT), final([['b', 'c']])],
      [quorum('h3 9', 'c', 2), final([['b', 'a'], ['c']])],
      [final([['b', 'a']])],
      [swap('h3 3', 'a', 1)],
    ],
  },
  'conditional-exclusive': {
    given: [swap('h1 1', 'a', 1)],
    good: [[swap('h2 1', 'b', CONFLICT)], [swap('h2 1', 'a', 1)]],
    bad: [[swap('h2 1', 'b', 1)], [swap('h2 2', 'a', 2)]],
  },
  'conditional-final': {
    // The unconditional ancestor and descendant of `a` excuse nothing.
    given: [
      put('h1 0', 'first', LOST),
      put('h2 2', 'a', 2, { ifVersion: 1 }),
      quorum('h1 9', 'last', 3),
      final([['first'], ['b', 'a'], ['last']]),
    ],
    good: [[put('h1 1', 'b', LOST)], [put('h1 2', 'b', 2)], [put('h1 1', 'b', 2)]],
    bad: [[put('h1 1', 'b', LOST, { ifVersion: 1 })], [quorum('h1 1', 'b', 2)]],
  },
  'conditional-linear': {
    given: [swap('h1 1', 'a', 1), read('h1 2', 'a', 1)],
    good: [[final([['a']])], [put('h2 1', 'b', 1), final([['a', 'b']])]],
    bad: [[final([['a', 'b']])], [read('h2 2', 'b', 1)], [read('h2 2', 'a', 1, { conflicts: 1 })]],
  },
  'conflict-justified': {
    given: [swap('h1 2', 'a', CONFLICT)],
    good: [[swap('h2 1', 'b', LOST), final([['b']])]],
    bad: [
      [swap('h2 1', 'b', LOST), final([])],
      [swap('h2 3', 'b', 1), final([['b']])],
    ],
  },
  'quorum-order': {
    given: [quorum('h1 1', 'a', 1)],
    good: [
      [quorum('h2 2', 'b', 2)],
      [quorum('h2 1', 'b', 1)],
      [put('h2 2', 'b', 1)],
      [quorum('h3 0', 'a', LOST), quorum('h2 2', 'b', 1)],
    ],
    bad: [[quorum('h2 2', 'b', 1)], [quorum('h2 2', null, 1)]],
  },
  'purge-erases': {
    given: [put('h1 1', 'a', 1), op('h1 2', 'purge', { address }, ok({ version: 2 }))],
    good: [[content(address, false), content('copy', true)]],
    bad: [[content(address, true)], [content('copy', false)], [put('h1 3', 'a', 1)]],
  },
  'read-valid': {
    given: [put('h1 2', 'a', LOST)],
    good: [
      [read('h1 1', null, 0), read('h1 3', 'a', 1), final([['a']])],
      [read('h1 3', 'a', 1, { consistent: false }), loss('h1'), final([])],
    ],
    bad: [
      [read('h1 3', 'a', 1), loss('h1'), final([])],
      [read('h1 3', 'a', 1, { consistent: false }), loss('h2'), final([])],
      [read('h1 1', 'a', 1)],
      [read('h1 3', 'a', 1, { matchesHash: false })],
      [read('h1 3', 'a', 1), final([])],
      [final([['b']])],
    ],
  },
  'read-monotonic': {
    given: [read('h1 1', 'b', 2)],
    good: [
      [read('h2 2', 'a', 1)],
      [read('h1 1', 'a', 1)],
      [read('app 1', 'b', 2), read('app 2', 'a', 1)],
    ],
    bad: [[read('h1 2', 'a', 1)], [put('h1 2', 'c', 3), read('h1 3', 'b', 2)]],
  },
  'read-consistent': {
    given: [quorum('h1 1', 'b', 2)],
    good: [
      [read('h2 2', 'b', 2)],
      [read('h2 1', 'a', 1)],
      [read('h2 2', 'a', 1, { consistent: false })],
      [read('h2 2', 'c', 2, { conflicts: 1 })],
      [quorum('h3 1', 'c', 2), read('h2 2', 'c', 2)],
    ],
    bad: [[read('h2 2', 'a', 1)], [read('h2 2', null, 0)], [read('h2 2', 'c', 2)]],
  },
  'read-linearizable': {
    given: [quorum('h1 1', 'a', 1), quorum('h1 2', 'b', LOST)],
    good: [
      // A write with an unknown outcome takes effect never, late, or after a later write.
      [read('h2 3', 'a', 1), read('h3 4', 'a', 1)],
      [read('h2 3', 'a', 1), read('h1 8', 'b', 2), read('h2 9', 'b', 2)],
      [quorum('h2 3', 'c', 2), read('h2 4', 'c', 2), read('h2 5', 'b', 2, { conflicts: 1 })],
      // The older read overlaps the newer one, is ordinary, or is not of a register.
      [read('h1 3', 'b', 2), read('h2 3 5', 'a', 1)],
      [read('h1 3', 'b', 2), read('h2 4', 'a', 1, { consistent: false })],
      [read('h1 3', 'b', 2, { consistent: false }), read('h2 4', 'a', 1)],
      [read('h1 3', 'b', 2), read('h2 4', 'a', 1), put('h3 9', 'c', 3)],
      // The retry gets a higher number, or its copy wins the tie that the first one lost.
      [read('h1 3', 'b', 2), quorum('h2 4', 'c', 3), quorum('h3 5', 'b', 4), read('h1 6', 'b', 4)],
      [
        quorum('h3 2', 'b', LOST),
        quorum('h2 2', 'c', LOST),
        read('h1 3', 'b', 2),
        read('h1 4', 'c', 2, { conflicts: 1 }),
        read('h1 5', 'b', 2, { conflicts: 1 }),
      ],
    ],
    bad: [
      [read('h1 3', 'b', 2), read('h2 4', 'a', 1)],
      [read('h2 3', null, 0)],
      [read('h1 3', null, 2), read('h2 4', 'a', 1)],
      [read('h1 3', 'b', 2), quorum('h2 4', 'c', 2), read('h2 5', 'b', 2, { conflicts: 1 })],
      [quorum('h2 2', 'c', LOST), read('h1 3', 'b', 2), read('h2 4', 'c', 2), read('h1 5', 'b', 2)],
    ],
  },
  'stale-reported': {
    given: [quorum('h1 1', 'b', 2)],
    good: [
      [pausedRead('h2 2', 2)],
      [pausedRead('h2 2', 1, true)],
      [pausedRead('h2 1', 1)],
      [read('h2 2', 'a', 1, { consistent: false })],
    ],
    bad: [[pausedRead('h2 2', 1)]],
  },
  'conflict-reported': {
    good: [
      [final([['a', 'b']], { conflicts: 1 })],
      [final([['a', 'b'], ['c']])],
      [quorum('h1 1', 'a', 1), final([['a', 'b']])],
    ],
    bad: [
      [final([['a', 'b']])],
      [final([['a']], { conflicts: 1 })],
      [quorum('h1 1', 'a', 1), read('h1 2', 'a', 1, { conflicts: 1 })],
    ],
  },
  'files-converge': {
    given: [final([['a', 'b']], { host: 'h2' })],
    good: [[final([['a', 'b']])]],
    bad: [[final([['b', 'a']])], [final([['a']])]],
  },
  'history-consecutive': {
    good: [[final([])], [final([['a', 'b'], [null]])]],
    bad: [[final([['a'], [], ['c']])], [final([['a']], { version: 2 })]],
  },
  'readers-only': {
    given: [op('h1 1', 'encrypt', { address, value: 'a', reader: 'h1' })],
    good: [[decrypt('h1 2', 'a')]],
    bad: [[decrypt('h2 2', 'a')], [decrypt('h1 2', 'b')]],
  },
  'watch-complete': {
    given: [final([['a'], [null]]), op('h1 99', 'watch-end', { connections: 1 })],
    good: [[watched('a', 1), watched(null, 2, 'rm')]],
    bad: [[watched('a', 1)], [watched(null, 2, 'rm')]],
  },
  'watch-once': {
    given: [put('h1 1', 'a', 1), watched('a', 1)],
    good: [
      [put('h2 1', 'a', 3), watched('b', 2), watched('a', 3)],
      [deleted('x', 2), deleted('y', 2)],
      // The copy of b with the number 3 has no event.
      [
        ...[put('h1 2', 'b', 2), put('h2 2', 'b', 3), put('h1 3', 'c', 3), put('h2 3', 'c', 4)],
        ...[watched('b', 2), watched('c', 3, 'conflict'), watched('c', 4)],
      ],
      [watched('b', 1, 'conflict'), put('h1 4', 'c', LOST, { ifVersion: 1 }), watched('a', 2)],
      [
        put('h1 2', null, 2),
        put('h2 2', null, 4),
        deleted('x', 2),
        watched('b', 3),
        deleted('x', 4),
      ],
    ],
    bad: [
      [deleted('x', 2), deleted('x', 2)],
      [put('h1 2', 'c', 2), put('h2 2', 'c', 3), watched('c', 2), watched('c', 3)],
      [
        ...[put('h2 1', 'a', 1), put('h1 2', 'c', 2), put('h2 2', 'c', 2)],
        ...[watched('c', 2), watched('c', 2)],
      ],
      [
        ...[watched('b', 1, 'conflict'), put('h1 4', 'c', LOST, { ifVersion: 1 })],
        ...[watched('a', 2), watched('a', 2)],
      ],
      [watched('b', 1, 'conflict'), watched('a', 2)],
      [put('h1 4', 'c', LOST, { ifVersion: 1 }), watched('a', 2)],
      [put('h1 2', null, 2), deleted('x', 2), watched('b', 3), deleted('x', 4)],
      [watched('b', 2), watched('a', 3)],
      [put('h2 1', 'a', 1), watched('a', 1)],
      [put('h2 1', 'a', 1), watched('b', 2), watched('a', 1, 'conflict')],
    ],
  },
  'watch-order': {
    given: [watched('b', 2)],
    good: [[watched('a', 1, 'conflict'), watched('c', 3)]],
    bad: [[watched('a', 1)]],
  },
  'kept-durable': {
    given: [quorum('h1 1', 'a', 1), quorum('h1 2', 'b', 2), quorum('h1 3', 'c', 3)],
    good: [
      [kept('h1 99', 1, 'abc')],
      [kept('h1 9', 3, 'c')],
      [compact('h1 4', 2, 2), kept('h1 99', 2, 'bc')],
      [put('h1 4', 'd', 4, { keep: 1 }), kept('h1 99', 4, 'd')],
      // The compaction may have seen the offline write.
      [put('h2 4', 'x', 2), compact('h1 5', 1, 3), kept('h1 99', 3, 'c')],
      [compact('h1 4', 1, LOST), put('h2 5', 'x', 2), kept('h1 99', 3, 'c')],
    ],
    bad: [
      [kept('h1 99', 2, 'bc')],
      [compact('h1 4', 2, CONFLICT), kept('h1 99', 2, 'bc')],
      [compact('h1 4', 2, 2), kept('h1 99', 3, 'c')],
      [compact('h1 4', 1, 3), kept('h1 99', 1, '')],
      [compact('h1 4', 1, 3), put('h2 5', 'x', 2), kept('h1 99', 3, 'c')],
    ],
  },
  'dropped-final': {
    given: [quorum('h1 1', 'a', 1), quorum('h1 2', 'b', 2)],
    good: [
      [compact('h1 3', 1, 2), kept('h1 4', 2, 'b'), kept('h2 4', 1, 'ab'), kept('h2 99', 2, 'b')],
      [compact('h1 3 9', 1, 2), kept('h1 4', 1, 'ab')],
      [compact('h1 3', 1, LOST), kept('h1 99', 1, 'ab')],
      [put('h2 1', 'x', 1), compact('h1 3', 1, 2), kept('h1 99', 1, 'xb')],
      [quorum('h2 1 9', 'x', 1), compact('h1 3', 1, 2), kept('h1 99', 1, 'xb')],
    ],
    bad: [
      [compact('h1 3', 1, 2), kept('h1 4', 1, 'ab')],
      [compact('h1 3', 1, 2), kept('h2 99', 1, 'ab')],
      [put('h1 3', 'c', 3, { keep: 2 }), kept('h1 4', 1, 'abc')],
      [kept('h2 4', 2, 'b'), kept('h2 5', 1, 'ab')],
    ],
  },
  'watch-lagged': {
    good: [
      [keptEvent(1), keptEvent(2), keptEvent(1), keptEvent(3)],
      [keptEvent(4, true), keptEvent(5), keptEvent(9, true)],
    ],
    bad: [[keptEvent(2)], [keptEvent(1), keptEvent(3)], [keptEvent(3, true), keptEvent(5)]],
  },
  'lock-exclusive': {
    given: [acquire('h1 10', 'a', 2)],
    good: [
      [acquire('h2 11 15', 'b', 4)],
      [release('h1 11 20', 'a'), acquire('h2 12', 'b', 4)],
      [renew('h1 14', LOST), acquire('h2 15', 'b', 4), renew('h1 16', GONE)],
      // A slow response to an earlier owner, whose time has passed.
      [acquire('h2 1 12', 'b', 1)],
      [held('1 10', 1), held('15 20', 4)],
    ],
    bad: [
      [acquire('h2 14', 'b', 4)],
      [release('h1 11', 'b'), acquire('h2 12', 'c', 4)],
      [renew('h1 14', 2), acquire('h2 18', 'b', 4)],
      [acquire('h2 11 16', 'b', 4, 4_000), acquire('h3 19', 'c', 6)],
      [renew('h1 14', GONE)],
      [held('1 11', 1)],
      [held('14 14', 4)],
    ],
  },
  'token-monotonic': {
    given: [acquire('h1 10', 'a', 2)],
    good: [
      [acquire('h2 11', 'a', 2), renew('h1 12', 2), acquire('h2 20', 'b', 5), held('30 31', 7)],
      [acquire('h2 1 12', 'b', 1)],
      [held('12 12', 1)],
    ],
    bad: [
      [acquire('h2 20', 'b', 1)],
      [acquire('h2 20 30', 'b', 1)],
      [acquire('h2 9 20', 'b', 1, 10_000)],
      [acquire('h2 20', 'b', 2)],
      [held('20 21', 1)],
      [held('20 21', 3), held('30 31', 3)],
      [renew('h1 12', 3)],
    ],
  },
  'ttl-respected': {
    given: [beat('h1 10', 3)],
    good: [[gone('h2 14 15', 4)], [gone('h2 10', 2)], [gone('h2 12', 2, { isEvent: true })]],
    bad: [
      [gone('h2 14', 4)],
      [gone('h2 12', 2)],
      [gone('h2 14', 4, { isEvent: true })],
      [beat('h1 14 30', 4), gone('h2 18', 5)],
    ],
  },
  'takeover-timely': {
    given: [leader('h2 1', 'h1', 1)],
    good: [
      [takeover('h2 20 27')],
      [fault('kill', '21 40', 'h1'), takeover('h2 20 30')],
      [fault('pause', '21 40', 'h2'), takeover('h2 20 40')],
      [fault('kill', '10 16', 'h1'), fault('partition', '21 40', 'h3'), takeover('h2 20 40')],
      [fault('kill', '21 40', 'h3'), voters(19, 'h2', 'h3'), takeover('h2 20 40')],
      [slowdown('21 40', 'h3'), takeover('h2 20 40')],
    ],
    bad: [
      [takeover('h2 20 27.1')],
      [fault('kill', '21 40', 'h3'), takeover('h2 20 28')],
      [fault('kill', '21 40', 'h1'), takeover('h2 20 30.1')],
      [fault('clock', '21 40', 'h2'), takeover('h2 20 28')],
      [fault('kill', '1 14', 'h1', 'h2'), fault('kill', '31 40', 'h1', 'h2'), takeover('h2 20 40')],
    ],
  },
  'signature-valid': {
    good: [[sign('h1 1', 'x'), result(ok({ isValid: true }))]],
    bad: [[sign('h1 1', 'x', { isValid: false })], [result(ok({ isValid: false }))]],
  },
  'signature-stable': {
    given: [sign('h1 50 50.1', 'x')],
    good: [
      [sign('h2 51 51.1', 'x')],
      [sign('h2 50 50.1', 'y')],
      [sign('h2 51 52', 'y')],
      [sign('h2 51 51.1', 'y', { path: 'm/0/1' })],
      [sign('h2 51 51.1', 'y'), op('h3 1', 'sign', request, LOST)],
      [sign('h2 51 51.1', 'y'), partition('40 49', 'h2')],
    ],
    bad: [[sign('h2 51 51.1', 'y')], [sign('h2 51 51.1', 'y'), partition('1 9', 'h2')]],
  },
  'signature-resolves': {
    given: [sign('h1 20', 'x')],
    good: [[result(ok({ isValid: true }))], [result(NOT_FOUND), fault('kill', '22 30', 'h2')]],
    bad: [
      [result(NOT_FOUND)],
      [result(NOT_FOUND), partition('19 30', 'h1')],
      [result(NOT_FOUND), fault('kill', '19 30', 'h3')],
      [result(NOT_FOUND), fault('kill', '1 19', 'h1'), fault('kill', '26 30', 'h1')],
    ],
  },
  'signatures-converge': {
    given: [settled('h1 99', 'x')],
    good: [[settled('h2 99', 'x')]],
    bad: [[settled('h2 99', 'y')], [settled('h2 99', 'x', false)]],
  },
  'signing-available': {
    given: [op('h1 2', 'sign', request, LOST)],
    good: [[partition('1 9', 'h1')], [partition('1 9', 'h2', 'h3')]],
    bad: [[], [partition('1 9', 'h2')]],
  },
  'rules-enforced': {
    good: [
      [forbidden({ result: 'failed', code: 'FORBIDDEN' })],
      [forbidden(LOST), partition('1 9', 'h1')],
    ],
    bad: [[forbidden(ok({})), partition('1 9', 'h1')], [forbidden(TIMEOUT)]],
  },
  'sessions-end': {
    good: [
      [
        session({}),
        session({ state: 'failed', hasReason: true }),
        session({ state: 'running', overdueMs: -1 }),
      ],
    ],
    bad: [[session({ state: 'running' })], [session({ state: 'failed' })]],
  },
  'no-blame': { good: [[session({})]], bad: [[session({ culprits: ['h2'] })]] },
  'keys-agree': {
    given: [create('h1 1', 'x')],
    good: [
      [
        op('h2 99', 'final-keys', { publicKeys: ['x'] }),
        op('h3 99', 'final-keys', { publicKeys: [] }),
      ],
    ],
    bad: [[create('h2 1', 'y')], [op('h2 99', 'final-keys', { publicKeys: ['y'] })]],
  },
  'channel-once': {
    given: [publish(1, 'a')],
    good: [[receive(2, 'a')]],
    bad: [
      [receive(2, 'a'), receive(3, 'a')],
      [receive(2, 'b')],
      [op('h2 1', 'publish', { message: 'b' }, BUSY), receive(2, 'b')],
      [receive(2, 'a', 'h3')],
    ],
  },
  'channel-gaps': {
    given: [publish(0, 'early'), notice(1, 'subscribed'), publish(3, 'a')],
    good: [[receive(4, 'a')], [notice(4, 'lagged')], [notice(4, 'disconnected')]],
    bad: [[], [notice(2, 'lagged')], [publish(4, 'b'), receive(5, 'b'), notice(6, 'lagged')]],
  },
  'one-leader': {
    given: [leader('h1 1', 'h1', 1)],
    good: [[leader('h2 2', 'h2', 2), program('h1 1', 1)]],
    bad: [[leader('h2 2', 'h2', 1)], [program('h2 2', 1)]],
  },
  'term-monotonic': {
    given: [leader('h1 1', 'h1', 2)],
    good: [[leader('h2 2', 'h2', 1)]],
    bad: [[leader('h1 2', 'h2', 1)]],
  },
  'leader-steps-down': {
    given: [partition('0 15', 'h1')],
    good: [
      [leader('h1 1', 'h1', 1), leader('h2 14', 'h2', 2), leader('h1 16', 'h1', 3)],
      [changed('demote'), changed('remove', 9), leader('h1 14', 'h1', 1)],
    ],
    bad: [
      [leader('h1 14', 'h1', 1), changed('demote', 20)],
      [changed('demote'), changed('remove', 9), partition('20 35', 'h1'), leader('h1 34', 'h1', 1)],
      [leader('h1 14', 'h1', 1)],
    ],
  },
  fencing: {
    given: [program('h2 10', 2), op('h2 30 39', 'fault', { fault: 'pause', hosts: ['h2'] })],
    good: [
      [program('h1 9', 1), program('h1 20', 3)],
      [program('h2 36', 2), program('h1 38', 3), program('h2 45', 4)],
    ],
    bad: [[program('h1 20', 1)], [program('h2 38', 2)]],
  },
  'roster-linear': {
    given: [roster('h1 99', 'x')],
    good: [[roster('h2 99', 'x'), changed('admit')]],
    bad: [[roster('h2 99', 'y')], [changed('remove')]],
  },
  'removed-user-refused': {
    given: [op('laptop 1', 'remove-user', { user: 'bob' })],
    good: [
      [op('h1 1', 'user-request', { user: 'bob' }), op('h1 2', 'user-request', { user: 'eve' })],
    ],
    bad: [
      [op('h1 2', 'user-request', { user: 'bob' })],
      [
        op('h1 2', 'user-request', { user: 'bob' }, { result: 'failed', code: 'EXIT_7' }),
        op('h3 2', 'user-request', { user: 'bob' }),
      ],
    ],
  },
  'quorum-available': {
    given: [slowdown('30 55', 'h1')],
    good: [
      [call('31 45')],
      // Before the slowdown, and after the recovery from it
      [call('1 11', TIMEOUT), call('76 86', TIMEOUT)],
      [call('31 41', TIMEOUT), partition('5 15', 'h1')],
      [call('31 41', TIMEOUT), slowdown('1 25', 'h2')],
      // After a demotion, the slow host is one of two voters.
      [call('31 41', TIMEOUT, 'put-conditional'), voters(35, 'h1', 'h2')],
      [call('31 41', TIMEOUT, 'get-consistent'), voters(30, 'h1', 'h2')],
      // No host has reported the demotion yet.
      [...afterReport('h1', 'h2', 'h3'), demote('30 42', 'h3')],
      [...afterReport('h1', 'h2', 'h3'), demote('30', 'h3')],
    ],
    bad: [
      [call('31 41', TIMEOUT)],
      [call('31', { ...TIMEOUT, code: 'BUSY' })],
      [call('31 55')],
      [call('60 70', TIMEOUT)],
      [call('31 41', TIMEOUT), partition('1 10', 'h2')],
      [call('31 41', TIMEOUT), slowdown('1 25', 'h1')],
      [call('31 41', TIMEOUT, 'put-quorum'), voters(35, 'h1', 'h2')],
      [call('31 41', TIMEOUT, 'put-conditional'), voters(35, 'h2', 'h3')],
      [call('31 41', TIMEOUT, 'put-conditional'), voters(42, 'h1', 'h2')],
      [
        call('31 41', TIMEOUT, 'put-conditional'),
        voters(29, 'h1', 'h2'),
        voters(30, 'h1', 'h2', 'guest'),
      ],
      // The demotion is too late, is outdated, has failed, or leaves a healthy majority.
      [...afterReport('h1', 'h2', 'h3'), demote('42', 'h3')],
      [...afterReport('h1', 'h2', 'h3'), demote('20', 'h3')],
      [...afterReport('h1', 'h2', 'h3'), demote('30 42', 'h3', CONFLICT)],
      [...afterReport('h1', 'h2', 'h3'), demote('30 42', 'h1')],
      [...afterReport('h1', 'h2', 'h3', 'guest'), demote('30 42', 'h3')],
      [call('31 41', TIMEOUT, 'put-quorum'), voters(29, 'h1', 'h2', 'h3'), demote('30 42', 'h3')],
    ],
  },
  'burst-queued': {
    good: [[flood(600)]],
    bad: [[flood(601)], [flood(9, { DAEMON_UNREACHABLE: 1 })], [flood(9, { BUSY: 1 })]],
  },
  'clean-shutdown': {
    good: [[shutdown('h1 1', '0')]],
    bad: [[shutdown('h1 1 8', '1')], [shutdown('h1 1 40', '0')]],
  },
  'no-crash': {
    good: [[put('h1 1', 'a', LOST)]],
    bad: [
      [op('h1 1', 'crash', { status: '1' })],
      [put('h1 1', 'a', { ...LOST, code: 'INTERNAL' })],
    ],
  },
  recovers: {
    good: [[recovered(0)], [recovered(29_000)]],
    bad: [
      [recovered(31_000)],
      [op('all 1', 'recovery', { goal: 'it works' }, { result: 'failed', code: 'DEADLINE' })],
    ],
  },
};

describe.each(Object.entries(PROPERTIES))('%s', (name, { check }) => {
  const { given = [], good, bad } = EXAMPLES[name]!;
  const violates = (rest: Operation[]): boolean =>
    [...check(historyOf([...given, ...rest]))].length > 0;

  it('accepts the good histories', () => expect(good.map(violates)).toEqual(good.map(() => false)));
  it('rejects the bad histories', () => expect(bad.map(violates)).toEqual(bad.map(() => true)));
});

it('keeps a burst where partitions are unavailable', () => {
  expect(withoutNamespaces(['lossy-burst', 'partition', 'kill'])).toEqual(['burst', 'kill']);
});

it('keeps only the slowdown that needs no root where namespaces are unavailable', () => {
  expect(withoutNamespaces(LOAD_FAULTS)).toEqual(['starved-cpu', 'flood']);
});

describe('the report', () => {
  const displaced = [
    swap('h1 1', 'b', LOST),
    swap('h2 2', 'a', 1),
    final([['b', 'a']]),
    sign('h1 3', 'x'),
  ];

  it('names every violated property of a saved history, with only the operations involved', () => {
    const history: History = JSON.parse(JSON.stringify(historyOf(displaced)));
    const text = formatViolations(history, checkHistory(history));
    expect(text.match(/(?<=VIOLATED )\S+/g)).toEqual([
      'conditional-final',
      'conditional-linear',
      'conflict-reported',
    ]);
    expect(text).toContain('00:00:01.000..00:00:01.500 h1 write');
    expect(text).not.toContain('h1 sign');
  });

  it("holds a mixed cluster only to the previous release's promises", () => {
    const wentBack = [swap('h1 1', 'a', LOST), read('h1 2', 'a', 1), read('h2 3', null, 0)];
    expect(checkHistory(historyOf(wentBack))).toMatchObject([{ property: 'read-linearizable' }]);
    expect(checkHistory(historyOf(wentBack, true))).toEqual([]);
    expect(checkHistory(historyOf(displaced, true))).toHaveLength(3);
  });

  it('leaves out the ignored properties', () => {
    const violations = checkHistory(historyOf(displaced), [
      'conditional-final',
      'conflict-reported',
    ]);
    expect(violations).toMatchObject([{ property: 'conditional-linear' }]);
  });

  it('counts the requests that shared a session, and those that a fault interrupted', () => {
    const counts = new Counts();
    const shared = [sign('h1 1', 'x'), sign('h2 3', 'x'), sign('h1 1', 'y', { path: 'm/0/1' })];
    const alone = sign('h1 4 6', 'z', { path: 'm/0/2', sessionId: 't' });
    counts.add(historyOf([...shared, alone, partition('5 9', 'h2')]), []);
    expect(counts.format()).toContain(
      'signatures of frost: 2 of 3 shared a session; the largest had 2',
    );
    expect(counts.interrupted).toEqual({ sign: 1, read: 0, write: 0 });
  });

  it('counts results, and names the kinds of operation that never succeeded', () => {
    const counts = new Counts();
    counts.add(historyOf([...displaced, put('h1 4', 'c', LOST), partition('1 2', 'h1')]), []);
    expect(counts.operations['write conditional']).toEqual({ ok: 1, failed: 0, unknown: 1 });
    expect(counts.faults).toEqual({ partition: 1 });
    expect(counts.withoutSuccess(['sign', 'write offline', 'purge'])).toEqual([
      'write offline',
      'purge',
    ]);
  });
});
