/** Tests that slow hosts adapt, and do not treat a session of their usual duration as slow. */
import { afterEach, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { forever, keyEverywhere, TestCluster, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

/** Signs once. Returns the number of DHT lookups and of hosts that gossiped the session's start. */
async function signOnce(
  text: string,
): Promise<{ readonly lookups: number; readonly gossiped: number }> {
  const requester = cluster.node(0).party;
  const before = cluster.records.lookups.length;
  const request = { key: 'release', message: utf8Bytes(text), fresh: false };
  const { sessionId } = await requester.sign(request, forever());
  const { party } = cluster.node(1);
  const seen = () => party.sessions.list().find((one) => one.sessionId === sessionId)?.events ?? [];
  // The proposer always gossips the end, after any earlier events.
  await until('the end is gossiped', () => seen().some(({ kind }) => kind === 'completed'));
  return {
    lookups: cluster.records.lookups.length - before,
    gossiped: seen().filter(({ kind }) => kind === 'joined').length,
  };
}

it('slow hosts skip progress gossip and DHT lookups once they know their latency', async () => {
  cluster = await TestCluster.start(3);
  const key = { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 };
  await cluster.node(0).party.createKey(key, forever());
  await keyEverywhere(cluster);
  await signOnce('fast');
  cluster.net.delayMs = 180;
  const first = await signOnce('slow at once');
  expect(first.lookups).toBe(1);
  expect(first.gossiped).toBeGreaterThan(0);
  // Each host learns the latency from the sessions in which it signs.
  for (let i = 0; i < 4; i++) await signOnce(`slow ${i}`);
  expect(await signOnce('slow still')).toEqual({ lookups: 0, gossiped: 0 });
});
