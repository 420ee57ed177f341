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

/** Callers take INTERRUPTED for their own abort, so one host could silently end their work on all. */
export function withoutInterruption(thrown: unknown): unknown {
  if (!(thrown instanceof BzzzError) || thrown.code !== 'INTERRUPTED') return thrown;
  return new BzzzError('DAEMON_UNREACHABLE', 'the daemon did not complete the request', {
    why: thrown.message,
    details: { sent: true },
  });
}
