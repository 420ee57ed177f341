/** Tests backup decryption, restoring a data directory, and the abstention of a restored voter. */
import { chmod, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { loadAbstention, markRestored } from '../../src/backup/abstention.ts';
import type { DecryptedBackup } from '../../src/backup/contents.ts';
import { decryptBackup } from '../../src/backup/legacy/file.ts';
import { restoreBackup } from '../../src/backup/legacy/restore.ts';
import type { PeerId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { encode } from '../../src/base/codec.ts';
import type { Logger } from '../../src/base/ports.ts';
import { keyFile } from '../../src/mpc/keys/keyfile.ts';
import { Keystore } from '../../src/mpc/keys/keystore.ts';
import type { Node } from '../../src/node/node.ts';
import type { RosterService } from '../../src/roster/service.ts';
import { electionHealth } from '../../src/status/health.ts';
import { prepareDataDir } from '../../src/storage/datadir.ts';
import { beginRun } from '../../src/storage/format.ts';
import { encodeHostKey, readHostKey } from '../../src/storage/host-keys.ts';
import { loadIdentity, peerIdOf } from '../../src/storage/identity.ts';
import { keySource } from '../../src/storage/shares.ts';
import { openStore } from '../../src/storage/store.ts';
import { systemRandom } from '../../src/system/system.ts';
import { reveal, Secret } from '../../src/threshold/secret.ts';
import { equalSecrets } from '../support/secret.ts';
import { memoryKeyValue, quietLogger } from '../support/world.ts';
import {
  all,
  canary,
  clusterId,
  fileOf,
  head,
  identity,
  items,
  keyId,
  passphrase,
  sid,
  sourceOf,
  stream,
} from './contents.ts';

expect.addEqualityTesters([equalSecrets]);

const codeOf = (promise: Promise<unknown>) =>
  promise.then(
    () => 'accepted',
    (error: { code?: string }) => error.code,
  );

const decrypt = (file: Uint8Array, words = passphrase) => decryptBackup(sourceOf(file), [words]);

describe('a backup file', () => {
  it('decrypts with its passphrase, and wipes its secrets when closed', async () => {
    const file = await fileOf();
    const opened = await decrypt(file);
    expect(opened.head).toEqual(head());
    expect(opened.shares).toBe(2);
    expect(await all(opened.items())).toEqual(items());
    opened.close();
    expect(opened.head.identity.every((byte) => byte === 0)).toBe(true);
    await expect(all(opened.items())).rejects.toThrow('after it is wiped');
  });

  it('does not decrypt with another passphrase or with a flipped bit', async () => {
    const file = await fileOf();
    expect(await codeOf(decrypt(file, utf8Bytes('five other words')))).toBe('WRONG_PASSPHRASE');
    const changed = file.slice();
    changed[changed.length - 40] = (changed[changed.length - 40] ?? 0) ^ 1;
    expect(['WRONG_PASSPHRASE', 'BAD_MESSAGE']).toContain(await codeOf(decrypt(changed)));
    expect(await codeOf(decrypt(file.subarray(0, 90)))).toBe('BAD_MESSAGE');
    expect(await codeOf(decrypt(utf8Bytes('no backup')))).toBe('BAD_MESSAGE');
    expect(await codeOf(decrypt(new Uint8Array()))).toBe('BAD_MESSAGE');
  });

  it('is rejected if its version is unknown or its KDF parameters are too weak or too costly', async () => {
    const kdf = { name: 'argon2id', salt: new Uint8Array(16), memoryKiB: 65_536, passes: 3 };
    const good = { v: 1, magic: 'bzzz backup', kdf, body: new Uint8Array(64) };
    for (const change of [
      { v: 2 },
      { magic: 'other' },
      { kdf: { ...kdf, memoryKiB: 64 } },
      { kdf: { ...kdf, memoryKiB: 2 ** 30 } },
      { kdf: { ...kdf, passes: 60 } },
    ]) {
      expect(await codeOf(decrypt(encode({ ...good, ...change })))).toBe('BAD_MESSAGE');
    }
  });
});

describe('restoring a data directory', () => {
  let home: string;
  let dir: string;
  beforeEach(async () => {
    home = await mkdtemp(join(tmpdir(), 'bzzz-restore-'));
    dir = join(home, 'data');
  });
  afterEach(() => rm(home, { recursive: true }));
  const opened = (): DecryptedBackup => ({
    head: head(),
    shares: 2,
    items: () => stream(items()),
    close: () => {},
  });
  const restore = async (force = false, nowMs = 0) => {
    const paths = await prepareDataDir(dir);
    const aside = await restoreBackup(paths, opened(), { random: systemRandom, nowMs, force });
    return { paths, aside };
  };

  it("recovers the identity, rows and shares, encrypted under this host's own key", async () => {
    const { paths } = await restore();
    const key = await loadIdentity(paths);
    expect(key === undefined ? '' : peerIdOf(key)).toBe(peerIdOf(identity));
    const store = await openStore(paths.db, 'existing');
    try {
      const { root } = store;
      const row = async (table: string, key: string) =>
        Buffer.from((await root.sub(table).get(key)) ?? []).toString();
      expect(await row('roster', 'entry/0000000001')).toBe('first');
      expect(await row('sessions', `r/${sid}`)).toBe('never');
      const keystore = await Keystore.open({
        kv: root.sub('shares'),
        clusterId,
        self: peerIdOf(identity),
        random: systemRandom,
        source: keyFile(paths.shareKey, systemRandom),
      });
      const active = await keystore.share(keyId);
      expect(active).toEqual({
        share: { index: 2, signingShare: new Secret(canary) },
        epoch: 3,
        attached: utf8Bytes('a'),
      });
      expect(reveal((await keystore.pending(sid))!.share.signingShare)).toEqual(canary);
    } finally {
      await store.close();
    }
  });

  it('N1: sets the boot counter far above any that peers may have seen', async () => {
    const { paths } = await restore();
    const store = await openStore(paths.db, 'existing');
    expect(await beginRun(store.root, paths.db)).toBe(1_000_008);
    await store.close();
  });

  it('N1: does not repeat a boot counter when one file is restored twice', async () => {
    const boots: number[] = [];
    for (const nowMs of [1.8e12, 1.8e12 + 60_000]) {
      const { paths } = await restore(true, nowMs);
      const store = await openStore(paths.db, 'existing');
      boots.push(await beginRun(store.root, paths.db));
      await store.close();
    }
    expect(boots[1]).toBeGreaterThan(boots[0]! + 1_000);
  });

  it('moves aside a TLS key that other users can read', async () => {
    const { paths } = await restore();
    await writeFile(paths.httpKey, 'TLS key');
    await chmod(paths.httpKey, 0o644);
    await restoreBackup(paths, opened(), { random: systemRandom, nowMs: 0, force: true });
    expect(await readFile(join(dir, 'replaced-1/http.key'), 'utf8')).toBe('TLS key');
  });

  it.each([
    ['old', 'old', true],
    ['old', 'new', false],
    ['old', undefined, false],
    [undefined, 'new', true],
    [undefined, undefined, true],
  ])(
    'keeps an existing TLS key only if it opens: passphrase %s, then %s',
    async (before, after, isKept) => {
      const { paths } = await restore();
      for (const name of ['old', 'new'])
        await writeFile(join(home, name), `the ${name} passphrase`, { mode: 0o600 });
      const random = systemRandom;
      const sourceFor = (name?: string) => keySource(paths, name && join(home, name), random);
      const encryption = { source: sourceFor(before), random, peerId: peerIdOf(identity) };
      const file = await encodeHostKey('httpKey', utf8Bytes('TLS key'), encryption);
      await writeFile(paths.httpKey, file, { mode: 0o600 });

      const passphraseFile = after && join(home, after);
      await restoreBackup(paths, opened(), { random, nowMs: 0, force: true, passphraseFile });
      const key = await readHostKey(paths, 'httpKey', sourceFor(after));
      expect(key && Buffer.from(key).toString()).toBe(isKept ? 'TLS key' : undefined);
      if (isKept) expect((await readFile(paths.httpKey)).includes('TLS key')).toBe(!after);
      else expect(await readFile(join(dir, 'replaced-1/http.key'))).toEqual(Buffer.from(file));
    },
  );

  it('refuses a directory that holds a node, unless --force moves its files aside', async () => {
    await restore();
    expect(await codeOf(restore())).toBe('ALREADY_INITIALISED');
    const { paths, aside } = await restore(true);
    expect(aside).toBe(join(dir, 'replaced-1'));
    const moved = ['db', 'format', 'genesis.cbor', 'identity.key', 'share.key'];
    expect((await readdir(join(dir, 'replaced-1'))).sort()).toEqual(moved);
    const running = await openStore(paths.db, 'existing');
    expect(await codeOf(restore(true))).toBe('STORE_LOCKED');
    await running.close();
  });

  it('leaves the existing data in place if it fails, even with --force', async () => {
    const { paths } = await restore();
    const before = await readdir(dir, { recursive: true });
    const options = { random: systemRandom, nowMs: 0, force: true };
    const failed = restoreBackup(paths, opened(), { ...options, passphraseFile: join(home, 'x') });
    expect(await codeOf(failed)).toBe('KEYSTORE_LOCKED');
    expect(await readdir(dir, { recursive: true })).toEqual(before);
  });
});

describe('a restored voter', () => {
  const self = peerIdOf(identity);
  function setup(voters: readonly PeerId[]) {
    const store = memoryKeyValue();
    const lines: string[] = [];
    const logger: Logger = { ...quietLogger, info: (_f, m) => void lines.push(m) };
    let listener: (() => void) | undefined;
    const view = { voters };
    const roster = {
      self,
      chain: { view },
      onChange(fn: typeof listener) {
        listener = fn;
        return () => {
          listener = undefined;
        };
      },
    } as unknown as RosterService;
    const change = (next: readonly PeerId[]) => {
      view.voters = next;
      listener?.();
    };
    return { store, lines, change, look: () => loadAbstention({ store, roster, log: logger }) };
  }
  const other = 'other' as PeerId;

  it('E3: abstains across restarts until it is demoted, and may vote after the next restart', async () => {
    const { store, look, change, lines } = setup([self, other]);
    expect(await look()).toBeUndefined();
    await markRestored(store, 0);
    expect(await look()).toBeDefined();
    expect(await look()).toBeDefined();
    change([self, other]);
    await new Promise((resolve) => setImmediate(resolve));
    expect(await look()).toBeDefined();
    change([other]);
    await new Promise((resolve) => setImmediate(resolve));
    expect(lines).toHaveLength(1);
    expect(await look()).toBeUndefined();
  });

  it('explains how to demote it, and afterwards asks only for a restart', async () => {
    const { store, look, change } = setup([self, other]);
    await markRestored(store, 0);
    const abstention = await look();
    const demote = `run \`bzzz roster demote ${self}\` on two hosts, then restart this daemon`;
    expect(abstention?.stage).toBe('voter');
    const stages: unknown[] = [];
    abstention?.onChange(() => stages.push(abstention.stage));
    expect(abstention?.error('NO_LEADER')).toMatchObject({
      code: 'NO_LEADER',
      hint: expect.stringContaining(demote),
    });
    const node = { abstention, leadership: { isEnabled: false }, roster: { view: { voters: [] } } };
    const { status, reason } = electionHealth(node as unknown as Node);
    expect([status, reason]).toEqual(['degraded', expect.stringContaining('restored')]);
    change([other]);
    await new Promise((resolve) => setImmediate(resolve));
    change([self, other]);
    expect(stages).toEqual(['demoted']);
    const hint = abstention?.error('NO_LEADER').hint;
    expect(hint).toContain('restart the daemon to re-enable voting');
    expect(hint).not.toContain('demote');
  });

  it('does not abstain if it becomes one of several voters after it has caught up', async () => {
    for (const voters of [[self], [other]]) {
      const { store, look, change } = setup(voters);
      await markRestored(store, 0);
      const abstention = await look();
      abstention?.caughtUp();
      change([self, other]);
      expect(abstention?.stage).toBeUndefined();
      expect(await look()).toBeUndefined();
    }
  });

  it('E3: abstains if it learns of an earlier promotion, also after a restart', async () => {
    const { store, look, change } = setup([other]);
    await markRestored(store, 0);
    await look();
    const abstention = await look();
    change([self, other]);
    abstention?.caughtUp();
    expect([abstention?.stage, (await look())?.stage]).toEqual(['voter', 'voter']);
  });
});
