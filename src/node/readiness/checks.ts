/**
 * Readiness checks: pure functions that decide whether a host's disk, clock and network are healthy
 * enough for other members to select it for work. In this file, a party is any other member with
 * the role `persistent`, and it is live if it is known to be running.
 *
 * | condition                                                | check   | other members      |
 * | -------------------------------------------------------- | ------- | ------------------ |
 * | the store rejects writes                                 | disk    | never select it    |
 * | a file of the database has been removed                  | removed | never select it    |
 * | less than 32 MiB or 8 inodes are free                    | disk    | never select it    |
 * | a write has been pending for 10 s                        | disk    | never select it    |
 * | the host has withdrawn from a stall (disk-stall.ts)      | disk    | never select it    |
 * | the disk is stalled, but the host is needed              | slow    | select it last     |
 * | the last two writes each took at least 3 s               | slow    | select it last     |
 * | fewer than 4 file descriptors are free                   | files   | select it last     |
 * | no connection to any member for 45 s                     | network | never select it    |
 * | connected to under half of the live parties for 45 s     | network | never select it    |
 * | its clock disagrees with most members' clocks            | clock   | select it last     |
 *
 * A wrong clock or a slow disk does not exclude a host. A host with a wrong clock can still sign
 * and hold a share, and many single-board computers have a wrong clock after a power cut. Slow
 * disks usually affect all hosts of a cluster, so excluding them would leave no host to create
 * keys.
 *
 * Parties that are down do not count against this host, since the rest can still work. But a host
 * with no connection at all fails the check, because it cannot tell whether all others are down or
 * its own cable is unplugged.
 *
 * To add a check, measure it in monitor.ts, and extend `failedChecks` and `checkWarning`, and
 * `isSoftFailure` if the host should only be selected last. List it in
 * docs/how-to/troubleshooting.md.
 * @module
 */
