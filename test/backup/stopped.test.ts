/** Tests that a backup records which keys are stopped (disabled) on the host. */
import { afterEach, expect, it } from 'vitest';
import { collect } from '../../src/backup/collect.ts';
import { encryptBackup } from '../../src/backup/file.ts';
import type { KeyId } from '../../src/base/brands.ts';
import { forever, keyEverywhere, TestCluster } from '../mpc/service/cluster.ts';
import { memoryKeyValue, testClock, testRandom } from '../support/world.ts';
import { exclusive, head, identity } from './contents.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

it("a backup includes a stopped key's share and state, in a format that older releases reject", async () => {
  cluster = await TestCluster.start(2);
  const [a] = cluster.nodes;
  if (a === undefined) throw new Error('no node');
  await a.party.createKey({ name: 'old', suite: 'ed25519', threshold: 2, parties: 2 }, forever());
  await keyEverywhere(cluster);
  const make = () =>
    collect({
      store: memoryKeyValue(a.disk),
      keystore: a.deps.keystore,
      boot: 1,
      clock: testClock(),
      roster: { self: a.peerId, view: a.deps.roster(), exclusive },
      files: { key: identity, genesis: { bytes: head().genesis } as never },
    });
  const random = testRandom('backup');
  const passphrase = new TextEncoder().encode('five random words');
  const version = async () => {
    const encrypted = await encryptBackup({ ...make(), head: head() }, passphrase, random);
    if (encrypted.version === 2) encrypted.discard();
    return encrypted.version;
  };
  expect(await version()).toBe(1);
  const { keyId } = await a.party.stopKey('old');
  expect(await version()).toBe(2);
  const items = [];
  for await (const item of make().items) items.push(item);
  const shares = items.flatMap((item) => ('share' in item ? [item.share.id] : []));
  const stopped = items.flatMap((item) =>
    'row' in item && item.table === 'stopped' ? item.row[0] : [],
  );
  expect([shares, stopped]).toEqual([[keyId], [keyId]]);
  expect(await a.deps.keystore.share(keyId as KeyId)).toBe(undefined);
});
