/** When the dispatcher fails over, and what it reports about hosts and the outcome of a write. */
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { BzzzError, type ErrorCode } from '../../src/base/errors.ts';
import { Dispatcher, type HostRace } from '../../src/client/dispatcher.ts';
import { MockHost } from '../../src/client/mock.ts';
import type { ReachabilityEvent } from '../../src/client/reachability.ts';
import { ANY_HOST, type CallKind, UNTIL_HOLDERS } from '../../src/client/retry-policy.ts';
import { testClock } from '../support/world.ts';
import { clientFixture, TestHost } from './support.ts';

it.each(['read', 'other'] as const)(
  'a call of kind %s without a response does not mark a host as reachable',
  async (kind: CallKind) => {
    const clock = testClock();
    const host = new TestHost('h1', new MockHost(clock));
    host.mode = 'unresponsive';
    const seen: ReachabilityEvent[] = [];
    const notice = (event: ReachabilityEvent): boolean => seen.push(event) > 0;
    const calls = new Dispatcher(
      { retryAttempts: 0 },
      {
        hosts: [host],
        clock,
        closed: new AbortController().signal,
        jitter: () => 0,
        report: notice,
      },
    );
    const read = async (): Promise<string> => 'an answer';
    const call = calls.run({ kind, method: 'GET', path: '/v1/status', timeoutMs: 1_000, read });
    const failed = expect(call).rejects.toMatchObject({ code: 'TIMEOUT' });
    await setImmediate();
    clock.advance(1_000);
    await failed;
    expect(seen).not.toContain('responded');
  },
);

it('reports an unknown outcome and the key if a retry of a write is refused', async () => {
  const { bzzz, hosts, during } = clientFixture(2, { backend: 'real' });
  const address = 'ucxl://shared:notes@lab:t/page';
  let attempts = 0;
  for (const host of hosts) {
    host.mode = 'lossy';
    host.injectError = ({ method }) =>
      method === 'POST' && attempts++ > 0 ? new BzzzError('BUSY', 'overloaded') : undefined;
  }
  const failed = bzzz.put(address, 'x', { ifVersion: 0 }).catch((thrown: unknown) => thrown);
  const error = (await during(failed)) as BzzzError;
  expect(attempts).toBeGreaterThan(1);
  expect(error).toMatchObject({ code: 'DAEMON_UNREACHABLE', details: { sent: true } });
  for (const host of hosts) {
    host.mode = 'up';
    host.injectError = () => undefined;
  }
  const again = bzzz.put(address, 'x', { ifVersion: 0, request: String(error.details.request) });
  expect(await during(again)).toMatchObject({ version: 1 });
});

it('repeats a race of connections for as long as the hosts complete other calls', async () => {
  const clock = testClock();
  const hosts = ['h1', 'h2'].map((name) =>
    Object.assign(new TestHost(name, new MockHost(clock)), { isConnected: false }),
  );
  const seen: ReachabilityEvent[] = [];
  let races = 0;
  const race = async ({ candidates, track }: HostRace): Promise<number> => {
    if (++races > 5) return 0;
    const dial = () => new Promise((_, fail) => clock.after(2_000, () => fail(UNREACHABLE)));
    return Promise.any([...candidates].map((index) => track(index, dial()).then(() => index)));
  };
  const report = (event: ReachabilityEvent): boolean => seen.push(event) > 0;
  const deps = { hosts, clock, race, report, closed: new AbortController().signal };
  const calls = new Dispatcher({ retryAttempts: 0 }, { ...deps, jitter: () => 0 });
  const read = async (): Promise<string> => 'ok';
  const call = { kind: 'read', method: 'GET', path: '/livez', timeoutMs: 60_000, read } as const;
  const outcome = calls.run(call).catch((error: BzzzError) => error.code);
  for (let step = 0; step < 40; step++) {
    await setImmediate();
    clock.advance(500);
    await calls.runOn(1, call);
  }
  expect([await outcome, races]).toEqual(['ok', 6]);
  expect(new Set(seen)).toEqual(new Set(['responded']));
});

const PAGE = 'ucxl://shared:notes@lab:t/page';
const failure = (code: ErrorCode, details = {}): BzzzError =>
  new BzzzError(code, code, { details });
const UNREACHABLE = failure('DAEMON_UNREACHABLE', { sent: false });
const SILENT = failure('TIMEOUT', { silent: true, sent: true });
const UNCERTAIN = failure('NOT_FOUND', { certain: false });

