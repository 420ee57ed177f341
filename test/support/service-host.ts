/**
 * Installs the Debian package on a scratch system and starts the service as systemd would, with the
 * unit's command line, user, environment and umask.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { copyCheckout } from './checkout.ts';
import { projectRoot, run } from './cluster.ts';
import { ScratchSystem } from './scratch-system.ts';

const UNIT = readFileSync(join(projectRoot, 'packaging/bzzz.service'), 'utf8');

/** Returns the values of a directive in the unit file. */
const unit = (name: string): readonly string[] =>
  [...UNIT.matchAll(new RegExp(`^${name}=(.*)$`, 'gm'))].map(([, value = '']) => value);

/** A fake `systemctl` that logs its arguments. It reports every service as enabled and inactive. */
const SYSTEMCTL = `#!/bin/sh
echo "$@" >>/run/told
case "$*" in *is-enabled*) echo enabled ;; *is-active*) exit 3 ;; esac
`;

/** A `sudo` replacement for root shells on machines without sudo. */
export const SUDO = `sudo() {
  [ "$1" = -u ] || { "$@"; return; }
  user=$2; shift 2
  setpriv --reuid=$user --regid=$user --init-groups "$@"
}`;

export const hasDpkg = (await run('dpkg-deb', ['--version']).catch(() => undefined)) !== undefined;

/** Builds packages into a folder, from a copy of the checkout. @returns their paths. */
export function buildPackages(out: string, ...options: readonly string[]): readonly string[] {
  const root = mkdtempSync(join(tmpdir(), 'bzzz-checkout-'));
  try {
    const script = join(copyCheckout(root), 'scripts/package/deb.ts');
    const args = [script, '--uncompressed', `--out=${out}`, ...options];
    return execFileSync(process.execPath, args, { cwd: root, encoding: 'utf8', stdio: 'pipe' })
      .trim()
      .split('\n');
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}

export interface ServiceResponse {
  readonly code: number;
  readonly text: string;
}

export class ServiceHost {
  readonly #system: ScratchSystem;
  readonly #settings: string;
  /** The command prefix that enters the host's network namespace. */
  readonly #network: readonly string[];
  #daemon: ChildProcess | undefined;

  private constructor(system: ScratchSystem, settings: string, network: readonly string[]) {
    this.#system = system;
    this.#settings = settings;
    this.#network = network;
  }

  /**
   * @param shared a folder to mount at /mnt.
   * @param settings extra environment for the service: `NAME=value NAME=value`.
   * @param network a command prefix, such as `ip netns exec NAME`.
   */
  static async open(
    shared: string,
    settings: string,
    network: readonly string[] = [],
  ): Promise<ServiceHost> {
    const host = new ServiceHost(await ScratchSystem.open(shared), settings, network);
    // Systemd is not running, so install the fake `systemctl`. Also skip the man page index.
    await host.sh(`rm -f /usr/sbin/policy-rc.d /var/lib/man-db/auto-update
      mkdir -p /run/systemd/system
      echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/scratch
      cat >/usr/bin/systemctl <<'END'
${SYSTEMCTL}END
      chmod 755 /usr/bin/systemctl`);
    return host;
  }

  get pid(): number | undefined {
    return this.#daemon?.pid;
  }

  /**
   * Runs a shell command as root.
   * @throws if it fails.
   */
  async sh(line: string): Promise<string> {
    const ran = await this.#run(line);
    if (ran.code !== 0) throw new Error(`${line} -> ${ran.code}\n${ran.stderr}${ran.stdout}`);
    return ran.stdout;
  }

  /** Runs commands as `user` and returns their output. */
  async as(user: string, commands: string): Promise<string> {
    const become = `setpriv --reuid=${user} --regid=${user} --init-groups env HOME=/home/${user}`;
    const { stdout, stderr } = await this.#run(`${become} sh -ec '${commands}'`);
    return stdout + stderr;
  }

  #run(line: string): ReturnType<typeof run> {
    const [command = '', ...args] = [...this.#network, ...this.#system.prefix, 'sh', '-c', line];
    return run(command, args, { cwd: '/' });
  }

  /** @param name the file name of a package in the shared folder. */
  install(name: string): Promise<string> {
    return this.sh(`dpkg -i /mnt/${name}`);
  }

  /** Returns the `systemctl` calls made since the last call of this method. */
  told(): Promise<string> {
    return this.sh('cat /run/told; rm /run/told');
  }

  /** Creates the unit's directories and starts its command. */
  async start(): Promise<void> {
    await this.sh(`install -d -m 700 -o bzzz -g bzzz /var/lib/bzzz /var/cache/bzzz
      install -d -m 750 -o bzzz -g bzzz /run/bzzz`);
    const [user] = unit('User');
    const own = `PATH=/usr/bin:/bin HOME=/var/lib/bzzz ${unit('Environment').join(' ')}`;
    const env = `env -i ${own} ${this.#settings} ${unit('ExecStart')[0]}`;
    const line = `umask ${unit('UMask')}
      exec setpriv --reuid=${user} --regid=${user} --init-groups ${env}`;
    const [command = '', ...args] = [...this.#network, ...this.#system.prefix, 'sh', '-c', line];
    this.#daemon = spawn(command, args, { cwd: '/', stdio: ['ignore', 'ignore', 'inherit'] });
  }

  /**
   * Waits for the service to exit.
   * @returns its exit code and signal.
   */
  async ended(): Promise<readonly unknown[]> {
    if (this.#daemon === undefined || this.#daemon.exitCode !== null) return [];
    return once(this.#daemon, 'exit');
  }

  stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<readonly unknown[]> {
    const ended = this.ended();
    this.#daemon?.kill(signal);
    return ended;
  }

  /** Sends a non-terminating signal to the service. */
  signal(name: NodeJS.Signals): void {
    this.#daemon?.kill(name);
  }

  /** Sends a request directly to the owner's control socket, without the CLI. */
  ask(path: string, method = 'GET', json?: object): Promise<ServiceResponse> {
    return new Promise((done, fail) => {
      const socketPath = `/proc/${this.pid}/root/var/lib/bzzz/control.sock`;
      const headers = { 'content-type': 'application/json' };
      const outgoing = request({ socketPath, path, method, headers }, (response) => {
        let text = '';
        response.on('data', (chunk) => (text += chunk));
        response.once('end', () => done({ code: response.statusCode ?? 0, text }));
      });
      outgoing.once('error', fail);
      outgoing.end(json === undefined ? undefined : JSON.stringify(json));
    });
  }

  async close(): Promise<void> {
    await this.stop('SIGKILL');
    await this.#system.close();
  }
}
