/**
 * The idle timeout of a download, for the library and the CLI. It runs only while the consumer waits.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import type { Cancel, Clock } from '../base/ports.ts';
import { sizeText } from '../base/size-text.ts';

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
          hint: 'check the host and the network link, or increase the timeout',
          details: { bytesPerSecond },
        }),
      );
    });
  };
}
