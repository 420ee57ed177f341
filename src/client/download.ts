/**
 * Streams the content of one version from a daemon, with an idle timeout.
 * @module
 */
import type { BzzzError } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';
import type { Dispatcher } from './dispatcher.ts';
import { downloadTimeout } from './download-timeout.ts';
import { checkStatus } from './responses.ts';
import { interrupted, onAbort } from './signals.ts';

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
  let error: BzzzError | undefined;
  const fail = (reason: BzzzError): void => {
    error ??= reason;
    close();
  };
  const wait = downloadTimeout(clock, timeoutMs, isDefault, fail);
  const stopListening = onAbort(() => fail(interrupted()), signal, dispatcher.closed);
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
