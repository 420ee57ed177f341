/**
 * Decides whether disk, clock and network let a host do its part. Pure; `fitness.ts` collects the
 * findings.
 *
 * | finding                                                  | trouble | others                 |
 * | -------------------------------------------------------- | ------- | ---------------------- |
 * | the store refuses writes                                 | disk    | do not choose it       |
 * | less than 16 MiB are free                                | disk    | do not choose it       |
 * | a write has been waiting for 10 s                        | disk    | do not choose it       |
 * | the last two writes took 3 s or more each                | slow    | choose it as the last  |
 * | no link to any member for 45 s                           | network | do not choose it       |
 * | for 45 s, no link to half of the parties that are heard  | network | do not choose it       |
 * | the clock differs from that of most members              | clock   | choose it as the last  |
 *
 * A host with a wrong clock can still sign and hold a share, so it is better than none: after a
 * power cut many small boards have one. Slow disks are mostly the same on all hosts of a cluster,
 * which can make keys nevertheless. A party is a persistent member, other than this host.
 *
 * Parties that nobody hears are down. They are no reason: with those that are left, keys and
 * signatures work. But a host that hears nobody at all cannot tell a cut cable from that.
 * @module
 */
import { clockOffsetText, durationText } from '../../base/duration-text.ts';
import { LIMITS } from '../../base/limits.ts';
import type { DiskState } from '../../storage/disk-probe.ts';
import { ROOM_BYTES } from '../../storage/reopen-after-failure.ts';

/** What a host knows about its own means. */
export interface Findings {
  readonly disk: DiskState & {
    /** Why the store takes no writes. */
    readonly refusal: string | undefined;
  };
  /** How far the clock is ahead of those of most members, in ms; 0 if it is right. */
  readonly clockErrorMs: number;
  readonly links: Links;
}

/** The links to other parties. */
export interface Links {
  /** In the roster. */
  readonly parties: number;
  readonly connected: number;
  /** Whether any other member is connected, such as an observer. */
  readonly isLinked: boolean;
  /** Connected, or heard of lately through others. */
  readonly heard: number;
  /** For how long {@link isCutOff} has held, in ms. */
  readonly cutOffMs: number;
}

export interface Trouble {
  readonly with: 'disk' | 'slow' | 'network' | 'clock';
  /** For operators. */
  readonly reason: string;
}

/** Whether others may still choose a host with this trouble, though only as the last one. */
export const isBearable = ({ with: what }: Trouble): boolean => what === 'clock' || what === 'slow';

const MIB = 1_048_576;
const HANGING_MS = 10_000;
const SLOW_MS = 3_000;
/** Longer than the last announcement of a host that went down counts. */
const CUT_OFF_MS = LIMITS.announceAgeMs + 15_000;

/** Whether the last write was so slow that the next one should follow soon. */
export const isSlow = ({ lastMs }: Pick<DiskState, 'lastMs'>): boolean =>
  (lastMs[0] ?? 0) >= SLOW_MS;

/** Whether this host reaches too few of the parties that it should reach. */
export const isCutOff = ({
  parties,
  connected,
  heard,
  isLinked,
}: Omit<Links, 'cutOffMs'>): boolean => parties > 0 && (!isLinked || 2 * connected < heard);

/** @returns all troubles of the host; none if it can do its part. */
export function troublesOf({ disk, clockErrorMs, links }: Findings): readonly Trouble[] {
  const found: readonly [Trouble['with'], string | undefined][] = [
    ['disk', diskTrouble(disk)],
    ['slow', slowness(disk)],
    ['network', linkTrouble(links)],
    ['clock', clockTrouble(clockErrorMs)],
  ];
  return found.flatMap(([what, reason]) => (reason === undefined ? [] : [{ with: what, reason }]));
}

function diskTrouble({ refusal, freeBytes, waitingMs }: Findings['disk']): string | undefined {
  const what = 'nothing can be written to the data directory';
  if (refusal !== undefined) return `${what}: ${refusal}; with room it goes on by itself`;
  if (freeBytes < ROOM_BYTES) {
    const [free, needed] = [freeBytes, ROOM_BYTES].map((bytes) => Math.floor(bytes / MIB));
    return `the disk of the data directory is full: ${free} MiB are free, ${needed} are needed`;
  }
  if (waitingMs >= HANGING_MS)
    return `${what}: the disk has not answered for ${durationText(waitingMs)}`;
  return undefined;
}

function slowness({ lastMs }: Findings['disk']): string | undefined {
  const quicker = Math.min(...lastMs);
  if (lastMs.length < 2 || quicker < SLOW_MS) return undefined;
  return `the disk of the data directory is too slow: a write takes ${durationText(quicker)}`;
}

function linkTrouble(links: Links): string | undefined {
  const { parties, connected, heard, cutOffMs } = links;
  if (!isCutOff(links) || cutOffMs < CUT_OFF_MS) return undefined;
  const since = `for ${durationText(cutOffMs)}`;
  if (!links.isLinked) return `no connection to any of the ${parties} other parties ${since}`;
  return `connected to ${connected} of ${heard} other parties that are up ${since}`;
}

function clockTrouble(errorMs: number): string | undefined {
  if (errorMs === 0) return undefined;
  return `the clock of this host is ${clockOffsetText(errorMs)} those of most members`;
}
