/** Tests that no database file contains a share after it was destroyed. */
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { decode } from '@ipld/dag-cbor';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ClusterId, KeyId, PeerId, SessionId } from '../../src/base/brands.ts';
import { keyFile } from '../../src/mpc/keys/keyfile.ts';
import type { Keystore } from '../../src/mpc/keys/keystore.ts';
import { prepareDataDir } from '../../src/storage/datadir.ts';
import { beginRun } from '../../src/storage/format.ts';
import { openShares } from '../../src/storage/shares.ts';
import { openStore, type Store } from '../../src/storage/store.ts';
import { systemRandom } from '../../src/system/system.ts';
import { Secret } from '../../src/threshold/secret.ts';
import { equalSecrets } from '../support/secret.ts';
import { quietLogger } from '../support/world.ts';

expect.addEqualityTesters([equalSecrets]);

/**
 * Files are searched for windows of this size that overlap by half, so any 24-byte run is found.
 */
const WINDOW = 16;
const keyId = '22'.repeat(32) as KeyId;
const session = (n: number) => n.toString(16).padStart(64, '0') as SessionId;
const activeRow = `a/${keyId}`;

let root: string;
let store: Store;
let keystore: Keystore;
/** Every ciphertext of the share that was ever written, and the keys for them. */
let written: Uint8Array[];

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'bzzz-wipe-'));
  written = [];
  await start();
});
afterEach(async () => {
  await store.close();
  await rm(root, { recursive: true, force: true });
});

async function start(): Promise<void> {
  const paths = await prepareDataDir(join(root, 'data'));
  store = await openStore(paths.db, 'create');
  const source = keyFile(paths.shareKey, systemRandom);
  const self = { clusterId: 'ab'.repeat(32) as ClusterId, self: '12D3KooWself' as PeerId };
  keystore = await openShares(
    { paths, store },
    { ...self, random: systemRandom, source },
    quietLogger,
  );
}

async function restart(): Promise<void> {
  await store.close();
  await start();
}

const note = async (row: string): Promise<void> => {
  const bytes = await store.root.sub('shares').get(row);
  if (bytes === undefined) throw new Error(`no row ${row}`);
  const { wrappedKey, body } = decode<Record<'wrappedKey' | 'body', Uint8Array>>(bytes);
  written.push(wrappedKey, body);
};

/** Stores the share for an epoch, as a session does. */
async function storeShare(epoch: number): Promise<void> {
  const share = { index: 1, signingShare: new Secret(systemRandom.bytes(32)) };
  await keystore.putPending(
    session(epoch),
    { share, epoch, attached: new Uint8Array(40) },
    () => true,
  );
  await note(`p/${session(epoch)}`);
  await keystore.activate(session(epoch), keyId);
  await note(activeRow);
}

/**
 * Writes other rows that sort before and after the shares, so that the store has several tables.
 */
async function fill(run: number): Promise<void> {
  for (let i = 0; i < 60; i++) {
    const ops = ['keys', 'sessions', 'zeta'].map((owner) => ({
      type: 'put' as const,
      key: `${owner}!${run}-${i}`,
      value: systemRandom.bytes(32_768),
    }));
    await store.root.batch(ops);
  }
}

/** Counts the windows of these ciphertexts that the store's files still contain. */
async function left(ciphertexts: readonly Uint8Array[] = written): Promise<number> {
  const db = join(root, 'data/db');
  const files = await Promise.all((await readdir(db)).map((name) => readFile(join(db, name))));
  let found = 0;
  for (const text of ciphertexts) {
    for (let at = 0; at + WINDOW <= text.length; at += WINDOW / 2) {
      const window = Buffer.from(text.subarray(at, at + WINDOW));
      if (files.some((file) => file.includes(window))) found++;
    }
  }
  return found;
}

const wipe = async (): Promise<void> => {
  await keystore.dropActive(keyId);
  await keystore.erasure.swept();
};

describe('a wiped share', () => {
  it('that was written in this run is erased, including its pending copy', async () => {
    await storeShare(0);
    expect(await left()).toBeGreaterThan(10);
    await wipe();
    expect(await left()).toBe(0);
  });

  it('that was written in an earlier run is erased, and other shares remain', async () => {
    await storeShare(0);
    const other = {
      share: { index: 1, signingShare: new Secret(new Uint8Array(32).fill(7)) },
      epoch: 0,
    };
    const stays = { ...other, attached: new Uint8Array(0) };
    await keystore.putPending(session(99), stays, () => true);
    for (let run = 0; run < 3; run++) {
      await fill(run);
      await restart();
    }
    expect(await left()).toBeGreaterThan(10);
    await wipe();
    expect(await left()).toBe(0);
    expect((await keystore.pending(session(99)))?.share).toEqual(other.share);
  });

  it('is erased even while a full scan is in progress', async () => {
    await storeShare(0);
    await fill(0);
    const reader = store.root.entries()[Symbol.asyncIterator]();
    await reader.next();
    await wipe();
    expect(await left()).toBe(0);
    await reader.return?.();
  });

  it('of the previous epoch is erased together with its retained copy', async () => {
    await storeShare(0);
    const old = [...written];
    await restart();
    await storeShare(1);
    const retained = await keystore.pendingSessions();
    await note(`p/${retained[0]}`);
    old.push(...written.slice(-2));
    await keystore.dropPending(...retained);
    await keystore.erasure.swept();
    expect(await left(old)).toBe(0);
    expect((await keystore.share(keyId))?.epoch).toBe(1);
  });

  it('is erased at the next start if the daemon was killed first', async () => {
    await storeShare(0);
    // Simulate the state on disk between the deletion and the compaction.
    await store.root.sub('shares').batch(
      [
        { type: 'put', key: 'sweep', value: Uint8Array.of(1) },
        { type: 'del', key: activeRow },
      ],
      {
        sync: true,
      },
    );
    expect(await left()).toBeGreaterThan(10);
    await restart();
    await keystore.erasure.swept();
    expect(await left()).toBe(0);
    expect(await store.root.sub('shares').get('sweep')).toBeUndefined();
  });

  it('that an earlier release left in the files is erased on upgrade', async () => {
    await storeShare(0);
    await store.root.sub('shares').del(activeRow, { sync: true });
    await restart();
    expect(await left()).toBeGreaterThan(10);
    await beginRun(store.root, join(root, 'data/db'));
    await restart();
    await keystore.erasure.swept();
    expect(await left()).toBe(0);
  });
});