describe.each([
  ['tokens', undefined],
  ['a login', ANY_HOST],
])('with %s', (_, anyHost) => {
  it.each<[CallKind, string, (ErrorCode | BzzzError | 'ok')[], ErrorCode | 'ok']>([
    ['write', '/v1/records/put', ['NO_QUORUM', 'NOT_A_MEMBER', 'REMOVED_FROM_ROSTER', 'ok'], 'ok'],
    ['write', '/v1/records', [UNCERTAIN, 'ok'], 'ok'],
    ['read', '/v1/records/get', [UNCERTAIN, 'REMOVED_FROM_ROSTER', 'NO_QUORUM', 'ok'], 'ok'],
    ['read', '/v1/leader', ['NO_LEADER', 'ok'], 'ok'],
    ['sign', '/v1/sign', ['REMOVED_FROM_ROSTER', 'NOT_A_MEMBER', 'ok'], 'ok'],
    ['sign', '/v1/ca/web/revoke', ['NO_QUORUM', 'ok'], 'ok'],
    ['other', '/v1/keys', ['INSUFFICIENT_PERSISTENT_PARTIES', 'NOT_A_MEMBER', 'ok'], 'ok'],
    ['other', '/v1/sign?fresh=1', ['INSUFFICIENT_PARTIES', 'ok'], 'ok'],
    ['other', '/v1/ca/web/certificates', ['INSUFFICIENT_PARTIES', 'ok'], 'ok'],
    ['other', '/v1/channels/publish', ['REMOVED_FROM_ROSTER', 'ok'], 'ok'],
    // No other host can do better, or a repetition is not safe.
    ['read', '/v1/records/get', ['NOT_FOUND', 'ok'], 'NOT_FOUND'],
    ['other', '/v1/records/purge', ['NO_QUORUM', 'ok'], 'NO_QUORUM'],
    ['other', '/v1/roster/demote', ['NO_LEADER', 'ok'], 'NO_LEADER'],
    ['other', '/v1/keys/k/repair', ['INSUFFICIENT_PARTIES', 'ok'], 'INSUFFICIENT_PARTIES'],
    // A host that could not serve the call does not hide what another host found.
    ['read', '/v1/records/get', [UNCERTAIN, SILENT], 'NOT_FOUND'],
    ['read', '/v1/records/get', ['NOT_A_MEMBER', 'NO_QUORUM', 'NOT_A_MEMBER'], 'NO_QUORUM'],
    ['other', '/v1/keys', ['INSUFFICIENT_PARTIES', UNREACHABLE], 'INSUFFICIENT_PARTIES'],
    // The outcome of a write stays unknown, unless a refusal holds for every attempt.
    ['write', '/v1/records/put', ['NO_QUORUM', 'NO_QUORUM'], 'NO_QUORUM'],
    ['write', '/v1/records/put', ['NO_QUORUM', UNREACHABLE], 'NO_QUORUM'],
    ['write', '/v1/records/put', ['NO_QUORUM', 'NOT_A_MEMBER'], 'NO_QUORUM'],
    ['write', '/v1/records/put', ['NO_QUORUM', 'UNAUTHORISED'], 'NO_QUORUM'],
    ['write', '/v1/records/put', ['NO_QUORUM', 'TOO_LARGE'], 'NO_QUORUM'],
    ['write', '/v1/records', [SILENT, 'NOT_FOUND'], 'TIMEOUT'],
    ['write', '/v1/records/put', ['NO_QUORUM', 'CONFLICT', 'ok'], 'CONFLICT'],
    ['write', '/v1/records/put', [SILENT, 'GONE'], 'GONE'],
    ['write', '/v1/records/put', ['NO_QUORUM', 'INTERRUPTED'], 'INTERRUPTED'],
    ['write', '/v1/records/put', ['NOT_A_MEMBER', 'TOO_LARGE'], 'TOO_LARGE'],
  ])('a call of kind %s to %s (case %#)', async (kind, path, responses, outcome) => {
    expect(await dispatch(anyHost, kind, path, responses)).toBe(outcome);
  });

  it('never asks another host to leave', async () => {
    const responses = ['REMOVED_FROM_ROSTER', 'ok'] as const;
    expect(await dispatch(anyHost, 'other', '/v1/leave', responses)).toBe('REMOVED_FROM_ROSTER');
  });
});

it('a token file decrypts through another host, unless an operator is deciding', async () => {
  const decrypt = (...responses: (BzzzError | 'ok')[]) =>
    dispatch(UNTIL_HOLDERS, 'other', '/v1/decrypt', responses);
  const cutOff = failure('INSUFFICIENT_PARTIES', { waitingFor: [] });
  expect(await decrypt(cutOff, failure('REMOVED_FROM_ROSTER'), 'ok')).toBe('ok');
  expect(await decrypt(cutOff, UNREACHABLE)).toBe(cutOff.code);
  expect(await decrypt(cutOff.withDetails({ waitingFor: ['h2'] }), 'ok')).toBe(cutOff.code);
});

