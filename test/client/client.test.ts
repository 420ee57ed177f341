/**
 * The client against failing hosts, on a test clock: failover, monotonic reads, idempotent writes
 * and offline operation.
 */
import { describe, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import type { WatchEvent } from '../../src/client/types.ts';
import { clientFixture } from './support.ts';

const PAGE = 'ucxl://shared:notes@lab:page/a.md';
const HYBRID = { backend: 'hybrid' } as const;
const LAB = 'ucxl://any:any@lab:page/**';
const codeOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'none',
    (error: BzzzError) => error.code,
  );

describe('with two hosts, the client', () => {
  it('balances calls, and no signature fails when one host dies', async () => {
    const { bzzz, hosts, during } = clientFixture(2);
    const [first, second] = hosts as [(typeof hosts)[0], (typeof hosts)[0]];
    const signed = Array.from({ length: 200 }, async (_, i) => {
      if (i === 100) first.mode = 'lossy';
      return bzzz.sign('release', `message ${i}`);
    });
    const signatures = await during(Promise.all(signed));
    expect(new Set(signatures.map(({ signature }) => signature)).size).toBe(200);
    expect(Math.min(first.requests.length, second.requests.length)).toBeGreaterThan(50);
    await bzzz.close();
  });

  it('does not repeat a mutating call whose response is lost', async () => {
    const { bzzz, hosts, during } = clientFixture(2);
    for (const host of hosts) host.mode = 'lossy';
    expect(await codeOf(during(bzzz.call('POST /v1/leader/step-down')))).toBe('DAEMON_UNREACHABLE');
    expect(hosts.flatMap(({ requests: asked }) => asked)).toEqual(['POST /v1/leader/step-down']);
    await bzzz.close();
  });

  it('finds the host from which the key accepts requests', async () => {
    const { bzzz, hosts, during } = clientFixture(2);
    const refusal = { details: { rule: 'requester' } };
    const [first] = hosts;
    if (first)
      first.injectError = () => new BzzzError('REFUSED_BY_POLICY', 'not from here', refusal);
    expect(await during(bzzz.sign('release', 'hello'))).toMatchObject({ suite: 'ed25519' });
    await bzzz.close();
  });

  it('abandons a host that hangs, even in the middle of signing', async () => {
    const { bzzz, hosts, during, clock } = clientFixture(2);
    if (hosts[0]) hosts[0].mode = 'unresponsive';
    await during(bzzz.sign('release', 'hello'));
    expect(clock.now()).toBeLessThan(12_000);
    await bzzz.close();
  });
});

describe('a reader', () => {
  it('never goes back to an older version', async () => {
    const { bzzz, hosts, during } = clientFixture(2);
    const old = clientFixture(1).hosts[0];
    await during(bzzz.put(PAGE, 'one'));
    await during(bzzz.put(PAGE, 'two'));
    // The first host has missed all writes.
    if (hosts[0] && old) Object.assign(hosts[0], { send: old.send.bind(old) });
    for (let i = 0; i < 4; i++) expect((await during(bzzz.get(PAGE))).text()).toBe('two');
    if (hosts[1]) hosts[1].mode = 'down';
    const late = during(bzzz.get(PAGE));
    await expect(late).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: expect.stringContaining(PAGE),
    });
    await bzzz.close();
  });

  it('waits until its timeout for a lagging host to catch up', async () => {
    const { bzzz, hosts, during, clock } = clientFixture(1);
    const [host = expect.unreachable()] = hosts;
    await during(bzzz.put(PAGE, 'one'));
    const lagFor = (ms: number): void => {
      const end = clock.now() + ms;
      host.injectError = () => (clock.now() < end ? new BzzzError('NOT_FOUND', 'no') : undefined);
    };
    lagFor(3_000);
    expect((await during(bzzz.get(PAGE))).text()).toBe('one');
    // Waiting does not use up the retries.
    const [busyAt, notFound] = [clock.now() + 1_000, new BzzzError('NOT_FOUND', 'no')];
    const busy = [new BzzzError('BUSY', 'busy')];
    host.injectError = () => (clock.now() < busyAt ? notFound : busy.pop());
    expect((await during(bzzz.get(PAGE))).text()).toBe('one');
    lagFor(60_000);
    const start = clock.now();
    await expect(during(bzzz.get(PAGE))).rejects.toThrow('no reachable host has the latest');
    expect(clock.now() - start).toBeLessThanOrEqual(5_000);
    await bzzz.close();
  });
});

