/**
 * Timeouts as abort signals. They use the injected clock, so that tests can control them.
 * @module
 */
import { BzzzError } from './errors.ts';
import type { Clock } from './ports.ts';

/**
 * Creates a signal that aborts after `ms`, or when `outer` aborts. Call `end` when the work is
 * done, to release the timer and the listener.
 */
export function deadline(
  clock: Clock,
  ms: number,
  outer?: AbortSignal,
): { readonly signal: AbortSignal; abort(): void; end(): void } {
  const controller = new AbortController();
  const abort = (): void => controller.abort(new BzzzError('TIMEOUT', 'operation timed out'));
  const cancel = clock.after(ms, abort);
  if (outer?.aborted) abort();
  outer?.addEventListener('abort', abort, { once: true });
  return {
    signal: controller.signal,
    abort,
    end() {
      cancel();
      outer?.removeEventListener('abort', abort);
    },
  };
}
