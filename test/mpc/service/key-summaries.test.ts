/** Tests the invalidation of the cached key summaries. */
import { afterEach, expect, it } from 'vitest';
import { TestCluster } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

it('recomputes the summaries only after a key or its share has changed', async () => {
  cluster = await TestCluster.start(3);
  const { party, deps } = cluster.node(0);
  const make = async (name: string): Promise<string> => {
    const request = { name, suite: 'ed25519', threshold: 2, parties: 3 } as const;
    return (await party.createKey(request, new AbortController().signal)).keyId;
  };
  const shareStatuses = () => party.keySummaries().map(({ key, status }) => [key.name, status]);
  await make('first');
  const before = party.keySummaries();
  expect(party.keySummaries()).toBe(before);
  const second = await make('second');
  expect(shareStatuses()).toEqual([
    ['first', 'active'],
    ['second', 'active'],
  ]);
  await party.stopKey('first');
  expect(shareStatuses()[0]).toEqual(['first', 'stopped']);
  expect(party.keyAges().map(({ name }) => name)).toEqual(['second']);
  await party.startKey('first');
  expect(shareStatuses()[0]).toEqual(['first', 'active']);
  await deps.keystore.dropActive(second as never);
  await cluster.kill(cluster.node(0));
  await cluster.boot(cluster.node(0));
  const restarted = cluster.node(0).party;
  expect(restarted.keySummaries()[1]?.status).toBe('lost');
  expect(restarted.keyAges()[1]).toMatchObject({ status: 'lost', stored: false });
});
