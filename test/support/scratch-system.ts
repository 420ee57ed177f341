/**
 * A disposable copy-on-write view of this machine's file system, in a mount namespace that ends
 * with the test. Needs root and overlayfs.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type RunResult, run } from './cluster.ts';

/**
 * A script that mounts the view under `$1`, with the test's folder at /mnt, and waits until it is
 * stopped.
 */
const MOUNT_SCRIPT = `
set -e
mount -t tmpfs scratch "$1"
mkdir "$1/changes" "$1/work" "$1/root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/changes,workdir=$1/work" "$1/root"
mount --rbind /proc "$1/root/proc"
mount --rbind /dev "$1/root/dev"
mount -t tmpfs run "$1/root/run"
mount --bind "$2" "$1/root/mnt"
echo ready
exec sleep infinity
`;

export class ScratchSystem {
  readonly #dir: string;
  readonly #mountProcess: ChildProcess;

  private constructor(dir: string, mountProcess: ChildProcess) {
    this.#dir = dir;
    this.#mountProcess = mountProcess;
  }

  /** @param shared a folder to mount at /mnt. */
  static async open(shared: string): Promise<ScratchSystem> {
    const dir = mkdtempSync(join(tmpdir(), 'bzzz-system-'));
    const args = ['--mount', 'sh', '-c', MOUNT_SCRIPT, 'mount-script', dir, shared];
    const mountProcess = spawn('unshare', args, { stdio: ['ignore', 'pipe', 'inherit'] });
    const system = new ScratchSystem(dir, mountProcess);
    const [text] = await Promise.race([
      once(mountProcess.stdout, 'data'),
      once(mountProcess, 'exit'),
    ]);
    if (`${text}`.trim() === 'ready') return system;
    await system.close();
    throw new Error('no copy-on-write view of this machine');
  }

  /** The command prefix that runs a command inside the scratch system. */
  get prefix(): readonly string[] {
    const root = join(this.#dir, 'root');
    return ['nsenter', `--mount=/proc/${this.#mountProcess.pid}/ns/mnt`, 'chroot', root];
  }

  /**
   * Bind-mounts a folder into the scratch system, where the permissions of its parents do not
   * apply.
   */
  lend(dir: string, at: string): void {
    const [enter = '', mount = ''] = this.prefix;
    const target = join(this.#dir, 'root', at);
    execFileSync(enter, [mount, 'mkdir', '--parents', target]);
    execFileSync(enter, [mount, 'mount', '--bind', dir, target]);
  }

  /** Runs a shell command as root. */
  sh(line: string): Promise<RunResult> {
    const [command = '', ...args] = [...this.prefix, 'sh', '-c', line];
    return run(command, args, { cwd: '/' });
  }

  async close(): Promise<void> {
    if (this.#mountProcess.exitCode === null) {
      const ended = once(this.#mountProcess, 'exit');
      this.#mountProcess.kill('SIGKILL');
      await ended;
    }
    rmSync(this.#dir, { recursive: true, force: true });
  }
}

/** Returns why a scratch system is unavailable, or undefined if it is available. */
export function noScratchSystem(): string | undefined {
  if (process.getuid?.() !== 0) return 'only root can mount';
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-probe-'));
  try {
    const line = `mount -t tmpfs t ${dir} && mkdir ${dir}/u ${dir}/w ${dir}/r &&
      mount -t overlay o -o lowerdir=/,upperdir=${dir}/u,workdir=${dir}/w ${dir}/r`;
    execFileSync('unshare', ['--mount', 'sh', '-c', line], { stdio: 'pipe' });
    return undefined;
  } catch (thrown) {
    return `overlayfs does not work here: ${String(thrown).split('\n')[0]}`;
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}
