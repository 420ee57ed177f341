/**
 * The `backup verify` and `restore` commands, which read existing host backups.
 * @module
 */

import type { DecryptedBackup } from '../../backup/contents.ts';
import type { FileSource } from '../../backup/file-io.ts';
import { prepareDataDir } from '../../storage/datadir.ts';
import type { Act } from '../terminal/command.ts';
import { confirm, YES } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { settingOptions } from '../terminal/setting-options.ts';
import { fields } from '../terminal/text.ts';
import { restoreTarget } from './local-node.ts';
import { addBackupVerify } from './offline.ts';
import { restorePrompt } from './prompts.ts';

interface Options {
  readonly passphraseFile: string;
  readonly force?: boolean;
  readonly yes?: string;
}

const wipe = (passphrases: readonly Uint8Array[]): void => {
  for (const variant of passphrases) variant.fill(0);
};

/** Decrypts a backup. Throws the errors of `readPassphrase` and `decryptBackup`. */
async function open(source: FileSource, passphraseFile: string): Promise<DecryptedBackup> {
  const [{ decryptBackup }, { readPassphrase }] = await Promise.all([
    import('../../backup/legacy/file.ts'),
    import('../../mpc/keys/keyfile.ts'),
  ]);
  const passphrases = await readPassphrase(passphraseFile);
  return decryptBackup(source, passphrases).finally(() => wipe(passphrases));
}

async function restore(context: Context, file: string, options: Options): Promise<void> {
  const [
    { summaryOf },
    { checkReadable, heldFile },
    { foreignData },
    { backupWarnings, restoreBackup },
    system,
  ] = await Promise.all([
    import('../../backup/contents.ts'),
    import('../../backup/file-io.ts'),
    import('../../backup/restore.ts'),
    import('../../backup/legacy/restore.ts'),
    import('../../system/system.ts'),
  ]);
  const { config, becomeOwner } = await restoreTarget(
    context,
    'restore FILE --passphrase-file FILE',
  );
  await checkReadable(file);
  await using input = heldFile(file);
  const opened = await open(input.source, options.passphraseFile);
  try {
    becomeOwner();
    if (options.force === true) {
      await confirm(context, options.yes, () =>
        restorePrompt(config.dataDir, opened.head.clusterName),
      );
    }
    const paths = await prepareDataDir(config.dataDir);
    const foreign = await foreignData(paths, opened.head);
    const movedTo = await restoreBackup(paths, opened, {
      random: system.systemRandom,
      nowMs: Date.now(),
      passphraseFile: config.keyPassphraseFile,
      force: options.force === true,
    });
    const summary = { ...summaryOf(opened.head, opened.shares), file, dataDir: paths.dir };
    const outdated = `the rules of the restored keys date from ${summary.createdAt} and may be outdated; if other holders cannot confirm them, a key stays stopped until you review it and run \`bzzz key start NAME\``;
    const warnings = [
      ...(foreign === undefined ? [] : [`the data that was moved aside belongs to ${foreign}`]),
      ...(opened.shares > 0 ? [outdated] : []),
      ...(await backupWarnings(opened, config)),
    ];
    context.result(
      { ...summary, replaced: movedTo ?? null, warnings },
      (s) =>
        fields([
          ['peer id', s.peerId],
          ['cluster', s.cluster],
          ['created', s.createdAt],
          ['shares', String(s.shares)],
          ['file', s.file],
          ['restored to', s.dataDir],
          ...(s.replaced === null ? [] : [['old data moved to', s.replaced] as const]),
        ]),
      ({ dataDir }) => [dataDir],
    );
    context.warn(warnings);
  } finally {
    opened.close();
  }
  context.inform(
    'next: run `bzzz daemon`; never run the original host and the restored host at the same time',
  );
}

export function addBackup(program: Command, act: Act): void {
  addBackupVerify(program, act);
  const restoring = program
    .command('restore')
    .description('Restore a stopped host from a backup; for a snapshot, use `snapshot restore`')
    .examples('bzzz restore cellar.backup --passphrase-file pass')
    .argument('<file>', 'Host backup file')
    .requiredOption('--passphrase-file <file>', 'File containing the backup passphrase')
    .option('--force', 'Move the existing contents of the data directory aside')
    .option(...YES);
  settingOptions(restoring, ['keyPassphraseFile']).action(
    act<Options>((context, options, [file = '']) => restore(context, file, options)),
  );
}
