/**
 * Reads and tests every file that a start of the daemon depends on: those of the data directory,
 * and those that the settings name. `bzzz config check` calls the same function, so that it never
 * accepts what the daemon then refuses. Nothing is written.
 *
 * Not covered is the list of bootstrap peers, without which the daemon goes on, and whatever only
 * the open database can tell, such as whether the passphrase is the right one.
 * @module
 */

import type { Effective } from '../config/config.ts';
import { checkAgainstRoster } from '../config/rules.ts';
import { readPassphrase } from '../mpc/keys/keyfile.ts';
import { checkSocketPath } from '../node/control-socket/socket.ts';
import { loadGenesis, loadInvitation, type NodeFiles } from '../storage/cluster.ts';
import { checkPrivateDir, dataDirPaths, exists } from '../storage/datadir.ts';
import { loadIdentity } from '../storage/identity.ts';
import { checkPolicyProgram } from '../system/policy-program-check.ts';

/**
 * @param notSetUp gives the result, or throws, when `init` or `join` has not run yet.
 * @throws BAD_CONFIG, LOOSE_PERMISSIONS, DISK_FAILED, KEYSTORE_LOCKED for the passphrase file,
 * PATH_TOO_LONG and CONFLICT for the control sockets, BAD_MESSAGE and INVALID_INVITATION.
 */
export async function loadStartFiles<T>(
  effective: Effective,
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
    for (const form of await readPassphrase(keyPassphraseFile)) form.fill(0);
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
