/**
 * Sets up the cluster of `bzzz dev --hardened` with the steps of docs/how-to/production.md. The
 * administrator's key is generated, and stored in the login as a workload's is, so neither
 * ssh-keygen nor the user's ssh-agent is involved.
 * @module
 */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { signingKeyOf } from '../../access/ed25519.ts';
import { parseLink } from '../../access/link.ts';
import { fingerprintOfKey } from '../../access/ssh-signature.ts';
import { saveLogin } from '../../auth/credentials/saved-login.ts';
import { BzzzError } from '../../base/errors.ts';
import { formatLoginFile } from '../../client/node/login-file.ts';
import { idOf, LoginStore } from '../../client/node/login-store.ts';
import { captureProgram } from '../../system/program.ts';
import { installationRoot } from '../../system/version.ts';
import { eventually, type LocalCluster } from './cluster.ts';
import { setupEnvironment, type Variables } from './environment.ts';
import { stablePort } from './ports.ts';

const HOSTS = ['node1', 'node2', 'node3'] as const;

/**
 * @param port the port of the first host, or 0 for a free one.
 * @returns the variables for clients. They name no daemon, so clients use the saved login.
 */
export async function startHardened(cluster: LocalCluster, port: number): Promise<Variables> {
  const { folder } = cluster;
  const env = setupEnvironment(process.env, folder);
  const bzzz = (...args: string[]) => cluster.delayRemoval(() => runCommand(args, env));
  const seed = randomBytes(32);
  const list = join(folder, 'hosts.txt');
  const keys = join(folder, 'keys');
  writeFileSync(list, await bzzz('recovery', 'keygen', ...HOSTS, '--out-dir', keys));
  const choices = ['--admin', `admin=${fingerprintOfKey(signingKeyOf(seed))}`, '--recovery', list];
  // Logins find the hosts by their addresses, which must therefore survive a restart.
  const listenOn = async (given = 0) => ({ listen: `127.0.0.1:${given || (await stablePort())}` });

  const founder = await cluster.createFounder(await listenOn(port), choices);
  const second = await cluster.invite(founder, HOSTS[1], 'persistent', await listenOn(), choices);
  await second.ready();
  const third = await cluster.invite(founder, HOSTS[2], 'persistent', await listenOn(), choices);
  await third.waitFor('start', () => true);
  await second.approve(third);
  await cluster.waitForVoters();

  const links = await eventually('waiting for the links of all hosts', async () => {
    const texts = await Promise.all(
      [second, third].map(({ dir }) => bzzz('access', 'link', '--quiet', '--data-dir', dir)),
    );
    const found = texts.map((text) => text.trim());
    return found.every((text) => parseLink(text).hosts.length === HOSTS.length) ? found : undefined;
  });
  const link = parseLink(links[0] ?? '');
  writeFileSync(join(folder, 'admin.login'), formatLoginFile(seed, link), { mode: 0o600 });
  // `bzzz login` reuses the credential of the saved login.
  const credential = { type: 'key', seed: seed.toString('base64url') } as const;
  const profile = { id: idOf(folder), link, credential };
  await cluster.delayRemoval(() => saveLogin(env, profile, new LoginStore()));
  await bzzz('login', ...links);
  return { TEMPORARY_BZZZ_CLUSTER: folder };
}

/** Returns the command's standard output. */
async function runCommand(args: readonly string[], env: NodeJS.ProcessEnv): Promise<string> {
  const file = join(installationRoot(), 'bin/bzzz');
  const { exit, stdout, stderr } = await captureProgram(file, args, { env, maxBytes: 65_536 });
  if (exit.code === 0) return stdout.toString();
  throw new BzzzError('INTERNAL', `cannot set up the cluster: bzzz ${args[0]} failed`, {
    why: stderr.toString().trim().replaceAll(/\s+/g, ' '),
  });
}
