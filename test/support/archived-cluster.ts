/**
 * Unpacks the data directories archived from a release (test/compat/) and runs the current daemons
 * on them.
 */
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { projectRoot, run, TestNode, until } from './cluster.ts';

/** The archived hosts. Their address books contain these loopback ports. */
const HOSTS = [
  { folder: 'n0', name: 'kitchen', port: 21_750, httpPort: 21_850 },
  { folder: 'n1', name: 'cellar', port: 21_751, httpPort: 21_851 },
  { folder: 'n2', name: 'attic', port: 21_752, httpPort: 21_852 },
] as const;

/** A command and its expected result. `{root}` in an argument is the unpacked archive. */
interface ExpectedCommand {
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
  readonly commands?: readonly ExpectedCommand[];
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

/** Three hosts with a release's data. They are not started until `start` is called. */
export class ArchivedCluster {
  readonly home: string;
  readonly nodes: readonly TestNode[];
  readonly expected: Expected;

  private constructor(home: string) {
    this.home = home;
    this.expected = JSON.parse(readFileSync(join(home, 'expected.json'), 'utf8')) as Expected;
    this.nodes = HOSTS.map(({ folder, name, port, httpPort }) => {
      const own = join(home, name);
      mkdirSync(own, { mode: 0o700 });
      renameSync(join(home, folder), join(own, 'data'));
      return new TestNode(name, own, port, {
        BZZZ_KEY_PASSPHRASE_FILE: this.passphraseFile,
        ...(this.expected.http ? { BZZZ_HTTP_LISTEN: `127.0.0.1:${httpPort}` } : {}),
      });
    });
  }

  /** @param archive `kept`, `kept2` or `kept3`. */
  static async unpack(archive: string): Promise<ArchivedCluster> {
    const home = mkdtempSync(join(tmpdir(), 'bzzz-kept-'));
    const file = join(projectRoot, `test/compat/${archive}.tar.gz`);
    const { code, stderr } = await run('tar', ['-xzf', file, '-C', home]);
    if (code !== 0) throw new Error(`tar ended with ${code}: ${stderr}`);
    return new ArchivedCluster(home);
  }

  get passphraseFile(): string {
    return join(this.home, 'pass');
  }

  node(i: number): TestNode {
    const node = this.nodes[i];
    if (node === undefined) throw new Error(`no node ${i}`);
    return node;
  }

  /** Starts all hosts and waits until each sees the other two as ready. */
  async start(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.start()));
    for (const node of this.nodes) {
      await until(`${node.name} sees the others`, async () => {
        const peers = await node.get<{ connected: boolean; ready: boolean }[]>('/v1/peers');
        return peers.filter(({ connected, ready }) => connected && ready).length === 2;
      });
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill('SIGKILL')));
    rmSync(this.home, { recursive: true, force: true });
  }
}
