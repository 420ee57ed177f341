/**
 * `bzzz salvage`: a restore whose source is the damaged data directory itself. It needs no
 * passphrase, because it copies the shares in their encrypted form.
 * @module
 */
import { copyFile, link, mkdir, open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { type DataDirPaths, exists } from '../../storage/datadir.ts';
import { migrateSalvaged } from '../../storage/format.ts';
import { requireUnlocked } from '../../storage/integrity.ts';
import { salvageRows } from '../../storage/leveldb/salvage-rows.ts';
import { ignoreMissing, syncDir } from '../../system/atomic-write.ts';
import { installDataDir } from '../install.ts';
import { salvageHostFiles } from './host-files.ts';
import { markSalvaged } from './rows.ts';

export interface Salvaged {
  readonly peerId: PeerId;
  readonly cluster: string;
  /** The number of active or disabled shares. */
  readonly shares: number;
  /** The folder that now has the damaged files. */
  readonly replaced: string | null;
  readonly warnings: readonly string[];
}

/**
 * On failure, the directory is unchanged.
 * @throws STORE_MISSING, STORE_LOCKED, SCHEMA_TOO_NEW, DISK_FAILED; STORE_CORRUPT if the identity,
 * the genesis or the key of the shares is lost.
 */
export async function salvageDataDir(paths: DataDirPaths, nowMs: number): Promise<Salvaged> {
  for (const path of [paths.db, paths.identityKey]) {
    if (await exists(path)) continue;
    throw new BzzzError('STORE_MISSING', `cannot salvage this host: ${path} not found`, {
      hint: 'check the data directory; if this command was interrupted, move the files in restore.old or the last replaced-N back into it',
    });
  }
  await requireUnlocked(paths.db);
  const result = Promise.withResolvers<Omit<Salvaged, 'replaced'>>();
  const options = { id: `salvage ${nowMs}`, force: true };
  const replaced = await installDataDir(paths, options, async (staged, { root }) => {
    await salvageRows(paths.db, root);
    await migrateSalvaged(root, staged.db, paths.db);
    await linkBlocks(join(paths.db, 'blocks'), join(staged.db, 'blocks'));
    const host = await salvageHostFiles(paths, staged, root);
    const { shares, warnings } = await markSalvaged(root, staged, host, nowMs);
    result.resolve({
      peerId: host.self,
      cluster: host.genesis.name,
      shares,
      warnings: [...host.warnings, ...warnings],
    });
    return [paths.httpKey];
  });
  return { ...(await result.promise), replaced: replaced ?? null };
}

/** Block files never change and are verified when they are read, so both databases can share them. */
async function linkBlocks(from: string, to: string): Promise<void> {
  const files = await readdir(from, { withFileTypes: true }).catch(ignoreMissing);
  if (files === undefined) return;
  await mkdir(to, { mode: 0o700 });
  for (const { name } of files.filter((file) => file.isFile())) {
    // Some file systems have no hard links.
    await link(join(from, name), join(to, name)).catch(async () => {
      await copyFile(join(from, name), join(to, name));
      await using copy = await open(join(to, name), 'r');
      await copy.sync();
    });
  }
  await syncDir(to);
  await syncDir(join(to, '..'));
}
