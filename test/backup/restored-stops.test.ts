/**
 * Tests that a key that was stopped (disabled) on a host stays stopped after a restore or a
 * passphrase change.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { decryptBackup } from '../../src/backup/legacy/file.ts';
import { restoreBackup } from '../../src/backup/legacy/restore.ts';
import type { KeyId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import { type KeySource, keyFile, passphraseFile } from '../../src/mpc/keys/keyfile.ts';
import { Keystore } from '../../src/mpc/keys/keystore.ts';
import { rotateKek } from '../../src/mpc/keys/rotate-kek.ts';
import { StoppedKeys } from '../../src/mpc/keys/stopped-keys.ts';
import { prepareDataDir } from '../../src/storage/datadir.ts';
import { peerIdOf } from '../../src/storage/identity.ts';
import { openStore } from '../../src/storage/store.ts';
import { systemRandom as random } from '../../src/system/system.ts';
import { Secret } from '../../src/threshold/secret.ts';
import { backupItems } from '../support/backups.ts';
import { equalSecrets } from '../support/secret.ts';
import { memoryKeyValue } from '../support/world.ts';
import { canary, clusterId, fileOf, identity, keyId, passphrase, sourceOf } from './contents.ts';

expect.addEqualityTesters([equalSecrets]);

const self = peerIdOf(identity);
const wiped = '05'.repeat(32) as KeyId;
const stored = () => ({
  share: { index: 1, signingShare: new Secret(canary.slice()) },
  epoch: 3,
  attached: utf8Bytes('a'),
});

let home: string;
let store: KeyValue;
let source: KeySource;
const openKeys = async (on: KeyValue, from: KeySource) => {
  const keystore = await Keystore.open({
    kv: on.sub('shares'),
    clusterId,
    self,
    random,
    source: from,
  });
  return { keystore, stops: await StoppedKeys.open(on.sub('stopped'), keystore) };
};
type Keys = Awaited<ReturnType<typeof openKeys>>;

beforeEach(async () => {
  home = await mkdtemp(join(tmpdir(), 'bzzz-stopped-'));
  store = memoryKeyValue();
  source = keyFile(join(home, 'former.key'), random);
  const { keystore, stops } = await openKeys(store, source);
  for (const id of [keyId, wiped]) await keystore.restore(id, stored(), () => true);
  await stops.stop(keyId, 'stopped', 1);
  await stops.stop(wiped, 'retired', 2);
  await stops.wipe(wiped);
});
afterEach(() => rm(home, { recursive: true }));

/**
 * Checks that both keys are stopped, and that the one whose share was kept can be started again.
 */
async function expectStopped({ keystore, stops }: Keys): Promise<void> {
  expect([stops.reason(keyId), stops.reason(wiped)]).toEqual(['stopped', 'retired']);
  expect(await keystore.activeKeys()).toEqual([]);
  for (const id of [keyId, wiped]) await stops.start(id);
  expect(await keystore.share(keyId)).toEqual(stored());
  expect(await keystore.share(wiped)).toBeUndefined();
}

it('stopped keys stay stopped when the store is reopened', async () => {
  await expectStopped(await openKeys(store, source));
});

it('stopped keys stay stopped after a restore from backup', async () => {
  const { keystore } = await openKeys(store, source);
  const file = await fileOf(await backupItems(store, keystore), { version: 2 });

  const paths = await prepareDataDir(join(home, 'data'));
  const next = keyFile(paths.shareKey, random);
  const opened = await decryptBackup(sourceOf(file), [passphrase]);
  await restoreBackup(paths, opened, { random, nowMs: 0, force: false });
  const restored = await openStore(paths.db, 'existing');
  try {
    await expectStopped(await openKeys(restored.root, next));
  } finally {
    await restored.close();
  }
});

it('stopped keys stay stopped after a passphrase change', async () => {
  await writeFile(join(home, 'pass'), passphrase, { mode: 0o600 });
  const to = passphraseFile(join(home, 'pass'));
  const deps = { kv: store.sub('shares'), clusterId, self, random, sweep: async () => {} };
  expect(await rotateKek(deps, { from: () => source, to })).toEqual({ shares: 1, damaged: 0 });
  await expectStopped(await openKeys(store, to));
});
