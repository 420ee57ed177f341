/**
 * The `bundle` command. It writes a support bundle: a tar.gz archive of diagnostic data that
 * contains no secrets.
 * @module
 */

import { resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import { counted } from '../../base/counted.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { writeOutput } from '../terminal/output-file.ts';
import { fields } from '../terminal/text.ts';

async function bundle(context: Context, out: string): Promise<void> {
  const { collect } = await import('../doctor/collect.ts');
  const { packTar } = await import('modern-tar');
  const { files, missing } = await collect(context);
  const file = resolve(out);
  const archive = await packTar(
    files.map(({ name, data }) => ({
      header: { name, size: data.length, mode: 0o600 },
      body: data,
    })),
  );
  await writeOutput(context, file, gzipSync(archive), { secret: true, create: true });
  const parts = files.map(({ name, data }) => ({ name, bytes: data.length }));
  context.result({ file, parts, missing }, () =>
    fields([
      ...parts.map(({ name, bytes }) => [name, counted(bytes, 'byte')] as const),
      ...missing.map(({ name, why }) => [name, `skipped: ${why}`] as const),
      ['written', file],
      [
        'note',
        'the bundle contains host names, addresses and key names, but no shares, passphrases or messages',
      ],
    ]),
  );
}

export function addBundle(program: Command, act: Act): void {
  program
    .command('bundle')
    .description('Create a support bundle that contains no secrets')
    .examples('bzzz bundle', 'bzzz bundle --out /tmp/shelf.tar.gz')
    .option('--out <file>', 'File to create (default: bzzz-bundle.tar.gz)')
    .action(
      act<{ out?: string }>((context, { out }) => bundle(context, out ?? 'bzzz-bundle.tar.gz')),
    );
}
