/** The options of queued writes, and several programs that share one outbox, as browser tabs do. */
import { setImmediate } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { WriteDatabase } from '../../src/client/browser/write-database.ts';
import { Outbox } from '../../src/client/outbox.ts';
import { testClock } from '../support/world.ts';
import { fakeBrowser } from './fake-browser.ts';
import { type ClientFixture, clientFixture, type Mode } from './support.ts';

it('two programs deliver their combined writes in order, each once', async () => {
  const clock = testClock();
  const browser = fakeBrowser();
  const sent: string[] = [];
  let isDown = true;
  const program = (): Outbox =>
    new Outbox({
      store: new WriteDatabase(browser),
      clock,
      idleClock: clock,
      hosts: ['h1'],
      tokens: [],
      send: async ({ address }) => {
        if (isDown) throw new BzzzError('DAEMON_UNREACHABLE', 'cannot connect to h1');
        return { ifVersion: sent.push(address) };
      },
      onRefused: () => undefined,
    });
  const pass = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 50) {
      for (let turn = 0; turn < 20; turn++) await setImmediate();
      clock.advance(50);
    }
  };
  const programs = [program(), program()];
  const addresses = Array.from({ length: 8 }, (_, i) => `ucxl://shared:a@b:c/${i}`);
  for (const [i, address] of addresses.entries()) {
    const request = { action: 'put', address, request: String(i) } as const;
    await programs[i % 2]?.add(request, new Uint8Array([i]), async () => ({ ifVersion: 0 }));
    await pass(300);
  }
  isDown = false;
  for (const one of programs) one.retryNow();
  await pass(5_000);
  expect(sent).toEqual(addresses);
  expect(await programs[0]?.list()).toEqual([]);
  for (const one of programs) await one.close();
});

const PAGE = 'ucxl://shared:notes@lab:t/page';
const HYBRID = { backend: 'hybrid' } as const;

it('a queued write stays until it has reached its ack, also in the next program', async () => {
  const first = clientFixture(1, HYBRID);
  for (const host of first.hosts) host.mode = 'down';
  await first.during(first.bzzz.put(PAGE, 'x'));
  await first.during(first.bzzz.rm(PAGE, { ack: 'local' }));
  await first.during(first.bzzz.put(PAGE, 'y', { ack: 'one' }));
  await first.during(first.bzzz.close());

  const { bzzz, hosts, during, advance } = clientFixture(1, {}, first.store);
  const levels = new Set<string | null>();
  let hasQuorum = false;
  for (const host of hosts) {
    host.injectError = ({ path }) => {
      const ack = new URLSearchParams(path.split('?')[1]).get('ack');
      levels.add(ack);
      return ack === 'quorum' && !hasQuorum ? new BzzzError('NO_QUORUM', 'too few') : undefined;
    };
  }
  const settled = bzzz.settled();
  await advance(3_000);
  expect((await bzzz.pending()).map(({ refused }) => refused)).toEqual([null, null, null]);
  hasQuorum = true;
  expect(await during(settled)).toBe(true);
  expect([...levels]).toEqual(['quorum', 'local', 'one']);
});

const setMode = ({ hosts }: ClientFixture, mode: Mode): void => {
  for (const host of hosts) host.mode = mode;
};

/** Returns a client, and another program that uses the same daemon. */
function twoPrograms(options = {}, isOutboxShared = false) {
  const mine = clientFixture(1, options);
  const other = clientFixture(1, {}, isOutboxShared ? mine.store : undefined, mine.daemon);
  const latest = async () =>
    (await other.during(other.bzzz.get(PAGE, { consistent: true }))).text();
  return { mine, other, latest };
}

it.each([
  ['by default', {}, {}],
  ['with a condition, even by the hybrid backend', HYBRID, { ifVersion: 0 }],
])('a write is not queued %s', async (_, backend, options) => {
  const made = clientFixture(1, backend);
  setMode(made, 'down');
  await expect(made.during(made.bzzz.put(PAGE, 'x', options))).rejects.toMatchObject({
    code: 'DAEMON_UNREACHABLE',
  });
  expect(await made.bzzz.pending()).toEqual([]);
});

