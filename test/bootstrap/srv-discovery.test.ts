/**
 * Discovery of bootstrap peers through SRV records when the DNS server comes up after this host.
 */
import { expect, it } from 'vitest';
import type { BootstrapPeer } from '../../bootstrap/peer-address.ts';
import { SrvDiscovery } from '../../bootstrap/srv-discovery.ts';
import { recordingLog } from '../net/support.ts';
import { testClock } from '../support/world.ts';

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

it('repeats the lookup while a member is unreachable, and logs a failure once', async () => {
  const clock = testClock();
  const lines: { level: string; message: string; fields: object }[] = [];
  const asked: string[] = [];
  const state = { isUp: false, isNeeded: true, found: [] as readonly BootstrapPeer[] };
  const services = new SrvDiscovery(['lab.example'], {
    clock,
    log: recordingLog(lines),
    isNeeded: () => state.isNeeded,
    onPeers: (peers) => {
      state.found = peers;
    },
    resolve: async (name) => {
      asked.push(name);
      if (!state.isUp) throw new Error('queryA ETIMEOUT');
      return [{ name: 'a.lab.example.', port: 4751 }];
    },
  });
  const pass = async (): Promise<void> => {
    clock.advance(10_000);
    await settled();
  };
  services.start();
  await settled();
  await pass();
  expect(asked).toEqual(['_bzzz._tcp.lab.example', '_bzzz._tcp.lab.example']);
  expect(lines.map(({ level }) => level)).toEqual(['warn']);
  expect(state.found).toEqual([]);
  state.isUp = true;
  await pass();
  expect(state.found).toEqual([{ addr: '/dns/a.lab.example/tcp/4751' }]);
  state.isNeeded = false;
  await pass();
  expect(asked).toHaveLength(3);
  state.isNeeded = true;
  state.isUp = false;
  await pass();
  expect(state.found).toHaveLength(1);
  services.stop();
  await pass();
  expect(asked).toHaveLength(4);
});

it('keeps the preferred records of a long answer, and logs the cut', async () => {
  const lines: Parameters<typeof recordingLog>[0] = [];
  const found = Promise.withResolvers<readonly BootstrapPeer[]>();
  const services = new SrvDiscovery(['lab.example'], {
    clock: testClock(),
    log: recordingLog(lines),
    isNeeded: () => true,
    onPeers: found.resolve,
    resolve: async () =>
      Array.from({ length: 70 }, (_, i) => ({ name: `h${i}`, port: 1, priority: 70 - i })),
  });
  services.start();
  expect((await found.promise)[0]).toEqual({ addr: '/dns/h69/tcp/1' });
  expect(lines).toMatchObject([{ level: 'warn', fields: { ignored: 6 } }]);
  services.stop();
});
