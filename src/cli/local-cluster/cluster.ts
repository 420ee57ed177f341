/**
 * A temporary cluster for `bzzz dev` and `bzzz demo`. Its daemons are child processes that listen on
 * free ports of the loopback interface and keep their data in one temporary folder. They end with
 * this process unless they are released.
 * @module
 */

import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { mkdtemp, open, readFile, rm } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { systemReason } from '../../base/system-reason.ts';
import { inspectDaemon } from '../../client/node/busy-daemon.ts';
import { SETTING_LIST, type SettingKey } from '../../config/config.ts';
import type { StatusResponse } from '../../schemas/schemas.ts';
import { checkPrivateDir, dataDirPaths } from '../../storage/datadir.ts';
import { Program } from '../../system/program.ts';
import { installationRoot } from '../../system/version.ts';
import { ControlClient } from '../terminal/client.ts';
import { daemonEnvironment } from './environment.ts';
import { folderPrefix, type LocalClusterName } from './folder.ts';

/** The timeout of one call to a daemon. */
const CALL_MS = 90_000;
/**
 * The timeout of one step. It is long because the machine may be busy, and the user can always
 * interrupt.
 */
const WAIT_MS = 600_000;
/** The initial polling interval. */
const POLL_MS = 50;
/** The longest polling interval. Frequent polling would take CPU time from the daemons. */
const SLOWEST_POLL_MS = 250;

/** The caller's umask may deny even the owner access to new directories, as 177 does. */
export const DAEMON_UMASK = 0o077;
/** The parents of the cluster's folder that are tried if `TMPDIR` is unsuitable. */
const FALLBACK_DIRS = ['/tmp', '/var/tmp', '/dev/shm'];
/** As long as the longest socket path below the cluster's folder, `node11/control.sock`. */
const PROBE_SOCKET = 'longest-socket.sock';

export type Settings = Readonly<Partial<Record<SettingKey, string>>>;

/** One daemon of the cluster. */
export class LocalNode {
  readonly name: string;
  /** The data directory. */
  readonly dir: string;
  readonly client: ControlClient;
  peerId = '';
  /** Aborts when the cluster is removed, which may happen while the node is starting. */
  readonly #removed: AbortSignal;
  #child: Program | undefined;
  #spawning: Promise<unknown> = Promise.resolve();

  constructor(name: string, dir: string, removed: AbortSignal) {
    this.name = name;
    this.dir = dir;
    this.#removed = removed;
    this.client = new ControlClient({
      socketPath: dataDirPaths(dir).socket,
      timeoutMs: CALL_MS,
      connectRetryMs: 10_000,
      signal: removed,
    });
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  get running(): boolean {
    return this.#child?.isRunning === true;
  }

  /**
   * Creates the data directory with a configuration file. Unlike variables, the file keeps the host
   * on the loopback interface if the user restarts its daemon, and `bzzz config set` can change it.
   */
  configure(settings: Settings): void {
    this.#removed.throwIfAborted();
    const all: Settings = {
      nodeName: this.name,
      listen: '127.0.0.1:0',
      mdnsEnabled: 'false',
      ...settings,
    };
    const lines = SETTING_LIST.flatMap(([key, { yaml }]) =>
      all[key] === undefined ? [] : `${yaml}: ${all[key]}\n`,
    );
    // Synchronous, so that it cannot overlap with the removal of the folder.
    mkdirSync(this.dir, { mode: 0o700 });
    writeFileSync(join(this.dir, 'config.yaml'), lines.join(''), { mode: 0o600 });
  }

  /**
   * Runs a command that needs no daemon, such as `init` or `join`.
   * @param input written to its stdin. Pass secrets here, because every user can read command
   * lines.
   */
  async command(args: readonly string[], input = ''): Promise<void> {
    const { code } = await (await this.#spawn(args, input)).exited;
    if (code !== 0) throw await this.#failure(`bzzz ${args[0]} failed`);
  }

  /** Starts the daemon. */
  async start(): Promise<void> {
    await this.#spawn(['daemon'], '');
  }

  /** Detaches the daemon, so that it keeps running after this process exits. */
  release(): void {
    this.#child?.release();
  }

  /** Waits until the node is a cluster member that is ready to sign. */
  ready(): Promise<void> {
    return this.waitFor('become ready', ({ ready }) => ready);
  }

  /** Waits until the daemon's status passes `test`, and sets `peerId`. */
  async waitFor(what: string, test: (status: StatusResponse) => boolean): Promise<void> {
    const status = await eventually(`waiting for ${this.name} to ${what}`, async () => {
      if (!this.running) throw await this.#failure('the daemon exited');
      const now = (await this.client.invoke('GET /v1/status')) as StatusResponse;
      return test(now) ? now : undefined;
    });
    this.peerId = status.peerId;
  }

  /** Approves the admission of a started host, unless it is a member already. */
  async approve({ peerId: peer }: LocalNode): Promise<void> {
    await this.client.invoke('POST /v1/roster/approve', { body: { change: 'admit', peer } });
  }

  signal(signal: NodeJS.Signals): void {
    this.#child?.signal(signal);
  }

  /** Sends a terminating signal and waits for the process to exit. */
  async end(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    await this.#spawning;
    const child = this.#child;
    if (child === undefined || !this.running) {
      // The user may have restarted the daemon in another terminal.
      await inspectDaemon(this.dir, async (pid) => process.kill(pid, signal));
      return;
    }
    child.signal('SIGCONT');
    child.signal(signal);
    await child.exited;
  }

  /** Runs bzzz with its output in a log file next to the data directory. */
  #spawn(args: readonly string[], input: string): Promise<Program> {
    this.#removed.throwIfAborted();
    const started = (async () => {
      await using log = await open(`${this.dir}.log`, 'a', 0o600);
      this.#child = await Program.start(join(installationRoot(), 'bin/bzzz'), args, {
        input,
        stdout: log.fd,
        stderr: log.fd,
        leftovers: 'keep',
        direct: true,
        // A separate process session (setsid) keeps Ctrl-C away, and lets a daemon outlive the terminal.
        isolated: true,
        env: daemonEnvironment(process.env, dirname(this.dir), this.dir),
      });
      return this.#child;
    })();
    this.#spawning = Promise.allSettled([started]);
    return started;
  }

  async #failure(what: string): Promise<BzzzError> {
    const log = await readFile(`${this.dir}.log`, 'utf8');
    return new BzzzError('INTERNAL', `cannot start ${this.name}: ${what}`, {
      why: `its log ends with: ${log.trim().split('\n').slice(-3).join(' ')}`,
      hint: `check that ${dirname(dirname(this.dir))} has free space, or set TMPDIR to another directory`,
    });
  }
}

