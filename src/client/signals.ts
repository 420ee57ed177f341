/**
 * Listens to several abort signals at once. Older browsers lack `AbortSignal.any`.
 * @module
 */
import { BzzzError } from '../base/errors.ts';

/** The error of an aborted call. */
export const interrupted = (): BzzzError => new BzzzError('INTERRUPTED', 'interrupted');

/**
 * A signal has one listener for all callbacks. Adding a listener takes linear time in Node, which also
 * warns of a leak, and every call of a burst listens to the same signals.
 */
const callbacks = new WeakMap<AbortSignal, Set<() => void>>();

function runCallbacks(this: AbortSignal): void {
  for (const callback of callbacks.get(this) ?? []) callback();
}

/**
 * Calls `callback` when one of the signals aborts, or immediately if one already has.
 * @returns a function that removes the listeners.
 */
export function onAbort(
  callback: () => void,
  ...signals: readonly (AbortSignal | undefined)[]
): () => void {
  const own = (): void => callback();
  for (const signal of signals) {
    if (signal?.aborted) callback();
    else if (signal) {
      callbacks.set(signal, (callbacks.get(signal) ?? new Set<() => void>()).add(own));
      signal.addEventListener('abort', runCallbacks);
    }
  }
  return () => {
    for (const signal of signals) {
      const all = signal && callbacks.get(signal);
      if (all?.delete(own) && all.size === 0) signal?.removeEventListener('abort', runCallbacks);
    }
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
