/**
 * The `compact` command, which drops the old versions of a file, or of all files in a directory.
 * @module
 */
import { counted } from '../../../base/counted.ts';
import { FILE_ROOT } from '../../../ucxl/file-paths.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Act } from '../../terminal/command.ts';
import { confirm, requireName, YES } from '../../terminal/confirm.ts';
import type { Context } from '../../terminal/context.ts';
import type { Command } from '../../terminal/examples.ts';
import {
  addressArgument,
  addressRows,
  displayName,
  withPath,
} from '../../terminal/file-arguments.ts';
import { fields } from '../../terminal/text.ts';
import { listingWarnings, runBatch } from './batch.ts';
import {
  directoryArgument,
  directoryName,
  filesBelow,
  missingDirectory,
  namesDirectory,
  onlyDirectory,
} from './directories.ts';
import { type Keep, keepOption, keepText } from './versions.ts';

interface CompactFlags {
  readonly keep: string;
  readonly yes?: string;
}

const compactFile = (client: ControlClient, address: string, keep: Keep) =>
  client.invoke('POST /v1/records/compact', { body: { address, keep } });

const lossText = (what: string, keep: number): string =>
  `This will drop all but the latest ${counted(keep, 'version')} of ${what} on every host, now and after later writes. It cannot be undone.\n`;

async function compact(context: Context, text: string, flags: CompactFlags): Promise<void> {
  const keep = keepOption(flags.keep);
  const client = await context.client({ waitForStart: true });
  const directory = namesDirectory(text)
    ? await directoryArgument(client, text)
    : await onlyDirectory(client, text, { removed: true });
  if (directory !== undefined) return compactTree(context, client, directory, keep, flags.yes);
  const address = await addressArgument(client, text);
  if (keep !== 'all') {
    const prompt = { text: lossText(text, keep), subject: 'file', names: [text] } as const;
    await confirm(context, flags.yes, async () => prompt);
  }
  context.result(
    withPath(await compactFile(client, address, keep)),
    (done) =>
      fields([
        ...addressRows(done.address),
        ['keeps', keepText(done.keep)],
        ['oldest version', done.first],
        ['latest version', done.version],
      ]),
    (done) => [displayName(done.address)],
  );
}

async function compactTree(
  context: Context,
  client: ControlClient,
  directory: string,
  keep: Keep,
  yes: string | undefined,
): Promise<void> {
  // A deleted file still has its history.
  const listing = await filesBelow(client, directory, { removed: true });
  const { files } = listing;
  if (files.length === 0) throw await missingDirectory(client, directory);
  if (keep !== 'all') {
    const name = directoryName(directory);
    const text = lossText(`${counted(files.length, 'file')} in ${name}`, keep);
    const prompt = { text, subject: 'directory', names: [name, displayName(directory)] } as const;
    // A script must name the root, because "$UNSET/" selects it too.
    if (directory === FILE_ROOT) await requireName(context, yes, prompt);
    else await confirm(context, yes, async () => prompt);
  }
  await runBatch(context, {
    directory,
    verb: 'compacted',
    items: files,
    warnings: listingWarnings(listing),
    continuesAfter: ['CONFLICT'],
    work: ({ address }) => compactFile(client, address, keep),
  });
}

export function addCompact(program: Command, act: Act): void {
  program
    .command('compact')
    .description('Drop the old versions of a file or a directory tree')
    .examples('bzzz compact counters/builds --keep 10', 'bzzz compact status/ --keep 1')
    .argument('<path>', 'File or directory, as a path or a ucxl:// address')
    .requiredOption('--keep <n>', 'Number of versions that each file keeps from now on, or `all`')
    .option(...YES)
    .addHelpText(
      'after',
      `
The command needs the scope operate. A directory includes its deleted files, but not the files
that are created later. Version numbers keep rising. Hosts free the space in the background, and
offline hosts when they return. To erase a secret, use \`bzzz rm --purge\` instead.`,
    )
    .action(act<CompactFlags>((context, flags, [path = '']) => compact(context, path, flags)));
}
