/**
 * Runs the commands of docs/how-to/tpm.md on the Debian package, with `systemd-creds` and the TPM
 * emulator swtpm. A script takes the place of the service manager.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { backUpService } from '../support/backups.ts';
import { until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { noScratchSystem } from '../support/scratch-system.ts';
import { buildPackages, ServiceHost, SUDO } from '../support/service-host.ts';

const reason = noScratchSystem();
if (reason !== undefined) console.log(`skipped: ${reason}`);

/** TPM2_PCR_Extend of PCR 7, with an empty password and one SHA-256 digest. */
const EXTEND_PCR_7 = `8002 00000041 00000182 00000007 00000009 40000009 0000 00 0000 00000001 000b ${'11'.repeat(32)}`;
const DROP_IN = '/etc/systemd/system/bzzz.service.d/passphrase.conf';

/**
 * Starts the service with the credentials and variables of its unit and drop-ins. While /run/kill
 * has a process ID, the next restart kills that process.
 */
const SYSTEMCTL = String.raw`#!/bin/sh
credentials=/run/credentials/bzzz.service
case $1 in
  daemon-reload) cat /usr/lib/systemd/system/bzzz.service /etc/systemd/system/bzzz.service.d/*.conf >/run/unit 2>/dev/null; exit 0 ;;
  is-active) exec test -e /run/active ;;
esac
[ ! -e /run/active ] || kill $(cat /run/pid)
while [ -e /run/active ]; do sleep 0.05; done
rm -rf $credentials
[ $1 != stop ] || exit 0
install -d -m 700 -o bzzz -g bzzz /var/lib/bzzz /var/cache/bzzz $credentials
install -d -m 750 -o bzzz -g bzzz /run/bzzz
umask 077
for line in $(sed -n 's/^SetCredentialEncrypted=//p' /run/unit); do
  name=$(echo $line | cut -d: -f1)
  echo $line | cut -d: -f2 | systemd-creds decrypt --name=$name - - >$credentials/$name || exit 1
  chown bzzz $credentials/$name
done
touch /run/active
env -i PATH=/usr/bin:/bin $(sed -n 's/^Environment=//p' /run/unit) \
  BZZZ_LISTEN=127.0.0.1:$(cat /run/port) BZZZ_HTTP_LISTEN=127.0.0.1:0 BZZZ_MDNS_ENABLED=false setsid --fork sh -c '
  setpriv --reuid=bzzz --regid=bzzz --init-groups bzzz daemon --wait & echo $! >/run/pid
  wait; rm /run/active' </dev/null >>/run/journal 2>&1
[ ! -e /run/kill ] || { pid=$(cat /run/kill); rm /run/kill; kill -9 $pid; }
`;

/**
 * The machine has a TPM once /run/tpm exists. Like the kernel's resource manager, the script frees
 * the sessions and objects that an earlier client has left, with TPM2_FlushContext.
 */
const systemdCreds = (port: number): string => String.raw`#!/bin/bash
[ "$1" != has-tpm2 ] || { echo -firmware; [ -e /run/tpm ] || echo -driver; exit 1; }
[ -e /run/tpm ] || exec /usr/bin/systemd-creds --tpm2-device=/run/tpm "$@"
for handle in '\x'{02,80}'\0\0\x0'{0,1,2}; do
  { printf '\x80\x01\0\0\0\x0e\0\0\x01\x65'$handle >&3; head -c 10 <&3 >/dev/null; } 3<>/dev/tcp/127.0.0.1/${port}
done
exec /usr/bin/systemd-creds --tpm2-device=swtpm:host=127.0.0.1,port=${port} "$@"
`;

/** The TPM library expects the control channel on the port after the command channel. */
async function adjacentPorts(): Promise<number> {
  const [first, second] = [await freePort(), await freePort()];
  return second === first + 1 ? first : adjacentPorts();
}

async function startTpm(dir: string): Promise<{ port: number; stop(): Promise<unknown> }> {
  const [port, pidFile] = [await adjacentPorts(), join(dir, 'pid')];
  mkdirSync(dir);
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
  await until('swtpm', () => existsSync(pidFile));
  const stop = (): Promise<unknown> => {
    swtpm.kill('SIGKILL');
    return exited;
  };
  return { port, stop };
}

async function send(port: number, hex: string): Promise<void> {
  const socket = connect(port, '127.0.0.1');
  socket.write(Buffer.from(hex.replaceAll(' ', ''), 'hex'));
  const [response] = await once(socket, 'data');
  socket.destroy();
  expect(response.readUInt32BE(6), 'the response code').toBe(0);
}

