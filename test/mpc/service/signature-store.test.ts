/**
 * Tests that a repeated request gets the same signature even after its result was evicted from the
 * DHT.
 */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { RequestId, SessionId } from '../../../src/base/brands.ts';
import type { ResultRecord } from '../../../src/mpc/protocols/sign/machine/result.ts';
import { SignatureStore } from '../../../src/mpc/protocols/sign/signature-store.ts';
import { memoryKeyValue, quietLogger, testSigner } from '../../support/world.ts';
import { forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';

const ask = { key: 'k', message: Buffer.from('m'), fresh: false };
const sign = (node: TestNode, fresh = false) => node.party.sign({ ...ask, fresh }, forever());
const hasPrefix = (name: string) => (key: string) => key.startsWith(name);

describe('a request whose result was evicted', () => {
  let cluster: TestCluster;
  let given: Awaited<ReturnType<typeof sign>>;

  /**
   * Sets up three holders and one other host, none of which has the result in the DHT or in memory.
   * The latest signature is a fresh one that lost to the earlier result.
   */
  beforeEach(async () => {
    cluster = await TestCluster.start(4);
    const requesters = cluster.nodes.map(({ peerId }) => peerId);
    const keyRequest = { name: 'k', suite: 'ed25519', threshold: 2, parties: 3, requesters };
    await cluster.node(0).party.createKey(keyRequest, forever());
    await keyEverywhere(cluster);
    await sign(cluster.node(0));
    // The smaller CID wins, which is random, so repeat until the newest signature loses.
    let newest: typeof given;
    do {
      newest = await sign(cluster.node(0), true);
      given = await sign(cluster.node(0));
    } while (given.signature === newest.signature);
    const { nodes, records } = cluster;
    await until('nothing is in flight', () =>
      nodes.every(({ disk }) => ![...disk.keys()].some(hasPrefix('results'))),
    );
    for (const node of nodes) await cluster.kill(node);
    records.byAddress.delete(given.address ?? '');
  });
  afterEach(() => cluster.stop());

  const restartAll = async (): Promise<void> => {
    for (const node of cluster.nodes) await cluster.boot(node);
  };

  it('gets the same signature from any host, which republishes the result', async () => {
    await restartAll();
    const { parties } = cluster.node(0).party.key('k');
    const holds = ({ peerId }: TestNode) => parties.some((party) => party.peerId === peerId);
    const other = cluster.nodes.find((node) => !holds(node));
    const holder = cluster.nodes.filter(holds).at(-1);
    for (const node of [other!, holder!]) {
      const again = await sign(node);
      expect(again).toMatchObject({ cached: true, signature: given.signature });
      expect(again.sessionId).toBe(given.sessionId);
      expect(again.signers).toEqual(given.signers);
    }
    await until('the result is republished', () =>
      cluster.records.byAddress.has(given.address ?? ''),
    );
  });

  it('is signed again if the holders have also forgotten the signature', async () => {
    for (const { disk } of cluster.nodes) {
      for (const key of disk.keys()) if (hasPrefix('answers')(key)) disk.delete(key);
    }
    await restartAll();
    const again = await sign(cluster.node(0));
    expect(again.cached).toBe(false);
    expect(again.signature).not.toBe(given.signature);
  });
});

it('keeps the most recent signatures across restarts', async () => {
  const signers = [(await testSigner('ada')).peerId, (await testSigner('ben')).peerId];
  const idOf = (i: number) => `${i}`.repeat(64) as RequestId;
  const recordOf = (i: number) => {
    const result = { signature: new Uint8Array(64).fill(i), sid: 'ab'.repeat(32) as SessionId };
    return { ...result, requestId: idOf(i), signers } as unknown as ResultRecord;
  };
  const kv = memoryKeyValue();
  const open = () => new SignatureStore({ kv, log: quietLogger, limit: 3 });
  const first = open();
  for (const i of [1, 2, 3]) await first.add([recordOf(i)]);
  expect(await first.get(idOf(1))).toMatchObject({ signers, signature: recordOf(1).signature });
  const next = open();
  await next.add([recordOf(4)]);
  const stored = async () => {
    const found = await Promise.all([1, 2, 3, 4, 5, 6, 7, 8, 9].map((i) => next.get(idOf(i))));
    return found.flatMap((result) => result?.signature[0] ?? []);
  };
  expect(await stored()).toEqual([2, 3, 4]);
  // Signatures that were added together leave together.
  await next.add([5, 6].map(recordOf));
  expect(await stored()).toEqual([4, 5, 6]);
  await open().add([7, 8].map(recordOf));
  expect(await stored()).toEqual([7, 8]);
  await open().add([recordOf(9)]);
  expect(await stored()).toEqual([7, 8, 9]);
});
