/**
 * Automatic snapshots. The schedule is level-triggered: events only wake it, and it saves if the
 * cluster's fingerprint differs from that of the last complete snapshot, or if that is a day old.
 * A restart therefore loses no change and causes no extra snapshot. Every check also looks for the
 * file of that snapshot, and replaces one that is gone or has changed its size, unless the
 * directory's disk is missing (destination.ts). The first check of a file also verifies it.
 * @module
 */
import { mkdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { backoff } from '../../base/backoff.ts';
import { toHex } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError, errorText, systemCode } from '../../base/errors.ts';
import { NOTHING_LOST } from '../../base/hints.ts';
import type { Cancel, Env, KeyValue } from '../../base/ports.ts';
import { Task, type TaskContext } from '../../base/task.ts';
import type { Advice } from '../../net/diagnostics/types.ts';
import { ignoreMissing } from '../../system/atomic-write.ts';
import type { Location } from '../../system/mounts.ts';
import { ACCEPT_FILE, wrongDestination } from './destination.ts';
import type { Outcome } from './format.ts';
import { lostByReplacing, type Restorable } from './restorable.ts';
import { type Comparison, pruneSnapshots } from './retention.ts';

interface Fingerprint {
  /** A hash of everything whose change calls for a new snapshot. */
  readonly state: string;
  /** A hash of the keys that the last snapshot lacks but a new one would cover. Empty if none. */
  readonly uncovered: string;
}

export interface ScheduleDeps extends Env {
  /** The store's `node` namespace. */
  readonly kv: KeyValue;
  readonly clusterName: string;
  /** It is in the data directory, so it is created again whenever it is missing. */
  readonly defaultDir: string;
  readonly locate: (dir: string) => Promise<Location>;
  readonly isMounted: (mountPoint: string) => Promise<boolean>;
  /** The directory is undefined while automatic snapshots are off. */
  readonly settings: () => {
    readonly snapshotDir: string | undefined;
    readonly snapshotKeep: number;
  };
  /** Returns undefined while this host is not a member. */
  readonly fingerprint: () => Fingerprint | undefined;
  /** Subscribes to the events that may change the settings or the fingerprint. */
  readonly subscribe: (listener: () => void) => readonly Cancel[];
  readonly save: (
    path: string,
    signal: AbortSignal,
  ) => Promise<Pick<Outcome, 'problems' | 'keys'> & { readonly files?: Partial<Outcome['files']> }>;
  readonly restorable: (path: string, signal: AbortSignal) => Promise<Restorable>;
  readonly isIntact: (path: string, signal: AbortSignal) => Promise<boolean>;
}

const DAY_MS = 86_400_000;
/** Timers stand still while a host is suspended, so the wall clock is checked this often. */
const CHECK_MS = 3_600_000;
const DEBOUNCE = { quietMs: 5_000, rounds: 12 } as const;
/** A save that takes longer than this may hang, so it no longer excuses a missing snapshot. */
const MAX_DUE_MS = 600_000;
const FIRST_RETRY_MS = 30_000;
/** The interval between checks for a missing disk. They are cheap, and need no backoff. */
const DISK_POLL_MS = 5_000;
/** The interval at which an idle schedule reads the mount table. */
const MOUNT_POLL_MS = 30_000;
/** The pause after a save, as a multiple of its duration. It bounds the load of constant changes. */
const COOLDOWN_FACTOR = 4;
/**
 * The minimum pause for each saved key. A save takes time in proportion to the number of keys, so
 * the load that a steady stream of new keys causes does not grow with that number.
 */
const COOLDOWN_MS_PER_KEY = 50;

/** Bounds the list of names while pruning fails. It exceeds the largest `snapshot.keep`. */
const MAX_NAMES = 4_096;
const ROW = 'snapshot-schedule';
const rowSchema = z.object({
  /** The file names that this host has used, oldest first. */
  names: z.array(z.string()),
  /** The last complete snapshot. */
  last: z
    .object({
      atMs: field.uint,
      dir: z.string(),
      state: z.string(),
      uncovered: z.string(),
      /** The size of its file. */
      bytes: field.uint,
      location: z.object({ mountPoint: z.string(), root: z.string() }),
    })
    .nullable(),
});
type Row = z.infer<typeof rowSchema>;

