/**
 * Defines `offline` and `backup verify`, the commands that work on backups and snapshots. They use
 * no daemon, data directory or network. Their code is loaded on demand, because it includes every
 * ciphersuite.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import { SET_UP_SNAPSHOTS } from '../../base/hints.ts';
import type { OfflineDecryptOptions } from '../offline/decrypt.ts';
import type { UnsealOptions } from '../offline/unseal.ts';
import type { VerifyOptions } from '../offline/verify.ts';
import type { Act } from '../terminal/command.ts';
import type { Command } from '../terminal/examples.ts';
import { checkOneStdin, commaList, repeated } from '../terminal/input.ts';
import type { OfflineSignOptions } from './signing/sign-offline.ts';
import { addFormats, addMessage } from './signing/signing.ts';
import { OFF_CLUSTER_HELP } from './texts/recovery-key-help.ts';

const PASSPHRASE_FILES = [
  '--passphrase-file <file>',
  'Passphrase of all backups, or repeat it for each (default: ask on the terminal)',
  repeated,
] as const;

/** A stray argument is either the input or a second backup, as in `--from *.backup`. */
function rejectStrayFiles({ args }: { readonly args: readonly string[] }): void {
  const stray = args[args[1] === '-' ? 2 : 1];
  if (stray === undefined) return;
  throw new BzzzError('BAD_USAGE', `unexpected argument ${stray}`, {
    hint: 'put --from before each backup, -i before each recovery key, and --file before the input',
  });
}

const addSources = (command: Command): Command =>
  command
    .argument('<key>', 'Key name or ID')
    .requiredOption('--from <file>', 'Snapshot, or backup of a holder (repeatable)', repeated)
    .option('-i, --identity <file>', 'Recovery key of a holder; repeat it for each', repeated)
    .option(...PASSPHRASE_FILES)
    .addHelpText('after', OFF_CLUSTER_HELP)
    .allowExcessArguments()
    .hook('preAction', rejectStrayFiles)
    .hook('preAction', () => {
      const { file = command.args[1], identity = [] } = command.opts<OfflineDecryptOptions>();
      checkOneStdin([file, ...identity]);
    });

export function addOffline(program: Command, act: Act): void {
  const offline = program
    .command('offline')
    .description('Sign or decrypt with the shares in a snapshot or backups, without a daemon');
  const signing = offline
    .command('sign')
    .description("Sign with the shares in a snapshot or backups, ignoring the key's rules")
    .examples(
      'bzzz offline sign release --from lab.snap -i a.key -i b.key --file app.tar.gz',
      'bzzz offline sign release --from a.backup --from b.backup --file app.tar.gz --out app.sig',
      'bzzz offline sign deposits --from lab.snap -i a.key -i b.key --path m/0/7 --file sighash.bin',
    );
  addFormats(addMessage(addSources(signing))).action(
    act<OfflineSignOptions>(async (context, options, [key = '', dash]) => {
      const { signOffline } = await import('./signing/sign-offline.ts');
      return signOffline(context, key, dash, options);
    }),
  );
  addSources(offline.command('decrypt'))
    .description("Decrypt with the shares in a snapshot or backups, ignoring the key's rules")
    .examples(
      'bzzz offline decrypt box --from lab.snap -i a.key -i b.key --file db.age --out db.tar',
      'bzzz offline decrypt box --from a.backup --from b.backup --file db.age --out db.tar',
    )
    .argument('[-]', 'Read the input from stdin')
    .option('--file <file>', 'An age file, or a file with a ciphertext such as vault:v1:...')
    .option('--out <file>', 'Write the plaintext to a file with mode 0600 (default: stdout)')
    .option('--associated-data <base64>', 'Associated data with which the ciphertext was created')
    .option('--label <label>', 'Fail unless the ciphertext has this label')
    .addHelpText(
      'after',
      '\nThe input is an age file (binary or armored), or a tdh2 ciphertext: vault:v1:..., base64,\n' +
        'binary, or the JSON of a request or response. Damaged input yields no\n' +
        'plaintext, except after the first 16 MiB between two pipes, so check the exit code.',
    )
    .action(
      act<OfflineDecryptOptions>(async (context, options, [key = '', dash]) => {
        const { decryptOffline } = await import('../offline/decrypt.ts');
        return decryptOffline(context, key, dash, options);
      }),
    );
  offline
    .command('unseal')
    .description('Decrypt a stored file that was encrypted for a lost or removed host')
    .examples('bzzz offline unseal --from lab.snap -i office.key --file notes.sealed --out notes')
    .addHelpText('after', OFF_CLUSTER_HELP)
    .requiredOption('--from <file>', "Snapshot that has the host's seal")
    .requiredOption('-i, --identity <file>', 'Recovery key of a reader, or - for stdin', repeated)
    .requiredOption('--file <file>', 'The output of `bzzz get PATH --sealed`, or - for stdin')
    .requiredOption('--out <file>', 'File for the plaintext (mode 0600), or - for stdout')
    .addHelpText(
      'after',
      '\n`bzzz ls --unreadable` lists such files. Fetch one with `bzzz get PATH --sealed`, decrypt it\n' +
        'on a trusted machine, and store it again with `bzzz put PATH --for HOST`. Snapshots have\n' +
        "a removed host's seal for as long as its line stays on the recovery list.",
    )
    .action(
      act<UnsealOptions>(async (context, options) =>
        (await import('../offline/unseal.ts')).unsealOffline(context, options),
      ),
    );
}

const backupsEnded = (): BzzzError =>
  new BzzzError('BAD_USAGE', 'bzzz no longer creates host backups', {
    why: 'a snapshot covers all hosts and the stored files, and survives a refresh of the keys',
    hint: `${SET_UP_SNAPSHOTS} (docs/how-to/back-up.md); existing backups still restore`,
  });

export function addBackupVerify(program: Command, act: Act): void {
  const backup = program.command('backup').description('Check existing host backups');
  // A file or a passphrase in place of the subcommand is a request for a new backup.
  program.hook('preSubcommand', ({ args: [, word = '--help'] }, command) => {
    if (command === backup && !['verify', '--help', '-h'].includes(word)) throw backupsEnded();
  });
  const verify = backup
    .command('verify')
    .description('Check that a set of backups has enough shares of every key; needs no daemon')
    .examples('bzzz backup verify attic.backup cellar.backup --passphrase-file pass')
    .addHelpText('after', OFF_CLUSTER_HELP)
    .argument('<files...>', 'Backup files of the hosts of one cluster')
    .option(...PASSPHRASE_FILES)
    .option('--key <keys>', 'Check only these keys (comma-separated names or IDs)', commaList)
    .addHelpText(
      'after',
      '\nThe status of a key is one of:\n' +
        '  ok            The files have enough shares of the newest epoch that they know.\n' +
        '  earlier       Only an earlier epoch has enough shares, so a restore needs `key recover`.\n' +
        '  insufficient  No epoch has enough shares. The exit code is 5.\n' +
        '  retired       The key needs no shares.\n' +
        'The shares of delegates and temporary holders are never backed up. Use --key to leave\n' +
        'out the keys that depend on them.',
    );
  verify.action(
    act<VerifyOptions>(async (context, options) => {
      const { verifyBackups } = await import('../offline/verify.ts');
      return verifyBackups(context, verify.args, options);
    }),
  );
}