it.each([
  new BzzzError('TOO_LARGE', 'the version store on this host is full'),
  // As release 0.7 reports it.
  new BzzzError('BUSY', 'the small content store on this host is full'),
  new BzzzError('BUSY', 'this host has reached its quota of half of the small content store'),
])('a full store is no outage: $code, $message', async (error) => {
  const { bzzz, hosts, during } = clientFixture(2, HYBRID);
  for (const host of hosts) host.injectError = () => error;
  await expect(during(bzzz.put(PAGE, 'x'))).rejects.toMatchObject({ code: 'TOO_LARGE' });
  expect(hosts.flatMap(({ requests }) => requests)).toHaveLength(1);
  expect(await bzzz.pending()).toEqual([]);
  await during(bzzz.put(PAGE, 'x', { optimistic: true }));
  await during(bzzz.settled());
  expect(await bzzz.pending()).toMatchObject([{ refused: { code: 'TOO_LARGE' } }]);
});

it('the hybrid backend queues a write that finds no quorum', async () => {
  const { mine, latest } = twoPrograms(HYBRID);
  const [host = expect.unreachable()] = mine.hosts;
  host.injectError = () => new BzzzError('NO_QUORUM', 'too few');
  expect(await mine.during(mine.bzzz.put(PAGE, 'x'))).toMatchObject({ queued: true });
  host.injectError = () => undefined;
  await mine.during(mine.bzzz.settled());
  expect(await latest()).toBe('x');
});

it.each([true, false])('queued writes keep a newer version; one was seen: %s', async (wasSeen) => {
  const { mine, other, latest } = twoPrograms(HYBRID);
  const { bzzz, during } = mine;
  if (wasSeen) await during(bzzz.put(PAGE, 'seen'));
  setMode(mine, 'down');
  // The second write expects the number that the other program's write gets.
  for (const text of ['first', 'second']) await during(bzzz.put(PAGE, text));
  await other.during(other.bzzz.put(PAGE, 'newer'));
  setMode(mine, 'up');
  await during(bzzz.settled());
  expect(await latest()).toBe('newer');
  const dead = await bzzz.pending();
  expect(dead.map(({ refused }) => refused?.code)).toEqual(['CONFLICT', 'CONFLICT']);

  // A retry may replace only the version that the error has named.
  const retry = async (): Promise<string> => {
    await bzzz.retry(dead[1]?.id ?? '');
    await during(bzzz.settled());
    return latest();
  };
  await other.during(other.bzzz.put(PAGE, 'newest'));
  expect([await retry(), await retry()]).toEqual(['newest', 'second']);
});

it('a write whose predecessor was dropped keeps a newer version too', async () => {
  const { mine, other, latest } = twoPrograms(HYBRID);
  setMode(mine, 'down');
  for (const text of ['first', 'second']) await mine.during(mine.bzzz.put(PAGE, text));
  await mine.bzzz.drop((await mine.bzzz.pending())[0]?.id ?? '');
  await other.during(other.bzzz.put(PAGE, 'newer'));
  setMode(mine, 'up');
  await mine.during(mine.bzzz.settled());
  expect(await latest()).toBe('newer');
});

it('an optimistic write replaces the version that a daemon reports at the time of the call', async () => {
  const { mine, other, latest } = twoPrograms();
  await other.during(other.bzzz.put(PAGE, 'earlier'));
  await mine.during(mine.bzzz.put(PAGE, 'mine', { optimistic: true }));
  await mine.during(mine.bzzz.settled());
  expect(await latest()).toBe('mine');
});

it('writes continue each other although another program delivers them', async () => {
  const { mine, other, latest } = twoPrograms({}, true);
  const [host = expect.unreachable()] = mine.hosts;
  host.injectError = ({ method }) => (method === 'GET' ? undefined : new BzzzError('BUSY', 'busy'));
  for (const text of ['a', 'b', 'c']) {
    await mine.during(mine.bzzz.put(PAGE, text, { optimistic: true }));
    await other.during(other.bzzz.settled());
    expect(await latest()).toBe(text);
    if (text === 'b') await mine.bzzz.pending();
  }
});

