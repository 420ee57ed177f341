/** The client under bursts, overload and slow hosts, with modelled daemons in virtual time. */
import { getEventListeners } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { sendToWait } from '../../src/base/batches.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { Client } from '../../src/client/client.ts';
import type { Host, HostRequest, HostResponse } from '../../src/client/host.ts';
import { LANE_LIMITS, MAX_CALLS } from '../../src/client/lanes.ts';
import type { ConnectorOptions } from '../../src/client/types.ts';
import { memoryWrites } from '../../src/client/write-store.ts';
import { PENDING_LIMITS } from '../../src/mpc/api/approval-schemas.ts';
import { type TestClock, testClock, testRandom } from '../support/world.ts';

const NEVER = Number.POSITIVE_INFINITY;

const responseOf = (status: number, value: unknown): HostResponse => ({
  status,
  type: 'application/json',
  chunks: (async function* () {
    yield new TextEncoder().encode(JSON.stringify(value));
  })(),
});

/** A daemon that works on one request at a time, and finishes those that its client has abandoned. */
class ModelHost implements Host {
  readonly id: string;
  readonly name: string;
  readonly #clock: TestClock;
  #freeAt = 0;
  workMs = 30;
  /** The time that a request takes in addition, without keeping the host busy. */
  delayMs: (request: HostRequest) => number = () => 0;
  refuse: (request: HostRequest) => BzzzError | undefined = () => undefined;
  open = 0;
  peak = 0;
  requests = 0;
  polls = 0;
  pollMs = 0;

  constructor(id: string, clock: TestClock) {
    this.id = id;
    this.name = id;
    this.#clock = clock;
  }

