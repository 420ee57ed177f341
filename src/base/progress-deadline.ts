/**
 * The timeout of a transfer of any size. It expires when the data stops, or stays below a minimum
 * rate. Without that minimum, a peer could occupy a slot forever by sending one byte at a time.
 *
 * A transfer starts with a credit of `idleMs`. Each byte adds the time that it would take at the
 * minimum rate, but the credit never exceeds `idleMs`.
 * @module
 */
import { BzzzError } from './errors.ts';
import type { Clock } from './ports.ts';
import { sizeText } from './size-text.ts';

export const MIN_BYTES_PER_SECOND = 8_192;

/** How long `bytes` take at the minimum rate. For a bounded transfer whose progress is not visible. */
export const slowestMs = (bytes: number): number =>
  Math.floor((1_000 * bytes) / MIN_BYTES_PER_SECOND);

export interface ProgressDeadline {
  /** Aborts with a TIMEOUT error that states the rate, or with the reason of `outer`. */
  readonly signal: AbortSignal;
  /** Call with the number of bytes that were transferred since the previous call. */
  advance(bytes: number): void;
  /** Releases the timer and the listener. */
  end(): void;
}

export function progressDeadline(
  clock: Clock,
  { idleMs }: { readonly idleMs: number },
  outer?: AbortSignal,
): ProgressDeadline {
  const controller = new AbortController();
  let expiresAt = clock.now() + idleMs;
  /** The period since the credit was last full. The error describes it. */
  let slow = { since: clock.now(), bytes: 0 };
  const check = (): void => {
    const now = clock.now();
    if (now < expiresAt) cancel = clock.after(expiresAt - now, check);
    else controller.abort(tooSlow(slow.bytes, now - slow.since));
  };
  let cancel = clock.after(idleMs, check);
  const abort = (): void => controller.abort(outer?.reason);
  if (outer?.aborted) abort();
  outer?.addEventListener('abort', abort, { once: true });
  return {
    signal: controller.signal,
    advance(bytes) {
      const now = clock.now();
      expiresAt += (1_000 * bytes) / MIN_BYTES_PER_SECOND;
      slow.bytes += bytes;
      if (expiresAt < now + idleMs) return;
      expiresAt = now + idleMs;
      slow = { since: now, bytes: 0 };
    },
    end() {
      cancel();
      outer?.removeEventListener('abort', abort);
    },
  };
}

const SLOW_HINT = 'check the network and the disks at both ends, and try again';

/** The `why` and the `hint` of another error that a slow transfer has caused. */
export const slowTransfer = (bytesPerSecond: number): { why: string; hint: string } =>
  bytesPerSecond === 0
    ? {
        why: `the transfer is too slow or the other host is not responding: 0 B/s, and it needs at least ${sizeText(MIN_BYTES_PER_SECOND)}/s`,
        hint: 'check `bzzz peers` and the network, and try again',
      }
    : {
        why: `the transfer is too slow: ${sizeText(bytesPerSecond)}/s, and it needs at least ${sizeText(MIN_BYTES_PER_SECOND)}/s`,
        hint: SLOW_HINT,
      };

export function tooSlow(bytes: number, ms: number): BzzzError {
  const bytesPerSecond = Math.floor((1_000 * bytes) / ms);
  const rate = `${sizeText(bytesPerSecond)}/s in the last ${Math.round(ms / 1_000)} s`;
  return new BzzzError('TIMEOUT', `the transfer is too slow: ${rate}`, {
    why: `a transfer needs at least ${sizeText(MIN_BYTES_PER_SECOND)}/s`,
    hint: SLOW_HINT,
    details: { bytesPerSecond },
  });
}
