/**
 * Data scrubbing: verifies the database's tables after startup and then once a day.
 * @module
 */
import { type BzzzError, errorText } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import type { Cancel, Env } from '../base/ports.ts';
import { Task } from '../base/task.ts';
import type { Integrity } from '../storage/integrity.ts';

const INTERVAL_MS = 24 * 3_600_000;
const RETRY_MS = 600_000;

/** @param onDamage also called if a reopening of the database finds damage. */
export function startScrubbing(
  store: Integrity,
  { clock, log }: Pick<Env, 'clock' | 'log'>,
  onDamage: (error: BzzzError) => void,
): Cancel {
  void store.damage.then(onDamage);
  const scrub = async (signal: AbortSignal): Promise<number> => {
    try {
      await store.scrub(signal);
      return INTERVAL_MS;
    } catch (thrown) {
      log.warn({ error: errorText(thrown), hint: CHECK_DISK }, 'failed to verify the database');
      return RETRY_MS;
    }
  };
  const task = new Task(clock, async ({ signal, sleep }) => {
    while (await sleep(await scrub(signal)));
  });
  task.start();
  return () => void task.stop();
}