/** Creates a temporary folder with mode 0700. */
export function createFolder(name: LocalClusterName, parent = resolve(tmpdir())): Promise<string> {
  return mkdtemp(join(parent, folderPrefix(name))).catch((cause: unknown) => {
    throw new BzzzError('BAD_CONFIG', `cannot create a directory in ${parent}`, {
      why: systemReason(cause) ?? String(cause),
      hint: 'set TMPDIR to a writable directory',
      cause,
    });
  });
}

/** Some file systems, such as the shared folders of virtual machines, lack sockets or modes. */
async function checkFolder(folder: string): Promise<void> {
  const socket = join(folder, PROBE_SOCKET);
  if (Buffer.byteLength(socket) > LIMITS.socketPathBytes)
    throw new BzzzError('PATH_TOO_LONG', `the path ${folder} is too long for a socket`);
  await checkPrivateDir(folder);
  const probe = createServer().listen(socket);
  await once(probe, 'listening');
  await once(probe.close(), 'close');
}

/**
 * Creates the cluster's folder in the first of `parents` where daemons can run.
 * @throws BAD_CONFIG.
 */
export async function createClusterFolder(
  name: LocalClusterName,
  parents: readonly string[] = [resolve(tmpdir()), ...FALLBACK_DIRS],
): Promise<string> {
  const problems: string[] = [];
  for (const parent of new Set(parents)) {
    let folder: string | undefined;
    try {
      folder = await createFolder(name, parent);
      await checkFolder(folder);
      return folder;
    } catch (thrown) {
      if (folder !== undefined) await rm(folder, { recursive: true, force: true });
      const { cause, message } = toBzzzError(thrown);
      problems.push(`${parent}: ${systemReason(cause) ?? message}`);
    }
  }
  throw new BzzzError('BAD_CONFIG', 'cannot create a directory for the cluster', {
    why: problems.join('; '),
    hint: 'set TMPDIR to a writable directory with a short path',
  });
}

type Role = 'persistent' | 'observer';

/** All daemons of the cluster, and their folder. */
export class LocalCluster {
  readonly folder: string;
  readonly nodes: LocalNode[] = [];
  readonly #name: string;
  readonly #settings: Settings;
  readonly #removed = new AbortController();
  readonly #writers: Promise<unknown>[] = [];

  private constructor(name: string, folder: string, settings: Settings) {
    this.#name = name;
    this.folder = folder;
    this.#settings = settings;
  }

  /** @param settings apply to all daemons. */
  static async create(name: LocalClusterName, settings: Settings = {}): Promise<LocalCluster> {
    return new LocalCluster(name, await createClusterFolder(name), settings);
  }

