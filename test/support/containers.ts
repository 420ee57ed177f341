/**
 * Runs a compose file without a container engine. Each service gets its own processes, host name,
 * volumes and network, and runs as the image's user. The image is a copy-on-write view of this
 * machine with this checkout installed. Needs root.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parse } from 'yaml';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import { projectRoot, type RunResult, run, until } from './cluster.ts';
import { Lan } from './netns.ts';
import { ScratchSystem } from './scratch-system.ts';

interface Service {
  readonly entrypoint?: readonly string[];
  readonly command?: readonly string[];
  readonly hostname?: string;
  readonly environment?: Readonly<Record<string, string>>;
  readonly restart?: string;
  readonly volumes?: readonly string[];
  readonly depends_on?: readonly string[] | Readonly<Record<string, { condition: string }>>;
}

/** Extracts the instructions of a Dockerfile that affect how the image runs. */
function imageOf(path: string) {
  const lines = readFileSync(path, 'utf8').replaceAll('\\\n', ' ').split('\n');
  const all = (word: string): readonly string[] =>
    lines.filter((line) => line.startsWith(`${word} `)).map((line) => line.slice(word.length + 1));
  const list = (word: string): readonly string[] => JSON.parse(all(word)[0] ?? '[]');
  return {
    env: all('ENV'),
    entrypoint: list('ENTRYPOINT'),
    command: list('CMD'),
    user: (all('USER')[0] ?? '').split(':'),
    /** The build steps that need no package repository. */
    steps: all('RUN').filter((line) => !line.includes('apt-get')),
  };
}

/** A real engine would retry indefinitely. */
const RETRIES = 5;

interface Container {
  readonly process: ChildProcess;
  /**
   * Resolves with the exit code. A service that restarts on failure resolves once it exits with 0.
   */
  readonly done: Promise<number | null>;
}

function mountLine(volume: string): string {
  const [name, at, mode] = volume.split(':');
  const mount = `mount --bind /mnt/${name} ${at}`;
  return mode === 'ro' ? `${mount}\nmount -o remount,bind,ro ${at}` : mount;
}

export class Containers {
  readonly #image = imageOf(join(projectRoot, 'deploy/Dockerfile'));
  readonly #services: Readonly<Record<string, Service>>;
  /** Contains one folder per volume. Mounted at /mnt in the scratch system. */
  readonly #home: string;
  readonly #running = new Map<string, Promise<Container>>();
  readonly #processes = new Set<ChildProcess>();
  readonly #lan: Lan;
  readonly #system: ScratchSystem;
  #isClosed = false;
  /** The combined output of the services. */
  log = '';

  private constructor(
    services: Readonly<Record<string, Service>>,
    home: string,
    system: ScratchSystem,
  ) {
    this.#services = services;
    this.#home = home;
    this.#system = system;
    this.#lan = new Lan(Object.keys(services).length);
  }

  /** @param file the compose file, relative to the project root. */
  static async open(file: string): Promise<Containers> {
    const { services } = parse(readFileSync(join(projectRoot, file), 'utf8'), { merge: true });
    const home = mkdtempSync(join(tmpdir(), 'bzzz-volumes-'));
    const engine = new Containers(services, home, await ScratchSystem.open(home));
    await engine.#build();
    return engine;
  }

  async #build(): Promise<void> {
    this.#system.lend(projectRoot, 'usr/lib/bzzz');
    const names = Object.keys(this.#services);
    const hosts = names.map((name, i) => `${this.#lan.address(i)} ${name}`);
    const lines = [
      'ln -sf ../lib/bzzz/bin/bzzz /usr/bin/bzzz',
      ...this.#image.steps,
      `echo '${hosts.join('\n')}' >>/etc/hosts`,
      // A new volume inherits the owner and mode of the folder in the image.
      ...Object.values(this.#services).flatMap(({ volumes = [] }) =>
        volumes.map((volume) => {
          const [name, at] = volume.split(':');
          return `[ -d /mnt/${name} ] || cp --archive ${at} /mnt/${name}`;
        }),
      ),
    ];
    for (const line of lines) {
      const { code, stderr } = await this.#system.sh(line);
      if (code !== 0) throw new Error(`${line}: ${stderr}`);
    }
  }

