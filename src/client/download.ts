/**
 * Streams a download with an idle timeout, which runs only while the consumer waits.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import type { Cancel, Clock } from '../base/ports.ts';
import { sizeText } from '../base/size-text.ts';
import type { Dispatcher } from './dispatcher.ts';
import { checkStatus } from './responses.ts';
import { interrupted, onAbort } from './signals.ts';

/**
 * Extra idle time for a download that has taken `ms` for `bytes`. After 64 MiB, blocks have 2 MiB,
 * and a daemon is silent until it has fetched and verified a whole block. This is the time for two
 * blocks at the rate so far, so a frozen host on a fast link is still noticed soon. The limit is
 * their time at the minimum rate.
 */
const blockWaitMs = (bytes: number, ms: number): number =>
  bytes < 2 ** 26 ? 0 : Math.min(512_000, Math.floor((ms * 2 ** 22) / bytes));

/**
 * @param isDefault whether `blockWaitMs` may extend the timeout.
 * @returns a function that starts the wait for a chunk. It takes the size of the previous chunk.
 */
export function downloadTimeout(
  clock: Clock,
  timeoutMs: number,
  isDefault: boolean,
  onTimeout: (error: BzzzError) => void,
): (received: number) => Cancel {
  const since = clock.now();
  let bytes = 0;
  return (received) => {
    bytes += received;
    const ms = timeoutMs + (isDefault ? blockWaitMs(bytes, clock.now() - since) : 0);
    return clock.after(ms, () => {
      const bytesPerSecond = Math.floor((1_000 * bytes) / (clock.now() - since));
      onTimeout(
        new BzzzError('TIMEOUT', `the download made no progress for ${ms} ms`, {
          why: `the transfer is too slow or has stalled: ${sizeText(bytesPerSecond)}/s on average`,
          hint: 'check the host and the network, or increase the timeout',
          details: { bytesPerSecond },
        }),
      );
    });
  };
}

/**
 * Yields the chunks of a response, with the timeout of {@link downloadTimeout}.
 * @param close ends the response. It receives the error that this function then throws.
 */
export async function* timedChunks(
  chunks: AsyncIterable<Uint8Array>,
  close: (reason: BzzzError) => void,
  limit: readonly [clock: Clock, timeoutMs: number, isDefault: boolean],
  ...signals: readonly (AbortSignal | undefined)[]
): AsyncGenerator<Uint8Array> {
  let error: BzzzError | undefined;
  const fail = (reason: BzzzError): void => {
    error ??= reason;
    close(error);
  };
  const wait = downloadTimeout(...limit, fail);
  const stopListening = onAbort(() => fail(interrupted()), ...signals);
  let cancel = wait(0);
  try {
    for await (const chunk of chunks) {
      cancel();
      if (error) break;
      const { length } = chunk;
      yield chunk;
      cancel = wait(length);
    }
  } catch (thrown) {
    throw error ?? thrown;
  } finally {
    cancel();
    stopListening();
  }
  if (error) throw error;
}

/**
 * The request starts with the iteration, and can fail over until the response begins.
 * @param timeoutMs the longest wait for a chunk. The consumer's own time does not count.
 * @param isDefault whether a slow link may extend the timeout.
 */
export async function* download(
  { dispatcher, clock }: { readonly dispatcher: Dispatcher; readonly clock: Clock },
  path: string,
  timeoutMs: number,
  signal: AbortSignal | undefined,
  isDefault: boolean,
): AsyncGenerator<Uint8Array> {
  const [chunks, close] = await dispatcher.run({
    kind: 'read',
    method: 'GET',
    path,
    signal,
    timeoutMs,
    isPatient: true,
    read: async (response, _, close) => {
      await checkStatus(response);
      return [response.chunks, close] as const;
    },
  });
  yield* timedChunks(chunks, close, [clock, timeoutMs, isDefault], signal, dispatcher.closed);
}