describe("a reader that has seen another program's deletion", () => {
  /** The program has read version 1, and version 2 is the deletion. */
  async function removed() {
    const made = clientFixture(1, HYBRID);
    const [host = expect.unreachable()] = made.hosts;
    await made.during(made.bzzz.put(PAGE, 'one'));
    await made.during(made.bzzz.get(PAGE));
    host.injectError = () => new BzzzError('GONE', 'removed', { details: { version: 2 } });
    return { ...made, host };
  }

  it.each(['get', 'rm'] as const)('through %s gets no cached content afterwards', async (call) => {
    const { bzzz, host, during } = await removed();
    expect(await codeOf(during<unknown>(bzzz[call](PAGE)))).toBe('GONE');
    host.mode = 'down';
    expect(await codeOf(during(bzzz.get(PAGE)))).toBe('DAEMON_UNREACHABLE');
    await bzzz.close();
  });

  it('does not get the content from a host that missed the deletion', async () => {
    const { bzzz, host, during } = await removed();
    expect(await codeOf(during(bzzz.get(PAGE)))).toBe('GONE');
    host.injectError = () => undefined;
    expect(await codeOf(during(bzzz.get(PAGE)))).toBe('TIMEOUT');
    await bzzz.close();
  });

  it('does not see the deletion again after a newer version', async () => {
    const { bzzz, host, during } = await removed();
    const { injectError } = host;
    host.injectError = () => undefined;
    for (const text of ['two', 'three']) await during(bzzz.put(PAGE, text));
    host.injectError = injectError;
    expect(await codeOf(during(bzzz.get(PAGE)))).toBe('TIMEOUT');
    await bzzz.close();
  });

  it('and queues its own gets no cached content after that is delivered', async () => {
    const { bzzz, host, during, store } = await removed();
    host.mode = 'down';
    await during(bzzz.rm(PAGE, { optimistic: true }));
    expect(await codeOf(during(bzzz.get(PAGE)))).toBe('GONE');
    for (const { id } of await store.list()) await store.remove(id);
    expect(await bzzz.pending()).toEqual([]);
    expect(await codeOf(during(bzzz.get(PAGE)))).toBe('DAEMON_UNREACHABLE');
    await bzzz.close();
  });
});

describe('a write', () => {
  it('is applied once even if its responses are lost', async () => {
    const { bzzz, hosts, during } = clientFixture(2);
    if (hosts[0]) hosts[0].mode = 'lossy';
    for (let i = 1; i <= 10; i++) {
      expect(await during(bzzz.put(PAGE, `text ${i}`))).toMatchObject({
        queued: false,
        version: i,
      });
    }
    await bzzz.close();
  });

  it('sends the previous version number, because the next host may lack that version', async () => {
    const { bzzz, hosts, during } = clientFixture(2);
    const known: (string | null)[] = [];
    for (const host of hosts) {
      host.injectError = ({ path }) => {
        known.push(new URL(path, 'http://host').searchParams.get('seen'));
        return undefined;
      };
    }
    for (let i = 1; i <= 3; i++) await during(bzzz.put(PAGE, `text ${i}`));
    expect(known).toEqual([null, '1', '2']);
    await bzzz.close();
  });

  it('that is rejected is not retried on another host', async () => {
    const { bzzz, hosts, during } = clientFixture(2);
    expect(await codeOf(during(bzzz.put(PAGE, 'x', { ifVersion: 3 })))).toBe('CONFLICT');
    expect(hosts.flatMap(({ requests: asked }) => asked)).toHaveLength(1);
    await bzzz.close();
  });
});

/** Collects a watcher's events. */
function follow(bzzz: ReturnType<typeof clientFixture>['bzzz'], pattern = LAB) {
  const received: WatchEvent[] = [];
  const ended = new AbortController();
  const running = (async () => {
    for await (const event of bzzz.watch(pattern, { signal: ended.signal })) received.push(event);
  })().catch((error: BzzzError) => {
    if (error.code !== 'INTERRUPTED') throw error;
  });
  return {
    told: received,
    over: running,
    async end() {
      ended.abort();
      await running;
    },
  };
}

