/** The Debian package: its contents, and the installation, upgrade and removal of the service. */

import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { backUpService } from '../support/backups.ts';
import { run, until } from '../support/cluster.ts';
import { guide, steps } from '../support/pages.ts';
import { noScratchSystem } from '../support/scratch-system.ts';
import { buildPackages, hasDpkg, ServiceHost, SUDO } from '../support/service-host.ts';

const MAX_EXPOSURE = 2.0;
/** `e_machine` of an ELF file. */
const MACHINES = { amd64: 62, arm64: 183 } as const;
type Architecture = keyof typeof MACHINES;
const HERE: Architecture = process.arch === 'arm64' ? 'arm64' : 'amd64';

if (!hasDpkg) console.log('skipped: there is no dpkg-deb');
const reason = hasDpkg ? noScratchSystem() : 'no dpkg-deb';
if (hasDpkg && reason !== undefined) console.log(`skipped: ${reason}`);

/** Tests listen on loopback only. */
const LOOPBACK = 'BZZZ_LISTEN=/ip4/127.0.0.1/tcp/0 BZZZ_MDNS_ENABLED=false';

let home: string;

beforeAll(() => {
  home = mkdtempSync(join(tmpdir(), 'bzzz-deb-test-'));
  if (hasDpkg) buildPackages(join(home, 'first'), '--all');
});
afterAll(() => rmSync(home, { recursive: true, force: true }));

const packageOf = (architecture: Architecture): string => {
  const [name = ''] = readdirSync(join(home, 'first')).filter((n) => n.includes(architecture));
  return join(home, 'first', name);
};

describe.skipIf(!hasDpkg)('the packages', () => {
  /** Returns the ELF machine types of a package's binaries, and the names of all its files. */
  function contents(architecture: Architecture) {
    const dir = join(home, architecture);
    execFileSync('dpkg-deb', ['--extract', packageOf(architecture), dir]);
    const names = readdirSync(dir, { recursive: true, encoding: 'utf8' }).sort();
    const machines = names
      .filter((name) => /(?:\.node|bin\/node)$/.test(name) && statSync(join(dir, name)).isFile())
      .map((name) => readFileSync(join(dir, name)).readUInt16LE(18));
    rmSync(dir, { recursive: true });
    return { names, machines };
  }

  it('differ between architectures only in compiled files', () => {
    const [amd64, arm64] = [contents('amd64'), contents('arm64')];
    // Node, LevelDB and libsodium.
    expect(amd64.machines).toEqual(Array(3).fill(MACHINES.amd64));
    expect(arm64.machines).toEqual(Array(3).fill(MACHINES.arm64));
    const common = (names: readonly string[]) =>
      names.filter((name) => !/linux-|\.node$/.test(name));
    expect(common(arm64.names)).toEqual(common(amd64.names));
    expect(amd64.names).toContain('usr/lib/systemd/system/bzzz.service');
    expect(amd64.names).toContain('usr/lib/systemd/system/bzzz-agent.service');
    expect(amd64.names).toContain('usr/lib/systemd/system/bzzz-ssh-revoked.timer');
    expect(amd64.names).toContain('usr/sbin/bzzz-ssh-revoked');
  });

  it('follow Debian policy on dependencies, documents and scripts', () => {
    const dir = join(home, 'policy');
    execFileSync('dpkg-deb', ['--raw-extract', packageOf(HERE), dir]);
    const read = (name: string): Buffer => readFileSync(join(dir, name));
    expect(`${read('DEBIAN/control')}`).toMatch(/^Depends: .*\blibatomic1, passwd, procps\b/m);
    for (const command of readdirSync(join(dir, 'usr/bin'))) {
      expect(`${gunzipSync(read(`usr/share/man/man1/${command}.1.gz`))}`).toContain('.SH NAME');
    }
    const copyright = `${read('usr/share/doc/bzzz/copyright')}`;
    expect(copyright).toContain('/usr/share/common-licenses/Apache-2.0');
    expect(copyright).not.toContain('TERMS AND CONDITIONS FOR USE');
    expect(`${gunzipSync(read('usr/share/doc/bzzz/changelog.gz'))}`).toMatch(
      /^bzzz \(\S+\) unstable; .*\n -- .+ <.+> {2}\w{3}, \d\d \w{3} \d{4} [\d:]{8} \+0000\n$/s,
    );
    // The package does not depend on a system Node, so no script may need one.
    const executables = readdirSync(dir, { recursive: true, encoding: 'utf8' }).filter(
      (name) => /\.[cm]?js$/.test(name) && (statSync(join(dir, name)).mode & 0o100) !== 0,
    );
    expect(executables.filter((name) => statSync(join(dir, name)).isFile())).toEqual([]);
    rmSync(dir, { recursive: true });
  });

  it('are reproducible, regardless of the build environment', () => {
    const hash = (path = ''): string =>
      createHash('sha256').update(readFileSync(path)).digest('hex');
    const before = process.umask(0o077);
    // Without arguments, only this machine's architecture is built.
    const [again, ...others] = buildPackages(join(home, 'second'));
    expect(others).toEqual([]);
    process.umask(before);
    expect(hash(again)).toBe(hash(packageOf(HERE)));
  });
});

