/** Signing and decryption while outlier detection reports one of three holders as slow. */
import { describe, expect, it, onTestFinished } from 'vitest';
import type { SessionId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { decryptRpc } from '../../../src/mpc/protocols/decrypt/wire.ts';
import { TOPICS } from '../../../src/mpc/runtime/wire.ts';
import { forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';
import { decrypt, encrypt, SECRET, start } from './decryption-fixture.ts';

const framesTo = ({ net }: TestCluster, { peerId }: TestNode, topic: string): number =>
  net.frames.filter((frame) => frame.to === peerId && frame.topic === topic).length;

describe.each(['ed25519', 'ecdsa-p256'])('a key of the suite %s', (suite) => {
  async function setUp() {
    const cluster = await TestCluster.start(3);
    onTestFinished(() => cluster.stop());
    const [a, b, c] = cluster.nodes as [TestNode, TestNode, TestNode];
    await a.party.createKey({ name: 'release', suite, threshold: 2, parties: 3 }, forever());
    await keyEverywhere(cluster);
    let count = 0;
    const sign = () =>
      a.party.sign({ key: 'release', message: utf8Bytes(`m${++count}`), fresh: false }, forever());
    /** Signs until `holder` is a signer without a request for commitments. */
    const warmUp = async (holder: TestNode, other: TestNode): Promise<void> => {
      cluster.unready.add(other.peerId);
      for (let run = 0; run < 3;)
        run = (await sign()).signers.includes(holder.peerId) ? run + 1 : 0;
      cluster.unready.clear();
    };
    await warmUp(b, c);
    await warmUp(c, b);
    return { cluster, b, c, sign };
  }

  it('is signed without a slow holder, unless that holder is needed', async () => {
    const { cluster, b, c, sign } = await setUp();
    // The slow holder is the nearer one.
    cluster.net.far.set(b.peerId, 10);
    cluster.slow.add(c.peerId);
    // On a busy machine, the healthy holder can miss a timeout and be ranked last for a while.
    for (let run = 0; run < 5;) run = (await sign()).signers.includes(c.peerId) ? 0 : run + 1;
    await cluster.kill(b);
    expect((await sign()).signers).toContain(c.peerId);
  });

  it('probes a slow holder with a proposal, and does not wait for the response', async () => {
    const { cluster, b, sign } = await setUp();
    cluster.slow.add(b.peerId);
    cluster.probes.add(b.peerId);
    cluster.net.far.set(b.peerId, 1_000);
    const { sessionId, signers } = await sign();
    expect(signers).not.toContain(b.peerId);
    const seen = () => b.deps.sessions.get(sessionId as SessionId);
    await until('the holder has the result', () => seen()?.view.state === 'completed');
    expect(seen()?.participating).toBe(true);
    const results = [...cluster.records.byAddress.values()];
    expect(results.filter((records) => records.size > 1)).toEqual([]);
  });
});

it('asks for a new commitment rather than use those of a slow holder', async () => {
  const cluster = await TestCluster.start(3);
  onTestFinished(() => cluster.stop());
  const [a, b, c] = cluster.nodes as [TestNode, TestNode, TestNode];
  cluster.net.tamper = ({ to, topic }) =>
    to === c.peerId && topic === TOPICS.nonces ? 'drop' : 'pass';
  await a.party.createKey(
    { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 },
    forever(),
  );
  await keyEverywhere(cluster);
  const sign = (text: string) =>
    a.party.sign({ key: 'release', message: utf8Bytes(text), fresh: false }, forever());
  for (let i = 0; i < 8; i++) await sign(`fills the pool ${i}`);
  cluster.slow.add(b.peerId);
  const before = cluster.net.frames.length;
  await sign('with an empty pool');
  // With commitments from the pool, only their author would get the proposal.
  const invited = cluster.net.frames.slice(before).filter(({ topic }) => topic === TOPICS.propose);
  expect(invited.map(({ to }) => to)).toEqual(expect.arrayContaining([b.peerId, c.peerId]));
});

describe('a decryption', () => {
  it('asks a slow holder as a probe, or if another holder fails', async () => {
    const { cluster, a, b, c } = await start();
    const ciphertext = encrypt(a);
    const asked = () => framesTo(cluster, c, decryptRpc.topic);
    cluster.slow.add(c.peerId);
    // A busy machine can make single decryptions last until the hedge.
    for (let i = 0; i < 20; i++) expect(await decrypt(a, ciphertext)).toBe(SECRET);
    const before = asked();
    expect(before).toBeLessThan(20);
    cluster.probes.add(c.peerId);
    await decrypt(a, ciphertext);
    await until('the probe arrives', () => asked() > before);
    cluster.probes.clear();
    await cluster.kill(b);
    expect(await decrypt(a, ciphertext)).toBe(SECRET);
  });
});
