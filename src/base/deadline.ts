/**
 * Time limits as abort signals. They use the clock of the node, so that tests can control them.
 * @module
 */
import { setMaxListeners } from 'node:events';
import { BzzzError } from './errors.ts';
import type { Clock } from './ports.ts';

/** Makes a signal that aborts after `ms`, or with `outer`. `end` must be called after the work. */
export function deadline(
  clock: Clock,
  ms: number,
  outer?: AbortSignal,
): { readonly signal: AbortSignal; abort(): void; end(): void } {
  const controller = new AbortController();
  // Each stream of a query adds a listener. Node would warn about more than ten.
  setMaxListeners(0, controller.signal);
  const abort = (): void => controller.abort(new BzzzError('TIMEOUT', 'it was not done in time'));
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
