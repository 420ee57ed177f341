/**
 * Runs the `vault` on the PATH in dev mode, as the baseline for signing and decryption. It is one
 * process on loopback, with no disk and no audit log.
 */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { until } from '../test/support/cluster.ts';
import { freePort } from '../test/support/free-port.ts';
import { bodyOf, type ServerAddress } from './http.ts';

export interface Vault {
  readonly api: ServerAddress;
  readonly pid: number;
  stop(): void;
}

/** Starts a server with the transit engine mounted. @param home an existing temporary folder. */
export async function startVault(home: string): Promise<Vault> {
  const api = { host: '127.0.0.1', port: await freePort(), token: randomBytes(12).toString('hex') };
  const flags = [`-dev-root-token-id=${api.token}`, `-dev-listen-address=${api.host}:${api.port}`];
  const child = spawn('vault', ['server', '-dev', '-dev-no-store-token', ...flags], {
    stdio: 'ignore',
    // The developer's own settings must not apply.
    env: {
      PATH: process.env.PATH,
      HOME: home,
      CHECKPOINT_DISABLE: '1',
      DBUS_SESSION_BUS_ADDRESS: 'disabled:',
      VAULT_CLUSTER_ADDR: `https://${api.host}:${await freePort()}`,
    },
  });
  const stop = (): void => void child.kill('SIGKILL');
  process.once('exit', stop);
  await until('Vault has started', async () => {
    await bodyOf(api, '/v1/sys/mounts/transit', { type: 'transit' });
    return true;
  });
  return { api, pid: child.pid ?? 0, stop };
}
