/** Temporary shortages on one host. Each returns its repair, which never restarts the daemon. */
import { execFileSync } from 'node:child_process';
import { globSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Repair } from './harness/disk.ts';
import type { Host } from './harness/host.ts';

/** These need a host with its own {@link Host.disk}. */
export const NEED_DISK: readonly string[] = ['space', 'inodes', 'read-only'];

function limit(host: Host, resource: 'fsize' | 'nofile', value: number): Repair {
  const prlimit = (...args: string[]): string =>
    host.pid ? `${execFileSync('prlimit', [`--pid=${host.pid}`, ...args])}`.trim() : '';
  const before = prlimit(`--${resource}`, '--output=SOFT', '--noheadings');
  prlimit(`--${resource}=${value}:`);
  return () => void prlimit(`--${resource}=${before}:`);
}

/** The daemon must repair this by itself. */
export function remove({ dataDir }: Host, pattern: string): Repair {
  for (const name of globSync(pattern, { cwd: dataDir }))
    rmSync(join(dataDir, name), { recursive: true, force: true });
  return () => {};
}

export function moveAway(path: string): Repair {
  renameSync(path, `${path}.away`);
  return () => renameSync(`${path}.away`, path);
}

export const SHORTAGES = {
  // With a file size limit of 0, every write to a file fails.
  disk: (host) => limit(host, 'fsize', 0),
  space: (host) => host.disk!.exhaust('space'),
  inodes: (host) => host.disk!.exhaust('inodes'),
  // Linux refuses to remount a disk with open files, so the size limit makes writes to those fail.
  'read-only'(host) {
    const repairs = [host.disk!.protect(host.ownDataDir), limit(host, 'fsize', 0)];
    return () => {
      for (const repair of repairs) repair();
    };
  },
  descriptors: (host) => limit(host, 'nofile', 8),
  sockets: (host) => remove(host, '*.sock'),
  directory: (host) => moveAway(host.dataDir),
} as const satisfies Record<string, (host: Host) => Repair>;
