/** A machine's own disk: a tmpfs in a private mount namespace, which ends with this process. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, mkdirSync, rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';

const LIMITS = 'size=1g,nr_inodes=100000';
/** The mount is shared, so that later mounts reach the namespace that `ip netns exec` creates. */
const HOLD = `mount --make-shared -t tmpfs -o mode=700,${LIMITS} none "$0" && echo && exec cat`;

export type Repair = () => void;

export class Disk {
  /** The command that runs a program with this disk mounted. */
  readonly prefix: readonly string[];
  /** The machine's root directory, as this process reaches it. */
  readonly root: string;
  readonly #dir: string;
  readonly #holder: ChildProcess;

  private constructor(dir: string, holder: ChildProcess) {
    this.#dir = dir;
    this.#holder = holder;
    this.prefix = ['nsenter', `--target=${holder.pid}`, '--mount', '--wd'];
    this.root = `/proc/${holder.pid}/root`;
  }

  /** Needs root. */
  static async mount(dir: string): Promise<Disk> {
    mkdirSync(dir, { recursive: true, mode: 0o700 });
    const holder = spawn('unshare', ['--mount', 'sh', '-c', HOLD, dir], {
      cwd: join(dir, '..'),
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    await once(holder.stdout, 'readable');
    if (holder.stdout.read() === null) throw new Error(`cannot mount a tmpfs on ${dir}`);
    return new Disk(dir, holder);
  }

  /** Shrinks the disk, and fills the rest. */
  exhaust(what: 'space' | 'inodes'): Repair {
    const filler = join(this.root, this.#dir, 'filler');
    mkdirSync(filler);
    const { blocks, bfree, files, ffree } = statfsSync(filler);
    const isSpace = what === 'space';
    this.#resize(
      isSpace ? `nr_blocks=${blocks - bfree + 4_096}` : `nr_inodes=${files - ffree + 50}`,
    );
    const content = Buffer.alloc(isSpace ? 2 ** 20 : 0);
    try {
      for (let i = 0; ; i++) appendFileSync(join(filler, String(i)), content);
    } catch (thrown) {
      if ((thrown as NodeJS.ErrnoException).code !== 'ENOSPC') throw thrown;
    }
    return () => {
      rmSync(filler, { recursive: true });
      this.#resize(LIMITS);
    };
  }

  /** Covers a directory with a read-only view of itself. Files that are open stay writable. */
  protect(dir: string): Repair {
    const view = join(this.#dir, 'view');
    mkdirSync(join(this.root, view), { recursive: true });
    // A mount propagates with the flags that it has at first, so it must already be read-only.
    this.#run('mount', '--bind', '--make-private', '-o', 'ro', dir, view);
    this.#run('mount', '--bind', view, dir);
    return () => this.#run('umount', '--lazy', dir, view);
  }

  remove(): void {
    this.#holder.kill();
  }

  #resize(limits: string): void {
    this.#run('mount', '--options-mode=ignore', '-o', `remount,${limits}`, this.#dir);
  }

  #run(...command: string[]): void {
    execFileSync(this.prefix[0]!, [...this.prefix.slice(1), ...command]);
  }
}
