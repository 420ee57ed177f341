/** A protected 3-of-5 key whose oldest holder is replaced 100 times in twenty years. */
import { expect, it, onTestFinished } from 'vitest';
import { restoreKeys } from '../../../src/backup/snapshot/restore-keys.ts';
import { historyUsage } from '../../../src/mpc/certificate/capacity.ts';
import { verifyCertificate } from '../../../src/mpc/certificate/certificate.ts';
import { encodeState, readState } from '../../../src/mpc/keys/key-rows.ts';
import { sealSetCodec, verifySealSet } from '../../../src/mpc/redundancy/seal-set.ts';
import { memoryKeyValue } from '../../support/world.ts';
import { clusterId, forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';
import { converged, entryAt, idsOf, key, sign } from './key-fixture.ts';
import { protect, unlock } from './protect.ts';
import { shareCount } from './recovery-fixture.ts';
import { save, source } from './snapshot-fixture.ts';

const REPLACEMENTS = 100;
const INTERVAL_MS = 73 * 86_400_000;
const request = { key, timeoutMs: 120_000 };

it('signs, catches up and is restored after 100 replacements', { timeout: 1_800_000 }, async () => {
  const cluster = await TestCluster.start(5, { settings: { sessionTimeout: 120_000 } });
  onTestFinished(() => cluster.stop());
  let elapsedMs = 0;
  const age = ({ clock }: TestNode) => {
    const { now } = clock;
    Object.assign(clock, { wallMs: () => Date.now() + elapsedMs, now: () => now() + elapsedMs });
  };
  let holders = [...cluster.nodes];
  holders.forEach(age);
  let recoveryKeys = await protect(holders);
  for (const node of holders) await unlock(node, recoveryKeys);
  await holders[0]!.party.createKey(
    { name: key, suite: 'ed25519', threshold: 3, participants: idsOf(holders) },
    forever(),
  );
  await keyEverywhere(cluster);
  const { groupKey } = entryAt(holders[0]!).key;
  const settled = async ({ epoch }: { epoch: number }) => {
    await converged(holders, epoch);
    await until('the old shares are erased', () => holders.every((one) => shareCount(one) === 1));
  };

  /** The former holders that return at the end, after they missed all changes, or the last 20. */
  const absent: TestNode[] = [];
  for (let i = 0; i < REPLACEMENTS; i++) {
    elapsedMs += INTERVAL_MS;
    const [lost, ...rest] = holders as [TestNode, TestNode, ...TestNode[]];
    await cluster.kill(lost);
    cluster.removed.add(lost.peerId);
    if (i === 0 || i === REPLACEMENTS - 20) absent.push(lost);
    const added = await cluster.admit();
    age(added);
    await cluster.boot(added);
    holders = [...rest, added];
    await until('the new host has the key', () => added.deps.keyring.size === 1);
    await converged(holders);
    recoveryKeys = await protect(holders);
    await unlock(added, recoveryKeys);
    const { party } = rest[0];
    await settled(await party.changeKey({ ...request, participants: idsOf(holders) }, forever()));
    await settled(await party.changeKey(request, forever()));
  }

  const [a, b, c] = holders as [TestNode, TestNode, TestNode];
  const entry = entryAt(a);
  console.info(`${entry.certificate.length} bytes, ${Math.round(100 * historyUsage(entry))}% full`);
  expect(entry).toMatchObject({ changeCount: REPLACEMENTS, key: { groupKey }, isPortable: true });
  expect(verifyCertificate(entry.certificate, clusterId).keyInfo).toEqual(entry.key);
  expect(a.deps.protection.isProtected(entry.key)).toBe(true);
  expect(a.party.historyWarnings()).toEqual([]);
  await sign(a, 'after twenty years');
  const keys = (await save(a)).map(({ entry, sets }) => ({
    entry: readState(encodeState(entry), { clusterId }),
    sets: sets.map(({ set }) =>
      verifySealSet(sealSetCodec.decode(sealSetCodec.encode(set)), { clusterId }),
    ),
  }));
  const { list } = a.deps.protection;

  // A single host must be enough to catch up from, and every consent has expired.
  elapsedMs += INTERVAL_MS;
  for (const node of holders.slice(1)) await cluster.kill(node);
  expect(absent.map((node) => REPLACEMENTS - entryAt(node).changeCount)).toEqual([100, 20]);
  for (const node of absent) {
    cluster.removed.delete(node.peerId);
    await cluster.boot(node);
    await converged([a, node]);
    await cluster.kill(node);
  }

  await cluster.kill(a);
  const restored = [a, b, c];
  for (const node of restored) {
    node.disk.clear();
    await restoreKeys(
      memoryKeyValue(node.disk),
      { clusterId, self: node.peerId, createdAtMs: 0, list, keys, hosts: idsOf(restored) },
      [recoveryKeys.get(node.peerId)!],
      { ...node.deps, source },
    );
    await cluster.boot(node);
  }
  await until('the key is recovered', () =>
    restored.every(
      (node) => node.party.key(key).status === 'active' && entryAt(node).changeCount > REPLACEMENTS,
    ),
  );
  await sign(b, 'after the restore');
  expect(entryAt(b).key.groupKey).toEqual(groupKey);
});
