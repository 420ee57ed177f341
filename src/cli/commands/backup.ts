/**
 * The `backup` and `restore` commands. A backup is reported as successful only after the written
 * file has been read back and decrypted with the passphrase.
 * @module
 */

import type { BackupSummary, DecryptedBackup } from '../../backup/contents.ts';
import type { BackupSource } from '../../backup/format-v2.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Config } from '../../config/config.ts';
import type { BackupReport } from '../../schemas/schemas.ts';
import { exists, prepareDataDir } from '../../storage/datadir.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import { confirm, YES } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import type { RouteInput } from '../terminal/routes.ts';
import { settingOptions } from '../terminal/setting-options.ts';
import { fields } from '../terminal/text.ts';
import { restoreTarget } from './local-node.ts';
import { addBackupVerify } from './offline.ts';
import { restorePrompt } from './prompts.ts';
import { incompleteBackup, keyRows } from './texts/backup-text.ts';

interface Options {
  readonly passphraseFile: string;
  readonly force?: boolean;
  readonly yes?: string;
}

/** The default timeout. Key derivation takes half a second, and the daemon decrypts every share. */
const BACKUP_MS = 60_000;

type Summary = BackupSummary & { readonly file: string };

const rows = (s: Summary): readonly (readonly [string, string])[] => [
  ['peer id', s.peerId],
  ['cluster', s.cluster],
  ['created', s.createdAt],
  ['shares', String(s.shares)],
  ['file', s.file],
];

async function backup(context: Context, file: string, options: Options): Promise<void> {
  const [{ readPassphraseBytes }, { exactPassphrase }, { writeBackup }, { summaryOf }] =
    await Promise.all([
      import('../../mpc/keys/keyfile.ts'),
      import('../../mpc/keys/passphrase.ts'),
      import('../../backup/file-io.ts'),
      import('../../backup/contents.ts'),
    ]);
  // Fail early. `writeBackup` also refuses to overwrite a file.
  if (await exists(file)) {
    throw new BzzzError('CONFLICT', `${file} already exists`, {
      why: 'a backup never overwrites an existing file',
      hint: 'specify a different file name',
    });
  }
  const content = await readPassphraseBytes(options.passphraseFile);
  // The daemon normalizes it, as it does for every client.
  const passphrase = exactPassphrase(content);
  const client = await context.client({ waitForStart: true });
  const call = { ...bodyOf(passphrase), timeoutMs: context.timeoutMs ?? BACKUP_MS };
  const summary = await writeBackup({
    path: file,
    parts: fileFrom(client, call, true),
    // Decrypt the file exactly as `restore` will, reading the passphrase file again.
    check: async (written) => {
      const opened = await open(written, options.passphraseFile);
      opened.close();
      return summaryOf(opened.head, opened.shares);
    },
  }).finally(() => wipe([content, passphrase]));
  const { keys = [], damaged = [], warnings = [] } = await confirmStored(client, summary);
  context.result(
    { ...summary, file, keys, damaged, warnings },
    (s) => fields([...rows(s), ...keyRows(keys, context.full)]),
    () => [file],
  );
  context.warn(warnings);
  if (damaged.length > 0) throw incompleteBackup(file, damaged);
}

/**
 * Sends the passphrase as JSON if it is valid UTF-8, and otherwise as raw bytes. JSON is preferred
 * because older releases of the daemon reject raw bytes.
 */
function bodyOf(passphrase: Uint8Array): RouteInput<'POST /v1/backup'> {
  try {
    const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
    return { json: { passphrase: decoder.decode(passphrase) } };
  } catch {
    return { octets: passphrase };
  }
}

/**
 * Streams the backup from the daemon. An older daemon that is still running after an upgrade
 * rejects `partial`, and may send only JSON.
 */
