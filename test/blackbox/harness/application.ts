/** An application on the laptop, which uses the client library of the build under test. */
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { must } from '../history.ts';
import type { Host } from './host.ts';
import type { Pace, Sample } from './load.ts';

export const CALLS = [
  'sign',
  'decrypt',
  'put',
  'put-quorum',
  'put-conditional',
  'get-consistent',
] as const;

/** `read` and `read-stale` choose one of the application's latest 1,000 files, for benchmarks. */
export type Call = (typeof CALLS)[number] | 'read' | 'read-stale';

export interface Load {
  /** The calls take turns. */
  readonly calls: readonly Call[];
  readonly pace: Pace;
  /** The library's option of this name. */
  readonly timeoutMs?: number;
  /** Gives each call a signal that aborts after this time. */
  readonly abortMs?: number;
}

export interface LoadResult {
  readonly samples: readonly (Sample & { readonly call: Call })[];
  /** The process's connections: those that it opened during the load, and the most at one time. */
  readonly connections: { readonly opened: number; readonly peak: number };
}

const LOGIN_FILE = 'application.login';

/** Starts a program of this folder. Its arguments are the library's file and a login file. */
export function spawnWithLibrary(
  laptop: Host,
  file: string,
  { build = laptop.build, loginFile = LOGIN_FILE } = {},
): ChildProcess {
  const [program, ...args] = [
    ...laptop.place.prefix,
    process.execPath,
    join(import.meta.dirname, file),
    join(build.program, '../../dist/client/node.js'),
    join(laptop.home, loginFile),
  ];
  const child = spawn(program!, args, {
    env: { PATH: process.env.PATH, HOME: laptop.home },
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
  return child.on('exit', (code, signal) => {
    if (!child.killed) throw new Error(`${file} exited with ${code ?? signal}`);
  });
}

export class Application {
  readonly #child: ChildProcess;
  readonly #pending = new Map<number, (result: LoadResult) => void>();
  #loads = 0;

  private constructor(child: ChildProcess) {
    this.#child = child;
  }

  /** Creates the application's user and keys. An administrator must be logged in on the laptop. */
  static async register(laptop: Host): Promise<void> {
    for (const command of [
      'key create app-signer --guard',
      'key create app-box --guard --suite tdh2 --max-rate 60000',
      `user add app --may read,write:app/,sign:app-signer,decrypt:app-box --out ${LOGIN_FILE}`,
    ]) {
      must(await laptop.command(...command.split(' ')));
    }
  }

  /** Starts a process with one client, which ends with this process at the latest. */
  static async start(laptop: Host): Promise<Application> {
    const child = spawnWithLibrary(laptop, 'application-process.ts');
    await new Promise((ready) => child.once('message', ready));
    const application = new Application(child);
    child.on('message', ({ id, ...result }: LoadResult & { id: number }) => {
      application.#pending.get(id)!(result);
      application.#pending.delete(id);
    });
    return application;
  }

  /** Several loads can run at once. They share the client. */
  run(load: Load): Promise<LoadResult> {
    const id = this.#loads++;
    this.#child.send({ id, ...load });
    return new Promise((resolve) => this.#pending.set(id, resolve));
  }

  stop(): void {
    this.#child.kill('SIGKILL');
  }
}
