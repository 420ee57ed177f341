/**
 * A temporary cluster for `bzzz demo`. Its daemons are child processes that listen on the loopback
 * interface and keep their data in one temporary folder. None of them may outlive the demo unless
 * `--keep` was given.
 * @module
 */

import { mkdir, mkdtemp, open, readFile, rm } from 'node:fs/promises';
import { createServer } from 'node:net';
import { availableParallelism, loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { StatusResponse } from '../../node/schemas/schemas.ts';
import { dataDirPaths } from '../../storage/datadir.ts';
import { Program } from '../../system/program.ts';
import { installationRoot } from '../../system/version.ts';
import { ControlClient } from '../terminal/client.ts';
import { DEMO_FOLDER } from './end.ts';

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
/** The base election timeout, which is multiplied by the load per core. */
const ELECTION_MS = 1_000;
const LONGEST_ELECTION_MS = 20_000;
/**
 * These ports are below the ephemeral range, so that an outgoing connection cannot take a node's
 * port.
 */
const FIRST_PORT = 24_000;
const LAST_PORT = 31_000;

/** One daemon of the demo. */
export class DemoNode {
  readonly name: string;
  /** The data directory. */
  readonly dir: string;
  readonly client: ControlClient;
  peerId = '';
  readonly #port: number;
  readonly #electionMs: number;
  #child: Program | undefined;

  constructor(name: string, dir: string, port: number, electionMs: number) {
    this.name = name;
    this.#electionMs = electionMs;
    this.dir = dir;
    this.#port = port;
    const { socket } = dataDirPaths(dir);
    this.client = new ControlClient({
      socketPath: socket,
      timeoutMs: CALL_MS,
      connectRetryMs: 10_000,
    });
  }

  get running(): boolean {
    return this.#child?.isRunning === true;
  }

  /**
   * Runs a command that needs no daemon, such as `init` or `join`.
   * @param input written to its stdin. Pass secrets here, because every user can read command
   * lines.
   */
  async command(args: readonly string[], input = ''): Promise<void> {
    const child = await this.#spawn([...args, '--json'], input, 'ignore');
    const { code } = await child.exited;
    if (code !== 0) {
      throw new BzzzError('INTERNAL', `${this.name}: bzzz ${args[0]} exited with code ${code}`);
    }
  }

  /** Starts the daemon. Its log goes to a file next to the data directory. */
  async start(): Promise<void> {
    await using log = await open(`${this.dir}.log`, 'a', 0o600);
    this.#child = await this.#spawn(['daemon'], '', log.fd);
  }

  /** Detaches the daemon, so that it keeps running after this process exits. */
  release(): void {
    this.#child?.release();
  }

  /** Waits until the node is a cluster member that is ready to sign. */
  async ready(): Promise<void> {
    const status = await eventually(`waiting for ${this.name} to become ready`, async () => {
      if (!this.running) throw new BzzzError('INTERNAL', await this.#exitMessage());
      const now = (await this.client.invoke('GET /v1/status')) as StatusResponse;
      return now.ready ? now : undefined;
    });
    this.peerId = status.peerId;
  }

  signal(signal: NodeJS.Signals): void {
    this.#child?.signal(signal);
  }

  /** Sends a terminating signal and waits for the process to exit. */
  async end(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const child = this.#child;
    if (child === undefined || !this.running) return;
    child.signal(signal);
    await child.exited;
  }

  #spawn(args: readonly string[], input: string, output: number | 'ignore'): Promise<Program> {
    return Program.start(join(installationRoot(), 'bin/bzzz'), args, {
      input,
      stdout: output,
      stderr: output,
      leftovers: 'keep',
      direct: true,
      // A separate process session (setsid) lets a detached daemon outlive the terminal.
      isolated: output !== 'ignore',
      env: {
        ...withoutSettings(process.env),
        BZZZ_DATA_DIR: this.dir,
        BZZZ_LISTEN: `/ip4/127.0.0.1/tcp/${this.#port}`,
        BZZZ_MDNS_ENABLED: 'false',
        BZZZ_NODE_NAME: this.name,
        BZZZ_ELECTION_TIMEOUT: `${this.#electionMs}ms`,
        BZZZ_HEARTBEAT_INTERVAL: `${this.#electionMs / 10}ms`,
      },
    });
  }

  async #exitMessage(): Promise<string> {
    const log = await readFile(`${this.dir}.log`, 'utf8');
    return `${this.name} exited; last log lines: ${log.trim().split('\n').slice(-3).join(' ')}`;
  }
}

type Role = 'persistent' | 'observer';

/** All daemons of the demo, and their folder. */
export class DemoCluster {
  readonly folder: string;
  readonly nodes: DemoNode[] = [];
  #port = FIRST_PORT + (process.pid % 200) * 32;
  readonly #electionMs = electionMs();

  private constructor(folder: string) {
    this.folder = folder;
  }

  static async create(): Promise<DemoCluster> {
    return new DemoCluster(await mkdtemp(join(tmpdir(), DEMO_FOLDER)));
  }

  /** Starts the first host, which creates the cluster. */
  async createFounder(): Promise<DemoNode> {
    const founder = await this.#add('node1');
    await founder.command(['init', '--cluster', 'demo']);
    await founder.start();
    await founder.ready();
    return founder;
  }

  /** Invites and starts further hosts. Does not wait until they are ready. */
  async join(founder: DemoNode, hosts: Readonly<Record<string, Role>>): Promise<void> {
    const invited: [DemoNode, Role][] = [];
    for (const [name, role] of Object.entries(hosts)) invited.push([await this.#add(name), role]);
    await Promise.all(
      invited.map(async ([node, role]) => {
        const { client } = founder;
        const call = { json: { role } };
        const { invitation } = await client.invoke('POST /v1/invitations', call);
        await node.command(['join', '-'], invitation);
        await node.start();
      }),
    );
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
    for (const node of this.nodes) node.signal('SIGCONT');
    await Promise.all(this.nodes.map((node) => node.end(keep ? 'SIGTERM' : 'SIGKILL')));
    if (!keep) await rm(this.folder, { recursive: true, force: true });
  }

  async #add(name: string): Promise<DemoNode> {
    const dir = join(this.folder, name);
    await mkdir(dir, { mode: 0o700 });
    const node = new DemoNode(name, dir, await this.#freePort(), this.#electionMs);
    this.nodes.push(node);
    return node;
  }

  async #freePort(): Promise<number> {
    while (this.#port < LAST_PORT) {
      const port = this.#port++;
      if (await isFree(port)) return port;
    }
    throw new BzzzError('INTERNAL', `no free port up to ${LAST_PORT} for the demo`, {
      why: 'other programs are using these ports',
      hint: 'free some ports; to stop an earlier demo, run `bzzz demo --end DIR`',
    });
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

/**
 * Scales the election timeout with the load. On a busy machine a healthy leader can be silent for
 * so long that the normal timeout would cause endless elections.
 */
function electionMs(): number {
  const waiting = Math.ceil((loadavg()[0] ?? 0) / availableParallelism());
  return Math.min(LONGEST_ELECTION_MS, ELECTION_MS * (1 + waiting));
}

/** Removes the settings of the user's own node from the environment. */
function withoutSettings(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const foreign = /^(?:BZZZ|RUSTLE)_/;
  return Object.fromEntries(Object.entries(env).filter(([name]) => !foreign.test(name)));
}

const isFree = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const probe = createServer();
    probe.once('error', () => resolve(false));
    probe.listen(port, '127.0.0.1', () => probe.close(() => resolve(true)));
  });
