/** One machine, with its own home directory, commands and daemon. */

import { type ChildProcessWithoutNullStreams as Child, spawn } from 'node:child_process';
import { once } from 'node:events';
import { accessSync, appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { type Outcome, ok } from '../history.ts';
import type { Disk } from './disk.ts';
import { call, type Query, type Request } from './http.ts';
import type { Place } from './network.ts';

const COMMAND_TIMEOUT_MS = 60_000;
const BACKLOG = 10;

export interface Build {
  readonly program: string;
  /** Release 0.7 rejects `stale` and `guard: null`, and behaves so without them. */
  readonly is07: boolean;
  /** Set for 0.7 in an upgrade. Clients then ask for the quorums that later releases use by default. */
  readonly needsOptions: boolean;
}

export function buildAt(checkout: string, isUpgraded = false): Build {
  const program = join(checkout, 'bin/bzzz');
  accessSync(program);
  const { version } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'));
  const is07 = version.startsWith('0.7.');
  return { program, is07, needsOptions: is07 && isUpgraded };
}

/** Does nothing without the privilege. */
function raisePriority({ pid }: Child): void {
  try {
    setPriority(pid!, constants.priority.PRIORITY_HIGHEST);
  } catch (thrown) {
    if ((thrown as { info?: { code: string } }).info?.code !== 'EACCES') throw thrown;
  }
}

interface HostOptions {
  readonly name: string;
  readonly home: string;
  readonly log: string;
  readonly place: Place;
  /** Must be mounted on the folder `disk` in the home directory. */
  readonly disk: Disk | undefined;
  readonly env: Readonly<Record<string, string>> | undefined;
  readonly build: Build;
  readonly resolver: 'hybrid' | 'dht';
  /** A client machine has no data directory, so its commands use a login. */
  readonly isClient: boolean;
  /** Called if the daemon exits although nobody stopped it. */
  onCrash(status: string): void;
}

export class Host {
  readonly name: string;
  readonly home: string;
  readonly disk: Disk | undefined;
  /** The data directory, as the machine's programs see it. */
  readonly ownDataDir: string;
  /** The same directory, as this process reaches it. */
  readonly dataDir: string;
  readonly socket: string;
  readonly place: Place;
  readonly resolver: 'hybrid' | 'dht';
  /** Takes effect at the next start. */
  build: Build;
  peerId = '';
  readonly #options: HostOptions;
  readonly #children = new Set<Child>();
  #daemon: Child | undefined;
  #pending = 0;

  constructor(options: HostOptions) {
    this.#options = options;
    this.name = options.name;
    this.home = options.home;
    this.place = options.place;
    this.resolver = options.resolver;
    this.build = options.build;
    this.disk = options.disk;
    this.ownDataDir = join(this.home, this.disk ? 'disk/bzzz' : 'bzzz');
    this.dataDir = join(this.disk?.root ?? '', this.ownDataDir);
    this.socket = join(this.dataDir, 'control.sock');
    mkdirSync(this.home, { mode: 0o700, recursive: true });
    this.setClockOffset(0);
  }

  /** The process ID of the daemon, if it is running. */
  get pid(): number | undefined {
    return this.#daemon?.pid;
  }

  /** Whether so many requests await a response that clients should not add to them. */
  get isBacklogged(): boolean {
    return this.#pending >= BACKLOG;
  }

  /** The fields of a new key that signs without a user. */
  get unguarded(): object {
    return this.build.is07 ? {} : { guard: null };
  }

  get isIdle(): boolean {
    return this.#pending === 0;
  }

  request<T>(route: string, request: Request): Promise<Outcome<T>> {
    this.#pending++;
    return call<T>(this.socket, route, request).finally(() => this.#pending--);
  }

  get<T>(route: string, query: Query = {}): Promise<Outcome<T>> {
    return this.request(route, { query });
  }

  post<T>(route: string, body: object): Promise<Outcome<T>> {
    return this.request(route, { body });
  }

  /** Starts `bzzz`. It inherits no settings, so it cannot find a real daemon or login. */
  spawn(args: readonly string[], env: Readonly<Record<string, string>> = {}): Child {
    const prefix = [...(this.disk?.prefix ?? []), ...this.place.prefix];
    const [program, ...rest] = [...prefix, this.build.program, ...args];
    const child = spawn(program!, rest, {
      cwd: this.home,
      env: {
        PATH: process.env.PATH,
        HOME: this.home,
        XDG_DATA_HOME: this.home,
        XDG_CACHE_HOME: join(this.home, '../cache'),
        ...(!this.#options.isClient && { BZZZ_DATA_DIR: this.ownDataDir }),
        BZZZ_GROUP_SOCKET: 'off',
        BZZZ_NODE_NAME: this.name,
        BZZZ_LISTEN: this.place.listen,
        BZZZ_MDNS_ENABLED: 'false',
        BZZZ_RESOLVER_BACKEND: this.resolver,
        ...this.#options.env,
        ...env,
      },
    });
    child.stdin.end();
    child.stderr.on('data', (chunk) => appendFileSync(this.#options.log, chunk));
    this.#children.add(child);
    return child.on('exit', () => this.#children.delete(child));
  }

  /** Runs a command, and returns its standard output. */
  async command(...args: string[]): Promise<Outcome<string>> {
    const child = this.spawn(args);
    const timer = setTimeout(() => child.kill('SIGKILL'), COMMAND_TIMEOUT_MS);
    const [stdout, stderr, [status]] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'exit'),
    ]);
    clearTimeout(timer);
    if (status === 0) return ok(stdout);
    // These exit codes mean invalid usage, not found and permission denied.
    const result = [2, 4, 7].includes(status) ? 'failed' : 'unknown';
    return { result, code: `EXIT_${status}`, error: stderr || stdout };
  }

  /** Starts the daemon, unless it is running. */
  start(): void {
    if (this.#daemon) return;
    const daemon = this.spawn(['daemon'], {
      NODE_OPTIONS: `--import=${new URL('clock.mjs', import.meta.url)}`,
      TEST_CLOCK_FILE: join(this.home, 'clock'),
    });
    this.#daemon = daemon;
    daemon.stdout.resume();
    daemon.on('exit', (code, signal) => {
      if (this.#daemon !== daemon) return;
      this.#daemon = undefined;
      this.#options.onCrash(String(code ?? signal));
    });
  }

  /** @returns the daemon's exit code or signal. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<string> {
    const daemon = this.#daemon;
    if (!daemon) return 'not running';
    this.#daemon = undefined;
    // A shutdown has a fixed timeout, which it cannot meet while the other hosts use up the CPU.
    if (signal === 'SIGTERM') raisePriority(daemon);
    daemon.kill(signal);
    const timer = setTimeout(() => daemon.kill('SIGKILL'), COMMAND_TIMEOUT_MS);
    const [code, fatalSignal] = await once(daemon, 'exit');
    clearTimeout(timer);
    return String(code ?? fatalSignal);
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#daemon?.kill(signal);
  }

  setClockOffset(ms: number): void {
    writeFileSync(join(this.home, 'clock'), String(ms));
  }

  /** Kills every process that was started on this machine. */
  destroy(): void {
    this.#daemon = undefined;
    for (const child of this.#children) child.kill('SIGKILL');
    this.disk?.remove();
  }
}