describe('Retry-After', () => {
  /** Reads the status from hosts that are busy until `readyMs`. Returns the times of the requests. */
  async function read(
    readyMs: number,
    waits: readonly (number | 'down' | undefined)[],
    timeoutMs = 5_000,
  ) {
    const { bzzz, hosts, clock, during } = clientFixture(waits.length, {
      backend: 'real',
      timeoutMs,
    });
    const [since, times] = [clock.now(), [] as number[]];
    for (const [i, host] of hosts.entries()) {
      const waitMs = waits[i];
      if (waitMs === 'down') host.mode = 'down';
      host.injectError = () => {
        times.push(clock.now() - since);
        return clock.now() - since < readyMs ? failure('BUSY', { waitMs }) : undefined;
      };
    }
    const code = await during(bzzz.get(PAGE).catch((error: BzzzError) => error.code));
    return { code, times, endedMs: clock.now() - since };
  }

  it.each([
    ['the header', [undefined], 1_000],
    ['details.waitMs', [2_500], 2_500],
    ['the host that is up', ['down', 2_000], 2_000],
  ] as const)('waits for %s', async (_, waits, ms) => {
    const { code, times } = await read(ms, waits);
    expect([code, times.length]).toEqual(['NOT_FOUND', 2]);
  });

  it('returns when the first host is ready', async () => {
    const { code, endedMs } = await read(1_000, [4_000, 1_000]);
    expect([code, endedMs < 2_000]).toEqual(['NOT_FOUND', true]);
  });

  it('does not let one host keep the call from another that has recovered', async () => {
    const { bzzz, hosts, clock, during } = clientFixture(2, { backend: 'real', timeoutMs: 60_000 });
    const since = clock.now();
    for (const [i, host] of hosts.entries()) {
      host.injectError = () => {
        if (i === 0) return failure('BUSY', { waitMs: 50_000 });
        return clock.now() - since < 100 ? failure('DRAINING') : undefined;
      };
    }
    const code = await during(bzzz.get(PAGE).catch((error: BzzzError) => error.code));
    expect([code, clock.now() - since < 10_000]).toEqual(['NOT_FOUND', true]);
  });

  it('fails at once if every host asks for more time than is left', async () => {
    const { code, times, endedMs } = await read(30_000, [30_000, 30_000]);
    expect([code, times.length, endedMs < 1_000]).toEqual(['BUSY', 2, true]);
  });

  it('still retries a call whose timeout is below the resolution of the header', async () => {
    expect(await read(300, [undefined], 800)).toMatchObject({ code: 'NOT_FOUND' });
  });

  it('ends the wait when the client closes', async () => {
    const { bzzz, hosts, advance } = clientFixture(1, { backend: 'real' });
    for (const host of hosts) host.injectError = () => failure('BUSY', { waitMs: 3_000 });
    const ended = bzzz.get(PAGE).catch((error: BzzzError) => error.code);
    await advance(500);
    await bzzz.close();
    expect(await ended).toBe('INTERRUPTED');
  });
});

/** Runs a call on hosts that give these responses, in order. @returns `ok` or the error code. */
function dispatch(
  anyHost: typeof ANY_HOST | undefined,
  kind: CallKind,
  path: string,
  responses: readonly (ErrorCode | BzzzError | 'ok')[],
): Promise<string> {
  const clock = testClock();
  const hosts = responses.map((_, i) => new TestHost(`${i}`, new MockHost(clock)));
  const closed = new AbortController().signal;
  const deps = { hosts, anyHost, clock, closed, jitter: () => 0, report: () => true };
  const attempt = async ({ id }: { readonly id: string }): Promise<string> => {
    const response = responses[Number(id)] ?? 'INTERNAL';
    if (response === 'ok') return response;
    throw typeof response === 'string' ? failure(response) : response;
  };
  const method = kind === 'read' ? 'GET' : 'POST';
  return new Dispatcher({ retryAttempts: 0, isSticky: true }, deps)
    .run({ kind, method, path, timeoutMs: 5_000, attempt })
    .catch((error: BzzzError) => error.code);
}

it.each([{ ifVersion: 0 }, { ack: 'quorum' }] as const)(
  'sends a write with %o to each host once, with the same key, until one has a quorum',
  async (options) => {
    const { bzzz, hosts, during } = clientFixture(3);
    const keys: (string | null)[] = [];
    let failures = 3;
    for (const host of hosts) {
      host.injectError = ({ path }) => {
        keys.push(new URLSearchParams(path.split('?')[1]).get('request'));
        return failures-- > 0 ? failure('NO_QUORUM') : undefined;
      };
    }
    const error = await during(bzzz.put(PAGE, 'x', options).catch((thrown) => thrown));
    const { request } = error.details;
    expect([error.code, keys]).toEqual(['NO_QUORUM', Array(3).fill(request)]);
    expect(hosts.map(({ requests }) => requests.length)).toEqual([1, 1, 1]);
    failures = 2;
    expect(await during(bzzz.put(PAGE, 'x', { ...options, request }))).toMatchObject({
      version: 1,
    });
    expect(keys).toEqual(Array(6).fill(request));
  },
);
