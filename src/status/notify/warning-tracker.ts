/**
 * Turns successive lists of warnings into the events `warning.raised` and `warning.cleared`. A
 * condition is identified by its ID and key, so a number that changes in a text causes no event. Pure.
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
  /** Whether this host reports the warnings that only one host sends. */
  readonly isSender: boolean;
}

/** Each key is a condition too, so that a standing warning about one key does not hide the next. */
const conditionsOf = ({ id, keyIds = [] }: Warning): readonly string[] => [
  id,
  ...keyIds.map((keyId) => `${id} ${keyId}`),
];

export class WarningTracker {
  readonly #errors = new Debouncer();
  readonly #minor = new Debouncer();
  /** The raised conditions that this host has reported. A new sender reports the others. */
  readonly #reported = new Set<string>();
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
    const holding = (isError: boolean): ReadonlySet<string> =>
      new Set(
        current.filter((one) => (one.severity === 'error') === isError).flatMap(conditionsOf),
      );
    this.#errors.observe(holding(true), nowMs, delayMs);
    this.#minor.observe(holding(false), nowMs, Math.max(delayMs, MINOR_DELAY_MS));
    const isRaised = (condition: string): boolean =>
      this.#errors.isRaised(condition) || this.#minor.isRaised(condition);
    const isNew = (condition: string): boolean =>
      isRaised(condition) && !this.#reported.has(condition);

    const due = {
      raised: current
        .filter(({ id }) => isSender || WARNINGS[id].notify === 'each')
        .filter((one) => conditionsOf(one).some(isNew)),
      cleared: [...this.#latest.values()]
        .flat()
        .filter(({ id }) => this.#reported.has(id) && !isRaised(id)),
    };
    for (const condition of due.raised.flatMap(conditionsOf)) this.#reported.add(condition);
    for (const condition of this.#reported) {
      if (!isRaised(condition)) this.#reported.delete(condition);
    }
    return (['raised', 'cleared'] as const).flatMap((change) =>
      due[change].length === 0 ? [] : warningNotification(change, due[change], name),
    );
  }
}
