/**
 * Checks the items of the production checklist that only a host itself can see: where its passphrase
 * is, and whether it saves snapshots and runs a policy program.
 * Members exchange the results for `bzzz doctor`.
 * @module
 */
import { stat, statfs } from 'node:fs/promises';
import { systemCode } from '../base/errors.ts';
import type { Config } from '../config/config.ts';
import type { HostGap } from '../net/diagnostics/types.ts';
import { dataDirPaths } from '../storage/datadir.ts';
import { plainHostKeys } from '../storage/host-keys.ts';

type Files = Pick<Config, 'dataDir' | 'keyPassphraseFile'>;

interface Features {
  readonly hasPolicyProgram: boolean;
  readonly hasRecoveryList: boolean;
  readonly isAutomatic: boolean;
}

/** The magic numbers of tmpfs and ramfs in statfs(2). */
const MEMORY_FILE_SYSTEMS = [0x0102_1994, 0x8584_58f6];
/** `bzzz key passphrase` gives this name to a credential that no TPM protects. */
const CREDENTIAL_WITHOUT_TPM = /^\/run\/credentials\/[^/]+\/disk-passphrase-/;

export async function hostGaps(files: Files, features: Features): Promise<readonly HostGap[]> {
  const gaps = [...(await passphraseGaps(files))];
  if (!features.hasPolicyProgram) gaps.push('no-policy-program');
  if (!features.hasRecoveryList) return [...gaps, 'no-recovery-keys'];
  return features.isAutomatic ? gaps : [...gaps, 'snapshots-manual'];
}

async function passphraseGaps({ keyPassphraseFile, dataDir }: Files): Promise<readonly HostGap[]> {
  if (keyPassphraseFile === undefined) return ['no-passphrase'];
  const [isStored, plainKeys] = await Promise.all([
    // The file may be deleted after the start. One that cannot be examined may still be there.
    isOnDisk(keyPassphraseFile, dataDir).catch((thrown) => systemCode(thrown) !== 'ENOENT'),
    // An unreadable key file must not hide the other findings.
    plainHostKeys(dataDirPaths(dataDir)).catch(() => []),
  ]);
  return [
    ...(isStored ? (['passphrase-on-disk'] as const) : []),
    ...(plainKeys.length > 0 ? (['plain-identity'] as const) : []),
  ];
}

/** Any persistent file system counts, because `/etc` and `/var` may be partitions of one disk. */
async function isOnDisk(path: string, dataDir: string): Promise<boolean> {
  if (CREDENTIAL_WITHOUT_TPM.test(path)) return true;
  const [file, data] = await Promise.all([stat(path), stat(dataDir)]);
  if (!file.isFile()) return false;
  return file.dev === data.dev || !MEMORY_FILE_SYSTEMS.includes((await statfs(path)).type);
}
