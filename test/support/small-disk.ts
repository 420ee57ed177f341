/** Mounts small file systems that a test can fill up. */

import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SpaceKeeper } from '../../src/storage/space-keeper.ts';

/** The reserve of a large imaginary disk with this many free bytes. */
export const reserveWith = (free: () => Promise<number>): SpaceKeeper =>
  new SpaceKeeper('unused', {
    measure: async () => ({ bytes: await free(), inodes: 1e6, totalBytes: 1e12 }),
  });

/** @param options mount(8) options, such as `size=64m`. */
export const mountDisk = (folder: string, options: string): void => {
  execFileSync('mount', ['-t', 'tmpfs', '-o', options, 'tmpfs', folder], { stdio: 'pipe' });
};

export const unmountDisk = (folder: string): void => {
  execFileSync('umount', [folder]);
};

/** Returns why mounting is impossible, or undefined if it works. */
export function whyNoDisk(): string | undefined {
  const probeDir = mkdtempSync(join(tmpdir(), 'bzzz-disk-'));
  try {
    mountDisk(probeDir, 'size=64k');
    unmountDisk(probeDir);
    return undefined;
  } catch (thrown) {
    const reason = `no file system can be mounted here: ${String(thrown).split('\n')[0]}`;
    console.log(`skipped: ${reason}`);
    return reason;
  } finally {
    rmdirSync(probeDir);
  }
}
