/**
 * Fail-fast for a stalled disk. A host that waits for its disk still answers pings and heartbeats,
 * so others would keep waiting for it. It therefore withdraws in stages:
 *
 * | stage   | begins                                          | the host                             |
 * | ------- | ----------------------------------------------- | ------------------------------------ |
 * | stalled | no write has completed for 3 s, or one has been | announces that, and keeps serving    |
 * |         | pending for 10 s                                |                                      |
 * | aside   | a second later, while the host is redundant     | refuses work that other hosts can    |
 * |         |                                                 | do, and abstains from elections      |
 * | hung    | no write has completed for 7 s, or for 30 s if  | refuses all writes, and fails the    |
 * |         | the host is not redundant                       | requests that are waiting            |
 *
 * A host is redundant if the others have a healthy majority without it. A single host, or a cluster
 * whose disks are all slow, therefore keeps serving. The extra second lets hosts that stall together
 * hear of each other first.
 *
 * A host is hung only until a write completes. The other stages last until a probe is fast again, so
 * that a very slow disk does not return after each write.
 * @module
 */
import type { Topic } from '../../base/budgets.ts';
import type { BzzzError } from '../../base/errors.ts';
import { stallError, type WriteWatchdog } from '../../storage/write-watchdog.ts';

const SILENT_MS = 3_000;
const OVERDUE_MS = 10_000;
const HUNG_MS = { redundant: 7_000, needed: 30_000 } as const;

/**
 * The peers' requests that wait for the disk, with the stage at which they are declined. A quorum
 * never needs a redundant host. A session or a large upload may, so those are only slow at first.
 */
const DECLINED: Partial<Record<Topic, 'aside' | 'hung'>> = {
  'jobs/store': 'aside',
  'records/store': 'aside',
  'versions/accept': 'aside',
  'versions/claim': 'aside',
  'versions/new': 'aside',
  'ca/acme': 'hung',
  'handover/push': 'hung',
  'mpc/pieces': 'hung',
  'mpc/propose': 'hung',
  'records/push': 'hung',
  'storage/push': 'hung',
};

/** What the readiness monitor knows at one tick. */
export interface StallFacts {
  readonly isRedundant: boolean;
  /** When the last probe began, if it was fast. */
  readonly fastProbeAt: number | undefined;
  readonly now: number;
}

interface Waiter {
  ticksLeft: number;
  readonly fail: (error: BzzzError) => void;
}

export class DiskStall {
  readonly #writes: WriteWatchdog;
  readonly #waiters = new Set<Waiter>();
  /** When the stall began. */
  #since: number | undefined;
  #isAside = false;

  constructor(writes: WriteWatchdog) {
    this.#writes = writes;
  }

  get isStalled(): boolean {
    return this.#since !== undefined;
  }

  get isAside(): boolean {
    return this.#isAside;
  }

  get isHung(): boolean {
    return this.#writes.isHung;
  }

  error(): BzzzError {
    return stallError(this.#writes.delays.oldestMs);
  }

  /** The error with which to decline a peer's request, if it must be declined. */
  refusalOf(topic: Topic): BzzzError | undefined {
    const stage = this.isStalled ? DECLINED[topic] : undefined;
    if (stage === undefined) return undefined;
    return this.isHung || (stage === 'aside' && this.isAside) ? this.error() : undefined;
  }

  /**
   * Settles like `work`, or fails once the disk is hung. The work may still take effect later.
   * @param graceSeconds extra time for work that may not need the disk.
   * @throws DISK_FAILED.
   */
  bound<T>(work: Promise<T>, graceSeconds = 0): Promise<T> {
    return new Promise((resolve, fail) => {
      const waiter = { ticksLeft: graceSeconds, fail };
      this.#waiters.add(waiter);
      work.then(resolve, fail).then(() => this.#waiters.delete(waiter));
    });
  }

  /** Call once a second. */
  tick({ isRedundant, fastProbeAt, now }: StallFacts): void {
    this.#writes.tick(isRedundant ? HUNG_MS.redundant : HUNG_MS.needed);
    const { silentMs, oldestMs } = this.#writes.delays;
    const since = this.#since;
    if (silentMs >= SILENT_MS || oldestMs >= OVERDUE_MS) this.#since ??= now;
    else if (since !== undefined && fastProbeAt !== undefined && fastProbeAt >= since)
      this.#since = undefined;
    this.#isAside = since !== undefined && this.isStalled && isRedundant;
    if (since !== undefined && !this.isStalled) this.#writes.recovered();
    if (!this.isHung) return;
    for (const waiter of this.#waiters) {
      if (waiter.ticksLeft-- > 0) continue;
      this.#waiters.delete(waiter);
      waiter.fail(this.error());
    }
  }
}
