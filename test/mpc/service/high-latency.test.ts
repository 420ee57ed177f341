/**
 * Tests signer selection and key operations with high-latency hosts and hosts that are not ready.
 */
import { afterEach, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

async function setUp(threshold: number, parties: number): Promise<void> {
  const key = { name: 'release', suite: 'ed25519', threshold, parties };
  await cluster.node(0).party.createKey(key, forever());
  await keyEverywhere(cluster);
}

const sign = (node: TestNode, text: string) =>
  node.party.sign({ key: 'release', message: utf8Bytes(text), fresh: false }, forever());

/** Makes each message unique, because a repeated request would get the cached signature. */
let requestCount = 0;

async function signInTurn(nodes: readonly TestNode[], rounds: number) {
  const signers: string[][] = [];
  const times: number[] = [];
  for (let i = 0; i < rounds; i++) {
    for (const node of nodes) {
      const began = performance.now();
      signers.push([...(await sign(node, `request ${++requestCount}`)).signers]);
      times.push(performance.now() - began);
    }
  }
  const p50 = times.sort((a, b) => a - b)[times.length >> 1] ?? 0;
  return { signers, p50 };
}

it('near holders share the signing, and a far holder can still request and sign', async () => {
  cluster = await TestCluster.start(5);
  await setUp(3, 5);
  const [far, ...near] = cluster.nodes as [TestNode, ...TestNode[]];
  const before = await signInTurn(near, 4);
  cluster.net.far.set(far.peerId, 60);
  const { signers, p50 } = await signInTurn(near, 4);
  console.log(
    `p50 with a host 120 ms away: ${p50.toFixed(1)} ms, before: ${before.p50.toFixed(1)}`,
  );
  expect(signers.flat()).not.toContain(far.peerId);
  const shares = near.map(({ peerId }) => signers.flat().filter((one) => one === peerId).length);
  // Each signs four times for its own clients, plus its share of the other requests.
  expect(Math.min(...shares)).toBeGreaterThan(4);
  expect((await sign(far, 'from far away')).signers).toContain(far.peerId);
  for (const node of near.slice(0, 2)) await cluster.kill(node);
  const last = near[2] as TestNode;
  await until('two are missed', () => last.deps.direct.connected().length === 2);
  expect((await sign(last, 'all that are left')).signers).toContain(far.peerId);
});

it('a holder that is not ready signs only if too few others are left', async () => {
  cluster = await TestCluster.start(4);
  await setUp(3, 4);
  const [unready, ...ready] = cluster.nodes as [TestNode, ...TestNode[]];
  cluster.unready.add(unready.peerId);
  // The first signatures use commitments that were exchanged earlier.
  await signInTurn(ready, 4);
  const { signers } = await signInTurn(ready, 4);
  expect(signers.flat()).not.toContain(unready.peerId);
  await cluster.kill(ready[0] as TestNode);
  const last = ready[1] as TestNode;
  await until('one is missed', () => last.deps.direct.connected().length === 2);
  expect((await sign(last, 'all that are left')).signers).toContain(unready.peerId);
});

it.each([300, 500])(
  'keys can be created and changed with a round-trip time of %i ms',
  async (ms) => {
    cluster = await TestCluster.start(3);
    cluster.net.delayMs = ms / 2;
    await setUp(2, 3);
    await sign(cluster.node(1), 'the first');
    const key = await cluster.node(0).party.changeKey({ key: 'release' }, forever());
    expect(key.epoch).toBe(1);
    await sign(cluster.node(0), 'with new shares');
  },
);
