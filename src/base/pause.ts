/**
 * A cancellable sleep on the injected clock.
 * @module
 */
import type { Clock } from './ports.ts';

const NEVER = new AbortController().signal;

/** Resolves after `ms`, which may be infinite, or as soon as the signal aborts. Never rejects. */
export function pause(clock: Clock, ms: number, signal: AbortSignal = NEVER): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) {
      resolve();
      return;
    }
    const done = (): void => {
      cancel?.();
      signal.removeEventListener('abort', done);
      resolve();
    };
    const cancel = ms === Number.POSITIVE_INFINITY ? undefined : clock.after(ms, done);
    signal.addEventListener('abort', done, { once: true });
  });
}
