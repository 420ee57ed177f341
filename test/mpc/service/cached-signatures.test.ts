/**
 * Tests that an existing signature is returned for an identical request, but only while the key's
 * rules allow it.
 */
import { afterEach, expect, it, vi } from 'vitest';
import type { SessionId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { forever, TestCluster, type TestNode, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

/** Starts three holders and creates the given keys. */
async function holdersOf(...keys: readonly (readonly [string, object])[]): Promise<TestNode[]> {
  cluster = await TestCluster.start(3);
  const keyRequest = { suite: 'ed25519', threshold: 2, parties: 3 };
  for (const [name, more] of keys) {
    await cluster.node(0).party.createKey({ ...keyRequest, name, ...more }, forever());
  }
  await until('all keys everywhere', () =>
    cluster.nodes.every(({ party }) => party.keys().length === keys.length),
  );
  return cluster.nodes;
}

const sign = (node: TestNode, key: string, text: string) =>
  node.party.sign({ key, message: utf8Bytes(text), fresh: false }, forever());

it('A6: a different message, key or purpose gets its own signature', async () => {
  const [a] = (await holdersOf(
    ['release', { purpose: 'releases' }],
    ['other', { purpose: 'releases' }],
    ['third', { purpose: 'payments' }],
  )) as [TestNode];
  const first = await sign(a, 'release', 'text');
  expect(await sign(a, 'release', 'text')).toMatchObject({
    cached: true,
    signature: first.signature,
  });
  for (const [key, text] of [
    ['release', 'text '],
    ['other', 'text'],
    ['third', 'text'],
  ] as const) {
    const signed = await sign(a, key, text);
    expect(signed.cached, `${key} ${text}`).toBe(false);
    expect(signed.requestId).not.toBe(first.requestId);
  }
});

it('S6: after a refresh, a holder gets a signature that it missed without a DHT lookup', async () => {
  const [a, , c] = (await holdersOf(['release', {}])) as [TestNode, TestNode, TestNode];
  await cluster.kill(c);
  const first = await sign(a, 'release', 'text');
  // Restart the other holders, so that no message with the result is left in a queue.
  for (const node of cluster.nodes.slice(0, 2)) await cluster.kill(node);
  for (const node of cluster.nodes) await cluster.boot(node);
  await until('all are connected', () => c.deps.direct.connected().length === 2);
  await a.party.changeKey({ key: 'release' }, forever());
  await until('the new epoch everywhere', () =>
    cluster.nodes.every(
      ({ party }) => party.key('release').epoch === 1 && party.runningSessions === 0,
    ),
  );
  expect(c.deps.sessions.get(first.sessionId as SessionId)?.view.reported).not.toBe(false);
  // A slow session may search the DHT while it runs, so count only the lookups before it.
  let lookups = 0;
  vi.spyOn(c.deps.records, 'candidates').mockImplementation(async (_address, where) => {
    if (where === 'anywhere' && c.party.runningSessions === 0) lookups++;
    return [];
  });
  expect(await sign(c, 'release', 'text')).toMatchObject({
    cached: true,
    signature: first.signature,
  });
  expect(await sign(c, 'release', 'other text')).toMatchObject({ cached: false });
  expect(lookups).toBe(0);
});

it('A6: a removed requester gets no cached signature from before the change', async () => {
  const [a, b, c] = (await holdersOf(['release', {}])) as [TestNode, TestNode, TestNode];
  const first = await sign(a, 'release', 'a text that is signed');
  await until('the session is over everywhere', () =>
    cluster.nodes.every(({ party }) => party.runningSessions === 0),
  );
  expect((await sign(b, 'release', 'a text that is signed')).cached).toBe(true);
  const knows = (check: (node: TestNode) => boolean) =>
    until('all know the rules', () => cluster.nodes.every(check));

  await a.party.changeRules({ key: 'release', requesters: [c.peerId] }, forever());
  await knows(({ party }) => party.key('release').requesters.length === 1);
  for (const node of [a, b]) {
    await expect(sign(node, 'release', 'a text that is signed')).rejects.toMatchObject({
      code: 'REFUSED_BY_POLICY',
      details: { rule: 'requester' },
    });
  }
  expect(await sign(c, 'release', 'a text that is signed')).toMatchObject({
    cached: true,
    signature: first.signature,
  });

  await a.party.changeRules({ key: 'release', limits: { messageBytes: 8 } }, forever());
  await knows(({ party }) => party.key('release').limits.messageBytes === 8);
  await expect(sign(c, 'release', 'a text that is signed')).rejects.toMatchObject({
    code: 'REFUSED_BY_POLICY',
  });
});
