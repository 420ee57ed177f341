/**
 * Packs and unpacks the data archive of a release (test/compat), and runs the current daemons on it.
 */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { bzzzPath, run, TestNode, until } from './cluster.ts';

/** The archived hosts. Their address books contain these loopback ports. */
const HOSTS = [
  { name: 'kitchen', port: 21_750, httpPort: 21_850 },
  { name: 'cellar', port: 21_751, httpPort: 21_851 },
  { name: 'attic', port: 21_752, httpPort: 21_852 },
] as const;

/** A fourth host, with the role `delegate`. */
const DELEGATE = { name: 'porch', port: 21_753, httpPort: 21_853 } as const;

/** The process that listens on this port may use the ports of the archived hosts. */
const LOCK_PORT = 21_749;
const LOCK_WAIT_MS = 600_000;

/** Waits until no other archived cluster exists on this machine. The lock ends with the process. */
const lockPorts = (): Promise<Server> =>
  until(
    `port ${LOCK_PORT}, the lock of the archived hosts, is free`,
    async () => {
      const lock = createServer().unref();
      await once(lock.listen(LOCK_PORT, '127.0.0.1'), 'listening');
      return lock;
    },
    LOCK_WAIT_MS,
  );

/** The programs that an archive's scripts may use. */
export const SCRIPT_PROGRAMS: readonly string[] = ['age', 'curl', 'jq', 'openssl'];

/** A command and its expected result. `{root}` in an argument is the unpacked archive. */
export interface ExpectedCommand {
  readonly host: number;
  readonly args: readonly string[];
  /** The exit code; 0 if absent. */
  readonly code?: number;
  /** The hash of standard output. */
  readonly sha256?: string;
  readonly contains?: readonly string[];
}

/** The release's responses at the time the archive was made. */
export interface Expected {
  /** Whether the hosts served the control API over TLS. */
  readonly http?: boolean;
  readonly hasDelegate?: boolean;
  readonly commands?: readonly ExpectedCommand[];
  /** Bash scripts that must succeed in the unpacked archive. */
  readonly scripts?: readonly { readonly host: number; readonly script: string }[];
  /** The keys that do not sign plain text, because of their rules or their suite. */
  readonly restricted?: readonly string[];
  readonly keys: Readonly<Record<string, Readonly<Record<string, unknown>>>>;
  readonly signatures: readonly {
    readonly name: string;
    readonly message: string;
    readonly signature: string;
    readonly address: string;
  }[];
  readonly content?: readonly { readonly address: string; readonly sha256: string }[];
  readonly roster: { readonly members: readonly object[] } & Readonly<Record<string, unknown>>;
}

type Layout = Pick<Expected, 'http' | 'hasDelegate'>;

/** Reads `expected.json` from the archive at a path. */
export const expectedOf = (archive: string): Expected =>
  JSON.parse(execFileSync('tar', ['-xzOf', archive, './expected.json'], { encoding: 'utf8' }));

/**
 * The hosts of an archive, in a temporary folder that `stop` deletes. Their ports are fixed,
 * so a new cluster waits until the previous one is stopped, also in another process.
 */
export class ArchivedCluster {
  readonly home: string = mkdtempSync(join(tmpdir(), 'bzzz-kept-'));
  readonly nodes: readonly TestNode[];
  readonly #lock: Server;

  private constructor({ http, hasDelegate }: Layout, lock: Server) {
    this.#lock = lock;
    this.nodes = (hasDelegate ? [...HOSTS, DELEGATE] : HOSTS).map(({ name, port, httpPort }) => {
      const own = join(this.home, name);
      mkdirSync(own, { mode: 0o700 });
      return new TestNode(name, own, port, {
        BZZZ_KEY_PASSPHRASE_FILE: this.passphraseFile,
        // Once an archive is 30 days old, a hardened cluster would rotate its shares during the tests.
        BZZZ_KEY_REFRESH: 'off',
        ...(http ? { BZZZ_HTTP_LISTEN: `127.0.0.1:${httpPort}` } : {}),
      });
    });
  }

  /** Creates hosts without data. They are not started until `start` is called. */
  static async create(options: Layout): Promise<ArchivedCluster> {
    return new ArchivedCluster(options, await lockPorts());
  }

  static async unpack(archive: string): Promise<ArchivedCluster> {
    const cluster = await ArchivedCluster.create(expectedOf(archive));
    try {
      execFileSync('tar', ['-xzf', archive, '-C', cluster.home]);
      for (const [i, { dataDir }] of cluster.nodes.entries()) {
        renameSync(join(cluster.home, `n${i}`), dataDir);
      }
    } catch (thrown) {
      await cluster.stop();
      throw thrown;
    }
    return cluster;
  }

  /** Stops the daemons cleanly, and keeps their data. */
  async shutDown(): Promise<void> {
    for (const node of this.nodes) {
      const code = await node.kill('SIGTERM');
      if (code !== 0) throw new Error(`${node.name} exited with ${code}\n${await node.log()}`);
    }
  }

  /** Archives the data directories and the files in `home`. Call `shutDown` first. */
  pack(archive: string, expected: Expected): void {
    for (const [i, node] of this.nodes.entries()) {
      renameSync(node.dataDir, join(this.home, `n${i}`));
      rmSync(node.home, { recursive: true });
    }
    writeFileSync(join(this.home, 'expected.json'), `${JSON.stringify(expected, undefined, 2)}\n`);
    // LevelDB's diagnostic logs can contain paths of this machine.
    const anonymous = ['--owner=0', '--group=0', '--numeric-owner', '--exclude=db/LOG*'];
    // The ballast is incompressible and holds no data.
    execFileSync('tar', [
      '-czf',
      archive,
      ...anonymous,
      '--exclude=db/ballast',
      '-C',
      this.home,
      '.',
    ]);
  }

  /**
   * Runs a bash script in `home`, with the environment of a host.
   * @throws with the output if any of its commands fails.
   */
  async shell(host: number, script: string): Promise<void> {
    const env = { ...this.node(host).env, PATH: `${dirname(bzzzPath)}:${process.env.PATH}` };
    const ran = await run('bash', ['--norc', '-euo', 'pipefail', '-c', script], {
      env,
      cwd: this.home,
    });
    if (ran.code !== 0) {
      throw new Error(`${script}\nexited with ${ran.code}\n${ran.stdout}${ran.stderr}`);
    }
  }

  get passphraseFile(): string {
    return join(this.home, 'pass');
  }

  node(i: number): TestNode {
    const node = this.nodes[i];
    if (node === undefined) throw new Error(`no node ${i}`);
    return node;
  }

  /** Starts the stopped hosts and waits until each sees the others as ready. */
  async start(env: NodeJS.ProcessEnv = {}): Promise<void> {
    await Promise.all(this.nodes.filter(({ running }) => !running).map((node) => node.start(env)));
    for (const node of this.nodes) {
      await until(`${node.name} sees the others`, async () => {
        const peers = await node.get<{ connected: boolean; ready: boolean }[]>('/v1/peers');
        return (
          peers.filter(({ connected, ready }) => connected && ready).length ===
          this.nodes.length - 1
        );
      });
    }
  }

  async untilHardened(): Promise<void> {
    for (const node of this.nodes) {
      await until(
        `${node.name} is hardened`,
        async () => (await node.get<{ hardened: boolean }>('/v1/roster')).hardened,
      );
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill('SIGKILL')));
    this.#lock.close();
    rmSync(this.home, { recursive: true, force: true });
  }
}
