/**
 * Listens to several abort signals at once. Older browsers lack `AbortSignal.any`.
 * @module
 */
import { BzzzError } from '../base/errors.ts';

/** The error of an aborted call. */
export const interrupted = (): BzzzError => new BzzzError('INTERRUPTED', 'interrupted');

/**
 * Calls `callback` when one of the signals aborts, or immediately if one already has.
 * @returns a function that removes the listeners.
 */
export function onAbort(
  callback: () => void,
  ...signals: readonly (AbortSignal | undefined)[]
): () => void {
  for (const signal of signals) {
    signal?.addEventListener('abort', callback);
    if (signal?.aborted) callback();
  }
  return () => {
    for (const signal of signals) signal?.removeEventListener('abort', callback);
  };
}