  /** Starts all services in dependency order. */
  async up(): Promise<void> {
    await Promise.all(Object.keys(this.#services).map((name) => this.#start(name)));
  }

  #start(name: string): Promise<Container> {
    const known = this.#running.get(name);
    if (known !== undefined) return known;
    const started = this.#startAfterOthers(name);
    this.#running.set(name, started);
    return started;
  }

  async #startAfterOthers(name: string): Promise<Container> {
    const { depends_on: others = [], restart } = this.#service(name);
    const conditions = Array.isArray(others)
      ? others.map((other) => [other, 'service_started'] as const)
      : Object.entries(others).map(([other, { condition }]) => [other, condition] as const);
    for (const [other, condition] of conditions) {
      const { done } = await this.#start(other);
      if (condition === 'service_completed_successfully') await done;
    }
    const process = this.#spawn(name);
    const ended = async (child: ChildProcess, tries: number): Promise<number | null> => {
      const [code] = await once(child, 'exit');
      if (code === 0 || restart !== 'on-failure') return code;
      if (tries === 0) throw new Error(`${name} fails: ${this.log}`);
      await sleep(500);
      if (this.#isClosed) return code;
      return ended(this.#spawn(name), tries - 1);
    };
    return { process, done: ended(process, RETRIES) };
  }

  #service(name: string): Service {
    const service = this.#services[name];
    if (service === undefined) throw new Error(`no service ${name}`);
    return service;
  }

  #spawn(name: string): ChildProcess {
    const service = this.#service(name);
    const mounts = (service.volumes ?? []).map(mountLine);
    const { entrypoint = this.#image.entrypoint, command: words = this.#image.command } = service;
    // Compose reads `$$` as a dollar sign.
    const command = [...entrypoint, ...words].map((word) => `'${word.replaceAll('$$', '$')}'`);
    const script = [
      ...mounts,
      `hostname ${service.hostname ?? 'a1b2c3d4e5f6'}`,
      `exec ${this.#asUser(service, command).join(' ')}`,
    ].join('\n');
    const at = Object.keys(this.#services).indexOf(name);
    const isolate = ['unshare', '--mount', '--uts', '--pid', '--fork', '--kill-child'];
    const args = ['netns', 'exec', this.#lan.namespace(at), ...this.#system.prefix, ...isolate];
    const child = spawn('ip', [...args, '--mount-proc', 'sh', '-ec', script], {
      cwd: '/',
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    this.#processes.add(child);
    child.once('exit', () => this.#processes.delete(child));
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (text) => (this.log += `${name}: ${text}`));
    }
    return child;
  }

  #asUser({ environment = {} }: Service, command: readonly string[]): readonly string[] {
    const [uid, gid] = this.#image.user;
    const given = Object.entries(environment).map(([name, value]) => `${name}=${value}`);
    const env = ['PATH=/usr/bin:/bin', 'HOME=/var/lib/bzzz', ...this.#image.env, ...given];
    const become = ['setpriv', `--reuid=${uid}`, `--regid=${gid}`, '--clear-groups'];
    return [...become, '--no-new-privs', '--bounding-set=-all', 'env', '-i', ...env, ...command];
  }

  async #pidOf(name: string): Promise<string> {
    const { process } = await this.#start(name);
    return until(`${name} runs`, () => firstProcess(process));
  }

  /** Runs a command in a running container. */
  async exec(name: string, command: readonly string[]): Promise<RunResult> {
    const into = ['--mount', '--uts', '--net', '--pid', '--root', '--wd=/'];
    const args = [`--target=${await this.#pidOf(name)}`, ...into];
    return run('nsenter', [...args, ...this.#asUser(this.#service(name), command)]);
  }

  /** Queries a daemon's control socket directly. */
  get<T>(name: string, path: string): Promise<T> {
    const socketPath = join(this.#home, name, 'node/control.sock');
    return new ControlClient({ socketPath, timeoutMs: 5_000 }).call<T>('GET', path);
  }

  /**
   * Stops all running services.
   * @returns their exit codes.
   */
  async down(): Promise<Readonly<Record<string, number | null>>> {
    const codes = [...this.#running].map(async ([name, started]) => {
      const { process: child, done } = await started;
      if (child.exitCode === null) process.kill(Number(await this.#pidOf(name)), 'SIGTERM');
      return [name, await done] as const;
    });
    const ended = Object.fromEntries(await Promise.all(codes));
    this.#running.clear();
    return ended;
  }

  /** Kills all processes and deletes all files. */
  async close(): Promise<void> {
    this.#isClosed = true;
    // Some services may be waiting for a dependency that will never succeed.
    for (const child of this.#processes) {
      // `--kill-child` stops working once the child changes its user.
      const pid = firstProcess(child);
      if (pid !== undefined) process.kill(Number(pid), 'SIGKILL');
      child.kill('SIGKILL');
    }
    await this.#system.close();
    this.#lan.remove();
    rmSync(this.#home, { recursive: true, force: true });
  }
}

/** Returns the host PID of a container's process 1, or undefined if there is none yet. */
function firstProcess({ pid }: ChildProcess): string | undefined {
  try {
    return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim() || undefined;
  } catch {
    return undefined;
  }
}
