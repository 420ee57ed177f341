/**
 * Turns successive lists of warnings into the events `warning.raised` and `warning.cleared`. A
 * condition is identified by its ID alone, so a number that changes in a text causes no event. Pure.
 * @module
 */
import type { Warning } from '../../base/warning.ts';
import { WARNINGS, type WarningId } from '../../base/warning-ids.ts';
import { Debouncer } from './debouncer.ts';
import { type Notification, warningNotification } from './messages.ts';

/** Anything less than an error must outlast a rolling restart or a change of settings. */
const MINOR_DELAY_MS = 600_000;

interface Observer {
  readonly name: string;
  /** Whether this host also reports the cluster-wide warnings. */
  readonly isSender: boolean;
}

export class WarningTracker {
  readonly #errors = new Debouncer();
  readonly #minor = new Debouncer();
  /** The last warnings seen with each ID, which describe the condition once it has ended. */
  readonly #latest = new Map<WarningId, readonly Warning[]>();

  /** @param delayMs the setting `notify.delay`. */
  observe(
    warnings: readonly Warning[],
    nowMs: number,
    delayMs: number,
    { name, isSender }: Observer,
  ): readonly Notification[] {
    const current = warnings.filter(({ id }) => WARNINGS[id].notify);
    for (const [id, group] of Map.groupBy(current, ({ id }) => id)) this.#latest.set(id, group);
    const idsOf = (isError: boolean): ReadonlySet<string> =>
      new Set(current.filter((one) => (one.severity === 'error') === isError).map(({ id }) => id));
    const errors = this.#errors.observe(idsOf(true), nowMs, delayMs);
    const minor = this.#minor.observe(idsOf(false), nowMs, Math.max(delayMs, MINOR_DELAY_MS));
    return (['raised', 'cleared'] as const).flatMap((change) => {
      const due = [...this.#latest.values()]
        .flat()
        .filter(({ id }) => errors[change].has(id) || minor[change].has(id))
        .filter(({ id }) => isSender || !WARNINGS[id].clusterWide);
      return due.length === 0 ? [] : warningNotification(change, due, name);
    });
  }
}