describe.skipIf(reason !== undefined || ['swtpm', 'systemd-creds', 'dpkg-deb'].some(lacks))(
  'the passphrase of the service',
  () => {
    let home: string;
    let host: ServiceHost;
    let tpm: Awaited<ReturnType<typeof startTpm>>;
    let offlineCopy = '';

    const root = (lines: string): Promise<string> =>
      host.sh(
        `${SUDO}\nset -e; PATH=/usr/local/bin:$PATH; umask 077; mkdir -p /srv/admin; cd /srv/admin\n{\n${lines}\n} 2>&1`,
      );
    const reboot = (): Promise<string> => root('systemctl daemon-reload; systemctl restart');
    const eventually = (line: string): Promise<unknown> =>
      until(line, () => root(line).then(() => true), 120_000);
    const expectKey = (): Promise<unknown> => eventually('bzzz sign main --message hello');
    const plainFiles = (): Promise<string> =>
      root(`cd /var/lib/bzzz; grep -L bzzz-encrypted-key *.key || true`);

    beforeAll(async () => {
      home = mkdtempSync(join(tmpdir(), 'bzzz-tpm-'));
      tpm = await startTpm(join(home, 'tpm'));
      const [file = ''] = buildPackages(home);
      host = await ServiceHost.open(home, '');
      await host.install(basename(file));
      await host.sh(`cat >/usr/local/bin/systemctl <<'END'\n${SYSTEMCTL}END
        cat >/usr/local/bin/systemd-creds <<'END'\n${systemdCreds(tpm.port)}END
        echo ${await freePort()} >/run/port
        chmod 755 /usr/local/bin/systemctl /usr/local/bin/systemd-creds`);
    });
    afterAll(async () => {
      if (host)
        await root('systemctl stop; [ ! -e /run/peer ] || kill -9 $(cat /run/peer)').finally(() =>
          host.close(),
        );
      await tpm?.stop();
      rmSync(home, { recursive: true, force: true });
    });

    it('encrypts a new host from the start, and says what it protects without a TPM', async () => {
      await expect(root(steps('tpm:seal'))).rejects.toThrow('no TPM 2.0 device');
      expect(await root('bzzz key passphrase --generate --no-tpm')).toContain('credential.secret');
      await root('bzzz init --cluster lab');
      expect(await plainFiles()).toBe('');
      await root(`systemctl stop; rm -r /var/lib/bzzz ${DROP_IN}`);
    });

    it('survives an interruption, and is sealed without a copy on the disk', async () => {
      await reboot();
      await root(`bzzz init --cluster lab; invitation=$(bzzz invite --quiet)
        (export BZZZ_DATA_DIR=/srv/peer BZZZ_LISTEN=127.0.0.1:${await freePort()} BZZZ_MDNS_ENABLED=false
        bzzz join $invitation
        bzzz daemon </dev/null >/dev/null 2>&1 & echo $! >/run/peer)`);
      await eventually('bzzz key create main --threshold 2 --parties 2');
      expect(await plainFiles()).toBe('http.key\nidentity.key\nshare.key\n');
      const killed = `sh -c 'echo $$ >/run/kill; exec bzzz key passphrase --generate' || echo $?`;
      expect(await root(`touch /run/tpm; ${killed}`)).toMatch(/^passphrase +\w{48}$.*^137$/ms);
      await reboot();
      await expectKey();

      const output = await root(steps('tpm:seal'));
      expect(output).toContain('sealed to the TPM');
      [offlineCopy = ''] = /\b[0-9a-f]{48}\b/.exec(output) ?? [];
      expect(await plainFiles()).toBe('');
      const places = '/etc/bzzz /etc/systemd /var/lib/bzzz /var/lib/systemd /srv/admin /run';
      expect(await root(`grep -rlsF -D skip ${offlineCopy} ${places} || true`)).toMatch(
        /^\/run\/credentials\/bzzz.service\/tpm-passphrase-\w+\n$/,
      );
      expect(await root('bzzz config show')).toMatch(/^keys.passphrase_file +\/run\/cred/m);
      // It prints a line for each directive that systemd would ignore.
      expect(await root('systemd-analyze verify --man=no bzzz.service')).toBe('');
      await reboot();
      await expectKey();
    });

    it('also encrypts a restored host', async () => {
      await root(`echo "five random words" >backup.pass
        ${backUpService('host.bak', 'backup.pass')}
        systemctl stop; rm -r /var/lib/bzzz/*
        bzzz restore host.bak --passphrase-file backup.pass`);
      expect(await plainFiles()).toBe('');
      await reboot();
      await root('bzzz key start main');
      await expectKey();
    });

    it('is sealed again from the offline copy after a Secure Boot update', async () => {
      await send(tpm.port, EXTEND_PCR_7);
      await expect(reboot()).rejects.toThrow('policy');
      const reseal = (text: string): Promise<string> =>
        root(`mkdir -p /media/usb; echo ${text} >/media/usb/attic.pass\n${steps('tpm:reseal')}`);
      const before = await root(`cat ${DROP_IN}`);
      await expect(reseal('typo')).rejects.toThrow('offline copy');
      expect(await root(`cat ${DROP_IN}`)).toBe(before);
      await reseal(offlineCopy);
      await reboot();
      await expectKey();
    });
  },
);
