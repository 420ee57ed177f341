/**
 * Inspects the standard streams, and writes data of any size to standard output.
 * @module
 */
import { once } from 'node:events';
import { fstatSync, type Stats, writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { BzzzError } from '../../base/errors.ts';
import { interrupted, onAbort } from '../../client/signals.ts';
import type { Context } from './context.ts';

export type Parts = AsyncIterable<Uint8Array> | readonly Uint8Array[];

/** Returns undefined for a stream without a descriptor, as in tests. */
const descriptorOf = (stream: object): number | undefined =>
  'fd' in stream && typeof stream.fd === 'number' ? stream.fd : undefined;

export function statStream(stream: object): Stats | undefined {
  const fd = descriptorOf(stream);
  return fd === undefined ? undefined : fstatSync(fd);
}

/**
 * Waits for a slow reader. Node would otherwise queue all the parts in memory.
 * @throws DISK_FAILED, INTERRUPTED, or any error of `parts`.
 */
export async function writeStdout({ io: { out }, signal }: Context, parts: Parts): Promise<void> {
  const info = statStream(out);
  // Node's stream ignores a short write to a file, which is how a full disk first shows.
  const isDisk = info?.isFile() || (info?.isCharacterDevice() && !out.isTTY);
  const fd = isDisk ? descriptorOf(out) : undefined;
  for await (const part of parts) {
    if (signal.aborted) throw interrupted();
    if (fd !== undefined) writeAll(fd, part);
    else if (out instanceof Socket) await flush(out, part, signal);
    // Any other stream may keep the part, and the producer may reuse its buffer.
    else if (out.write(Buffer.from(part)) === false && out instanceof Writable) {
      await once(out, 'drain', { signal }).catch((thrown: unknown) => {
        throw signal.aborted ? interrupted() : thrown;
      });
    }
  }
}

/** Resolves when a pipe or terminal no longer needs `part`. */
const flush = (out: Socket, part: Uint8Array, signal: AbortSignal): Promise<void> =>
  new Promise((done, fail) => {
    const stopListening = onAbort(() => fail(interrupted()), signal);
    out.write(part, (error) => {
      stopListening();
      if (error) fail(error);
      else done();
    });
  });

function writeAll(fd: number, part: Uint8Array): void {
  try {
    writeFileSync(fd, part);
  } catch (cause) {
    throw new BzzzError('DISK_FAILED', 'cannot write stdout', {
      cause,
      hint: 'free some disk space, and run the command again',
    });
  }
}
