/** A machine's own disk: a file system in memory and in a private mount namespace, which ends with this process. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, mkdirSync, rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';

const LIMITS = 'size=1g,nr_inodes=100000';
/** The mount is shared, so that later mounts reach the namespace that `ip netns exec` creates. */
const TMPFS = `mount --make-shared -t tmpfs -o mode=700,${LIMITS} none "$0"`;
/** Only ext4 can be frozen. It covers the tmpfs that has its image. */
const MOUNT = {
  tmpfs: TMPFS,
  ext4: `${TMPFS} && truncate -s 1000M "$0/image" && mkfs.ext4 -q -m 0 -N 16384 "$0/image" &&
    mount --make-shared -o loop "$0/image" "$0" && chmod 700 "$0"`,
};
/** The blocks that `exhaust` leaves for ordinary writes to fill. */
const LAST_BLOCKS = 4_096;

export type FileSystem = keyof typeof MOUNT;

export type Repair = () => void;

export class Disk {
  /** The command that runs a program with this disk mounted. */
  readonly prefix: readonly string[];
  /** The machine's root directory, as this process reaches it. */
  readonly root: string;
  /** The mount point. */
  readonly dir: string;
  readonly #type: FileSystem;
  readonly #holder: ChildProcess;

  private constructor(dir: string, type: FileSystem, holder: ChildProcess) {
    this.#type = type;
    this.dir = dir;
    this.#holder = holder;
    this.prefix = ['nsenter', `--target=${holder.pid}`, '--mount', '--wd'];
    this.root = `/proc/${holder.pid}/root`;
  }

  /** Needs root. */
  static async mount(dir: string, type: FileSystem): Promise<Disk> {
    mkdirSync(dir, { recursive: true, mode: 0o700 });
    const hold = `${MOUNT[type]} && echo && exec cat`;
    const holder = spawn('unshare', ['--mount', 'sh', '-c', hold, dir], {
      cwd: join(dir, '..'),
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    await once(holder.stdout, 'readable');
    if (holder.stdout.read() === null) throw new Error(`cannot mount ${type} on ${dir}`);
    return new Disk(dir, type, holder);
  }

  /** Fills the disk. To save time, it first shrinks a tmpfs, or allocates most blocks of an ext4. */
  exhaust(what: 'space' | 'inodes'): Repair {
    const filler = join(this.root, this.dir, 'filler');
    mkdirSync(filler);
    const { blocks, bfree, bavail, bsize, files, ffree } = statfsSync(filler);
    const isSpace = what === 'space';
    if (this.#type === 'tmpfs') {
      this.#resize(
        isSpace ? `nr_blocks=${blocks - bfree + LAST_BLOCKS}` : `nr_inodes=${files - ffree + 50}`,
      );
    } else if (isSpace) {
      execFileSync('fallocate', ['-l', `${(bavail - LAST_BLOCKS) * bsize}`, join(filler, 'bulk')]);
    }
    // One block at a time, because ext4 may refuse a larger write although some blocks are free.
    const content = Buffer.alloc(isSpace ? bsize : 0);
    try {
      for (let i = 0; ; i++) appendFileSync(join(filler, String(i)), content);
    } catch (thrown) {
      if ((thrown as NodeJS.ErrnoException).code !== 'ENOSPC') throw thrown;
    }
    return () => {
      rmSync(filler, { recursive: true });
      if (this.#type === 'tmpfs') this.#resize(LIMITS);
    };
  }

  /** Covers a directory with a read-only view of itself. Files that are open stay writable. */
  protect(dir: string): Repair {
    const view = join(this.dir, 'view');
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
    this.#run('mount', '--options-mode=ignore', '-o', `remount,${limits}`, this.dir);
  }

  #run(...command: string[]): void {
    execFileSync(this.prefix[0]!, [...this.prefix.slice(1), ...command]);
  }
}
