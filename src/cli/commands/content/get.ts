/**
 * The `get` command, which streams content to stdout or to a file.
 * @module
 */
import { once } from 'node:events';
import { Writable } from 'node:stream';
import { BzzzError } from '../../../base/errors.ts';
import { interrupted } from '../../../client/signals.ts';
import { withByteProgress } from '../../terminal/byte-progress.ts';
import type { Context } from '../../terminal/context.ts';
import { addressArgument, withPath } from '../../terminal/file-arguments.ts';
import { SLOW_MS, whileSlow } from '../../terminal/while-waiting.ts';
import { addressAt } from './find-version.ts';
import { openContent, readRecord } from './read.ts';

export interface GetOptions {
  readonly at?: string;
  readonly fast?: boolean;
  readonly sealed?: boolean;
  readonly out?: string;
}

export async function get(context: Context, path: string, options: GetOptions): Promise<void> {
  const out = options.out === '-' ? undefined : options.out;
  if (context.json && options.out !== undefined) {
    throw new BzzzError('BAD_USAGE', '--out cannot be used with --json', {
      hint: 'remove --json, and use `bzzz resolve --json` for the metadata',
    });
  }
  const client = await context.client({ waitForStart: true });
  const address = await addressAt(client, await addressArgument(client, path), options.at);
  const query = { address, fast: options.fast === true ? 'true' : undefined };
  if (context.json) {
    context.result(withPath(await readRecord(client, query, options.sealed)), () => '');
    return;
  }
  // On a terminal, the content itself shows the progress.
  const showsProgress = context.showsProgress && (out !== undefined || !context.io.out.isTTY);
  await withByteProgress(
    { showsProgress, io: context.io },
    'downloading',
    async (show) => {
      const opening = openContent(client, query, options.sealed, (bytes, total) =>
        show(bytes, { total }),
      );
      const { parts, isEncrypted, close } = await whileSlow(
        context,
        opening,
        () => 'searching other hosts for the content...',
      );
      try {
        if (out === undefined) return await print(context, parts);
        const { writeOutput } = await import('../../terminal/output-file.ts');
        await writeOutput(context, out, parts, { secret: isEncrypted && !options.sealed });
      } finally {
        await close();
      }
    },
    SLOW_MS,
  );
}

/** Waits for a slow reader. Node would otherwise queue all the content in memory. */
async function print(context: Context, parts: AsyncIterable<Uint8Array>): Promise<void> {
  const { io, signal } = context;
  for await (const part of parts) {
    context.data(part);
    if (!(io.out instanceof Writable && io.out.writableNeedDrain)) continue;
    await once(io.out, 'drain', { signal }).catch((thrown: unknown) => {
      throw signal.aborted ? interrupted() : thrown;
    });
  }
}
