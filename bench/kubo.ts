/** Connected nodes of kubo, the reference for large files. They run in their own network namespace. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { until } from '../test/support/cluster.ts';
import { Lan } from '../test/support/netns.ts';
import type { Processes } from './cpu.ts';

export class Kubo implements AsyncDisposable {
  readonly #home: string;
  readonly #lan = new Lan(1);
  readonly #prefix = ['netns', 'exec', this.#lan.namespace(0), 'ipfs'];
  readonly #daemons: ChildProcess[] = [];

  constructor(home: string) {
    this.#home = home;
  }

  get processes(): Processes {
    return this.#daemons.map(({ pid = 0 }) => ({ pid }));
  }

  async start(count: number): Promise<void> {
    for (let node = 0; node < count; node++) {
      const env = this.#env(node);
      // This profile has no bootstrap peers, and listens on loopback.
      await this.run(node, 'init', '--profile', 'test');
      this.#daemons.push(
        spawn('ip', [...this.#prefix, 'daemon', '--routing=none'], { env, stdio: 'ignore' }),
      );
      await until('kubo listens', () => existsSync(join(env.IPFS_PATH, 'api')));
      if (node === 0) continue;
      const addresses = (await this.run(0, 'id', '--format', '<addrs>')).split('\n');
      await this.run(node, 'swarm', 'connect', addresses.find((one) => one.includes('/tcp/'))!);
    }
  }

  async run(node: number, ...args: string[]): Promise<string> {
    const env = this.#env(node);
    return (await promisify(execFile)('ip', [...this.#prefix, ...args], { env })).stdout.trim();
  }

  /** Stores a file on every node, and returns its CID. */
  async put(file: string): Promise<string> {
    const cid = await this.run(0, 'add', '--quieter', '--cid-version=1', file);
    await Promise.all(this.#daemons.slice(1).map((_, i) => this.run(i + 1, 'pin', 'add', cid)));
    return cid;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(
      this.#daemons.map((daemon) => daemon.kill('SIGKILL') && once(daemon, 'exit')),
    );
    this.#lan.remove();
  }

  #env(node: number) {
    const home = this.#home;
    return {
      PATH: process.env.PATH,
      HOME: home,
      IPFS_PATH: join(home, `kubo${node}`),
      IPFS_TELEMETRY: 'off',
    };
  }
}
