/** Tests that retained shares and their states go through a backup and a restore. */

import { expect, it, onTestFinished } from 'vitest';
import { collect } from '../../src/backup/collect.ts';
import { lastBackup } from '../../src/backup/last-backup.ts';
import { readBackupKeys } from '../../src/backup/read-keys.ts';
import { BackupRecorder } from '../../src/backup/recorder.ts';
import { fillStore } from '../../src/backup/restore.ts';
import { receiptsRpc } from '../../src/mpc/redundancy/receipt.ts';
import { forever } from '../mpc/service/cluster.ts';
import { entryAt, KeyFixture, key } from '../mpc/service/key-fixture.ts';
import { memoryKeyValue, testClock, testRandom } from '../support/world.ts';
import { all, exclusive, head, identity } from './contents.ts';

it('a restored host has its retained share, and the same record of the backup', async () => {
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

  const recorder = new BackupRecorder(a.deps.suites, a.deps.keyring);
  const backup = () =>
    collect({
      store: memoryKeyValue(a.disk),
      keystore: a.deps.keystore,
      boot: 1,
      clock: testClock(),
      roster: { self: a.peerId, view: a.deps.roster(), exclusive },
      files: { key: identity, genesis: { bytes: head().genesis } as never },
    });
  for await (const item of backup().items) recorder.add(item);
  const record = recorder.finish(backup().head.createdAtMs);
  expect([...record.keys.values()]).toMatchObject([
    { links: [{ epoch: 1 }, { epoch: 0 }], configHash: entryAt(a).configHash },
  ]);

  const root = memoryKeyValue();
  const source = { kind: 'file' as const, path: '', read: async () => [new Uint8Array(32)] };
  await fillStore(
    root,
    { head: backup().head, items: () => backup().items },
    { random: testRandom('restore'), source },
  );
  expect(await lastBackup(root.sub('node'))).toEqual(record);
  expect(await all(root.sub('shares').entries('p/'))).toHaveLength(1);
  expect(await all(root.sub('keys').entries('o/'))).toHaveLength(1);

  // Without former states, as in a backup of version 0.3, the certificate describes the old share.
  for (const row of a.disk.keys()) if (row.startsWith('keys!o/')) a.disk.delete(row);
  using saved = await readBackupKeys({ head: backup().head, items: () => backup().items });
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