import { clockOffsetText, durationText } from '../../base/duration-text.ts';
import { RAISE_FILE_LIMIT, SET_CLOCK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import { run, type Warning, warning } from '../../base/warning.ts';
import type { DiskState } from '../../storage/disk-probe.ts';
import { MIN_FREE, shortage } from '../../storage/disk-space.ts';

/** The measurements on which the checks are based. */
export interface Measurements {
  readonly disk: DiskState & {
    /** How long the oldest pending write has waited. */
    readonly waitingMs: number;
    /** `withdrawn` if the host refuses work because of the stall. */
    readonly stall?: 'stalled' | 'withdrawn' | undefined;
    /** The reason why the store rejects writes, if it does. */
    readonly refusal: string | undefined;
    /** Says which of the database's files has been removed, if any has. */
    readonly removal?: string | undefined;
  };
  /** How far this clock is ahead of most members' clocks in ms, or 0 if it agrees with them. */
  readonly clockErrorMs: number;
  readonly links: Links;
  /** Why this process is short of file descriptors, if it is. */
  readonly descriptors?: string | undefined;
}

/** This host's connections to the other parties. */
export interface Links {
  /** Number of other members with the role `persistent`. */
  readonly parties: number;
  readonly connected: number;
  /** Whether any other member is connected, whatever its role. */
  readonly isLinked: boolean;
  /**
   * Number of live parties: those that are connected, or whose announcement has recently arrived
   * through other hosts.
   */
  readonly live: number;
  /** How long {@link isIsolated} has been true, in ms. */
  readonly isolatedMs: number;
}

export interface FailedCheck {
  readonly with: 'disk' | 'removed' | 'slow' | 'files' | 'network' | 'clock';
  /** An explanation for operators. */
  readonly reason: string;
}

/** Whether other members may still select a host that fails this check, as a last resort. */
export const isSoftFailure = ({ with: what }: FailedCheck): boolean =>
  what === 'clock' || what === 'slow' || what === 'files';

const HANGING_MS = 10_000;
const SLOW_MS = 3_000;
/**
 * How long a host must be isolated to fail the check. This exceeds the lifetime of an announcement,
 * so that parties that have died no longer count as live.
 */
const ISOLATED_MS = LIMITS.announceAgeMs + 15_000;

/** Whether the last write was slow enough that the disk should be probed again soon. */
export const isSlow = ({ lastMs }: Pick<DiskState, 'lastMs'>): boolean =>
  (lastMs[0] ?? 0) >= SLOW_MS;

/** Whether this host is connected to too few of the live parties. */
export const isIsolated = ({
  parties,
  connected,
  live,
  isLinked,
}: Omit<Links, 'isolatedMs'>): boolean => parties > 0 && (!isLinked || 2 * connected < live);

/** Returns all failed checks. The host is ready if there are none. */
export function failedChecks({
  disk,
  clockErrorMs,
  links,
  descriptors,
}: Measurements): readonly FailedCheck[] {
  const found: readonly [FailedCheck['with'], string | undefined][] = [
    ['files', descriptors && `the daemon is out of file descriptors (${descriptors})`],
    ['removed', disk.removal && `cannot write to the data directory: ${disk.removal}`],
    ['disk', disk.removal ? undefined : checkDisk(disk)],
    ['slow', checkDiskSpeed(disk)],
    ['network', checkLinks(links)],
    ['clock', checkClock(clockErrorMs)],
  ];
  return found.flatMap(([what, reason]) => (reason === undefined ? [] : [{ with: what, reason }]));
}

/** Affects only clients: the host signs and votes as usual, and other members do not learn of it. */
export const CATCHING_UP = warning(
  'catching-up',
  'this host is catching up with the files that were written while it was away',
  'keep the other hosts running until it is ready',
);

export function checkWarning({ with: what, reason }: FailedCheck): Warning {
  switch (what) {
    case 'disk':
      return warning(
        'disk',
        reason,
        'check the free space, and `dmesg` for disk errors; the daemon resumes automatically once the disk works',
      );
    case 'removed':
      return warning('disk', reason, 'if this persists, put it back; writes resume automatically');
    case 'slow':
      return warning(
        'slow-disk',
        reason,
        'check the I/O load with `top`, or move the data directory to a faster disk',
      );
    case 'files':
      return warning('open-files', reason, RAISE_FILE_LIMIT);
    case 'network':
      return warning('cut-off', reason, run('bzzz doctor', ' to find the cause'));
    case 'clock':
      return warning('clock', reason, SET_CLOCK);
  }
}

function checkDisk({
  refusal,
  freeBytes,
  freeInodes,
  waitingMs,
  stall,
}: Measurements['disk']): string | undefined {
  const what = 'cannot write to the data directory';
  if (refusal !== undefined) return `${what}: ${refusal}`;
  const lack = shortage({ bytes: freeBytes, inodes: freeInodes }, MIN_FREE);
  if (lack !== undefined) return `the disk of the data directory is full (${lack})`;
  if (waitingMs < HANGING_MS && stall !== 'withdrawn') return undefined;
  if (waitingMs < SLOW_MS) return `${what}: the disk is stalled`;
  return `${what}: the disk has not responded for ${durationText(waitingMs)}`;
}

function checkDiskSpeed({ lastMs, waitingMs, stall }: Measurements['disk']): string | undefined {
  if (stall === 'withdrawn' || waitingMs >= HANGING_MS) return undefined;
  const what = 'the disk of the data directory is too slow';
  const fastest = Math.min(...lastMs);
  if (lastMs.length >= 2 && fastest >= SLOW_MS)
    return `${what}: a write takes ${durationText(fastest)}`;
  return stall && `${what}: a write took more than ${durationText(SLOW_MS)}`;
}

function checkLinks(links: Links): string | undefined {
  const { parties, connected, live, isolatedMs } = links;
  if (!isIsolated(links) || isolatedMs < ISOLATED_MS) return undefined;
  const since = `for ${durationText(isolatedMs)}`;
  if (!links.isLinked) return `no other host has been reachable ${since} (${parties} expected)`;
  return `connected to only ${connected} of ${live} other online hosts ${since}`;
}

function checkClock(errorMs: number): string | undefined {
  if (errorMs === 0) return undefined;
  return `the clock on this host is ${clockOffsetText(errorMs)} most other hosts`;
}
