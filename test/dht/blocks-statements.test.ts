/** Limits on stored keep statements, in which members sign whether they want large content kept. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { contentCid } from '../../src/base/codec.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { signStatement } from '../../src/dht/blocks/keep-statement.ts';
import { encodeBlockList, rootOf } from '../../src/dht/blocks/list.ts';
import { LocalRemovals } from '../../src/dht/blocks/local-removals.ts';
import { Retention } from '../../src/dht/blocks/retention.ts';
import { StatementStore } from '../../src/dht/blocks/statement-store.ts';
import { BlockStore } from '../../src/dht/blocks/store.ts';
import { blockFiles } from '../../src/storage/block-files.ts';
import { memoryKeyValue, quietLogger, testClock, testSigner } from '../support/world.ts';
import { CLUSTER_ID } from './blocks-support.ts';

it("limits the statements of former and fake members to one member's quota", async () => {
  const signer = await testSigner('self');
  const { peerId: member } = await testSigner('member');
  const kept = new Map<string, Uint8Array>();
  const common = { self: signer.peerId, disk: memoryKeyValue(kept), log: quietLogger };
  const store = new BlockStore({}, { ...common, files: blockFiles('unused') });
  const statements = new StatementStore({
    ...common,
    clusterId: CLUSTER_ID,
    signer,
    clock: testClock(),
  });
  const keeping = new Retention({
    ...common,
    clusterId: CLUSTER_ID,
    store,
    statements,
    statusOf: (peer) => ([signer.peerId, member].includes(peer) ? 'member' : 'stranger'),
    localRemovals: new LocalRemovals({ ...common, clock: testClock() }),
    client: () => ({ sendStatement: async () => true }),
    drop: (root) => store.unpin(root),
    dropUnwanted: (root) => store.unpin(root),
  });
  const list = encodeBlockList({ size: 1, chunks: [contentCid(Uint8Array.of(1)).toString()] });
  await store.pin(list, member);
  const root = rootOf(list);
  const statementBy = async (name: string) =>
    signStatement(CLUSTER_ID, await testSigner(name), { root, keep: false, at: 1 });
  const first = await statementBy('made up');
  for (let i = 1; i < LIMITS.removalStatements; i++) {
    await statements.addForeign({ ...first, by: `made up ${i}` as PeerId });
  }
  await keeping.addStatements(root, [first.bytes]);
  for (let i = 0; i < 10; i++)
    await keeping.addStatements(root, [(await statementBy(`another ${i}`)).bytes]);
  const words = [...kept.keys()].filter((key) => key.startsWith('w/'));
  expect(words).toHaveLength(LIMITS.removalStatements);
  await keeping.addStatements(root, [(await statementBy('member')).bytes]);
  expect(statements.about(root).map(({ by }) => by)).toContain(member);
  // A member's statements about content that this node never had take no space either.
  const bytes = Uint8Array.of(2);
  const never = { root: contentCid(bytes).toString(), keep: true, at: 1 };
  const { bytes: statement } = signStatement(CLUSTER_ID, await testSigner('member'), never);
  expect(await keeping.onStatement(member, statement, new AbortController().signal)).toBe(false);
  expect([...kept.keys()].filter((key) => key.includes(never.root))).toEqual([]);
});

it('loads stored statements without verifying them, but drops misplaced ones', async () => {
  const signer = await testSigner('self');
  const disk = memoryKeyValue();
  const root = contentCid(Uint8Array.of(1)).toString();
  const { bytes } = signStatement(CLUSTER_ID, signer, { root, keep: true, at: 1 });
  const unsigned = Uint8Array.from(bytes).fill(0, -64);
  for (const key of [`w/${root}/${signer.peerId}`, `w/${root}/other`])
    await disk.put(key, unsigned);
  const deps = { disk, clusterId: CLUSTER_ID, signer, clock: testClock(), log: quietLogger };
  const statements = new StatementStore(deps);
  await statements.open();
  expect(statements.about(root)).toMatchObject([{ by: signer.peerId, keep: true }]);
  expect(await disk.get(`w/${root}/other`)).toBeUndefined();
});
