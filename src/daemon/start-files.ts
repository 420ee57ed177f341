/**
 * Startup preflight: reads and validates every file that the daemon needs, in the data directory
 * and elsewhere, without writing anything. `bzzz config check` runs the same code, so it cannot
 * accept files that the daemon would reject.
 *
 * It does not check the bootstrap peer list, which is optional, or anything that needs the open
 * database, such as whether the passphrase is correct.
 * @module
 */

import type { EffectiveConfig } from '../config/config.ts';
import { checkAgainstRoster } from '../config/rules.ts';
import { readPassphrase } from '../mpc/keys/keyfile.ts';
import { checkSocketPath } from '../node/control-socket/socket.ts';
import { loadGenesis, loadInvitation, type NodeFiles } from '../storage/cluster.ts';
import { checkPrivateDir, dataDirPaths, exists } from '../storage/datadir.ts';
import { loadIdentity } from '../storage/identity.ts';
import { checkPolicyProgram } from '../system/policy-program-check.ts';

/**
 * Loads the node's files and checks the paths in the settings.
 * @param notSetUp called if neither `bzzz init` nor `bzzz join` has run. Its result is returned in
 * place of the files.
 * @throws BAD_CONFIG, LOOSE_PERMISSIONS, DISK_FAILED, BAD_MESSAGE, INVALID_INVITATION;
 * KEYSTORE_LOCKED for the passphrase file; PATH_TOO_LONG and CONFLICT for the control sockets.
 */
export async function loadStartFiles<T>(
  effective: EffectiveConfig,
  notSetUp: () => T,
): Promise<NodeFiles | T> {
  const { dataDir, keyPassphraseFile, policyProgram, controlSocket, groupSocket } =
    effective.config;
  const found = await loadNodeFiles(dataDir);
  const files = found ?? notSetUp();
  if (found !== undefined) {
    checkAgainstRoster(effective, { clusterName: found.genesis.name, role: undefined });
  }
  if (keyPassphraseFile !== undefined) {
    for (const encoding of await readPassphrase(keyPassphraseFile)) encoding.fill(0);
  }
  if (policyProgram !== undefined) await checkPolicyProgram(policyProgram);
  await checkSocketPath({ path: controlSocket, access: 'owner' });
  if (groupSocket !== 'off') await checkSocketPath({ path: groupSocket, access: 'group' });
  return files;
}

async function loadNodeFiles(dir: string): Promise<NodeFiles | undefined> {
  if (!(await exists(dir))) return undefined;
  await checkPrivateDir(dir);
  const paths = dataDirPaths(dir);
  const [key, genesis] = [await loadIdentity(paths), await loadGenesis(paths)];
  if (key === undefined || genesis === undefined) return undefined;
  return { paths, key, genesis, invitation: await loadInvitation(paths) };
}
