/**
 * Restores a stored snapshot of format version 2, and opens its two CAs as a daemon does. Never
 * regenerate the snapshot after a release.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it, vi } from 'vitest';
import { openSnapshot } from '../../src/backup/snapshot/read.ts';
import type { PeerId } from '../../src/base/brands.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import { CA_TABLE } from '../../src/ca/state/rows.ts';
import { Keyring } from '../../src/mpc/keys/keyring.ts';
import { openAuthorities } from '../../src/node/ca/authorities.ts';
import { DiskRollbacks } from '../../src/node/records/disk-rollbacks.ts';
import { dataDirPaths } from '../../src/storage/datadir.ts';
import { openStore } from '../../src/storage/store.ts';
import { systemClock, systemRandom } from '../../src/system/system.ts';
import { all } from '../backup/contents.ts';
import { inProcess } from '../cli/harness.ts';
import { quietLogger } from '../support/world.ts';

const home = mkdtempSync(join(tmpdir(), 'bzzz-ca-'));
cpSync(join(import.meta.dirname, '../backup/snapshot/vectors'), home, { recursive: true });
const [file, paths] = [join(home, 'ca.snap'), dataDirPaths(join(home, 'data'))];
const restored = await inProcess(
  ['snapshot', 'restore', file, '-i', join(home, 'ca-n1.key'), '--data-dir', paths.dir],
  { home },
);
expect(restored.code, restored.stderr).toBe(0);
const { manifest, chain } = await openSnapshot(file);
const store = await openStore(paths.db, 'existing');
const env = { self: manifest.savedBy, clock: systemClock, random: systemRandom, log: quietLogger };
const openKeyring = (kv: KeyValue) =>
  Keyring.open({
    ...env,
    kv,
    clusterId: manifest.clusterId,
    wallMs: Date.now,
    roster: () => chain.view,
  });
const keyring = await openKeyring(store.root.sub('keys'));
const diskRollbacks = new DiskRollbacks({ ...env, emit() {}, voters: () => [] });
const network = { direct: { handle() {}, onPeer() {} }, announcer: { onChange() {} } };
const deps = { ...env, store, keyring, network, diskRollbacks };
const authorities = await openAuthorities(deps as never);
const { keyId } = keyring.get('tls').key;

afterAll(async () => {
  await store.close();
  rmSync(home, { recursive: true });
});

it('restores the CAs with their lists, and makes them wait', () => {
  expect(readFileSync(file, 'latin1').slice(512, 1_024)).toContain('"version": 2');
  expect(
    authorities
      .list()
      .map(({ state }) => [
        state.key.name,
        state.lists.state.lists.length,
        state.isWaiting,
        state.savedAtMs,
      ]),
  ).toEqual(['tls', 'staff'].map((name) => [name, 1, true, manifest.createdAtMs]));
});

it('finds a new CA whose key is still being written', async () => {
  const kv = store.root.sub('slow-keys');
  const slow = await openKeyring(kv);
  const others = await openAuthorities({ ...deps, keyring: slow } as never);
  const batch = kv.batch.bind(kv);
  let found: Promise<unknown> | undefined;
  vi.spyOn(kv, 'batch').mockImplementation((...args) => {
    found ??= others.get(keyId).then(({ state }) => state.key.name, String);
    return batch(...args);
  });
  await slow.add(keyring.get('tls').certificate, { createdAtMs: Date.now() });
  expect(await found).toBe('tls');
  await others.stop();
});

it("waits after a rollback of this host's disk", async () => {
  const { state } = await authorities.get(keyId);
  await state.resume();
  diskRollbacks.noticed('other' as PeerId);
  expect(state.isWaiting).toBe(false);
  diskRollbacks.noticed(env.self);
  expect(state.isWaiting).toBe(true);
  await expect
    .poll(() => store.root.sub(CA_TABLE).get(`${keyId}/waiting`), { timeout: 20_000 })
    .toBeDefined();
});

it('deletes the state of a forgotten CA, and keeps the others', async () => {
  await keyring.forget([keyId], keyId);
  const stored = async () =>
    new Set((await all(store.root.sub(CA_TABLE).entries())).map(([row]) => row.slice(0, 64)));
  await expect.poll(stored, { timeout: 20_000 }).toEqual(new Set([keyring.get('staff').key.keyId]));
  expect(authorities.list()).toHaveLength(1);
});
