/** Tests what a backup of a running node contains, and how the last backup is tracked. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { beforeEach, describe, expect, it } from 'vitest';
import { collect } from '../../src/backup/collect.ts';
import { decryptBackup } from '../../src/backup/file.ts';
import {
  type BackupGap,
  type BackupRecord,
  backupOfKey,
  keysWithoutBackup,
  lastBackup,
  overdueBackup,
  watchBackup,
} from '../../src/backup/last-backup.ts';
import { BackupMaker, type MakerDeps } from '../../src/backup/maker.ts';
import type { KeyId, SessionId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { encode } from '../../src/base/codec.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import { SerialQueue } from '../../src/base/serial-queue.ts';
import type { KeyAge } from '../../src/mpc/keys/key-age.ts';
import type { KeyEntry } from '../../src/mpc/keys/keyring.ts';
import { Keystore } from '../../src/mpc/keys/keystore.ts';
import type { RosterView } from '../../src/roster/types.ts';
import { peerIdOf } from '../../src/storage/identity.ts';
import { Secret } from '../../src/threshold/secret.ts';
import { suiteOf } from '../../src/threshold/suites/index.ts';
import { memoryKeyValue, quietLogger, testClock, testRandom } from '../support/world.ts';
import {
  all,
  clusterId,
  exclusive,
  head,
  identity,
  keyId,
  passphrase,
  sid,
  sourceOf,
} from './contents.ts';

const HOUR = 3_600_000;
const agreed = '03'.repeat(32);
const other = '04'.repeat(32);
const stored = (epoch: number) => ({
  share: { index: 1, signingShare: new Secret(new Uint8Array(32).fill(epoch, 0, 1)) },
  epoch,
  attached: encode({ keyId }),
});

const link = (epoch: number) => ({
  sid: String(epoch).repeat(64) as SessionId,
  epoch,
  threshold: 2,
});
function stateAt(epoch: number, configHash = 'rules'): KeyEntry {
  const verifyingShares = [suiteOf('ed25519').verifyingShareOf(stored(epoch).share)];
  const key = { keyId, suite: 'ed25519', verifyingShares, ...link(epoch) };
  return { key, configHash, earlierEpochs: [] } as unknown as KeyEntry;
}
const keysAt = (...epochs: number[]) =>
  new Map([[keyId, { links: epochs.map(link), configHash: 'rules' }]]);

let current: KeyEntry;
let store: KeyValue;
let deps: MakerDeps;
let keystore: Keystore;
let made: unknown[];
beforeEach(async () => {
  store = memoryKeyValue();
  made = [];
  current = stateAt(3);
  const self = peerIdOf(identity);
  const random = testRandom('backup');
  const source = {
    kind: 'file' as const,
    path: '',
    read: async () => [new Uint8Array(32).fill(7)],
  };
  keystore = await Keystore.open({ kv: store.sub('shares'), clusterId, self, random, source });
  const view = { clusterId, clusterName: 'lab' } as RosterView;
  deps = {
    store,
    keystore,
    keyring: { list: () => [current], byId: () => current, formerStates: () => [stateAt(2)] },
    random,
    boot: 7,
    clock: testClock(),
    roster: { self, view, exclusive },
    files: { key: identity, genesis: { bytes: head().genesis } as MakerDeps['files']['genesis'] },
    onCreated: (summary) => made.push(summary),
    log: quietLogger,
  };
  await keystore.restore(keyId, stored(3), () => true);
  await keystore.putPending(sid, stored(4), () => true);
  for (const [table, key] of [
    ['roster', 'entry/1'],
    ['keys', `c/${keyId}`],
    ['network', 'addrs'],
    ['election', 'votes'],
    ['records', 'journal'],
    ['sessions', `s/${sid}`],
    ['sessions', `s/${agreed}`],
    ['sessions', `s/${other}`],
    ['sessions', `r/${other}`],
    ['sessions', `k/${agreed}`],
  ] as const) {
    await store.sub(table).put(key, utf8Bytes(key));
  }
});

const collected = async () =>
  (await all(collect(deps).items)).map((item) =>
    'share' in item ? `${item.share.state} ${item.share.id}` : `${item.table} ${item.row[0]}`,
  );

describe('a backup', () => {
  it('contains the roster, certificates, addresses, shares and promises, but no votes or records', async () => {
    expect((await collected()).sort()).toEqual([
      ...[`active ${keyId}`, `keys c/${keyId}`, 'network addrs', `pending ${sid}`],
      'roster entry/1',
      ...[`sessions k/${agreed}`, `sessions r/${other}`],
      ...[`sessions s/${sid}`, `sessions s/${agreed}`].sort(),
    ]);
  });

  it('contains either the promise or the resulting certificate if a key changes meanwhile', async () => {
    const items = collect(deps).items[Symbol.asyncIterator]();
    const { value } = await items.next();
    expect(value).toMatchObject({ table: 'sessions', row: [`k/${agreed}`, expect.anything()] });
  });

  it('does not miss a share that becomes active meanwhile', async () => {
    const seen: string[] = [];
    for await (const item of collect(deps).items) {
      if (!('share' in item)) continue;
      seen.push(`${item.share.state} ${item.share.epoch}`);
      if (item.share.state === 'pending') await keystore.activate(sid, 'ee'.repeat(32) as KeyId);
    }
    expect(seen).toEqual(['pending 4', 'active 3', 'active 4']);
  });

  it('contains one fork of the roster if the roster rolls back meanwhile', async () => {
    const queue = new SerialQueue();
    const roster = store.sub('roster');
    const keys = ['entry/1', 'entry/2', 'entry/3'];
    const write = (fork: string) =>
      roster.batch(keys.map((key) => ({ type: 'put', key, value: utf8Bytes(fork) })));
    await write('old');
    // Like the real store, this scan reads each page separately.
    async function* entries() {
      for (const key of keys) {
        yield [key, (await roster.get(key)) as Uint8Array] as const;
        void queue.run(() => write('new'));
        await nextTurn();
      }
    }
    const { items } = collect({
      ...deps,
      store: {
        ...store,
        sub: (name) => (name === 'roster' ? { ...roster, entries } : store.sub(name)),
      },
      roster: { ...deps.roster, exclusive: (work) => queue.run(() => exclusive(work)) },
    });
    const forks = (await all(items)).flatMap((item) =>
      'row' in item && item.table === 'roster' ? [Buffer.from(item.row[1]).toString()] : [],
    );
    expect(forks).toEqual(['old', 'old', 'old']);
  });

  it('fails if a share is corrupt, unless the client accepts the rest', async () => {
    await store.sub('shares').put(`a/${'05'.repeat(32)}`, utf8Bytes('damaged'));
    const maker = await BackupMaker.open(deps);
    await expect(maker.make(passphrase)).rejects.toMatchObject({ code: 'SHARE_CORRUPT' });
    expect(made).toEqual([]);
    const { createdAt } = (await maker.make(passphrase, true)).summary();
    expect(await maker.confirm(Date.parse(createdAt))).toMatchObject({
      damaged: ['05'.repeat(32)],
      record: { keys: keysAt(3) },
    });
  });

  it('does not miss a share that is retained meanwhile', async () => {
    const seen: number[] = [];
    for await (const item of collect(deps).items) {
      if (!('share' in item)) continue;
      if (seen.push(item.share.epoch) > 1) continue;
      await keystore.putPending(other as SessionId, stored(3), () => true);
      await keystore.dropActive(keyId);
    }
    expect(seen).toEqual([4, 3]);
  });
});

const key = (change: Partial<KeyAge> = {}): KeyAge => ({
  keyId,
  name: 'release',
  epoch: 3,
  ageMs: 2 * HOUR,
  status: 'active',
  stored: true,
  removedHolders: [],
  sid: link(change.epoch ?? 3).sid,
  configHash: 'rules',
  isRefreshable: true,
  ...change,
});

const last: BackupRecord = { createdAtMs: Date.UTC(2026, 0, 1), keys: keysAt(3) };

describe('the last backup', () => {
  it('is recorded with its current and retained links once confirmed, and survives a restart', async () => {
    await keystore.putPending(other as SessionId, stored(2), () => true);
    const maker = await BackupMaker.open(deps);
    const backup = await maker.make(passphrase);
    if (backup.version !== 1) throw new Error('a small backup should use format version 1');
    expect((await decryptBackup(sourceOf(backup.file), [passphrase])).shares).toBe(3);
    expect(made).toEqual([backup.summary()]);
    expect(maker.last).toBeUndefined();
    const createdAtMs = Date.parse(backup.summary().createdAt);
    const confirmed: unknown[] = [];
    maker.onConfirmed(() => confirmed.push(maker.last));
    await maker.confirm(createdAtMs);
    expect(confirmed).toEqual([maker.last]);
    expect(maker.last).toEqual({ createdAtMs, keys: keysAt(3, 2) });
    expect((await BackupMaker.open(deps)).last).toEqual(maker.last);
    expect(await lastBackup(store.sub('node'))).toEqual(maker.last);
    await expect(maker.confirm(createdAtMs + 1)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('is read from the record of an earlier release, and outdated by a later rule change', async () => {
    const record = (createdAtMs: number, epoch: number) =>
      store.sub('node').put('backup', encode({ v: 1, createdAtMs, epochs: [[keyId, epoch]] }));
    const open = async () => (await BackupMaker.open(deps)).last;
    await record(5, 3);
    expect(backupOfKey(await open(), keyId)).toEqual({
      createdAtMs: 5,
      links: [link(3)],
      configHash: null,
    });
    expect(keysWithoutBackup([key()], await open())).toEqual([]);
    current = stateAt(3, 'stricter');
    expect(keysWithoutBackup([key({ configHash: 'stricter' })], await open())).toHaveLength(1);
    // A backup made after a downgrade replaces only the row that the earlier release knows.
    await record(6, 2);
    expect(backupOfKey(await open(), keyId)).toMatchObject({ createdAtMs: 6, links: [link(2)] });
  });

  it('is ignored if a newer release recorded it, and the node still starts', async () => {
    await store.sub('node').put('backup', encode({ v: 2 }));
    expect((await BackupMaker.open(deps)).last).toBeUndefined();
  });

  it('determines which locally stored shares lack a backup', () => {
    const missing = (change: Partial<KeyAge>) => keysWithoutBackup([key(change)], last).length > 0;
    expect(missing({})).toBe(false);
    expect(missing({ configHash: 'stricter' })).toBe(true);
    expect(missing({ epoch: 4, ageMs: 0 })).toBe(true);
    expect(missing({ keyId: 'other' as KeyId })).toBe(true);
    expect(missing({ epoch: 4, stored: false })).toBe(false);
    expect(keysWithoutBackup([key()], undefined)).toHaveLength(1);
  });

  it('is overdue once a share has had no backup for an hour', () => {
    const newer = (ageMs: number) => [key({ epoch: 4, ageMs })];
    expect(overdueBackup([key()], last)).toBeUndefined();
    expect(overdueBackup([], undefined)).toBeUndefined();
    expect(overdueBackup(newer(HOUR - 1), last)).toBeUndefined();
    expect(overdueBackup(newer(HOUR - 1), undefined)).toBeUndefined();
    expect(overdueBackup(newer(HOUR), last)).toBe('outdated');
    expect(overdueBackup(newer(HOUR), undefined)).toBe('missing');
  });

  it('is announced as overdue until a new backup is made or the warning is ignored', () => {
    const clock = testClock();
    const reported: (BackupGap | undefined)[] = [];
    let ignored: readonly string[] = [];
    let confirmed = (): void => {};
    const backups = {
      last: undefined as BackupRecord | undefined,
      onConfirmed(listener: () => void) {
        confirmed = listener;
        return () => {};
      },
    };
    const end = watchBackup({
      clock,
      backups,
      keys: () => [key({ epoch: 4 })],
      ignored: () => ignored,
      onChange: (gap) => reported.push(gap),
    });
    expect(reported.splice(0)).toEqual(['missing']);
    ignored = ['no-backup'];
    clock.advance(60_000);
    expect(reported.splice(0)).toEqual([undefined]);
    backups.last = last;
    clock.advance(180_000);
    expect(reported.splice(0)).toEqual(['outdated']);
    backups.last = { ...last, keys: keysAt(4) };
    confirmed();
    expect(reported.splice(0)).toEqual([undefined]);
    end();
    backups.last = last;
    clock.advance(60_000);
    expect(reported).toEqual([]);
  });
});
