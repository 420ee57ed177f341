/**
 * Restores a host from a decrypted backup, for `bzzz restore`. A backup has the host's state
 * (host-state.ts) as rows. One from release 0.3 or earlier has no tokens and no TLS key.
 * @module
 */
import { hkdfSync, type KeyObject } from 'node:crypto';
import { ACCESS_TABLE } from '../../access/replication/store.ts';
import { SUSPENDED_TOKENS } from '../../auth/token-store.ts';
import type { KeyId, SessionId } from '../../base/brands.ts';
import type { KeyValue } from '../../base/ports.ts';
import type { Config } from '../../config/config.ts';
import { markKeysRestored } from '../../mpc/keys/key-rows.ts';
import { Keystore } from '../../mpc/keys/keystore.ts';
import { decrypt, KEY_BYTES, takeKey, wipe } from '../../mpc/keys/sharefile.ts';
import { RECOVERY_TABLE } from '../../mpc/protection/protection.ts';
import type { DataDirPaths } from '../../storage/datadir.ts';
import type { KeyShare } from '../../threshold/types.ts';
import { markRestored } from '../abstention.ts';
import { markAuthoritiesRestored } from '../authorities.ts';
import {
  type BackupShare,
  type DecryptedBackup,
  decodePart,
  unsupportedVersion,
} from '../contents.ts';
import { type HostState, listenerSchema, restoreWarnings, wipeHostState } from '../host-state.ts';
import { readBackupKeys } from '../read-keys.ts';
import { type FillDeps, type RestoreOptions, restoreHost, type SavedHost } from '../restore.ts';
import { readTables } from './tables.ts';

const NO_DATA = new Uint8Array(0);

/** Encrypts the row `node!listener`, which has the TLS key and the listener's settings. */
export const listenerKey = (identity: Uint8Array): KeyObject =>
  takeKey(new Uint8Array(hkdfSync('sha256', identity, NO_DATA, 'bzzz/backup/listener', KEY_BYTES)));

/** @throws BAD_MESSAGE. */
export async function hostStateOfBackup(
  backup: Pick<DecryptedBackup, 'head' | 'items'>,
): Promise<HostState & { readonly hasClientState: boolean }> {
  const { self, identity } = backup.head;
  const rows = await readTables(backup, ['node', RECOVERY_TABLE, SUSPENDED_TOKENS, ACCESS_TABLE]);
  const listener = rows.node.find(([key]) => key === 'listener')?.[1];
  const plain = listener && decrypt(listenerKey(identity), listener, NO_DATA);
  if (listener && !plain) throw unsupportedVersion();
  try {
    return {
      peerId: self,
      identity: new Uint8Array(identity),
      recoveryList: rows[RECOVERY_TABLE],
      tokens: rows[SUSPENDED_TOKENS],
      omittedTokens: 0,
      hasListRows: rows[ACCESS_TABLE].length > 0,
      hasClientState: plain !== undefined,
      ...(plain ? decodePart(listenerSchema, plain, plain.length) : { tlsKey: null, settings: {} }),
    };
  } finally {
    wipe(plain ?? NO_DATA);
  }
}

/** Tells the owner what API clients need before they work again. */
export async function backupWarnings(
  backup: Pick<DecryptedBackup, 'head' | 'items'>,
  config: Pick<Config, 'httpListen' | 'httpNames' | 'httpCertificate'>,
): Promise<readonly string[]> {
  const state = await hostStateOfBackup(backup);
  wipeHostState(state);
  if (state.hasClientState) return restoreWarnings(state, config);
  return [
    'this backup was created by bzzz 0.3 or earlier, so the API tokens are lost, and so is the TLS key unless you still have http.key; give each API client a new token (`bzzz token create`) and certificate (`bzzz token certificate`)',
  ];
}

/** Restores a backup. See {@link restoreHost}. */
export async function restoreBackup(
  paths: DataDirPaths,
  backup: DecryptedBackup,
  options: RestoreOptions,
): Promise<string | undefined> {
  const { self, createdAtMs, genesis, boot } = backup.head;
  const state = await hostStateOfBackup(backup);
  const fill: SavedHost['fill'] = (root, source) => fillStore(root, backup, { ...options, source });
  const host = { id: `${self} ${createdAtMs}`, state, genesis, boot, fill };
  return restoreHost(paths, host, options).finally(() => wipeHostState(state));
}

/** Writes a backup's rows and shares to an empty store, and marks the store as restored. */
export async function fillStore(
  root: KeyValue,
  backup: Pick<DecryptedBackup, 'head' | 'items'>,
  { random, source, certificates = {} }: FillDeps,
): Promise<void> {
  const { head, items } = backup;
  const { clusterId, self, createdAtMs } = head;
  const keystore = await Keystore.open({
    kv: root.sub('shares'),
    clusterId,
    self,
    random,
    source,
  });
  try {
    for await (const item of items()) {
      if ('share' in item) {
        await putShare(keystore, item.share);
      } else if (item.table !== 'node') {
        await root.sub(item.table).put(...item.row);
      }
    }
  } finally {
    keystore.close();
  }
  await markKeysRestored(root.sub('keys'));
  using saved = await readBackupKeys(backup, { certificates });
  const entries = Array.from(saved.keys.values(), ({ current }) => current);
  await markAuthoritiesRestored(root, entries, createdAtMs);
  await markRestored(root.sub('node'), createdAtMs);
}

async function putShare(keystore: Keystore, share: BackupShare): Promise<void> {
  const { state, id, epoch, index, signingShare, attached } = share;
  const stored = { share: { index, signingShare }, epoch, attached };
  const same = (back: KeyShare): boolean => back.signingShare.equals(signingShare);
  if (state === 'active') await keystore.restore(id as KeyId, stored, same);
  else await keystore.putPending(id as SessionId, stored, same);
}
