/** Runs the README's commands in shells on the hosts of a virtual LAN, as a user would. */
import { type ChildProcess, spawn } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import { bzzzPath, projectRoot, until } from './cluster.ts';
import { Lan } from './netns.ts';

export interface Peer {
  peerId: string;
  connected: boolean;
  ready: boolean;
  sources: string[];
}

/** One host on the LAN, with a long-lived shell. */
export class Host {
  readonly home: string;
  readonly #namespace: string;
  readonly #shell: ChildProcess;
  #out = '';
  #requestCount = 0;

  constructor(root: string, namespace: string, name: string) {
    this.home = join(root, name);
    this.#namespace = namespace;
    mkdirSync(this.home, { mode: 0o700 });
    cpSync(join(projectRoot, 'README.md'), join(this.home, 'README.md'));
    this.#shell = spawn('ip', ['netns', 'exec', namespace, 'sh'], {
      cwd: this.home,
      env: {
        PATH: `${dirname(bzzzPath)}:${process.env.PATH}`,
        HOME: this.home,
        LANG: 'C.UTF-8',
        // Keep the CLI from falling back to a system daemon on the real machine.
        BZZZ_GROUP_SOCKET: 'off',
      },
      stdio: ['pipe', 'pipe', 'pipe'],
      detached: true,
    });
    this.#shell.stdout?.on('data', (chunk) => (this.#out += chunk));
    this.#shell.stderr?.on('data', () => {});
  }

  /** Runs lines in the shell and returns their output. */
  async type(lines: string, variables: Record<string, string> = {}): Promise<string> {
    const mark = `--done-${++this.#requestCount}--`;
    const from = this.#out.length;
    for (const [name, value] of Object.entries(variables)) {
      this.#shell.stdin?.write(`${name}='${value}'\n`);
    }
    this.#shell.stdin?.write(`${lines}\necho "$? ${mark}"\n`);
    await until(`${lines.split('\n')[0]}`, () => this.#out.slice(from).includes(mark), 120_000);
    return this.#out.slice(from).split(`${mark}`)[0] ?? '';
  }

  /** Runs a `bzzz` command outside the user's shell and parses its JSON output. */
  json<T>(args: string): Promise<T> {
    return new Promise((done, fail) => {
      const child = spawn(
        'ip',
        ['netns', 'exec', this.#namespace, bzzzPath, ...args.split(' '), '--json'],
        {
          cwd: this.home,
          env: { PATH: process.env.PATH, HOME: this.home, BZZZ_GROUP_SOCKET: 'off' },
        },
      );
      let out = '';
      child.stdout.on('data', (chunk) => (out += chunk));
      child.stderr.on('data', (chunk) => (out += chunk));
      child.once('close', (code) =>
        code === 0 ? done(JSON.parse(out) as T) : fail(new Error(`${args}: ${code} ${out}`)),
      );
    });
  }

  /** Queries the control socket directly. Unix sockets work across network namespaces. */
  get control(): ControlClient {
    const socketPath = join(this.home, '.local/share/bzzz/control.sock');
    return new ControlClient({ socketPath, timeoutMs: 10_000 });
  }

  peers(): Promise<Peer[]> {
    return this.control.call('GET', '/v1/peers');
  }

  /** Kills the shell's entire process group. */
  kill(): void {
    try {
      if (this.#shell.pid !== undefined) process.kill(-this.#shell.pid, 'SIGKILL');
    } catch {
      // It has already exited.
    }
  }
}

/** A set of empty hosts on their own virtual LAN. */
export class Hosts {
  readonly lan: Lan;
  readonly #root = mkdtempSync(join(tmpdir(), 'bzzz-lan-'));
  readonly #all: readonly Host[];

  constructor(count: number) {
    this.lan = new Lan(count);
    this.#all = Array.from(
      { length: count },
      (_, i) => new Host(this.#root, this.lan.namespace(i), `host${i}`),
    );
  }

  /** @throws if there is no such host. */
  at(i: number): Host {
    const found = this.#all[i];
    if (found === undefined) throw new Error(`no host ${i}`);
    return found;
  }

  first(count: number): readonly Host[] {
    return this.#all.slice(0, count);
  }

  remove(): void {
    for (const host of this.#all) host.kill();
    this.lan.remove();
    rmSync(this.#root, { recursive: true, force: true });
  }
}

/** Approves the waiting hosts as a second operator would, until the cluster has `members` hosts. */
export async function approveAll(hosts: readonly Host[], members = hosts.length): Promise<void> {
  const isComplete = async ({ control }: Host): Promise<boolean> => {
    const { peerId } = await control.invoke('GET /v1/status');
    const roster = await control.invoke('GET /v1/roster');
    const waiting = roster.pending?.filter(({ waitingFor }) => waitingFor[0] === peerId) ?? [];
    await Promise.all(
      waiting.map(({ host }) =>
        control.call('POST', '/v1/roster/approve', {
          json: { change: 'admit', peer: host?.peerId },
        }),
      ),
    );
    return roster.members.length >= members;
  };
  await until(
    `${members} members`,
    async () =>
      (await Promise.all(hosts.map((host) => isComplete(host).catch(() => false)))).includes(true),
    240_000,
    200,
  );
}

/** Returns the time in ms until each of `members` sees all the others as connected and ready. */
export async function meshMs(members: readonly Host[], since: number): Promise<number> {
  await until(
    'full mesh',
    async () => {
      const views = await Promise.all(members.map((member) => member.peers().catch(() => [])));
      return views.every(
        (view) => view.filter((peer) => peer.connected && peer.ready).length >= members.length - 1,
      );
    },
    240_000,
  );
  return performance.now() - since;
}

/**
 * Runs lines that end with `bzzz invite`. Retries, because that command can time out on a busy
 * machine.
 */
export async function invitationBy(host: Host, lines = 'bzzz invite'): Promise<string> {
  let printed = await host.type(lines);
  await until('an invitation', async () => {
    if (printed.includes('bzzz1')) return true;
    printed = await host.type('bzzz invite');
    return false;
  });
  return invitationIn(printed);
}

/** Extracts the invitation from the output of `bzzz invite`. */
export function invitationIn(printed: string): string {
  const string = /bzzz1\S+/.exec(printed)?.[0];
  if (string === undefined) throw new Error(`no invitation in: ${printed}`);
  return string;
}
