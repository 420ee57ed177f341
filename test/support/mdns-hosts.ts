/** Runs `mdns-host.ts` on the hosts of a virtual LAN. */
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import type { Lan } from './netns.ts';

/** One line of a host's output. `addrs` are the addresses of a discovered peer. */
interface HostOutput {
  readonly ready?: true;
  readonly addrs?: readonly string[];
  readonly packets?: number;
  readonly bytes?: number;
}

export class MdnsHost {
  /** The addresses of all discovered peers. */
  readonly heard = new Set<string>();
  last: HostOutput = {};
  readonly ready: Promise<void>;
  readonly #child: ChildProcess;

  /**
   * @param names this host's name, followed by those of the other members.
   * @param root the checkout to run the code from.
   */
  constructor(
    lan: Lan,
    i: number,
    version: 'old' | 'new' | 'count',
    names: readonly string[],
    root = join(import.meta.dirname, '../..'),
  ) {
    const program = join(root, 'test/support/mdns-host.ts');
    const args = [process.execPath, program, version, lan.address(i), names.join(',')];
    this.#child = spawn('ip', ['netns', 'exec', lan.namespace(i), ...args], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.ready = promise;
    this.#child.on('exit', (code) => {
      if (code !== null) reject(new Error(`${program} exited with ${code}`));
    });
    let rest = '';
    this.#child.stdout?.on('data', (chunk) => {
      const lines = `${rest}${chunk}`.split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) {
        this.last = JSON.parse(line) as HostOutput;
        if (this.last.ready) resolve();
        for (const addr of this.last.addrs ?? []) this.heard.add(addr);
      }
    });
  }

  begin(): void {
    this.#child.stdin?.write('\n');
  }

  end(): void {
    this.#child.kill('SIGKILL');
  }
}
