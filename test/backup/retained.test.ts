/** Tests that retained shares and their states go through a backup and a restore. */

import { expect, it, onTestFinished } from 'vitest';
import { fillStore } from '../../src/backup/legacy/restore.ts';
import { readBackupKeys } from '../../src/backup/read-keys.ts';
import { receiptsRpc } from '../../src/mpc/redundancy/receipt.ts';
import { forever } from '../mpc/service/cluster.ts';
import { entryAt, KeyFixture, key } from '../mpc/service/key-fixture.ts';
import { backupItems } from '../support/backups.ts';
import { memoryKeyValue, testRandom } from '../support/world.ts';
import { all, head, stream } from './contents.ts';

it('a restored host has its retained share', async () => {
  const { cluster, nodes } = await KeyFixture.start(3);
  onTestFinished(() => cluster.stop());
  const [a, , c] = nodes;
  cluster.net.tamper = ({ to, topic }) =>
    to === c.peerId && topic === receiptsRpc.topic ? 'drop' : 'pass';
  a.party.redundancy.confirm = async () => [];
  await a.party.changeKey({ key }, forever());
  await expect
    .poll(() => a.party.key(key).redundancy?.retainedFor, { timeout: 30_000 })
    .toEqual([c.peerId]);

  const backup = async () => {
    const items = await backupItems(memoryKeyValue(a.disk), a.deps.keystore);
    const { clusterId } = a.deps.roster();
    return { head: { ...head(), self: a.peerId, clusterId }, items: () => stream(items) };
  };
  const root = memoryKeyValue();
  const source = { kind: 'file' as const, path: '', read: async () => [new Uint8Array(32)] };
  await fillStore(root, await backup(), { random: testRandom('restore'), source });
  expect(await all(root.sub('shares').entries('p/'))).toHaveLength(1);
  expect(await all(root.sub('keys').entries('o/'))).toHaveLength(1);

  // Without former states, as in a backup of version 0.3, the certificate describes the old share.
  for (const row of a.disk.keys()) if (row.startsWith('keys!o/')) a.disk.delete(row);
  using saved = await readBackupKeys(await backup());
  const states = saved.keys.get(entryAt(a).key.keyId)?.states ?? [];
  expect(states.map(({ entry, share }) => share && entry.key.epoch)).toEqual([1, 0]);
  const backups = states.map(({ entry, share }) => ({
    certificate: entry.certificate,
    config: entry.state.config,
    share: share!,
  }));
  const participants = [a.peerId, c.peerId];
  expect(await a.party.reviewRecovery({ key, participants, backups })).toMatchObject({ epoch: 1 });
});
