/**
 * Runs "Set up a production cluster" from the Debian package on three hosts that find each other by
 * mDNS, and from the client package on a laptop.
 */
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bzzzPath, run } from '../support/cluster.ts';
import { fillIn } from '../support/guide-machines.ts';
import { HOSTS, setupGuide } from '../support/guide-procedures.ts';
import { Host } from '../support/lan-hosts.ts';
import { Lan, lanMissing } from '../support/netns.ts';
import { promptedLines, steps } from '../support/pages.ts';
import { noScratchSystem } from '../support/scratch-system.ts';
import { buildPackages, hasDpkg, ServiceHost, SUDO } from '../support/service-host.ts';
import { lacksSsh } from '../support/sshd.ts';

const missing = hasDpkg ? (lanMissing() ?? noScratchSystem()) : 'there is no dpkg-deb';
if (missing !== undefined) console.warn(`skipped: the package on three hosts: ${missing}`);

const HERE = process.arch === 'arm64' ? 'arm64' : 'amd64';
const WAIT = { timeout: 60_000, interval: 1_000 };

describe.skipIf(missing !== undefined || lacksSsh())('the production setup', () => {
  let directory: string;
  let lan: Lan;
  let laptop: Host;
  const hosts = new Map<string, ServiceHost>();
  /** The later tests would otherwise wait in vain. */
  let hasSigned = false;

  function host(name: string): ServiceHost {
    const found = hosts.get(name);
    if (found === undefined) throw new Error(`the page uses an unknown machine, ${name}`);
    return found;
  }

  /** Runs a command as a member of the group `bzzz`, or as root. @returns all its output. */
  async function type(machine: string, command: string): Promise<string> {
    if (machine !== 'laptop') {
      const user = command.startsWith('sudo ') ? '' : 'sudo -u member env HOME=/home/member';
      return host(machine).sh(`${SUDO}\ncd /mnt; ${user} ${command} 2>&1`);
    }
    const [, files, target = ''] = /^scp (.*) (\w+):$/.exec(command) ?? [];
    if (files !== undefined) {
      for (const file of files.split(' '))
        copyFileSync(join(laptop.home, file), join(directory, target, file));
      return '';
    }
    const printed = await laptop.type(`{\n${command}\n} </dev/null 2>&1`);
    const [, output = '', code] = /^(.*?)(\d+) $/s.exec(printed) ?? [];
    if (code !== '0') throw new Error(`${command} -> ${code}\n${output}`);
    return output;
  }

  const json = async (machine: string, command: string) =>
    JSON.parse(await type(machine, `${command} --json`));

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'bzzz-package-'));
    buildPackages(join(directory, 'build'), HERE);
    lan = new Lan(HOSTS.length + 1);
    laptop = new Host(directory, lan.namespace(HOSTS.length), 'laptop');
    const packed = await run('npm', ['run', 'pack:client', '--', '--out', laptop.home]);
    expect(packed.code, packed.stderr).toBe(0);
    await type(
      'laptop',
      `export npm_config_prefix=$HOME/.local npm_config_offline=true
      PATH=$HOME/.local/bin:${dirname(process.execPath)}:$PATH
      ${steps('laptop:install')}
      mkdir -m 700 .ssh && ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
      cp .ssh/id_ed25519.pub ada.pub`,
    );
    const install = `${SUDO}\ncd /mnt; USER=member; useradd --create-home $USER`;
    await Promise.all(
      HOSTS.map(async (name, i) => {
        // Each host sees only its own folder, as /mnt.
        const folder = join(directory, name);
        mkdirSync(folder, { mode: 0o755 });
        await run('cp', ['-rl', join(directory, 'build'), folder]);
        const one = await ServiceHost.open(
          folder,
          `BZZZ_NODE_NAME=${name} BZZZ_LOG_LEVEL=warn`,
          lan.place(i).prefix,
        );
        hosts.set(name, one);
        await one.sh(`${install}\n${steps('package:install')}`);
        expect(await one.told()).toMatch(/ start bzzz\.service/);
      }),
    );
  }, 600_000);

  afterAll(async () => {
    laptop?.kill();
    await Promise.all([...hosts.values()].map((one) => one.close()));
    lan?.remove();
    rmSync(directory, { recursive: true, force: true });
  });

  it('produces a signature', async () => {
    // Do not wait for the services here. The first commands must wait for them.
    for (const one of hosts.values()) await one.start();
    const history: { line: string; output: string }[] = [];
    for (const { machine, command: line } of promptedLines(setupGuide())) {
      const output = await type(machine, fillIn(line, history));
      history.push({ line, output });
      if (line.includes(' init ')) expect(output).toContain('`bzzz invite`');
      if (line.includes(' access link')) expect(output).toMatch(/^bzzz-link\S+\n$/);
    }
    const verify = 'bzzz verify release --message hello --signature-file hello.sig';
    expect(await type('laptop', verify)).toMatch(/^valid: key release/m);
    hasSigned = true;
  }, 600_000);

  it('gives a hardened cluster with a guarded, protected key', async () => {
    expect(hasSigned).toBe(true);
    const keyFiles = readFileSync(join(laptop.home, 'hosts.txt'), 'utf8').trim().split('\n');
    for (const name of HOSTS) {
      expect(await json(name, 'bzzz status')).toMatchObject({ hardened: true });
      const list = await json(name, 'bzzz recovery show');
      const lines = list.hosts.map(
        (one: Record<string, string>) => `${one.name} ${one.recipient} ${one.passKey}`,
      );
      expect([lines, list.warnings]).toEqual([keyFiles, []]);
    }
    const sources = async () =>
      (await json('office', 'bzzz peers')).flatMap((peer: { sources: string[] }) => peer.sources);
    await expect.poll(sources, WAIT).toContain('mdns');
    await expect
      .poll(() => type('laptop', 'bzzz key show release'), WAIT)
      .toMatch(/^protected +yes/m);
    await expect(type('attic', 'sudo bzzz sign release --message hello')).rejects.toThrow(/guard/);
  }, 600_000);

  it('saves snapshots that a recovery key opens', async () => {
    expect(hasSigned).toBe(true);
    // The client package cannot read snapshots, so the laptop uses the full program.
    const verify = async () => {
      await type('attic', 'sudo cp $(ls /var/lib/bzzz/snapshots/*.snap | tail -1) lab.snap');
      copyFileSync(join(directory, 'attic/lab.snap'), join(laptop.home, 'lab.snap'));
      return type('laptop', `${bzzzPath} snapshot verify lab.snap -i keys/attic.key`);
    };
    await expect.poll(verify, WAIT).toMatch(/^release /m);
  }, 600_000);

  it('leaves only the notes that the page lists', async () => {
    expect(hasSigned).toBe(true);
    const ids = async () => {
      const { findings, notes } = await json('laptop', steps('production:check').trim());
      const all = [...findings, ...notes].map(({ id }: { id: string }) => id);
      // That note is about the machine that runs the test.
      return all.filter((id) => id !== 'overloaded').sort();
    };
    await expect.poll(ids, WAIT).toEqual(['no-passphrase', 'single-admin', 'snapshots-on-site']);
  }, 600_000);

  it('is upgraded by the documented steps', async () => {
    const again = steps('service:upgrade');
    expect(await host('attic').sh(`${SUDO}\ncd /mnt\n${again}`)).toMatch(/^ready +yes/m);
  });
});
