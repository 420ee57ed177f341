/**
 * Defines the `snapshot` commands. Their code is loaded on demand.
 * @module
 */
import { Option } from 'commander';
import type { Act } from '../terminal/command.ts';
import { YES } from '../terminal/confirm.ts';
import type { Command } from '../terminal/examples.ts';
import { commaList, repeated } from '../terminal/input.ts';
import { settingOptions } from '../terminal/setting-options.ts';
import type { RehearseFlags } from './snapshot-rehearse.ts';
import type { RestoreFlags } from './snapshot-restore.ts';
import type { VerifyFlags } from './snapshot-verify.ts';
import { OFF_CLUSTER_HELP, PIPING_HELP, SEVERAL_KEYS_HELP } from './texts/recovery-key-help.ts';

/** The hidden `--strict` states the default. */
const NO_STRICT = [
  '--no-strict',
  'Accept members, key rules or a TLS key that one host could have forged',
] as const;

export function addSnapshot(program: Command, act: Act): void {
  const snapshot = program
    .command('snapshot')
    .description('Save, verify, rehearse or restore a snapshot of the whole cluster');
  snapshot
    .command('save')
    .description('Save all keys, hosts and stored files in one file; needs recovery keys')
    .examples('bzzz snapshot save lab.snap')
    .addHelpText(
      'after',
      '\nTo save a snapshot on your own machine, if `sudo` needs no password:\n' +
        '  ssh HOST sudo bzzz snapshot save - > FILE\n' +
        'Use a new FILE. Redirected output overwrites it even if it could restore more.',
    )
    .argument('<file>', 'File to create or replace (mode 0600), or - for stdout')
    .action(
      act(async (context, _options, [file = '']) =>
        (await import('./snapshot-save.ts')).saveSnapshot(context, file),
      ),
    );
  snapshot
    .command('verify')
    .description('Check a snapshot and list its contents; needs no daemon')
    .examples(
      'bzzz snapshot verify lab.snap --match-login',
      'bzzz snapshot verify lab.snap -i - < attic.key',
    )
    .argument('<file>', 'Snapshot file, or - for stdin')
    .option(
      '-i, --identity <file>',
      'Also open the seals of this recovery key (repeatable)',
      repeated,
    )
    .option('--match-login', 'Refuse a cluster or a host that your login does not trust')
    .addHelpText('after', OFF_CLUSTER_HELP)
    .addHelpText(
      'after',
      '\nA host that holds no key, such as a removed one, is listed as unproven, which is no fault.',
    )
    .action(
      act<VerifyFlags>(async (context, flags, [file = '']) =>
        (await import('./snapshot-verify.ts')).verifySnapshot(context, file, flags),
      ),
    );
  snapshot
    .command('rehearse')
    .description('Test a restore in isolation, without changing any host; needs no daemon')
    .examples('bzzz snapshot rehearse lab.snap -i attic.key -i cellar.key')
    .argument('<file>', 'Snapshot file')
    .requiredOption(
      '-i, --identity <file>',
      'Recovery key of a host to restore (repeatable)',
      repeated,
    )
    .option(
      '--recovery-list <file>',
      'Use your own recovery list instead of the one in the snapshot',
    )
    .addOption(new Option('--strict').hideHelp())
    .option(...NO_STRICT)
    .addHelpText('after', OFF_CLUSTER_HELP)
    .addHelpText(
      'after',
      `
The status of a key is one of:
  works    The hosts recovered the key, and signed or decrypted a test message. If its guard,
           approvals or rules forbid that, they proved possession of their new shares.
  failed   The key would not work after this restore. The exit code is 5.
  retired  The key needs no shares.
  skipped  No snapshot can contain the key, because too few of its holders are persistent.

If no key has enough recovery keys, the files are not checked. Each restored copy needs about
the snapshot's size in $TMPDIR. A bzzz-rehearsal-* folder that remains after a crash reveals no
more than the snapshot, and you can delete it.`,
    )
    .action(
      act<RehearseFlags>(async (context, flags, [file = '']) =>
        (await import('./snapshot-rehearse.ts')).rehearseSnapshot(context, file, flags),
      ),
    );
  const restore = snapshot
    .command('restore')
    .description('Restore the host that a recovery key belongs to (the daemon must be stopped)')
    .examples(
      'bzzz snapshot restore lab.snap --recovery-list hosts.txt -i - < attic.key',
      'bzzz snapshot restore lab.snap -i - --hosts attic,cellar --yes lab < attic.key',
    )
    .argument('<file>', 'Snapshot file')
    .requiredOption(
      '-i, --identity <file>',
      "This host's recovery key, or - for stdin (repeat for older keys)",
      repeated,
    )
    .option(
      '--hosts <hosts>',
      'Restart a lost cluster with these hosts, separated by commas',
      commaList,
    )
    .option(
      '--recovery-list <file>',
      'Use your own recovery list instead of the one in the snapshot',
    )
    .addOption(new Option('--strict').hideHelp())
    .option(...NO_STRICT)
    .option('--force', "Move this host's existing data aside")
    .option(...YES)
    .addHelpText('after', PIPING_HELP)
    .addHelpText('after', SEVERAL_KEYS_HELP);
  settingOptions(restore, ['keyPassphraseFile']).action(
    act<RestoreFlags>(async (context, flags, [file = '']) =>
      (await import('./snapshot-restore.ts')).runRestore(context, file, flags),
    ),
  );
}
