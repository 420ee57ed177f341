/**
 * The timeout of a call on one host. If the call has `idleMs`, progress extends it.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';
import { sizeText } from '../base/size-text.ts';
import type { CallKind } from './retry-policy.ts';

/** The part of a response that counts as progress. An occasional byte is not enough. */
const PROGRESS_BYTES = 16_384;

interface TimedCall {
  readonly kind: CallKind;
  readonly isLong?: boolean;
  readonly idleMs?: number | undefined;
}

export interface AttemptTimeout {
  /** When a liveness check must start in order to extend the timeout. */
  readonly firstCheckMs: number;
  /** Restarts `idleMs`. */
  extend(): void;
  /** Call when the host has answered a liveness check. */
  onAlive(): void;
  /** Call with the number of bytes that the socket has accepted so far. */
  onSent(total: number): void;
  /** Counts a response's chunks as progress. */
  watch(chunks: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array>;
  end(): void;
}

/** @param limitMs undefined if the call enforces its own timeout. */
export function attemptTimeout(
  clock: Clock,
  hostName: string,
  { kind, isLong, idleMs }: TimedCall,
  limitMs: number | undefined,
  onTimeout: (error: BzzzError) => void,
): AttemptTimeout {
  const since = clock.now();
  const elapsed = (): number => clock.now() - since;
  const shareMs = limitMs ?? 0;
  let bytes = 0;
  let isAlive = false;
  const wait = (ms: number) =>
    clock.after(ms, () => onTimeout(timeoutError(hostName, ms, bytes, elapsed())));
  let cancel = limitMs === undefined ? undefined : wait(limitMs);
  const extend = (): void => {
    if (cancel === undefined || idleMs === undefined) return;
    cancel();
    // Only for the upload of a `Blob` can `idleMs` shorten the attempt's share of the timeout.
    cancel = wait(Math.max(idleMs, kind === 'read' || isLong ? shareMs - elapsed() : 0));
  };
  return {
    firstCheckMs: idleMs === undefined ? Number.POSITIVE_INFINITY : shareMs / 4,
    extend,
    onAlive() {
      if (!isAlive) extend();
      isAlive = true;
    },
    onSent(total) {
      bytes = total;
      // The socket accepts the first bytes even if the host hangs.
      if (!isLong || isAlive || elapsed() > shareMs / 2) extend();
    },
    async *watch(chunks) {
      for await (const chunk of chunks) {
        if ((bytes % PROGRESS_BYTES) + chunk.length >= PROGRESS_BYTES) extend();
        bytes += chunk.length;
        yield chunk;
      }
    },
    end() {
      cancel?.();
      cancel = undefined;
    },
  };
}

/** `details.silent` marks an error that the client raised itself because no host responded. */
function timeoutError(who: string, ms: number, bytes: number, elapsedMs: number): BzzzError {
  const bytesPerSecond = Math.floor((1_000 * bytes) / elapsedMs);
  const isTransfer = bytes >= PROGRESS_BYTES;
  const cause = isTransfer
    ? `the transfer is too slow or has stalled: ${sizeText(bytesPerSecond)}/s on average; `
    : '';
  return new BzzzError('TIMEOUT', `${who} did not respond within ${Math.round(ms)} ms`, {
    why: `${cause}the request may still complete`,
    hint: 'try again, or increase the `timeoutMs` option',
    details: { silent: true, sent: true, ...(isTransfer && { bytesPerSecond }) },
  });
}
