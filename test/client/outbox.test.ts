/** The options of queued writes, and several programs that share one outbox, as browser tabs do. */
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { WriteDatabase } from '../../src/client/browser/write-database.ts';
import { connect } from '../../src/client/node/connect.ts';
import { Outbox } from '../../src/client/outbox.ts';
import { testClock } from '../support/world.ts';
import { fakeBrowser } from './fake-browser.ts';
import { clientFixture } from './support.ts';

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
        sent.push(address);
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
    await programs[i % 2]?.add(request, new Uint8Array([i]));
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

it('a queued write stays until it has reached its ack, also in the next program', async () => {
  const first = clientFixture(1);
  for (const host of first.hosts) host.mode = 'down';
  await first.during(first.bzzz.put(PAGE, 'x', { ack: 'quorum' }));
  await first.during(first.bzzz.rm(PAGE, { ack: 'local' }));
  await first.during(first.bzzz.put(PAGE, 'y'));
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

it('queuing a conditional write warns', async () => {
  const warnings: string[] = [];
  const bzzz = connect({ backend: 'mock', onWarning: (text) => warnings.push(text) });
  await bzzz.put(PAGE, 'written', { ifVersion: 0 });
  expect(await bzzz.put(PAGE, 'plain', { optimistic: true })).not.toHaveProperty('warnings');
  expect(warnings).toEqual([]);
  const queued = await bzzz.rm(PAGE, { ifVersion: 2, optimistic: true });
  expect(warnings).toEqual([expect.stringContaining('CONFLICT')]);
  expect(queued).toMatchObject({ queued: true, warnings });
  await bzzz.close();

  const offline = clientFixture(1);
  for (const host of offline.hosts) host.mode = 'down';
  expect(await offline.during(offline.bzzz.put(PAGE, 'x', { ifVersion: 0 }))).toMatchObject({
    queued: true,
    warnings,
  });
});
