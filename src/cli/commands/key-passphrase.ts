/**
 * The `key passphrase` command, which re-encrypts this node's shares, and optionally its identity
 * and TLS keys. It works directly on the data directory, so the daemon must be stopped.
 * @module
 */

import { readdir } from 'node:fs/promises';
import { resolve } from 'node:path';
import { BzzzError } from '../../base/errors.ts';
import { isStdin } from '../../base/secret-file-shell.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { checkPrivateDir, dataDirPaths, exists } from '../../storage/datadir.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { settingOptions } from '../terminal/setting-options.ts';
import { fields } from '../terminal/text.ts';
import { ownSettings } from './local-node.ts';

interface Options {
  readonly file?: string;
  readonly none?: boolean;
  readonly identity?: boolean;
}

async function passphrase(
  context: Context,
  { file, none = false, identity }: Options,
): Promise<void> {
  if (none ? file !== undefined : file === undefined && identity === undefined) {
    throw new BzzzError('BAD_USAGE', 'specify either --file or --none', {
      hint: 'to set a new passphrase, run `bzzz key passphrase --file FILE`',
    });
  }
  const [{ changePassphrase }, { encryptedFor }, { systemRandom }] = await Promise.all([
    import('../../storage/shares.ts'),
    import('../../storage/host-keys.ts'),
    import('../../system/system.ts'),
  ]);
  const { config } = await ownSettings(context, 'key passphrase --file FILE');
  const paths = dataDirPaths(config.dataDir);
  if (!(await exists(paths.dir))) {
    throw new BzzzError('NOT_INITIALISED', `data directory ${paths.dir} not found`, {
      why: 'the directory does not exist',
      hint: 'specify the data directory with BZZZ_DATA_DIR or --data-dir',
    });
  }
  await checkPrivateDir(paths.dir);
  const current = config.keyPassphraseFile;
  const wanted = none
    ? undefined
    : file === undefined
      ? current
      : isStdin(file)
        ? file
        : resolve(file);
  if (identity === true && wanted === undefined) {
    throw new BzzzError('BAD_USAGE', '--identity requires a passphrase', {
      hint: 'run `bzzz key passphrase --file FILE --identity`',
    });
  }
  const done = await changePassphrase(paths, { current, wanted, identity }, systemRandom);
  const identityEncrypted = (await encryptedFor(paths, 'identityKey')) !== undefined;
  const warnings = identityEncrypted ? await oldDataWarnings(paths.dir) : [];
  context.result({ passphraseFile: wanted ?? null, ...done, identityEncrypted, warnings }, (d) =>
    fields([
      ['passphrase', d.passphraseFile ?? `none (the encryption key is in ${paths.shareKey})`],
      ['shares', String(d.shares)],
      ...(d.damaged === 0 ? [] : [['damaged', `${d.damaged} (see \`bzzz key ls\`)`] as const]),
      ['identity', d.identityEncrypted ? 'encrypted' : 'not encrypted'],
    ]),
  );
  context.warn(warnings);
  const setting = wanted === undefined ? 'unset' : 'set';
  const isPipe = isStdin(wanted) || /^\/(?:dev|proc)\/(?:self\/)?fd\//.test(wanted ?? '');
  const value = wanted === undefined || isPipe ? '' : `=${shellQuote(wanted)}`;
  context.inform(`next: ${setting} BZZZ_KEY_PASSPHRASE_FILE${value}, then run \`bzzz daemon\``);
}

/** A forced restore keeps the previous files, which this command does not re-encrypt. */
const oldDataWarnings = async (dir: string): Promise<readonly string[]> =>
  (await readdir(dir))
    .filter((name) => /^replaced-\d+$/.test(name))
    .map(
      (name) =>
        `${resolve(dir, name)} may contain unencrypted keys; delete it if you no longer need it`,
    );

/** Adds the subcommand to the `key` command. */
export function addKeyPassphrase(key: Command, act: Act): void {
  const command = key
    .command('passphrase')
    .description("Change the passphrase of this host's key shares (the daemon must be stopped)")
    .examples(
      'bzzz key passphrase --file pass',
      'bzzz key passphrase --file pass --identity',
      'bzzz key passphrase --none',
    )
    .option('--file <file>', 'File containing the new passphrase (mode 0600)')
    .option(
      '--none',
      'Encrypt the shares with a key file in the data directory instead of a passphrase',
    )
    .option('--identity', "Also encrypt this host's identity key and TLS key with the passphrase")
    .option('--no-identity', 'Store those two keys unencrypted, as bzzz 0.3 requires')
    .addHelpText(
      'after',
      '\nThe current passphrase is read from the file that BZZZ_KEY_PASSPHRASE_FILE specifies.\n' +
        'Point that setting to the new file afterward. Existing backups keep their passphrase.',
    );
  settingOptions(command, ['keyPassphraseFile']).action(
    act<Options>((context, options) => passphrase(context, options)),
  );
}
