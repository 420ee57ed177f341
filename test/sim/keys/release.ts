/**
 * Adapts the keyring and share store of release 0.2.0 to the key simulator, loading them from
 * git history. It must use that release's names and paths. The release ranked certificates and
 * adopted the winner, and the simulator must keep finding the resulting bugs.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Keystore, StoredShare } from '../../../src/mpc/keys/keystore.ts';
import { reveal, Secret } from '../../../src/mpc/secret.ts';
import { commitOf } from '../../support/old-release.ts';
import { quietLogger } from '../../support/world.ts';
import { clusterId } from './ledger.ts';
import { type Machine, openShares, type Program, TOYS, type Version } from './program.ts';

const MAX_BYTES = 20_000;
const projectRoot = resolve(import.meta.dirname, '../../..');

/** Imports the modules from a temporary copy of the release's sources. They are untyped here. */
async function importRelease() {
  const root = mkdtempSync(join(tmpdir(), 'bzzz-keys-'));
  const load = (path: string) => import(pathToFileURL(join(root, 'src', path)).href);
  try {
    const archive = execFileSync('git', ['archive', commitOf('0.2.0'), 'src', 'package.json'], {
      cwd: projectRoot,
      maxBuffer: 64 * 1_048_576,
    });
    execFileSync('tar', ['-x', '-C', root], { input: archive });
    symlinkSync(join(projectRoot, 'node_modules'), join(root, 'node_modules'));
    // Set the limit first, because schemas read it when their module is loaded.
    (await load('base/limits.ts')).LIMITS.recordBytes = MAX_BYTES;
    return {
      ...(await load('mpc/certificate/certificate.ts')),
      ...(await load('mpc/keys/keyring.ts')),
      ...(await load('mpc/keys/keystore.ts')),
      ...(await load('mpc/keys/stopped-keys.ts')),
      ...(await load('mpc/keys/share-book.ts')),
    };
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}

const modules = await importRelease();

/** Converts shares to and from the release's keystore, in which they are plain bytes. */
function withSecrets(keystore: Keystore): Program['keystore'] {
  const convert = (stored: StoredShare, change: (value: never) => unknown): StoredShare => {
    const signingShare = change(stored.share.signingShare as never) as Secret;
    return { ...stored, share: { ...stored.share, signingShare } };
  };
  const wrap = (stored: StoredShare | undefined): StoredShare | undefined =>
    stored && convert(stored, (bytes) => new Secret(bytes));
  return {
    putPending: (sid, stored, verify) => keystore.putPending(sid, convert(stored, reveal), verify),
    pending: (sid) => keystore.pending(sid).then(wrap),
    share: (keyId) => keystore.share(keyId).then(wrap),
  };
}

async function start(machine: Machine): Promise<Program> {
  const { self, keyId, kv, clock } = machine;
  const keyring = await modules.Keyring.open({
    ...modules.certificateRules(clusterId, TOYS),
    kv: kv.sub('keys'),
    self,
    wallMs: clock.wallMs,
    logger: quietLogger,
  });
  const { keystore, shares } = await openShares(
    { ...modules, ShareStore: modules.ShareBook },
    machine,
    keyring,
  );
  return {
    keystore: withSecrets(keystore),
    shares,
    entry: () => keyring.byId(keyId),
    changeCount: () => keyring.byId(keyId)?.changes ?? 0,
    shareStatus: () => modules.ShareBook.prototype.standing.call(shares, keyId),
    configHash: () => undefined,
    add: (certificate) => keyring.add(certificate),
    addEpoch: (link, agreed) => keyring.addEpoch(keyId, link, agreed),
    addChange: (agreed) => keyring.addChange(keyId, agreed),
    async updateShares() {
      const entry = keyring.byId(keyId);
      if (entry === undefined) return;
      await shares.update(entry);
      // In this release a session erases its share once any link of its epoch is certified: see
      // `passedBy` in reshare-session.ts and `passed` in recover.ts.
      for (const sid of await keystore.pendingSessions()) {
        const pending = await keystore.pending(sid);
        if (pending !== undefined && pending.epoch <= entry.key.epoch)
          await shares.dropPending(sid);
      }
    },
  };
}

export const RELEASE: Version = { isRelease: true, maxBytes: MAX_BYTES, start };