it.for(['bzzz', 'bzzz-agent'])('contain the hardened systemd unit %s', async (unit, { skip }) => {
  const args = ['security', '--offline=true', '--no-pager', `packaging/${unit}.service`];
  const ran = await run('systemd-analyze', args).catch(() => undefined);
  const found = /exposure level for \S+ (\d+\.\d+)/.exec(ran?.stdout ?? '');
  if (found === null) skip('systemd-analyze is not there, or too old for --offline');
  expect(Number(found?.[1])).toBeLessThanOrEqual(MAX_EXPOSURE);
});

describe.skipIf(reason !== undefined)('the service', () => {
  let host: ServiceHost;

  const install = (): Promise<string> => host.install(packageOf(HERE).slice(home.length + 1));
  const status = async () => JSON.parse((await host.ask('/v1/status')).text);
  const isReady = (): Promise<true> =>
    until('the service is ready', async () => (await status()).ready === true);

  beforeAll(async () => {
    host = await ServiceHost.open(home, LOOPBACK);
  });
  afterAll(() => host?.close());

  it('is installed and started, with a user, a manual page and completion', async () => {
    await install();
    expect(await host.told()).toMatch(/ start bzzz\.service/);
    expect(await host.sh('id -nG bzzz')).toBe('bzzz\n');
    expect(
      await host.sh('man -l /usr/share/man/man1/bzzz.1.gz || zcat /usr/share/man/man1/bzzz.1.gz'),
    ).toContain('key create');
    const complete = 'COMP_WORDS=(bzzz key cr) COMP_CWORD=2; _bzzz; echo $COMPREPLY';
    const script = '. /usr/share/bash-completion/completions/bzzz';
    expect(await host.sh(`bash -c '${script}; ${complete}'`)).toBe('create\n');
  });

  it('loses only its connections on upgrade, and keeps its data on removal', async () => {
    await host.sh('useradd --create-home --groups bzzz member; useradd stranger');
    // `init` must not create a per-user node when the service is installed.
    const early = await host.as('member', 'bzzz init --cluster lab --timeout 1s || ls -A');
    expect(early).toMatch(/systemctl status bzzz/);
    expect(await host.sh('find /home/member -name identity.key')).toBe('');
    await host.start();
    await until('the service answers', status);
    // A member of the socket's group can create an ordinary cluster.
    expect(await host.as('member', 'bzzz init --cluster lab; bzzz invite')).toMatch(/^bzzz1/m);
    await isReady();
    const { peerId } = await status();
    expect(await host.as('root', 'bzzz status')).toContain(peerId);
    expect(await host.as('member', 'bzzz status')).toContain(peerId);
    expect(await host.as('stranger', 'bzzz status')).toContain('adduser');
    await host.told().catch(() => '');
    await install();
    expect(await host.told()).toMatch(/try-restart bzzz\.service/);
    expect((await status()).peerId).toBe(peerId);
    // An administrator's policy-rc.d can forbid the restart.
    const policy = '/usr/sbin/policy-rc.d';
    await host.sh(`printf '#!/bin/sh\\nexit 101\\n' >${policy}; chmod 755 ${policy}`);
    await host.sh(`/var/lib/dpkg/info/bzzz.postinst configure 0.2.0; rm ${policy}`);
    expect(await host.told()).not.toContain('restart');

    // Remove the program files, so that the running daemon cannot load anything more.
    await host.sh('dpkg --remove bzzz');
    expect(await host.sh('ls /usr/lib | grep -c ^bzzz || true')).toBe('0\n');
    const { paths } = JSON.parse((await host.ask('/openapi.json')).text);
    const readable = Object.keys(paths).filter(
      (path) => 'get' in paths[path] && !/[{]|events|records/.test(path),
    );
    expect(readable.length).toBeGreaterThan(10);
    for (const path of readable) expect((await host.ask(path)).code, path).toBeLessThan(500);
    expect((await host.ask('/metrics')).text).toContain('bzzz_info');
    host.signal('SIGHUP');
    host.signal('SIGUSR1');
    await until('the configuration is read again', async () =>
      (await host.ask('/v1/events?follow=0&after=0.0')).text.includes('config.reloaded'),
    );
    expect(await host.stop()).toEqual([0, null]);

    await host.sh('rm /run/told');
    await install();
    expect(await host.told()).toMatch(/ start bzzz\.service/);
    await host.sh('dpkg --purge bzzz');
    // Earlier versions kept the operator's settings in the data directory.
    await host.sh('echo "log.level: debug" >>/var/lib/bzzz/config.yaml');
    await install();
    const dropIn = '/etc/systemd/system/bzzz.service.d/settings.conf';
    expect(await host.sh(`cat ${dropIn}`)).toContain('BZZZ_CONFIG=/var/lib/bzzz/config.yaml');
    await host.start();
    await isReady();
    expect((await status()).peerId).toBe(peerId);
    expect(await host.stop()).toEqual([0, null]);
  });

  it('lets root change its configuration file, which keeps its owner, mode and comments', async () => {
    const file = '/etc/bzzz/config.yaml';
    await host.sh(`chgrp bzzz ${file}; chmod 640 ${file}`);
    const state = (): Promise<string> => host.sh(`stat -c '%U %G %a' ${file}; cat ${file}`);
    const original = await state();
    const config = (words: string): Promise<string> => host.as('root', `bzzz config ${words}`);
    const inEffect = async (name: string): Promise<unknown> =>
      JSON.parse((await host.ask('/v1/config')).text).find(
        ({ key }: { key: string }) => key === name,
      ).value;

    expect(await config('set node.max_connections 200')).toContain('takes effect after a restart');
    await host.start();
    await isReady();
    expect(await inEffect('node.max_connections')).toBe(200);
    expect(await config('set audit.reads true')).toBe(
      `changed audit.reads and saved it to ${file}\n` +
        'previous value: false (default); to undo, run: bzzz config unset audit.reads\n',
    );
    expect(await inEffect('audit.reads')).toBe(true);
    const changed = await state();
    expect(changed).toContain('#audit.reads: false\naudit.reads: true\n');

    expect(await config('set audit.reads perhaps')).toContain('expected true or false');
    expect(await config('set dht.replication 3')).toContain('--after-restart');
    expect(await config('set discovery.mdns_enabled true --after-restart')).toContain(
      "is set by the daemon's env BZZZ_MDNS_ENABLED",
    );
    expect(await host.as('member', 'bzzz config set audit.reads false')).toContain('sudo');
    expect(await state()).toBe(changed);

    expect(await config('unset audit.reads')).toContain(`removed audit.reads from ${file}`);
    expect(await inEffect('audit.reads')).toBe(false);
    expect(await config('unset node.max_connections --after-restart')).toContain(
      'will be 300 after a restart',
    );
    expect(await state()).toBe(original);
    expect(await host.sh('bzzz audit --action config.set')).toContain('config.set');
    expect(await host.stop()).toEqual([0, null]);
  });

  it('is restored from a backup by the documented steps', async () => {
    await host.start();
    await isReady();
    const { peerId } = await status();
    await host.sh(`${SUDO}
      mkdir -p /media/usb; cd /root; umask 077; echo "five random words" >backup.pass
      ${backUpService('/media/usb/attic.backup', '/root/backup.pass')}`);
    expect(await host.stop()).toEqual([0, null]);
    await host.sh(`${SUDO}\n${steps('service:reset')}`);
    await host.start();
    await until('it waits for a cluster', async () => (await status()).peerId === null);
    const passphrase = 'bzzz key passphrase --file /root/backup.pass';
    expect(await host.as('member', passphrase)).toContain('with sudo');
    expect(await host.as('root', 'bzzz key passphrase --none')).toContain('sudo -u bzzz env');
    expect(await host.stop()).toEqual([0, null]);
    await host.sh(`${SUDO}\n${steps('service:restore')}`);
    await host.start();
    await isReady();
    expect((await status()).peerId).toBe(peerId);
    expect(await host.stop()).toEqual([0, null]);
  });

  it('is restored from a snapshot that only root can read', async () => {
    await host.start();
    await isReady();
    const { peerId } = await status();
    // A directory stands in for the laptop, which logs in to the host as root.
    const onLaptop = (lines: string) =>
      host.sh(`${SUDO}
        ssh() (shift; cd /root; "$@")
        scp() { cp $(echo "$@" | sed s,attic:,/root/,); }
        set -e; umask 077; mkdir -p /home/laptop; cd /home/laptop
        ${lines}`);
    await onLaptop(`bzzz recovery keygen ${peerId} --out attic.key >hosts.txt
      ssh attic bzzz recovery set - <hosts.txt
      ssh attic bzzz snapshot save saved.snap
      scp attic:saved.snap lab.snap`);
    expect(await host.stop()).toEqual([0, null]);
    const restore = guide('snapshot:restore', { 'attic,cellar': `${peerId} --yes lab --force` });
    await onLaptop(restore.replace('laptop$ ', '').replace('attic$ ', '<attic.key ssh attic '));
    expect(await host.sh('find /var/lib/bzzz/replaced-1 /var/lib/bzzz/db ! -user bzzz')).toBe('');
    await host.start();
    await isReady();
    expect((await status()).peerId).toBe(peerId);
    expect(await host.stop()).toEqual([0, null]);
  });
});