export class SnapshotSchedule {
  /** Why the last attempt failed. Undefined after a success. */
  failure: Advice | undefined;
  readonly #deps: ScheduleDeps;
  readonly #task: Task;
  #subscriptions: readonly Cancel[] = [];
  /** What each file can restore, by name. A file does not change, and reading it is expensive. */
  readonly #restorable = new Map<string, Restorable>();
  /** The name of the last file that was verified. */
  #verified: string | undefined;
  /** The mount point of the operator's directory at the last check. `/` needs no watching. */
  #mountPoint = '/';
  #hasEvents = false;
  /** The number of keys that the latest check has saved. */
  #savedKeys = 0;
  /** The time of the first event that no finished check has covered. */
  #dueSince: number | undefined;
  /** Consecutive failures. `of` identifies the attempt, so that a change skips the backoff. */
  #retry: { readonly count: number; readonly atMs: number; readonly of: string } | undefined;

  constructor(deps: ScheduleDeps) {
    this.#deps = deps;
    this.#task = new Task(deps.clock, (context) => this.#run(context));
  }

  /** Where this host saves snapshots. Undefined if it saves none. */
  get dir(): string | undefined {
    return this.#deps.settings().snapshotDir;
  }

  /** Whether a snapshot will soon cover the latest changes, without the operator's help. */
  get isDue(): boolean {
    if (this.dir === undefined || this.failure || this.#dueSince === undefined) return false;
    return this.#deps.clock.now() - this.#dueSince < MAX_DUE_MS;
  }

  start(): void {
    this.#dueSince = this.dir === undefined ? undefined : this.#deps.clock.now();
    this.#subscriptions = this.#deps.subscribe(() => {
      this.#hasEvents = true;
      if (this.dir !== undefined) this.#dueSince ??= this.#deps.clock.now();
      if (this.dir !== undefined || this.failure) this.#task.wake();
    });
    this.#task.start();
  }

  /** Aborts a running save. */
  stop(): Promise<void> {
    for (const cancel of this.#subscriptions) cancel();
    return this.#task.stop();
  }

  async #run({ signal, sleep, wait }: TaskContext): Promise<void> {
    const { clock, settings } = this.#deps;
    let waitMs = settings().snapshotDir === undefined ? Number.POSITIVE_INFINITY : 0;
    while (await this.#idle(waitMs, wait)) {
      this.#hasEvents = true;
      for (let round = 0; this.#hasEvents && round < DEBOUNCE.rounds; round++) {
        this.#hasEvents = false;
        if (!(await sleep(DEBOUNCE.quietMs))) return;
      }
      const startedAt = clock.now();
      this.#savedKeys = 0;
      waitMs = await this.#check(signal);
      this.#dueSince = this.#hasEvents && this.dir !== undefined ? startedAt : undefined;
      const tookMs = clock.now() - startedAt;
      await sleep(Math.max(COOLDOWN_FACTOR * tookMs, COOLDOWN_MS_PER_KEY * this.#savedKeys));
    }
  }

  /** Like `wait`, but also ends when the directory's disk is unmounted. */
  async #idle(ms: number, wait: TaskContext['wait']): Promise<boolean> {
    const { clock, isMounted } = this.#deps;
    const end = clock.now() + ms;
    while (this.#mountPoint !== '/' && end - clock.now() > MOUNT_POLL_MS) {
      if (!(await wait(MOUNT_POLL_MS))) return false;
      if (this.#hasEvents || !(await isMounted(this.#mountPoint))) return true;
    }
    return wait(Math.max(0, end - clock.now()));
  }

  /** Saves a snapshot if one is due. Returns the time until the next check. */
  async #check(signal: AbortSignal): Promise<number> {
    const { clock, log, settings, fingerprint } = this.#deps;
    const { snapshotDir: dir } = settings();
    this.#mountPoint = '/';
    if (dir === undefined) return this.#succeeded(Number.POSITIVE_INFINITY);
    let attempt = '';
    try {
      const now = fingerprint();
      if (now === undefined) return this.#succeeded(CHECK_MS);
      attempt = JSON.stringify([dir, now]);
      const backoffMs = this.#retry?.of === attempt ? this.#retry.atMs - clock.now() : 0;
      if (backoffMs > 0) return backoffMs;
      let row = await this.#load();
      const isIntact = await this.#isIntact(dir, row, signal);
      if (row.last?.dir === dir && dir !== this.#deps.defaultDir) {
        const [usual, location] = [row.last.location, await this.#deps.locate(dir)];
        const wrong = isIntact ? undefined : await wrongDestination(dir, usual, location);
        if (wrong !== undefined) return this.#waitForDisk(wrong);
        this.#mountPoint = location.mountPoint;
        if (
          isIntact &&
          (usual.mountPoint !== location.mountPoint || usual.root !== location.root)
        ) {
          row = { ...row, last: { ...row.last, location } };
          await this.#store(row);
        }
      }
      const scheduledMs = untilDue(row.last, dir, now, clock.wallMs());
      if (scheduledMs > 0 && !isIntact) {
        const hint = 'copy snapshots instead of moving them';
        log.warn({ dir, hint }, 'the last automatic snapshot is missing or damaged');
      }
      const leftMs = isIntact ? scheduledMs : 0;
      if (leftMs <= 0) await this.#save(dir, row, now, signal);
      else if (this.failure) await this.#prune(dir, row, settings().snapshotKeep, signal);
      return this.#succeeded(leftMs > 0 ? Math.min(leftMs, CHECK_MS) : CHECK_MS);
    } catch (thrown) {
      if (signal.aborted) return 0;
      const count = this.#retry?.count ?? 0;
      const delayMs = backoff(count, FIRST_RETRY_MS, CHECK_MS);
      this.#retry = { count: count + 1, atMs: clock.now() + delayMs, of: attempt };
      this.failure = { text: errorText(thrown), remedy: remedyFor(thrown, dir) };
      const { text: error, remedy: hint } = this.failure;
      log.warn({ error, hint }, 'failed to save an automatic snapshot');
      return delayMs;
    }
  }

  async #isIntact(dir: string, { names, last }: Row, signal: AbortSignal): Promise<boolean> {
    const name = last && names.findLast((one) => one.includes(`-${timeOf(last.atMs)}-`));
    const file = name ? await stat(join(dir, name)).catch(ignoreMissing) : undefined;
    if (!name || file === undefined || file.size !== last?.bytes) return false;
    if (this.#verified !== name && (await this.#deps.isIntact(join(dir, name), signal)))
      this.#verified = name;
    return this.#verified === name;
  }

  #waitForDisk(advice: Advice): number {
    const { text: error, remedy: hint } = advice;
    if (error !== this.failure?.text)
      this.#deps.log.warn({ error, hint }, 'failed to save an automatic snapshot');
    this.failure = advice;
    this.#retry = undefined;
    return DISK_POLL_MS;
  }

  #succeeded(waitMs: number): number {
    this.failure = undefined;
    this.#retry = undefined;
    return waitMs;
  }

  async #save(dir: string, row: Row, now: Fingerprint, signal: AbortSignal): Promise<void> {
    const { clock, random, log, clusterName, settings, save } = this.#deps;
    // Not recursive, because a missing parent often means that a disk is not mounted.
    await mkdir(dir, { mode: 0o700 }).catch((thrown: unknown) => {
      if (systemCode(thrown) !== 'EEXIST') throw thrown;
    });
    const atMs = Math.floor(clock.wallMs());
    const name = `${clusterName}-${timeOf(atMs)}-${toHex(random.bytes(4))}.snap`;
    // This frees the space of interrupted saves. The pruning after the save reports any error.
    const earlier = await pruneSnapshots(
      dir,
      row.names,
      Number.POSITIVE_INFINITY,
      this.#comparison(dir, signal),
    ).catch(() => row.names);
    // Record the name first, so that the files of a crashed save are recognized.
    const names = [...earlier, name].slice(-MAX_NAMES);
    await this.#store({ ...row, names });
    const { problems, keys, files } = await save(join(dir, name), signal);
    this.#savedKeys = keys;
    const [problem] = problems;
    if (problem !== undefined) {
      await this.#prune(dir, { ...row, names }, Number.POSITIVE_INFINITY, signal);
      const remedy = files?.failure === undefined ? 'bring all hosts online' : 'check the disks';
      throw new BzzzError('NOT_FOUND', `the snapshot is incomplete: ${problem}`, {
        hint: `${remedy}; for details, run \`bzzz snapshot verify ${join(dir, name)}.incomplete\``,
      });
    }
    const { size: bytes } = await stat(join(dir, name));
    const location = await this.#deps.locate(dir);
    if (dir !== this.#deps.defaultDir) this.#mountPoint = location.mountPoint;
    const saved = { names, last: { atMs, dir, bytes, location, ...now } };
    await this.#store(saved);
    await rm(join(dir, ACCEPT_FILE), { force: true });
    log.info({ file: join(dir, name) }, 'saved an automatic snapshot');
    await this.#prune(dir, saved, settings().snapshotKeep, signal);
  }

  async #prune(dir: string, row: Row, keep: number, signal: AbortSignal): Promise<void> {
    const names = await pruneSnapshots(dir, row.names, keep, this.#comparison(dir, signal));
    for (const name of this.#restorable.keys()) {
      if (!names.includes(name)) this.#restorable.delete(name);
    }
    await this.#store({ ...row, names });
  }

  #comparison(dir: string, signal: AbortSignal): Comparison {
    const { restorable, log } = this.#deps;
    const read = async (name: string): Promise<Restorable> => {
      const found = this.#restorable.get(name) ?? (await restorable(join(dir, name), signal));
      this.#restorable.set(name, found);
      return found;
    };
    return {
      lost: async (earlier, later) => lostByReplacing(await read(earlier), await read(later)),
      report(name, reasons, isKept) {
        const fields = { file: join(dir, name), reason: reasons.join('; ') };
        if (isKept) {
          const hint = 'delete the file once you no longer need it; it may contain purged content';
          log.warn(
            { ...fields, hint },
            'keeping an old snapshot that restores more than the newest',
          );
        } else {
          const hint = 'if you need it, keep an off-site copy of the file';
          log.warn(
            { ...fields, hint },
            'deleting an old snapshot that restores more than the newest',
          );
        }
      },
    };
  }

  #store(row: Row): Promise<void> {
    return this.#deps.kv.put(ROW, encode(row), { sync: true });
  }

  async #load(): Promise<Row> {
    const bytes = await this.#deps.kv.get(ROW);
    try {
      if (bytes !== undefined) return decode('snapshot schedule', rowSchema, bytes, 1_048_576);
    } catch (thrown) {
      const fields = { error: errorText(thrown), hint: NOTHING_LOST };
      this.#deps.log.warn(fields, 'the list of automatic snapshots is corrupt; old files are kept');
    }
    return { names: [], last: null };
  }
}

/** The time as it appears in a file name. */
const timeOf = (atMs: number): string => new Date(atMs).toISOString().replaceAll(/[-:]|\.\d+/g, '');

function untilDue(last: Row['last'], dir: string, now: Fingerprint, wallMs: number): number {
  if (last?.dir !== dir || last.state !== now.state) return 0;
  if (now.uncovered !== '' && now.uncovered !== last.uncovered) return 0;
  // If the last snapshot lies in the future, the clock was set back and its age is unknown.
  return last.atMs > wallMs + CHECK_MS ? 0 : last.atMs + DAY_MS - wallMs;
}

function remedyFor(thrown: unknown, dir: string): string {
  const known = thrown instanceof BzzzError ? thrown : undefined;
  const code = systemCode(known?.cause ?? thrown);
  if (!['EROFS', 'EACCES', 'EPERM', 'ENOENT'].includes(code))
    return known?.hint ?? `check that ${dir} is a directory on a working disk with free space`;
  return (
    `check that the disk is mounted read-write, then create ${dir} and make it writable for the daemon's user. The systemd service also needs ` +
    `\`ReadWritePaths=-${dir}\` in \`systemctl edit bzzz\` and a restart, and cannot use /home or /tmp`
  );
}