async function* fileFrom(
  client: ControlClient,
  call: RouteInput<'POST /v1/backup'>,
  partial: boolean,
): AsyncGenerator<Uint8Array> {
  try {
    yield* client.octets('POST', '/v1/backup', partial ? { ...call, query: { partial } } : call);
  } catch (thrown) {
    if (partial && thrown instanceof BzzzError && thrown.code === 'BAD_REQUEST') {
      return yield* fileFrom(client, call, false);
    }
    if (!(thrown instanceof BzzzError) || thrown.code !== 'UNSUPPORTED_MEDIA') throw thrown;
    const made = await client.invoke('POST /v1/backup', call);
    yield Buffer.from(made.backup, 'base64');
  }
}

const UNRECORDED =
  'the daemon did not record this backup, probably because it restarted, and cannot confirm that the file has every share; check the file with `bzzz backup verify`, or create a new backup';

/** Tells the daemon that the backup was stored. Older daemons lack this route, or its report. */
function confirmStored(
  client: ControlClient,
  { createdAt }: BackupSummary,
): Promise<Partial<BackupReport>> {
  return client.invoke('POST /v1/backup/kept', { json: { createdAt } }).catch((thrown) => {
    if (!(thrown instanceof BzzzError) || thrown.code !== 'NOT_FOUND') throw thrown;
    return 'createdAt' in thrown.details ? { warnings: [UNRECORDED] } : {};
  });
}

const wipe = (passphrases: readonly Uint8Array[]): void => {
  for (const variant of passphrases) variant.fill(0);
};

/** Decrypts a backup. Throws the errors of `readPassphrase` and `decryptBackup`. */
async function open(source: BackupSource, passphraseFile: string): Promise<DecryptedBackup> {
  const [{ decryptBackup }, { readPassphrase }] = await Promise.all([
    import('../../backup/file.ts'),
    import('../../mpc/keys/keyfile.ts'),
  ]);
  const passphrases = await readPassphrase(passphraseFile);
  return decryptBackup(source, passphrases).finally(() => wipe(passphrases));
}

async function clientWarnings(opened: DecryptedBackup, config: Config): Promise<readonly string[]> {
  const { hostStateOfBackup, restoreWarnings, wipeHostState } = await import(
    '../../backup/host-state.ts'
  );
  const state = await hostStateOfBackup(opened);
  wipeHostState(state);
  return restoreWarnings(state, config);
}

async function restore(context: Context, file: string, options: Options): Promise<void> {
  const [{ summaryOf }, { checkReadable, heldFile }, { foreignData, restoreBackup }, system] =
    await Promise.all([
      import('../../backup/contents.ts'),
      import('../../backup/file-io.ts'),
      import('../../backup/restore.ts'),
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
      ...(await clientWarnings(opened, config)),
    ];
    context.result(
      { ...summary, replaced: movedTo ?? null, warnings },
      (s) =>
        fields([
          ...rows(s),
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
  const creating = program
    .command('backup')
    .description("Back up this host's identity and key shares, if you cannot use `snapshot`")
    .examples('bzzz backup cellar.backup --passphrase-file pass')
    .argument('<file>', 'Backup file to create (mode 0600)')
    .requiredOption('--passphrase-file <file>', 'File containing the backup passphrase')
    .addHelpText(
      'after',
      '\nThe passphrase needs at least 8 bytes. An existing file is never overwritten.\n' +
        'If a share is damaged, the command saves the others, names the key and fails.',
    )
    .action(act<Options>((context, options, [file = '']) => backup(context, file, options)));
  addBackupVerify(creating, act);
  const restoring = program
    .command('restore')
    .description('Restore a stopped host from a backup; for a snapshot, use `snapshot restore`')
    .examples('bzzz restore cellar.backup --passphrase-file pass')
    .argument('<file>', 'Backup file created by `bzzz backup`')
    .requiredOption('--passphrase-file <file>', 'File containing the backup passphrase')
    .option('--force', 'Move the existing contents of the data directory aside')
    .option(...YES);
  settingOptions(restoring, ['keyPassphraseFile']).action(
    act<Options>((context, options, [file = '']) => restore(context, file, options)),
  );
}
