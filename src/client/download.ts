/**
 * Streams the content of one version from a daemon, with an idle timeout.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';
import type { Dispatcher } from './dispatcher.ts';
import { checkStatus } from './responses.ts';
import { interrupted, onAbort } from './signals.ts';

/**
 * Extra idle time for a download that has taken `ms` for `bytes`. After 64 MiB, blocks have 2 MiB,
 * and a daemon is silent until it has fetched and verified a whole block. This is the time for two
 * blocks at the rate so far, so a frozen host on a fast link is still noticed soon.
 */
export const blockWaitMs = (bytes: number, ms: number): number =>
  bytes < 2 ** 26 ? 0 : Math.floor((ms * 2 ** 22) / bytes);

/**
 * The request starts with the iteration, and can fail over until the response begins.
 * @param timeoutMs the longest wait for a chunk. The consumer's own time does not count.
 * @param isDefault whether `blockWaitMs` may extend the timeout.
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
    read: async (response, _, close) => {
      await checkStatus(response);
      return [response.chunks, close] as const;
    },
  });
  let error: BzzzError | undefined;
  const fail = (reason: BzzzError): void => {
    error ??= reason;
    close();
  };
  const since = clock.now();
  let bytes = 0;
  const wait = () =>
    clock.after(timeoutMs + (isDefault ? blockWaitMs(bytes, clock.now() - since) : 0), () =>
      fail(new BzzzError('TIMEOUT', `the download made no progress for ${timeoutMs} ms`)),
    );
  const stopListening = onAbort(() => fail(interrupted()), signal, dispatcher.closed);
  let cancel = wait();
  try {
    for await (const chunk of chunks) {
      cancel();
      if (error) break;
      bytes += chunk.length;
      yield chunk;
      cancel = wait();
    }
  } catch (thrown) {
    throw error ?? thrown;
  } finally {
    cancel();
    stopListening();
  }
  if (error) throw error;
}
