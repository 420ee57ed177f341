/**
 * `bzzz snapshot save`: downloads a snapshot, stores it, and only then lets the daemon record it.
 * @module
 */

import { fstatSync, fsyncSync, writeFileSync } from 'node:fs';
import { Writable } from 'node:stream';
import {
  copySnapshot,
  type SavedSnapshot,
  storeSnapshot,
  writeError,
} from '../../backup/snapshot/save.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import { sizeText } from '../../base/size-text.ts';
import { withByteProgress } from '../terminal/byte-progress.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context, Io } from '../terminal/context.ts';
import { beforeFatalSignal } from '../terminal/fatal-signals.ts';
import { fileOptions } from '../terminal/output-file.ts';
import { fields } from '../terminal/text.ts';
import { COMPLETE_IT, manifestJson, manifestRows } from './texts/snapshot-text.ts';

/** The default timeout between two chunks. The daemon is silent while it challenges the holders. */
const SILENCE_MS = 600_000;
const STDOUT = 'standard output';

function checkDestination({ io, json }: Context, path: string): void {
  if (path === '' || path.endsWith('/')) {
    throw new BzzzError('BAD_USAGE', `"${path}" is not a file name`, {
      hint: 'specify a file such as lab.snap, or - for standard output',
    });
  }
  if (path !== '-') return;
  if (io.out.isTTY === true) {
    throw new BzzzError('BAD_USAGE', 'refusing to write a snapshot to a terminal', {
      hint: 'specify a file, or redirect the output',
    });
  }
  if (json) {
    throw new BzzzError('BAD_USAGE', 'cannot print both the snapshot and JSON', {
      hint: 'specify a file, or remove --json',
    });
  }
}

async function* download(
  client: ControlClient,
  timeoutMs: number,
  onProgress: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  try {
    for await (const part of client.octets('GET', '/v1/snapshot', { timeoutMs })) {
      bytes += part.length;
      onProgress(bytes);
      yield part;
    }
  } catch (cause) {
    const { code } = toBzzzError(cause);
    if (code !== 'DAEMON_UNREACHABLE' || bytes === 0) throw cause;
    throw new BzzzError(code, 'the daemon did not finish the snapshot', {
      why: `it closed the connection after ${counted(bytes, 'byte')}`,
      hint: "see the daemon's log for the cause",
      cause,
    });
  }
}

async function copyToStdout({ out }: Io, parts: AsyncIterable<Uint8Array>): Promise<SavedSnapshot> {
  if (!(out instanceof Writable)) {
    return copySnapshot(STDOUT, parts, async (part) => void out.write(Buffer.from(part)));
  }
  const fd = 'fd' in out ? Number(out.fd) : undefined;
  if (fd !== undefined && fstatSync(fd).isFile()) {
    // Node's stream ignores a short write to a file, as on a full disk.
    const saved = await copySnapshot(STDOUT, parts, async (part) => writeFileSync(fd, part));
    fsyncSync(fd);
    return saved;
  }
  // Other commands exit with 0 if the pipe is closed. Here, the callback reports the error.
  out.removeAllListeners('error').on('error', () => {});
  const write = (part: Uint8Array): Promise<void> =>
    new Promise((done, fail) => out.write(part, (error) => (error ? fail(error) : done())));
  return copySnapshot(STDOUT, parts, write);
}

export async function saveSnapshot(context: Context, path: string): Promise<void> {
  checkDestination(context, path);
  const client = await context.client({ waitForStart: true });
  const stored = await withByteProgress(context, 'saving snapshot', async (onProgress) => {
    const parts = download(client, context.timeoutMs ?? SILENCE_MS, onProgress);
    if (path === '-') {
      return copyToStdout(context.io, parts).catch((thrown: unknown) => {
        throw writeError(thrown, STDOUT);
      });
    }
    const { clusterId } = await client.invoke('GET /v1/status');
    return storeSnapshot(path, parts, {
      ...fileOptions(context, path, {}),
      clusterId,
      onExit: (cleanUp) => beforeFatalSignal(cleanUp, () => false),
    });
  });
  const { file, bytes, keys, digest, problems, isComplete, earlier } = stored;
  const saved = { ...stored, warnings: [...stored.warnings] };
  if (earlier !== undefined) {
    saved.warnings.push(
      `kept the earlier snapshot as ${earlier.file}: ${earlier.reasons.join('; ')}. Delete it once you no longer need that`,
    );
  }
  if (isComplete) {
    await client.invoke('POST /v1/snapshot/kept', { body: { digest } }).catch((thrown: unknown) => {
      saved.warnings.push(`the snapshot is saved, but was not recorded: ${errorText(thrown)}`);
    });
  }
  const text = fields([...manifestRows(saved), ['written to', `${file} (${sizeText(bytes)})`]]);
  const result = {
    complete: isComplete,
    file,
    bytes,
    keys,
    earlierFile: earlier?.file ?? null,
    ...manifestJson(saved),
  };
  if (path === '-') context.inform(text.trimEnd());
  else
    context.result(
      result,
      () => text,
      () => [file],
    );
  context.warn(saved.warnings);
  if (isComplete) return;
  throw new BzzzError('INSUFFICIENT_PARTIES', `wrote an incomplete snapshot to ${file}`, {
    why: problems.join('; '),
    hint: COMPLETE_IT,
  });
}
