/**
 * Decides how long the removal of another host waits for its data. That host, the *target*, may be
 * dead or hostile, so its claims can only shorten the wait.
 *
 * | the target | the remaining hosts | the removal waits |
 * | --- | --- | --- |
 * | is not connected | | not at all |
 * | is connected | have everything that they know of | for its handover, up to `GRACE_MS` |
 * | is connected | are learners, or lack large content | while that amount shrinks, and then as above |
 *
 * The large content to wait for is fixed in advance, so the target cannot gain time by writing more.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { errorText } from '../../base/errors.ts';
import { pause, unlessAborted } from '../../base/pause.ts';
import type { Env } from '../../base/ports.ts';
import { type ProgressDeadline, progressDeadline } from '../../base/progress-deadline.ts';
import type { OnSent } from './handover.ts';
import type { VersionCopies } from './version-copies.ts';

const GRACE_MS = 3_000;
const STALL_MS = 10_000;
const CHECK_MS = 500;

export interface RemovalWaitDeps extends Pick<Env, 'clock' | 'log'> {
  readonly self: PeerId;
  /** The other members that are connected. */
  readonly connected: () => readonly PeerId[];
  readonly isLearner: (peer: PeerId) => boolean;
  readonly pull: VersionCopies['pull'];
  /** Asks the target to hand over. Resolves when it claims to have done so. */
  readonly push: (target: PeerId, signal: AbortSignal) => Promise<void>;
  readonly large: {
    /** The sizes of the large contents that this host lacks and its versions refer to, by root. */
    absent(signal: AbortSignal): Promise<ReadonlyMap<string, number>>;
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
 * Never rejects, and ends as soon as the signal aborts.
 * @returns whether a remaining host has copied all of the target's versions.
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
  const whileShrinking = async (work: (limit: ProgressDeadline) => Promise<unknown>) => {
    const limit = progressDeadline(clock, { idleMs: STALL_MS }, signal);
    const advance: OnSent = (bytes) => {
      limit.advance(bytes);
      onSent(bytes);
    };
    await unlessAborted(limit.signal, work({ ...limit, advance })).catch(failed);
    limit.end();
    return !limit.signal.aborted;
  };

  let isCopied = false;
  const copy = (peer: PeerId, onShrunk: OnSent): Promise<void> => {
    const lacking = shrinkage(onShrunk);
    return pull(peer, target, signal, ({ lackingBytes }) => lacking(lackingBytes)).then(() => {
      isCopied = true;
    }, failed);
  };

  try {
    let graceEndsAt = clock.now() + GRACE_MS;
    const remaining = [self, ...connected()].filter((peer) => peer !== target);
    const learners = remaining.filter(isLearner);
    const others = remaining.filter((peer) => !learners.includes(peer));
    const handedOver = Promise.all([
      push(target, signal).catch(failed),
      ...others.map((peer) => copy(peer, () => {})),
    ]);
    // Learners come first, because this host may be one, and not know of all large content yet.
    const learn = ({ advance }: ProgressDeadline) =>
      Promise.all(learners.map((peer) => copy(peer, advance)));
    if (!(await whileShrinking(learn))) return isCopied;
    const sizes = await deps.large.absent(signal);
    let hasWaited = learners.length > 0;
    const rescue = async (limit: ProgressDeadline): Promise<void> => {
      if (await rescueLargeContent(deps, target, sizes, limit, failed)) hasWaited = true;
    };
    if (!(await whileShrinking(rescue))) return isCopied;
    if (hasWaited) graceEndsAt = clock.now() + GRACE_MS;
    await Promise.race([handedOver, pause(clock, Math.max(0, graceEndsAt - clock.now()), signal)]);
  } catch (thrown) {
    failed(thrown);
  } finally {
    ended.abort();
  }
  return isCopied;
}

/**
 * Returns a function that takes samples of an amount, and reports by how much it has fallen below its
 * minimum so far. Leading zeros mean that the amount is not known yet.
 */
function shrinkage(onShrunk: OnSent): (amount: number) => void {
  let least: number | undefined;
  return (amount) => {
    if (least === undefined && amount === 0) return;
    if (least !== undefined && amount < least) onShrunk(least - amount);
    least = Math.min(least ?? amount, amount);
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
  sizes: ReadonlyMap<string, number>,
  { signal, advance }: ProgressDeadline,
  failed: (thrown: unknown) => void,
): Promise<boolean> {
  let left = new Set(await large.onlyOn(target, [...sizes.keys()], signal));
  if (left.size === 0) return false;
  const fetchAll = async (): Promise<void> => {
    for (const root of [...left])
      if (left.has(root) && !signal.aborted) await large.fetch(target, root).catch(failed);
  };
  void fetchAll();
  const lacking = shrinkage(advance);
  while (!signal.aborted && connected().includes(target)) {
    const bytes = [...left].map((root) => (sizes.get(root) ?? 0) - large.receivedBytes(root));
    lacking(bytes.reduce((sum, one) => sum + Math.max(0, one), 0));
    if (left.size === 0) break;
    await pause(clock, CHECK_MS, signal);
    left = new Set(await large.onlyOn(target, [...left], signal));
  }
  return true;
}
