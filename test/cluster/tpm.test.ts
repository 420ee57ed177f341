/**
 * Runs the commands of docs/how-to/tpm.md against the emulator swtpm. The test takes the place of
 * the service manager: it decrypts the credential and starts the daemon.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { freePort } from '../support/free-port.ts';
import { hostKeyFinder } from '../support/host-keys.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';

/** TPM2_PCR_Extend of PCR 7, with an empty password and one SHA-256 digest. */
const EXTEND_PCR_7 = `8002 00000041 00000182 00000007 00000009 40000009 0000 00 0000 00000001 000b ${'11'.repeat(32)}`;

/** The TPM library expects the control channel on the port after the command channel. */
async function adjacentPorts(): Promise<number> {
  const [first, second] = [await freePort(), await freePort()];
  return second === first + 1 ? first : adjacentPorts();
}

/** Runs the guide's commands in the node's home directory, with a freshly booted TPM. */
async function boot(
  node: TestNode,
  lines: string,
  { tpm = 'tpm', isUpdated = false } = {},
): Promise<string> {
  const [dir, port] = [join(node.home, tpm), await adjacentPorts()];
  const pidFile = join(dir, 'pid');
  mkdirSync(dir, { recursive: true });
  rmSync(pidFile, { force: true });
  const at = (number: number): string => `type=tcp,bindaddr=127.0.0.1,port=${number}`;
  const swtpm = spawn(
    'swtpm',
    [
      ...['socket', '--tpm2', '--tpmstate', `dir=${dir}`, '--pid', `file=${pidFile}`],
      ...['--server', at(port), '--ctrl', at(port + 1), '--flags', 'not-need-init,startup-clear'],
    ],
    { stdio: 'ignore' },
  );
  const exited = once(swtpm, 'exit');
  try {
    await until('swtpm', () => existsSync(pidFile));
    if (isUpdated) await send(port, EXTEND_PCR_7);
    const local = lines
      .replaceAll(/\/(?:run|etc\/bzzz)\//g, `${node.home}/`)
      .replaceAll('/var/lib/bzzz', node.dataDir)
      .replaceAll(/ -[ou] bzzz|^ *sudo systemctl .*/gm, '')
      .replaceAll('systemd-creds', `systemd-creds --tpm2-device=swtpm:host=127.0.0.1,port=${port}`);
    return await type(node, local).finally(() => send(port, SHUTDOWN));
  } finally {
    swtpm.kill('SIGKILL');
    await exited;
  }
}

/** TPM2_Shutdown. A TPM locks itself after a few restarts without it. */
const SHUTDOWN = '8001 0000000c 00000145 0000';

async function send(port: number, hex: string): Promise<void> {
  const socket = connect(port, '127.0.0.1');
  socket.write(Buffer.from(hex.replaceAll(' ', ''), 'hex'));
  const [response] = await once(socket, 'data');
  socket.destroy();
  expect(response.readUInt32BE(6), 'the response code').toBe(0);
}

it.skipIf(['swtpm', 'systemd-creds', 'openssl'].some(lacks))(
  'a host starts with a passphrase that only its own TPM releases',
  async () => {
    const cluster = await Cluster.start(2, { BZZZ_HTTP_LISTEN: '127.0.0.1:0' });
    onTestFinished(() => cluster.stop());
    const node = cluster.node(1);
    await node.json(['key', 'create', 'main', '--threshold', '2', '--parties', '2']);
    const findKeys = hostKeyFinder(node.dataDir);

    const [offlineCopy] = /^[0-9a-f]{48}$/m.exec(await boot(node, steps('tpm:seal'))) ?? [];
    const check = steps('tpm:check');
    await expect(boot(node, check, { tpm: 'other' })).rejects.toThrow('Failed to');
    await expect(boot(node, check, { isUpdated: true })).rejects.toThrow('policy');
    expect(await boot(node, check)).toMatch(/^OK$/m);

    await node.kill('SIGTERM');
    expect(findKeys()).toEqual(['http.key', 'identity.key']);
    await boot(node, `touch /etc/bzzz/config.yaml\n${steps('tpm:encrypt')}`);
    expect(findKeys()).toEqual([]);
    expect((await node.cli(['daemon'])).stderr).toContain('no passphrase is configured');

    // After a Secure Boot update, the owner seals the offline copy again.
    const updated = { isUpdated: true };
    await boot(node, steps('tpm:seal', { 'openssl rand -hex 24': `echo ${offlineCopy}` }), updated);
    const unit = steps('tpm:unit');
    const [, name, path] = /^ *LoadCredentialEncrypted=(\w+):(.+)$/m.exec(unit) ?? [];
    expect(unit).toContain(`BZZZ_KEY_PASSPHRASE_FILE=/run/credentials/bzzz.service/${name}\n`);
    await boot(
      node,
      `umask 277; systemd-creds decrypt --name=${name} ${path} - > credential`,
      updated,
    );
    await node.start({ BZZZ_KEY_PASSPHRASE_FILE: join(node.home, 'credential') });
    await cluster.meshed();
    await boot(node, steps('tpm:start'));
    expect(existsSync(join(node.home, 'bzzz-passphrase'))).toBe(false);
    await node.json(['sign', 'main', '--message', 'hello']);
  },
);
