/**
 * The `bundle` command. It writes a support bundle: a tar.gz archive of diagnostic data that
 * contains no secrets.
 * @module
 */
import { resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { fields } from '../terminal/text.ts';

async function bundle(context: Context, out: string): Promise<void> {
  const { collect } = await import('../doctor/collect.ts');
  const { createTar } = await import('nanotar');
  const { writePrivateFile } = await import('../../storage/datadir.ts');
  const { files, missing } = await collect(context);
  const file = resolve(out);
  const archive = createTar([...files], { attrs: { mode: '600', uid: 0, gid: 0 } });
  await writePrivateFile(file, gzipSync(archive), 'create');
  const parts = files.map(({ name, data }) => ({ name, bytes: data.length }));
  context.result({ file, parts, missing }, () =>
    fields([
      ...parts.map(({ name, bytes }) => [name, `${bytes} bytes`] as const),
      ...missing.map(({ name, why }) => [name, `left out: ${why}`] as const),
      ['written', file],
      ['note', 'it names hosts, addresses and keys; no share, passphrase or message is in it'],
    ]),
  );
}

export function addBundle(program: Command, act: Act): void {
  program
    .command('bundle')
    .description('pack what somebody needs who helps from afar, without secrets')
    .examples('bzzz bundle', 'bzzz bundle --out /tmp/shelf.tar.gz')
    .option('--out <file>', 'a file that does not exist yet (default bzzz-bundle.tar.gz)')
    .action(
      act<{ out?: string }>((context, { out }) => bundle(context, out ?? 'bzzz-bundle.tar.gz')),
    );
}