  async send(request: HostRequest): Promise<HostResponse> {
    const { path, signal } = request;
    if (path === '/livez') {
      if (this.pollMs > 0) await new Promise<void>((done) => this.#clock.after(this.pollMs, done));
      return responseOf(200, { polls: ++this.polls });
    }
    this.requests++;
    this.peak = Math.max(this.peak, ++this.open);
    const error = this.refuse(request);
    const now = this.#clock.now();
    if (error === undefined && path.startsWith('/v1/records/watch')) {
      const ended = new Promise((done) => signal.addEventListener('abort', done));
      const chunks = (async function* () {
        yield new TextEncoder().encode(': open\n\n');
        await ended;
      })();
      void ended.then(() => this.open--);
      return { status: 200, type: 'text/event-stream', chunks };
    }
    if (error === undefined) this.#freeAt = Math.max(now, this.#freeAt) + this.workMs;
    const ms = (error ? 1 : this.#freeAt - now) + this.delayMs(request);
    await new Promise<void>((done, fail) => {
      if (ms !== NEVER) this.#clock.after(ms, done);
      signal.addEventListener('abort', () => fail(new Error('aborted')));
    }).finally(() => this.open--);
    if (error) return responseOf(error.http, { error: error.toShape() });
    return responseOf(200, { version: 1, address: 'ucxl://shared:n@lab:t/a', bytes: '' });
  }

  close(): void {}
}

function cluster(options: ConnectorOptions = { backend: 'real' }, size = 3) {
  const clock = testClock(0);
  const hosts = Array.from({ length: size }, (_, i) => new ModelHost(`h${i}`, clock));
  const warnings: string[] = [];
  const handlers = { warn: (text: string): void => void warnings.push(text) };
  const random = testRandom('load');
  const client = new Client(options, {
    hosts,
    clock,
    idleClock: clock,
    store: memoryWrites(),
    random: (length) => random.bytes(length),
    warn: (text) => handlers.warn(text),
  });
  let count = 0;
  const address = () => `ucxl://shared:n@lab:t/${count++}`;
  const ended: { readonly code: string; readonly since: number; readonly ms: number }[] = [];
  const start = (call: Promise<unknown>): void => {
    const since = clock.now();
    const end = (code: string) => ended.push({ code, since, ms: clock.now() - since });
    call.then(
      () => end('ok'),
      (error) => end(error.code),
    );
  };
  /** Advances the clock, and calls `each` before every step of 10 ms. */
  const pass = async (ms: number, each?: (step: number) => void): Promise<void> => {
    for (let step = 0; step < ms / 10; step++) {
      each?.(step);
      await setImmediate();
      clock.advance(10);
    }
    await setImmediate();
  };
  const tally = (): Record<string, number> => {
    const codes: Record<string, number> = {};
    for (const { code } of ended) codes[code] = (codes[code] ?? 0) + 1;
    return codes;
  };
  const deadline = (ms: number): AbortSignal => {
    const abort = new AbortController();
    clock.after(ms, () => abort.abort());
    return abort.signal;
  };
  const calls = {
    sign: (more = {}) => client.sign('release', 'message', more),
    put: (more = {}) => client.put(address(), 'x', more),
    get: (more = {}) => client.get(address(), { consistent: true, ...more }),
  };
  const first = hosts[0] as ModelHost;
  return {
    client,
    clock,
    handlers,
    hosts,
    first,
    warnings,
    ended,
    calls,
    address,
    start,
    pass,
    tally,
    deadline,
  };
}

const times = (count: number, each: () => void): void => {
  for (let i = 0; i < count; i++) each();
};
const sum = (hosts: readonly ModelHost[], field: 'requests' | 'open'): number =>
  hosts.reduce((all, host) => all + host[field], 0);

describe('a burst', () => {
  it.each(['sign', 'put', 'get'] as const)(
    'of 2,000 calls of %s succeeds at full speed, over a bounded number of connections',
    async (kind) => {
      const { hosts, calls, start, pass, tally, warnings } = cluster();
      times(2_000, () => start(calls[kind]()));
      // Three hosts complete 100 calls a second.
      await pass(21_000);
      expect(tally()).toEqual({ ok: 2_000 });
      expect(sum(hosts, 'requests')).toBe(2_000);
      for (const { peak, polls } of hosts) {
        expect(peak).toBeLessThanOrEqual(32);
        expect(polls).toBeLessThanOrEqual(11);
      }
      expect(warnings).toEqual([]);
    },
  );

  it.each(['sign', 'put'] as const)('of %s ends at its deadline with BUSY', async (kind) => {
    const { calls, start, pass, tally, ended } = cluster({
      backend: kind === 'put' ? 'hybrid' : 'real',
    });
    times(2_000, () => start(calls[kind]({ timeoutMs: 3_000 })));
    await pass(5_100);
    expect(ended).toHaveLength(2_000);
    expect(tally().BUSY).toBeGreaterThan(1_500);
    expect(tally().DAEMON_UNREACHABLE).toBeUndefined();
    expect(ended.filter(({ code, ms }) => code === 'BUSY' && ms > 3_010)).toEqual([]);
  });

  it('is not called unreachable if its deadline passes as it changes hosts', async () => {
    const { client, hosts, first, clock, calls, start, pass, tally } = cluster();
    for (const host of hosts) host.workMs = 1;
    first.delayMs = () => NEVER;
    times(120, () => start(calls.put({ timeoutMs: 1_001 })));
    await pass(200);
    // A busy event loop runs the queue's tick and the deadlines together.
    clock.advance(810);
    await pass(100);
    expect(tally().BUSY).toBeGreaterThan(0);
    expect(tally().DAEMON_UNREACHABLE).toBeUndefined();
    await client.close();
  });

  describe('whose new connections time out', () => {
    function slowToConnect(isSlow: (attempt: number) => boolean) {
      const world = cluster(undefined, 1);
      const { first, clock } = world;
      const send = first.send.bind(first);
      let attempts = 0;
      first.send = async (request) => {
        if (request.path === '/livez' || !isSlow(attempts++)) return send(request);
        await new Promise<void>((done) => clock.after(2_000, done));
        throw new BzzzError('DAEMON_UNREACHABLE', 'cannot connect', { details: { sent: false } });
      };
      return world;
    }

    it.each(['sign', 'put', 'get'] as const)(
      'retries %s while the host completes other calls',
      async (kind) => {
        const { first, calls, start, pass, tally } = slowToConnect((n) => n < 400 && n % 4 === 0);
        first.workMs = 100;
        times(400, () => start(calls[kind]({ timeoutMs: 240_000 })));
        await pass(120_000);
        expect(tally()).toEqual({ ok: 400 });
        expect(first.requests).toBe(400);
      },
    );

    it('fails long before its deadline once the host completes no more calls', async () => {
      const { calls, start, pass, tally, ended } = slowToConnect((n) => n >= 5);
      times(10, () => start(calls.put({ timeoutMs: 240_000 })));
      await pass(30_000);
      expect([ended.length, tally().ok]).toEqual([10, 5]);
    });
  });

  it('ends at once when its signal aborts, which has a single listener', async () => {
    const { hosts, calls, start, pass, tally } = cluster();
    const abort = new AbortController();
    times(2_000, () => start(calls.sign({ signal: abort.signal })));
    await pass(10);
    expect(getEventListeners(abort.signal, 'abort')).toHaveLength(1);
    abort.abort();
    await pass(0);
    expect([tally(), sum(hosts, 'open')]).toEqual([{ INTERRUPTED: 2_000 }, 0]);
    expect(getEventListeners(abort.signal, 'abort')).toHaveLength(0);
  });

  it('past the limit is refused at once, and does not delay other work', async () => {
    const { client, calls, start, pass, tally, ended } = cluster();
    times(MAX_CALLS + 5, () => start(calls.sign()));
    await pass(0);
    expect(tally()).toEqual({ BUSY: 5 });
    ended.length = 0;
    let isWritten = false;
    void calls.put().then(() => (isWritten = true));
    await pass(1_000);
    expect(isWritten).toBe(true);
    await client.close();
  });

  it('times out if the hosts hang, although its calls have no deadline', async () => {
    const { hosts, calls, start, pass, ended } = cluster();
    for (const host of hosts) host.delayMs = () => NEVER;
    times(500, () => start(calls.put()));
    await pass(15_000);
    expect(ended.filter(({ code }) => code !== 'ok')).toHaveLength(500);
  });
});

it('signatures that wait for approval delay no others of their key, and the excess gets BUSY', async () => {
  const { client, hosts, calls, start, pass, tally, warnings } = cluster();
  const backlog = new BzzzError('BUSY', 'too many', {
    details: { rule: 'approvals', sent: false },
  });
  for (const host of hosts) {
    const waiting = new Set<HostRequest>();
    host.workMs = 1;
    host.delayMs = (request) => (waiting.has(request) ? NEVER : 0);
    host.refuse = (request) => {
      if (!request.path.includes('meta=large')) return undefined;
      if (request.noWait) return sendToWait('release');
      if (waiting.size === PENDING_LIMITS.perUser) return backlog;
      waiting.add(request);
      return undefined;
    };
  }
  times(500, () => start(calls.sign({ meta: 'large' })));
  await pass(2_000);
  const admitted = hosts.length * PENDING_LIMITS.perUser;
  expect([sum(hosts, 'open'), tally()]).toEqual([admitted, { BUSY: 500 - admitted }]);
  // Each call asks once whether it must wait, and then tries each host at most once.
  expect(sum(hosts, 'requests')).toBeLessThanOrEqual(500 * (1 + hosts.length));
  times(200, () => start(calls.sign()));
  await pass(200);
  expect(tally()).toEqual({ BUSY: 500 - admitted, ok: 200 });
  await pass(20_000);
  expect([sum(hosts, 'open'), warnings]).toEqual([admitted, []]);
  await client.close();
});

it('signatures that do not end delay no other key, and their queue warns', async () => {
  const { client, first, calls, start, pass, tally, warnings } = cluster(undefined, 1);
  first.delayMs = ({ path }) => (path.includes('key=guarded') ? NEVER : 0);
  times(100, () => start(client.sign('guarded', 'message')));
  await pass(40_000);
  expect(first.open).toBe(LANE_LIMITS.key / 2);
  expect(warnings).toEqual([expect.stringMatching(/calls with key guarded have been queued/)]);
  times(100, () => start(client.sign('guarded-too', 'message')));
  await pass(40_000);
  start(calls.sign());
  await pass(100);
  expect(tally()).toEqual({ ok: 1 });
  await client.close();
});

it('a handler that throws on the warning about a queue fails one call', async () => {
  const { client, handlers, first, calls, start, pass, tally } = cluster(undefined, 1);
  handlers.warn = (text) => {
    throw new BzzzError('BAD_REQUEST', text);
  };
  first.delayMs = () => NEVER;
  times(40, () => start(calls.sign()));
  await pass(40_000);
  expect(tally()).toEqual({ BAD_REQUEST: 1 });
  await client.close();
});

it('downloads that advance delay no put, and further ones wait for them', async () => {
  const { client, first, clock, address, start, pass, tally } = cluster(undefined, 1);
  const send = first.send.bind(first);
  async function* trickle(): AsyncGenerator<Uint8Array> {
    for (let second = 0; second < 40; second++) {
      await new Promise<void>((done) => clock.after(1_000, done));
      yield new Uint8Array(65_536);
    }
  }
  first.send = async (request) =>
    request.path.includes('/content?')
      ? { status: 200, type: '', chunks: trickle() }
      : send(request);
  const read = async (): Promise<void> => {
    for await (const _ of (await client.download(address())).chunks);
  };
  times(LANE_LIMITS.download + 1, () => start(read()));
  await pass(2_000);
  start(client.put(address(), new Uint8Array(40_000)));
  await pass(100);
  expect(tally()).toEqual({ ok: 1 });
  await pass(85_000);
  expect(tally()).toEqual({ ok: LANE_LIMITS.download + 2 });
});

it.each([
  ['a key that takes 400 ms longer', 400, 10],
  ['approvals', 8_000, 500],
])('healthy hosts are not avoided because of %s', async (_, delayMs, everySteps) => {
  const { client, hosts, calls, start, pass, ended } = cluster();
  for (const host of hosts) host.delayMs = ({ path }) => (path.includes('key=slow') ? delayMs : 0);
  await pass(60_000, (step) => {
    if (step % everySteps === 1) void client.sign('slow', 'message').catch(() => undefined);
    if (step % 5 < 3) start(calls.sign());
  });
  expect(ended.length).toBeGreaterThan(3_550);
  expect(ended.filter(({ ms }) => ms > 300).length).toBeLessThan(36);
  await client.close();
});

describe('at three times the capacity', () => {
  it.each([
    ['sign', 'signal', 300],
    ['sign', 'signal', 2_000],
    ['put', 'signal', 1_000],
    ['put', 'timeoutMs', 1_000],
  ] as const)(
    'over half of the throughput of %s remains, with a %s of %i ms',
    async (kind, how, ms) => {
      const { calls, start, pass, tally, deadline } = cluster();
      const limit = () => (how === 'signal' ? { signal: deadline(ms) } : { timeoutMs: ms });
      await pass(20_000, () => times(3, () => start(calls[kind](limit()))));
      expect(tally().ok).toBeGreaterThan(0.6 * 2_000);
      expect(tally().DAEMON_UNREACHABLE).toBeUndefined();
    },
  );

  it('a call without a deadline still gets its turn', async () => {
    const { calls, start, pass, deadline } = cluster();
    const overload = () => times(3, () => start(calls.sign({ signal: deadline(1_000) })));
    await pass(5_000, overload);
    let signed = 0;
    times(200, () => void calls.sign().then(() => signed++));
    await pass(6_000, overload);
    expect(signed).toBe(200);
  });
});

describe('hosts that refuse calls as BUSY', () => {
  const BUSY = new BzzzError('BUSY', 'this host is overloaded');

  it('get few retries, and are not reported as unreachable', async () => {
    const { client, hosts, calls, start, pass, tally } = cluster({ backend: 'hybrid' });
    for (const host of hosts) host.refuse = () => BUSY;
    await pass(10_000, (step) => step % 5 === 0 && start(calls.get()));
    await pass(6_000);
    expect(tally()).toEqual({ BUSY: 200 });
    // Each call tries every host once.
    expect(sum(hosts, 'requests')).toBeLessThan(1.25 * 3 * 200);
    for (const host of hosts) host.refuse = () => undefined;
    start(calls.get());
    await pass(50);
    expect(tally().ok).toBe(1);
    await client.close();
  });

  it('do not end a watch that reconnects after an outage', async () => {
    const { client, first, address, start, pass, ended } = cluster(undefined, 1);
    first.refuse = () => new BzzzError('DRAINING', 'this host is shutting down');
    start(client.watch(address(), { patienceMs: 600_000 }).next());
    await pass(10_000);
    first.refuse = () => BUSY;
    await pass(2_000);
    first.refuse = () => undefined;
    await pass(10_000);
    expect([ended, first.open]).toEqual([[], 1]);
    await client.close();
  });

  it('slow a burst down to their rate limit', async () => {
    const { hosts, calls, start, pass, tally } = cluster();
    const tokens = hosts.map(() => 0);
    for (const [i, host] of hosts.entries()) {
      host.workMs = 1;
      host.refuse = () => {
        const left = tokens[i] ?? 0;
        tokens[i] = Math.max(0, left - 1);
        return left < 1 ? BUSY : undefined;
      };
    }
    tokens.fill(100);
    times(2_000, () => start(calls.put()));
    await pass(20_000, () => tokens.splice(0, 3, ...tokens.map((count) => count + 1)));
    expect(tally()).toEqual({ ok: 2_000 });
  });

  it.each([
    ['the client', 3 * LANE_LIMITS.stream, undefined],
    ['the hosts', 48, 16],
  ])('make a watch throw above the limit of %s, and nothing else', async (_, most, perHost) => {
    const { client, hosts, calls, address, start, pass, tally } = cluster({ backend: 'hybrid' });
    for (const host of hosts) {
      host.refuse = ({ path }) =>
        path.includes('/watch') && host.open > (perHost ?? NEVER) ? BUSY : undefined;
    }
    times(most + 12, () => start(client.watch(address(), { after: '0.0' }).next()));
    await pass(15_000);
    start(calls.get());
    await pass(100);
    expect(tally()).toEqual({ BUSY: 12, ok: 1 });
    await client.close();
  });
});

describe.each(['put', 'get'] as const)('%s on five busy hosts', (kind) => {
  function busy(...delaysMs: number[]) {
    const world = cluster(undefined, 5);
    // The delays apply in the order in which the call tries the hosts.
    for (const host of world.hosts) host.delayMs = () => delaysMs.shift() ?? NEVER;
    world.start(world.calls[kind]({ timeoutMs: 10_000 }));
    return world;
  }

  it('succeeds if the first host needs more than its share of the timeout', async () => {
    const { hosts, pass, ended } = busy(3_000, 3_000, 3_000, 3_000, 3_000);
    await pass(3_100);
    expect(ended).toMatchObject([{ code: 'ok' }]);
    expect([sum(hosts, 'requests'), sum(hosts, 'open')]).toEqual([2, 0]);
  });

  it('ends with a late refusal that every host would give', async () => {
    const { hosts, pass, ended } = busy(3_000, 3_000, 3_000, 3_000, 3_000);
    for (const host of hosts) host.refuse = () => new BzzzError('GONE', 'deleted');
    await pass(3_100);
    expect(ended).toMatchObject([{ code: 'GONE' }]);
  });

  it('waits for a slow host although the others are cut off', async () => {
    const { hosts, pass, ended } = busy(8_000, 0, 0, 0, 0);
    for (const host of hosts)
      host.refuse = () =>
        sum(hosts, 'requests') > 1 ? new BzzzError('NO_QUORUM', 'cut off') : undefined;
    await pass(8_100);
    expect(ended).toMatchObject([{ code: 'ok' }]);
  });

  it('does not end with a late failure of one host', async () => {
    const { hosts, pass, ended } = busy(3_000, 1_500);
    for (const host of hosts)
      host.refuse = () =>
        sum(hosts, 'requests') === 1 ? new BzzzError('NO_QUORUM', 'cut off') : undefined;
    await pass(3_600);
    expect(ended).toMatchObject([{ code: 'ok' }]);
  });

  it.each([
    ['another host responds', [NEVER, NEVER, 0], 4_100, 'ok'],
    ['its time is up', [], 10_100, 'TIMEOUT'],
  ])('closes its overdue requests when %s', async (_, delaysMs, ms, code) => {
    const { hosts, pass, ended } = busy(...delaysMs);
    await pass(ms);
    expect([ended, sum(hosts, 'open')]).toMatchObject([[{ code }], 0]);
  });
});

describe('one slow host of three', () => {
  describe.each([
    ['takes 300 ms longer', () => 300],
    ['takes 3 s longer', () => 3_000],
    ['pauses for 900 ms of each second', (now: number) => Math.max(0, 900 - (now % 1_000))],
  ])('that %s', (_, delayAt) => {
    it.each(['sign', 'put', 'get'] as const)(
      'hardly delays %s, and is used again',
      async (kind) => {
        const { first, calls, start, pass, ended, tally } = cluster();
        let now = 0;
        const load = (step: number): void => {
          now += 10;
          if (step % 3 === 0) start(calls[kind]());
        };
        await pass(3_000, load);
        first.delayMs = () => delayAt(now);
        await pass(60_000, load);
        expect(Object.keys(tally())).toEqual(['ok']);
        const later = ended.filter(({ since }) => since > 13_000);
        expect(later.filter(({ ms }) => ms > 100).length).toBeLessThan(later.length / 100);
        first.delayMs = () => 0;
        await pass(125_000, (step) => step % 50 === 0 && load(0));
        const before = first.requests;
        await pass(3_000, () => start(calls[kind]()));
        expect(first.requests - before).toBeGreaterThan(50);
      },
    );
  });

  it('that never finishes a signature costs a worker one aborted call', async () => {
    const { first, calls, start, pass, ended, tally, deadline } = cluster();
    first.delayMs = () => NEVER;
    let started = 0;
    await pass(25_000, () => {
      if (started > ended.length) return;
      started++;
      start(calls.sign({ signal: deadline(5_000) }));
    });
    expect(tally().INTERRUPTED).toBe(1);
  });

  it('that stops in the middle of a burst keeps only the calls that it has received', async () => {
    const { client, first, calls, start, pass, tally } = cluster();
    times(3_000, () => start(calls.sign()));
    await pass(18_000);
    first.delayMs = () => NEVER;
    await pass(30_000);
    expect(tally()).toEqual({ ok: 3_000 - first.open });
    await client.close();
  });

  it.each([
    ['is cut off gives up a signature', true, 0, 1],
    ['has a congested link gives up a signature', false, 1_500, 1],
    ['is healthy keeps a signature that waits for approval', false, 0, 0],
  ])('that %s', async (_, isCutOff, pollMs, moved) => {
    const { client, first, calls, start, pass } = cluster();
    first.delayMs = () => (first.requests === 1 ? NEVER : 0);
    first.pollMs = pollMs;
    let signed = 0;
    calls.sign().then(
      () => signed++,
      () => undefined,
    );
    await pass(10);
    if (isCutOff) first.refuse = () => new BzzzError('INSUFFICIENT_PARTIES', 'too few holders');
    await pass(6_000, (step) => step % 2 === 0 && start(calls.sign()));
    expect(signed).toBe(moved);
    await client.close();
  });

  it('gives up its share of a burst', async () => {
    const { first, calls, start, pass, tally } = cluster();
    first.workMs = 1_000;
    times(1_000, () => start(calls.sign()));
    await pass(30_000);
    expect(tally()).toEqual({ ok: 1_000 });
  });
});

it('a host that refuses a key is tried last for that key', async () => {
  const { client, first, calls, start, pass, tally } = cluster();
  const refusal = new BzzzError('REFUSED_BY_POLICY', 'no', { details: { rule: 'requester' } });
  first.refuse = ({ path }) => (path.includes('key=release') ? refusal : undefined);
  await pass(5_000, (step) => step % 5 === 0 && start(calls.sign()));
  expect([tally(), first.requests]).toEqual([{ ok: 100 }, 2]);
  start(client.sign('other', 'message'));
  await pass(50);
  expect(first.requests).toBe(3);
});

it('hosts that lacked a key before its creation are not avoided', async () => {
  const { hosts, first, calls, start, pass, ended, deadline } = cluster();
  for (const host of hosts) host.refuse = () => new BzzzError('NOT_FOUND', 'no such key');
  first.refuse = () => undefined;
  first.delayMs = () => NEVER;
  times(3, () => start(calls.sign({ signal: deadline(2_000) })));
  await pass(2_100);
  for (const host of hosts) host.refuse = () => undefined;
  start(calls.sign());
  await pass(100);
  expect(ended.map(({ code }) => code)).toEqual(['NOT_FOUND', 'NOT_FOUND', 'INTERRUPTED', 'ok']);
});

it.each(['put', 'sign'] as const)(
  'the outcome of %s is unknown if a host refuses only the second copy of the request',
  async (kind) => {
    const { hosts, first, calls, pass } = cluster();
    const refusal = new BzzzError('DISK_FAILED', 'stalled', { details: { sent: false } });
    for (const host of hosts) host.refuse = () => refusal;
    first.delayMs = ({ onResend }) => {
      if (first.requests === 1) onResend?.();
      return 0;
    };
    const failed = calls[kind]().catch((error) => error);
    await pass(2_000);
    expect(await failed).toMatchObject({ code: 'DISK_FAILED', details: { sent: true } });
  },
);
