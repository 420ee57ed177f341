/**
 * Startup preflight: reads and validates every file that the daemon needs, in the data directory
 * and elsewhere, without writing anything. `bzzz config check` runs the same code, so it cannot
 * accept files that the daemon would reject.
 *
 * It does not check the bootstrap peer list, which is optional, or anything that needs the open
 * database. Only the daemon decrypts the identity, because other commands may lack the passphrase.
 * @module
 */

import type { EffectiveConfig } from '../config/config.ts';
import { configRemoved } from '../config/load.ts';
import { checkAgainstRoster } from '../config/rules.ts';
import { readPassphrase } from '../mpc/keys/keyfile.ts';
import { checkSocketPath } from '../node/control-socket/socket.ts';
import { loadGenesis, loadInvitation, type NodeFiles } from '../storage/cluster.ts';
import { checkPrivateDir, dataDirPaths, exists } from '../storage/datadir.ts';
import { loadIdentity, loadPeerId } from '../storage/identity.ts';
import { loadPendingSetup } from '../storage/pending-setup.ts';
import { keySource } from '../storage/shares.ts';
import { checkPolicyProgram } from '../system/policy-program-check.ts';
import { systemRandom } from '../system/system.ts';
import { withNewPassphrase } from './new-passphrase.ts';

type PublicFiles = Omit<NodeFiles, 'key' | 'source'>;

/**
 * Runs {@link checkStartFiles}, and loads the identity.
 * @throws the errors of that function and of {@link loadIdentity}.
 */
export async function loadStartFiles<T>(
  effective: EffectiveConfig,
  notSetUp: () => T,
): Promise<NodeFiles | T> {
  const files = await checkStartFiles(effective, notSetUp);
  if (files === undefined) return notSetUp();
  const source = keySource(files.paths, effective.config.keyPassphraseFile, systemRandom);
  const key = await loadIdentity(files.paths, source);
  return key === undefined ? notSetUp() : { ...files, key, source };
}

/**
 * Loads the files that need no passphrase, and checks the paths in the settings.
 * @param notSetUp called if neither `bzzz init` nor `bzzz join` has run. It may throw.
 * @throws BAD_CONFIG, LOOSE_PERMISSIONS, DISK_FAILED, BAD_MESSAGE, INVALID_INVITATION;
 * KEYSTORE_LOCKED for the passphrase file; PATH_TOO_LONG and CONFLICT for the control sockets.
 */
export async function checkStartFiles(
  effective: EffectiveConfig,
  notSetUp?: () => unknown,
): Promise<PublicFiles | undefined> {
  const { dataDir, configFile, keyPassphraseFile, policyProgram, controlSocket, groupSocket } =
    withNewPassphrase(effective).config;
  const found = await loadNodeFiles(dataDir);
  if ((await exists(dataDirPaths(dataDir).configLoaded)) && !(await exists(configFile)))
    throw configRemoved(configFile);
  if (found === undefined) notSetUp?.();
  else {
    checkAgainstRoster(effective, { clusterName: found.genesis.name, role: undefined });
  }
  if (keyPassphraseFile !== undefined) {
    for (const encoding of await readPassphrase(keyPassphraseFile)) encoding.fill(0);
  }
  if (policyProgram !== undefined) await checkPolicyProgram(policyProgram);
  await checkSocketPath({ path: controlSocket, access: 'owner' });
  if (groupSocket !== 'off') await checkSocketPath({ path: groupSocket, access: 'group' });
  return found;
}

async function loadNodeFiles(dir: string): Promise<PublicFiles | undefined> {
  if (!(await exists(dir))) return undefined;
  await checkPrivateDir(dir);
  const paths = dataDirPaths(dir);
  const [peerId, genesis] = [await loadPeerId(paths), await loadGenesis(paths)];
  if (peerId === undefined || genesis === undefined) return undefined;
  await loadPendingSetup(paths);
  return { paths, genesis, invitation: await loadInvitation(paths) };
}
