/**
 * Decides how long the removal of another host waits for its data. That host, the *target*, may be
 * dead or hostile, so its claims can only shorten the wait.
 *
 * | the target | this host | the removal waits |
 * | --- | --- | --- |
 * | is not connected | | not at all |
 * | is connected | knows of nothing that only the target has | for its handover, up to `GRACE_MS` |
 * | is connected | is a learner, or lacks large content that only the target has | while the data arrives quickly, and then as above |
 *
 * Only bytes that this host has received count as progress. The large content to wait for is fixed in
 * advance, so the target cannot gain time by writing more. Other learners need no wait, because
 * they can copy from this host.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { errorText } from '../../base/errors.ts';
import { pause, unlessAborted } from '../../base/pause.ts';
import type { Env } from '../../base/ports.ts';
import {
  MIN_BYTES_PER_SECOND,
  type ProgressDeadline,
  progressDeadline,
} from '../../base/progress-deadline.ts';
import type { OnSent } from './handover.ts';
import type { VersionCopies } from './version-copies.ts';

const GRACE_MS = 3_000;
const STALL_MS = 10_000;
const CHECK_MS = 500;
/** A hostile target sets the pace, so it must be much faster than other transfers. */
const MIN_REMOVAL_BYTES_PER_SECOND = 262_144;

export interface RemovalWaitDeps extends Pick<Env, 'clock' | 'log'> {
  readonly self: PeerId;
  /** The other members that are connected. */
  readonly connected: () => readonly PeerId[];
  readonly isLearner: () => boolean;
  readonly pull: VersionCopies['pull'];
  /**
   * Asks the target to hand over. Resolves when it claims to have done so. It then refuses writes until
   * the signal aborts.
   */
  readonly push: (target: PeerId, signal: AbortSignal) => Promise<void>;
  readonly large: {
    /** The roots of the large contents that this host lacks and its versions refer to. */
    absent(signal: AbortSignal): Promise<readonly string[]>;
    /** Returns those that no remaining host has, unless the target denies having them. */
    onlyOn(
      target: PeerId,
      roots: readonly string[],
      signal: AbortSignal,
    ): Promise<readonly string[]>;
    /** Fetches a content to this host. */
    fetch(target: PeerId, root: string): Promise<void>;
    receivedBytes(root: string): number;
  };
}

/**
 * Never rejects, and ends as soon as the signal aborts. Abort it after the removal.
 * @returns whether the target has handed over, and a remaining host has copied all of its versions.
 */
export async function waitForData(
  deps: RemovalWaitDeps,
  target: PeerId,
  outer: AbortSignal,
  onSent: OnSent,
): Promise<boolean> {
  const { self, clock, log, connected, isLearner, pull, push } = deps;
  if (!connected().includes(target)) return false;
  const ended = new AbortController();
  const signal = AbortSignal.any([outer, ended.signal]);
  const failed = (thrown: unknown): void =>
    log.debug({ target, error: errorText(thrown) }, 'failed to copy the data of a host to remove');

  /** Runs `work` while it reports progress. @returns false if it has stalled. */
  const whileArriving = async (work: (limit: ProgressDeadline) => Promise<unknown>) => {
    const limit = progressDeadline(clock, { idleMs: STALL_MS }, signal);
    const advance: OnSent = (bytes) => {
      limit.advance((bytes * MIN_BYTES_PER_SECOND) / MIN_REMOVAL_BYTES_PER_SECOND);
      onSent(bytes);
    };
    await unlessAborted(limit.signal, work({ ...limit, advance })).catch(failed);
    limit.end();
    return !limit.signal.aborted;
  };

  let [isCopied, isPushed] = [false, false];
  const copy = (peer: PeerId, onStored: (bytes: number) => void): Promise<void> =>
    pull(peer, target, signal, ({ storedBytes }) => onStored(storedBytes)).then(() => {
      isCopied = true;
    }, failed);

  try {
    let graceEndsAt = clock.now() + GRACE_MS;
    let hasWaited = isLearner();
    const others = [...(hasWaited ? [] : [self]), ...connected()].filter((peer) => peer !== target);
    const handedOver = Promise.all([
      push(target, outer).then(() => {
        isPushed = true;
      }, failed),
      ...others.map((peer) => copy(peer, () => {})),
    ]);
    // A learner does not know of all large content yet.
    const learn = ({ advance }: ProgressDeadline) => copy(self, growth(advance));
    if (hasWaited && !(await whileArriving(learn))) return false;
    const absent = await deps.large.absent(signal);
    const rescue = async (limit: ProgressDeadline): Promise<void> => {
      if (await rescueLargeContent(deps, target, absent, limit, failed)) hasWaited = true;
    };
    if (!(await whileArriving(rescue))) return false;
    if (hasWaited) graceEndsAt = clock.now() + GRACE_MS;
    await Promise.race([handedOver, pause(clock, Math.max(0, graceEndsAt - clock.now()), signal)]);
  } catch (thrown) {
    failed(thrown);
  } finally {
    ended.abort();
  }
  return isCopied && isPushed;
}

/** Returns a function that takes samples of an amount, and reports by how much its maximum has risen. */
function growth(onGrown: OnSent): (amount: number) => void {
  let most: number | undefined;
  return (amount) => {
    if (most !== undefined && amount > most) onGrown(amount - most);
    most = Math.max(most ?? amount, amount);
  };
}

/**
 * Waits until a remaining host has each content. This host fetches them itself, because it cannot see
 * how the target's handover progresses, and a target of release 0.6 makes none.
 * @returns whether any was lacking.
 */
async function rescueLargeContent(
  { clock, large, connected }: RemovalWaitDeps,
  target: PeerId,
  absent: readonly string[],
  { signal, advance }: ProgressDeadline,
  failed: (thrown: unknown) => void,
): Promise<boolean> {
  let left = new Set(await large.onlyOn(target, absent, signal));
  if (left.size === 0) return false;
  const fetchAll = async (): Promise<void> => {
    for (const root of [...left])
      if (left.has(root) && !signal.aborted) await large.fetch(target, root).catch(failed);
  };
  void fetchAll();
  const roots = [...left];
  const received = growth(advance);
  while (!signal.aborted && connected().includes(target)) {
    received(roots.reduce((sum, root) => sum + large.receivedBytes(root), 0));
    if (left.size === 0) break;
    await pause(clock, CHECK_MS, signal);
    left = new Set(await large.onlyOn(target, [...left], signal));
  }
  return true;
}