describe('without any daemon', () => {
  it('200 writes over a minute are queued, and arrive in order when a daemon returns', async () => {
    const { bzzz, hosts, during, advance: pass, clock } = clientFixture(2, HYBRID);
    const watch = follow(bzzz);
    await pass(50);
    for (const host of hosts) host.mode = 'down';
    for (let i = 1; i <= 200; i++) {
      const written = await during(bzzz.put(PAGE, `text ${i}`, { optimistic: i % 2 === 0 }));
      expect(written.queued).toBe(true);
      await pass(300);
    }
    expect(clock.now()).toBeGreaterThan(60_000);
    // No write blocked on the delivery of earlier ones.
    expect(clock.now()).toBeLessThan(70_000);
    expect((await during(bzzz.get(PAGE))).text()).toBe('text 200');
    expect(await bzzz.pending()).toHaveLength(200);
    expect(bzzz.health()).toMatchObject({ status: 'degraded', reason: 'no daemon is reachable' });
    const since = clock.now();
    for (const host of hosts) host.mode = 'up';
    await during(bzzz.settled());
    expect(clock.now() - since).toBeLessThan(5_000);
    await pass(2_000);
    const versions = watch.told.flatMap((one) => (one.kind === 'put' ? [one.version] : []));
    expect(versions).toEqual(Array.from({ length: 200 }, (_, i) => i + 1));
    expect((await during(bzzz.get(PAGE))).text()).toBe('text 200');
    expect(bzzz.metrics()).toMatchObject({ fallback_events: 1, recovery_events: 1 });
    await watch.end();
    await bzzz.close();
  });

  it('cached content and signatures are returned, and none is fabricated', async () => {
    const { bzzz, hosts, during, clock } = clientFixture(2, HYBRID);
    await during(bzzz.put(PAGE, 'text'));
    await during(bzzz.get(PAGE));
    const signed = await during(bzzz.sign('release', 'known'));
    for (const host of hosts) host.mode = 'down';
    const since = clock.now();
    expect(await during(bzzz.get(PAGE))).toMatchObject({ stale: true, version: 1 });
    expect(clock.now() - since).toBeLessThanOrEqual(100);
    expect(await during(bzzz.sign('release', 'known'))).toEqual(signed);
    expect(await codeOf(during(bzzz.sign('release', 'new')))).toBe('DAEMON_UNREACHABLE');
    expect(await codeOf(during(bzzz.sign('other', 'known')))).toBe('DAEMON_UNREACHABLE');
    for (const options of [{ hash: 'keccak256' }, { path: 'm/0' }] as const)
      expect(await codeOf(during(bzzz.sign('release', 'known', options)))).toBe(
        'DAEMON_UNREACHABLE',
      );
    for (const host of hosts) host.mode = 'up';
    await during(new Promise<void>((done) => void clock.after(2_500, done)));
    expect(await during(bzzz.get(PAGE))).toMatchObject({ stale: false });
    await bzzz.close();
  });
});

describe('while hosts are unresponsive', () => {
  it('a program reads its own latest write, and nothing that it deleted', async () => {
    const { bzzz, hosts, during, advance: pass } = clientFixture(1, HYBRID);
    await during(bzzz.put(PAGE, 'one'));
    await during(bzzz.get(PAGE));
    await during(bzzz.put(PAGE, 'two'));
    for (const host of hosts) host.mode = 'down';
    const found = await during(bzzz.get(PAGE));
    expect([found.text(), found.version, found.stale]).toEqual(['two', 2, true]);
    for (const host of hosts) host.mode = 'up';
    await pass(3_000);
    expect(await during(bzzz.rm(PAGE))).toMatchObject({ version: 3 });
    for (const host of hosts) host.mode = 'down';
    expect(await codeOf(during(bzzz.get(PAGE)))).toBe('DAEMON_UNREACHABLE');
    await bzzz.close();
  });

  it('a signing call times out, even with `fresh`', async () => {
    const { bzzz, hosts, during } = clientFixture(1, { backend: 'real', retryAttempts: 0 });
    for (const host of hosts) host.mode = 'unresponsive';
    for (const fresh of [false, true]) {
      expect(await codeOf(during(bzzz.sign('release', 'hello', { fresh }), 20_000))).toBe(
        'TIMEOUT',
      );
    }
    await bzzz.close();
  });
});

it('a host that rejects the token does not trigger the fallback', async () => {
  const { bzzz, hosts, during } = clientFixture(1, HYBRID);
  for (const host of hosts)
    host.injectError = () => new BzzzError('NO_TOKEN', 'the token has expired or was revoked');
  for (let i = 0; i < 5; i++) expect(await codeOf(during(bzzz.put(PAGE, 'x')))).toBe('NO_TOKEN');
  expect(await bzzz.pending()).toEqual([]);
  await bzzz.close();
});

