/**
 * Reads this host's shares from its backup files, for `key recover --from`. The command decrypts
 * the files itself, because the daemon's sandbox may not be able to read them.
 * @module
 */
import type { KeyId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import type { KeyView } from '../../mpc/api/responses.ts';
import { encodeSuppliedShare } from '../../mpc/keys/supplied-share.ts';
import { readBackupKeys } from '../../node/backup/read-keys.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { visible } from '../terminal/text.ts';
import { openBackupFile, pairPassphrases } from './backup-files.ts';

/**
 * Returns the encoded shares of each key, by key id.
 * @throws BAD_USAGE for another host's backup; the errors of `openBackupFile`.
 */
export async function readOwnShares(
  context: Context,
  client: ControlClient,
  files: readonly string[],
  passphraseFiles: readonly string[],
  keys: readonly KeyView[],
): Promise<ReadonlyMap<string, readonly string[]>> {
  const { peerId } = await client.invoke('GET /v1/status');
  const passphrases = pairPassphrases(files, passphraseFiles);
  const [first, second] = keys;
  const filter = first !== undefined && second === undefined ? { only: first.keyId } : {};
  const found = new Map(keys.map(({ keyId }) => [keyId, new Set<string>()]));
  for (const [i, file] of files.entries()) {
    const backup = await openBackupFile(context, file, passphrases[i]);
    try {
      if (backup.head.self !== peerId) {
        throw new BzzzError('BAD_USAGE', `${file} is a backup of another host`, {
          why: `it belongs to ${backup.head.self}, and no host may see another host's shares`,
          hint: 'give each participant only its own backups; if that host is lost, restore it on a separate machine',
        });
      }
      using saved = await readBackupKeys(backup, filter);
      let count = 0;
      for (const [keyId, shares] of found) {
        for (const { entry, share } of saved.keys.get(keyId as KeyId)?.states ?? []) {
          if (share === undefined) continue;
          shares.add(
            encodeSuppliedShare({
              certificate: entry.certificate,
              config: entry.state.config,
              share,
            }),
          );
          count++;
        }
      }
      if (count === 0 && !context.json)
        context.io.err.write(`warning: ${visible(file)} has no share of the keys to recover\n`);
    } finally {
      backup.close();
    }
  }
  return new Map([...found].map(([keyId, shares]) => [keyId, [...shares]]));
}
