/**
 * Tests the session archive: the DHT records from which a host that was offline can reconstruct a
 * key session.
 */
import { afterEach, expect, it } from 'vitest';
import { toHex } from '../../../src/base/bytes.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

const start = async (): Promise<readonly [TestNode, TestNode, TestNode, TestNode]> => {
  const options = { archivesSessions: true };
  cluster = await TestCluster.start(4, { options, settings: { sessionTimeout: 2_000 } });
  return cluster.nodes as [TestNode, TestNode, TestNode, TestNode];
};
const makeKey = ([a, b, c]: readonly TestNode[]) =>
  a!.party.createKey(
    {
      name: 'release',
      suite: 'ed25519',
      threshold: 2,
      parties: 3,
      participants: [a, b, c].map((node) => node!.peerId),
    },
    forever(),
  );
const left = (part: string): readonly string[] =>
  [...cluster.records.byAddress.keys()].filter((address) => address.includes(part));

it('the archive shows why a key failed and who was silent, even with all parties offline', async () => {
  const nodes = await start();
  const [a, b, c, away] = nodes;
  await cluster.kill(away);
  // Drop all of c's session messages.
  cluster.net.tamper = ({ from, topic }) =>
    from === c.peerId && topic === TOPICS.message ? 'drop' : 'pass';
  await expect(makeKey(nodes)).rejects.toMatchObject({ code: 'SESSION_EXPIRED' });
  const [session] = a.party.sessions.list();
  const sid = session!.sessionId;
  await until('all left a report', () => left('/events/').length === 3);
  await until('the request is there', () => left('/proposal').length === 1);
  for (const node of [a, b, c]) await cluster.kill(node);
  await cluster.boot(away);
  const { sessions } = away.party;
  expect(sessions.list()).toEqual([]);
  const found = await sessions.inspect(sid);
  expect(found).toMatchObject({
    sessionId: sid,
    kind: 'keygen',
    key: 'release',
    state: 'expired',
    initiator: a.peerId,
    error: { code: 'SESSION_EXPIRED', message: expect.stringContaining('timed out in phase') },
  });
  const ends = found.events.filter(({ kind }) => kind === 'expired');
  expect(ends.find(({ author }) => author === a.peerId)?.silent).toEqual([c.peerId]);
  expect(found.addresses?.events).toHaveLength(3);
  expect([...(found.addresses?.events ?? [])].sort()).toEqual([...left('/events/')].sort());
  // Reading the archive stores nothing locally.
  expect(sessions.list()).toEqual([]);
  await expect(sessions.inspect('ab'.repeat(32))).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

it('the archive holds no shares or tokens, and nothing about signing sessions', async () => {
  const nodes = await start();
  const [a, b, c] = nodes;
  const tokens = new Set<string>();
  cluster.net.tamper = ({ topic, body }) => {
    const token = topic === TOPICS.propose ? wire.readPropose(body).token : null;
    if (token !== null) tokens.add(toHex(token));
    return 'pass';
  };
  const key = await makeKey(nodes);
  await keyEverywhere(cluster);
  await until('all left a report', () => left('/events/').length === 3);
  const sign = { key: 'release', message: new Uint8Array([1]), fresh: false };
  const { sessionId } = await b.party.sign(sign, forever());
  expect((await b.party.sessions.inspect(sessionId)).addresses).toBeUndefined();
  const records = left('mpc:session').flatMap((address) =>
    [...(cluster.records.byAddress.get(address)?.values() ?? [])].map(toHex),
  );
  expect(records.length).toBeGreaterThanOrEqual(4);
  for (const node of [a, b, c]) {
    const [share = 'none'] =
      /(?<="signing_share": ?")[0-9a-f]{64}/.exec(await node.party.exportShare(key.keyId)) ?? [];
    expect(share).toHaveLength(64);
    expect(records.join()).not.toContain(share);
  }
  expect(tokens.size).toBeGreaterThan(0);
  for (const token of tokens) expect(records.join()).not.toContain(token);
  expect(left('mpc:session').every((address) => !address.includes(sessionId))).toBe(true);
  await new Promise((resolve) => setTimeout(resolve, 1_200));
  expect(left('/proposal')).toHaveLength(1);
});