it('`close` aborts all running calls', async () => {
  const { bzzz, hosts, during, advance: pass } = clientFixture(1, HYBRID);
  await during(bzzz.put(PAGE, 'text'));
  const watch = follow(bzzz);
  await pass(100);
  for (const host of hosts) host.mode = 'unresponsive';
  const signing = codeOf(bzzz.sign('release', 'hello'));
  await pass(100);
  await bzzz.close();
  expect(await during(signing, 1_000)).toBe('INTERRUPTED');
  await during(watch.over, 1_000);
});

describe('an optimistic write', () => {
  it('to `self` is delivered before the next write there, even one from a later program', async () => {
    const own = 'ucxl://self:notes@lab:page/own';
    const first = clientFixture(1, HYBRID);
    await first.during(first.bzzz.put(own, 'zero'));
    for (const host of first.hosts) host.mode = 'down';
    await first.during(first.bzzz.put(own, 'one', { optimistic: true }));
    expect((await first.during(first.bzzz.get(own))).text()).toBe('one');
    await first.bzzz.close();
    const { bzzz, during } = clientFixture(1, {}, first.store, first.daemon);
    expect(await during(bzzz.put(own, 'two'))).toMatchObject({ version: 3 });
    expect((await during(bzzz.get(own))).text()).toBe('two');
    await bzzz.close();
  });

  it('that is rejected is rolled back and reported to watchers, and later writes continue', async () => {
    const { bzzz, hosts, during, advance: pass } = clientFixture(1, HYBRID);
    const watch = follow(bzzz);
    await during(bzzz.put(PAGE, 'agreed'));
    if (hosts[0]) hosts[0].mode = 'down';
    await during(bzzz.put(PAGE, 'mine', { optimistic: true, ifVersion: 0 }));
    await during(bzzz.put('ucxl://shared:notes@lab:page/b.md', 'b', { optimistic: true }));
    expect(await during(bzzz.get(PAGE))).toMatchObject({ queued: true, version: null });
    if (hosts[0]) hosts[0].mode = 'up';
    await during(bzzz.settled());
    await pass(1_000);
    expect((await during(bzzz.get(PAGE))).text()).toBe('agreed');
    const rollback = watch.told.find(({ kind }) => kind === 'rollback');
    expect(rollback).toMatchObject({ address: PAGE, error: { code: 'CONFLICT' } });
    expect((await during(bzzz.get('ucxl://shared:notes@lab:page/b.md'))).text()).toBe('b');
    const [dead] = await bzzz.pending();
    expect(dead).toMatchObject({ address: PAGE, refused: { code: 'CONFLICT' } });
    await bzzz.retry(dead?.id ?? '');
    await during(bzzz.settled());
    expect(await bzzz.pending()).toMatchObject([{ refused: { code: 'CONFLICT' } }]);
    await bzzz.drop(dead?.id ?? '');
    expect(await bzzz.pending()).toEqual([]);
    await watch.end();
    await bzzz.close();
  });

  it('to `self` goes only to the host that it is meant for', async () => {
    const { bzzz, hosts, during } = clientFixture(2, HYBRID);
    const own = await during(bzzz.put('ucxl://self:notes@lab:page/own', 'x', { optimistic: true }));
    expect(own.address).toMatch(/^ucxl:\/\/n-[a-z2-7]{32}:notes@lab:page\/own$/);
    await during(bzzz.settled());
    if (hosts[0]) {
      const other = { details: { own: `n-${'a'.repeat(32)}` } };
      hosts[0].injectError = ({ method }) =>
        method === 'POST' ? new BzzzError('REFUSED_BY_POLICY', 'not here', other) : undefined;
    }
    await during(bzzz.put(own.address, 'y', { optimistic: true }));
    await during(bzzz.settled());
    expect(await bzzz.pending()).toEqual([]);
    expect((await during(bzzz.get(own.address))).text()).toBe('y');
    await bzzz.close();
  });
});

it('a watcher gets each event once across a failover', async () => {
  const { bzzz, hosts, during, advance: pass } = clientFixture(2, HYBRID);
  await during(bzzz.put('ucxl://shared:notes@lab:page/before', 'old'));
  const watch = follow(bzzz);
  await pass(100);
  for (let i = 1; i <= 6; i++) {
    await during(bzzz.put(PAGE, `text ${i}`));
    await pass(200);
    for (const [at, host] of hosts.entries()) host.mode = i % 2 === at ? 'down' : 'up';
  }
  await pass(3_000);
  expect(watch.told.map((one) => ('version' in one ? one.version : one.kind))).toEqual([
    1, 2, 3, 4, 5, 6,
  ]);
  await watch.end();
  await bzzz.close();
});
