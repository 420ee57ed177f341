/**
 * Raises the data format for features whose data is already stored, and retries until that succeeds.
 * It uses a timer, because the format file can be unwritable while the database works.
 * @module
 */
import { errorText } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import type { Env, KeyValue } from '../base/ports.ts';
import { Task } from '../base/task.ts';
import { type Feature, raiseFormat } from './format.ts';

const RETRY_MS = 2_000;

export class FormatRaiser {
  readonly #root: KeyValue;
  readonly #file: string;
  readonly #tasks = new Map<Feature, Task>();

  constructor(root: KeyValue, file: string) {
    this.#root = root;
    this.#file = file;
  }

  /** Resolves after the first attempt, even if it fails. Later calls for a feature do nothing. */
  async raise(feature: Feature, { clock, log }: Pick<Env, 'clock' | 'log'>): Promise<void> {
    if (this.#tasks.has(feature)) return;
    const attempt = async (level: 'warn' | 'debug'): Promise<boolean> => {
      try {
        await raiseFormat(this.#root, this.#file, feature);
        return true;
      } catch (thrown) {
        const fields = { feature, error: errorText(thrown), hint: CHECK_DISK };
        log[level](fields, 'failed to record the data format; retrying');
        return false;
      }
    };
    const first = attempt('warn');
    const task = new Task(clock, async ({ sleep }) => {
      let isRaised = await first;
      while (!isRaised && (await sleep(RETRY_MS))) isRaised = await attempt('debug');
    });
    this.#tasks.set(feature, task);
    task.start();
    await first;
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#tasks.values()].map((task) => task.stop()));
  }
}