  /**
   * Starts the first host, which creates the cluster.
   * @param settings apply only to this host.
   * @param options further options of `bzzz init`.
   */
  async createFounder(
    settings: Settings = {},
    options: readonly string[] = [],
  ): Promise<LocalNode> {
    const founder = this.#add('node1', settings);
    await founder.command(['init', '--cluster', this.#name, ...options]);
    await founder.start();
    await founder.ready();
    return founder;
  }

  /** Invites, starts and approves further hosts. Does not wait until they are ready. */
  async join(founder: LocalNode, hosts: Readonly<Record<string, Role>>): Promise<void> {
    const nodes = await Promise.all(
      Object.entries(hosts).map(([name, role]) => this.invite(founder, name, role)),
    );
    await Promise.all(nodes.map((node) => node.waitFor('start', () => true)));
    // The founder admits hosts alone until one of them is persistent.
    const second = await eventually('waiting for a second host', async () => {
      const { members } = await founder.client.invoke('GET /v1/roster');
      const peerId = members.filter(({ role }) => role === 'persistent')[1]?.peerId;
      return nodes.find((node) => node.peerId === peerId);
    });
    await second.ready();
    await Promise.all(nodes.map((node) => second.approve(node)));
  }

  /** Invites and starts one host, with its own settings and options of `bzzz join`. */
  async invite(
    founder: LocalNode,
    name: string,
    role: Role,
    settings: Settings = {},
    options: readonly string[] = [],
  ): Promise<LocalNode> {
    const node = this.#add(name, settings);
    const { invitation } = await founder.client.invoke('POST /v1/invitations', { body: { role } });
    await node.command(['join', '-', ...options], invitation);
    await node.start();
    return node;
  }

  /** Waits until all running nodes are ready and connected to each other. */
  async waitForMesh(): Promise<void> {
    const running = this.nodes.filter((node) => node.running);
    await Promise.all(running.map((node) => node.ready()));
    await eventually('waiting for all hosts to connect', async () => {
      const views = await Promise.all(running.map((node) => node.client.invoke('GET /v1/peers')));
      const full = views.every(
        (view) => view.filter((peer) => peer.connected && peer.ready).length >= running.length - 1,
      );
      return full || undefined;
    });
  }

  /** Waits until all nodes are connected voters, so that the cluster tolerates the loss of one. */
  async waitForVoters(): Promise<void> {
    await this.waitForMesh();
    await eventually('waiting for all hosts to become voters', async () => {
      const views = await Promise.all(
        this.nodes.map(({ client }) => client.invoke('GET /v1/status')),
      );
      return views.every(({ voters }) => voters === views.length) || undefined;
    });
  }

  /** Runs a step that would create the folder again if it overlapped with `remove`. */
  delayRemoval<T>(step: () => Promise<T>): Promise<T> {
    this.#removed.signal.throwIfAborted();
    const running = step();
    this.#writers.push(running);
    return running;
  }

  /** Restarts the daemons that were killed, and detaches all of them. */
  async release(): Promise<void> {
    await Promise.all(this.nodes.filter(({ running }) => !running).map((node) => node.start()));
    await this.waitForMesh();
    for (const node of this.nodes) node.release();
  }

  /**
   * Stops all daemons.
   * @param keep whether to keep their files.
   */
  async remove(keep: boolean): Promise<void> {
    this.#removed.abort(new BzzzError('INTERRUPTED', 'the cluster was removed'));
    await Promise.allSettled(this.#writers);
    await Promise.all(this.nodes.map((node) => node.end(keep ? 'SIGTERM' : 'SIGKILL')));
    if (!keep) await rm(this.folder, { recursive: true, force: true, maxRetries: 3 });
  }

  #add(name: string, own: Settings = {}): LocalNode {
    const node = new LocalNode(name, join(this.folder, name), this.#removed.signal);
    this.nodes.push(node);
    node.configure({ ...this.#settings, ...own });
    return node;
  }
}

/** The HTTP statuses of transient errors. */
const TRANSIENT: ReadonlySet<number> = new Set([404, 502, 503, 504]);

/**
 * Polls `probe` until it returns a value. Transient errors are retried, and others are thrown
 * immediately.
 * @param what the activity, such as `waiting for a leader`.
 * @throws TIMEOUT, with the last error as its cause.
 */
export async function eventually<T>(what: string, probe: () => Promise<T | undefined>): Promise<T> {
  const end = performance.now() + WAIT_MS;
  let pause = POLL_MS;
  let cause: unknown;
  while (performance.now() < end) {
    try {
      const value = await probe();
      if (value !== undefined) return value;
    } catch (thrown) {
      if (!TRANSIENT.has(toBzzzError(thrown).http)) throw thrown;
      cause = thrown;
    }
    await sleep(pause);
    pause = Math.min(SLOWEST_POLL_MS, pause * 1.2);
  }
  throw new BzzzError('TIMEOUT', `timed out after ${WAIT_MS / 1_000} s while ${what}`, { cause });
}