it('two offline programs that share an outbox take turns at one address', async () => {
  const { mine, other, latest } = twoPrograms({}, true);
  for (const one of [mine, other]) setMode(one, 'down');
  for (const [i, one] of [mine, other, mine, other].entries())
    await one.during(one.bzzz.put(PAGE, `text ${i}`, { optimistic: true }));
  for (const one of [mine, other]) setMode(one, 'up');
  await other.during(other.bzzz.settled());
  expect([await latest(), await other.bzzz.pending()]).toEqual(['text 3', []]);
});

it('a queued write names the hash of its base, because two versions can have one number', async () => {
  const { bzzz, hosts, during } = clientFixture(1, HYBRID);
  const [host = expect.unreachable()] = hosts;
  await during(bzzz.put(PAGE, 'seen'));
  const { pin } = await during(bzzz.get(PAGE));
  host.mode = 'down';
  await during(bzzz.rm(PAGE));
  await during(bzzz.put(PAGE, 'again'));
  const bases: unknown[] = [];
  host.injectError = ({ method, path }) => {
    const replaces = new URLSearchParams(path.split('?')[1]).get('replaces');
    if (method !== 'GET') bases.push(replaces);
    // As release 0.7 responds.
    const details = { wants: 'no field named replaces' };
    if (method === 'DELETE' && replaces)
      return new BzzzError('BAD_REQUEST', 'invalid', { details });
    if (replaces !== '2:') return undefined;
    const open = [{ version: 2, pin: 'other' }];
    return new BzzzError('CONFLICT', 'not listed', { details: { newest: 2, open } });
  };
  host.mode = 'up';
  await during(bzzz.settled());
  await bzzz.retry((await bzzz.pending())[0]?.id ?? '');
  await during(bzzz.settled());
  expect(bases).toEqual([`1:${pin}`, null, '2:', '2:other']);
});

it('filling and draining the outbox do not list it for every write', async () => {
  const { mine, latest } = twoPrograms(HYBRID);
  const list = vi.spyOn(mine.store, 'list');
  setMode(mine, 'down');
  await mine.during(mine.bzzz.put(PAGE, 'first'));
  for (let i = 1; i <= 500; i++) await mine.bzzz.put(PAGE, `text ${i}`, { optimistic: true });
  setMode(mine, 'up');
  await mine.during(mine.bzzz.settled());
  expect(await latest()).toBe('text 500');
  const listed = list.mock.settledResults.reduce((sum, { value }) => sum + value.length, 0);
  expect(listed).toBeLessThan(20 * 500);
});

it('a write follows one that another program is delivering at that moment', async () => {
  const { mine, other, latest } = twoPrograms({}, true);
  for (const one of [mine, other]) setMode(one, 'down');
  await other.during(other.bzzz.put(PAGE, 'first', { optimistic: true }));
  const { remove } = mine.store;
  vi.spyOn(mine.store, 'remove').mockImplementationOnce(async (id) => {
    await mine.bzzz.put(PAGE, 'second', { optimistic: true });
    return remove(id);
  });
  setMode(other, 'up');
  await other.during(other.bzzz.settled());
  await other.during(other.bzzz.settled());
  expect([await latest(), await other.bzzz.pending()]).toEqual(['second', []]);
});

it('a write that release 0.7 queued answers no default read', async () => {
  const { mine, other } = twoPrograms();
  await other.during(other.bzzz.put(PAGE, 'stored'));
  const header = { action: 'put', address: PAGE, request: '0'.repeat(32), size: 3 } as const;
  const old = { ...header, id: '1-0-0', time: '', hosts: ['h1'], refused: null };
  await mine.store.add(old, new TextEncoder().encode('old'));
  expect((await mine.during(mine.bzzz.get(PAGE))).text()).toBe('stored');
});
