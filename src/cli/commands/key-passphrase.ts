/**
 * The `key passphrase` command, which re-encrypts this node's shares, and optionally its identity
 * and TLS keys. It works directly on the data directory, so the daemon must be stopped. For the
 * packaged service, it stores the passphrase as a systemd credential and restarts the service instead.
 * @module
 */

import { randomBytes } from 'node:crypto';
import { readdir, stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { Option } from 'commander';
import { utf8Bytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { isStdin } from '../../base/pipes-shell.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import type { Config } from '../../config/config.ts';
import { checkPrivateDir, dataDirPaths, exists } from '../../storage/datadir.ts';
import { DROP_IN_PATH } from '../service/drop-in.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { settingOptions } from '../terminal/setting-options.ts';
import { fields } from '../terminal/text.ts';
import { ownSettings, serviceSettingsOfRoot, settingsToShow } from './local-node.ts';

interface Options {
  readonly file?: string;
  readonly none?: boolean;
  readonly identity?: boolean;
  readonly generate?: boolean;
  readonly tpm: boolean;
  readonly requireTpm?: boolean;
}

const SERVICE_COMMAND = 'sudo bzzz key passphrase --generate';
const GENERATED_BYTES = 24;

async function passphrase(context: Context, options: Options): Promise<void> {
  const { file, none = false, generate = false, identity, tpm } = options;
  const sources = [file !== undefined, none, generate].filter(Boolean).length;
  if (sources > 1 || (sources === 0 && identity === undefined)) {
    const other = generate ? '--generate' : '--none';
    throw new BzzzError(
      'BAD_USAGE',
      `specify either ${none && generate ? '--none' : '--file'} or ${other}`,
      {
        hint: `to set a new passphrase, run \`bzzz key passphrase --file FILE\`, or \`${SERVICE_COMMAND}\` for the system service`,
      },
    );
  }
  const local = context.withoutTokenVariables();
  const isForService = sources === 1 && !none && identity !== false && !(await local.isRemote());
  const service = isForService ? await serviceSettingsOfRoot(local) : undefined;
  if (service !== undefined) return changeForService(local, service.config, options);
  const needsRoot = isForService && (await settingsToShow(local)).isOfService;
  if (needsRoot) {
    throw new BzzzError('BAD_USAGE', 'only root can change the passphrase of the system service', {
      hint: 'run the command again with sudo',
    });
  }
  if (generate || !tpm || options.requireTpm) {
    const option = generate ? '--generate' : tpm ? '--require-tpm' : '--no-tpm';
    throw new BzzzError('BAD_USAGE', `${option} applies only to the system service`, {
      why: 'it needs the Debian package, and no option or variable that selects a host or --no-identity',
      hint: 'for your own daemon, run `bzzz key passphrase --file FILE --identity`',
    });
  }
  return changeInDataDir(context, options);
}

/** Returns the content of a passphrase file, which the caller wipes. */
async function readNewPassphrase(file: string): Promise<Uint8Array> {
  const { readPassphraseBytes } = await import('../../mpc/keys/keyfile.ts');
  return readPassphraseBytes(isStdin(file) ? file : resolve(file), true);
}

async function changeForService(context: Context, config: Config, options: Options): Promise<void> {
  const [systemd, { sealCredential }, { changeServicePassphrase }, { UserFile }] =
    await Promise.all([
      import('../service/systemd.ts'),
      import('../service/tpm.ts'),
      import('../service/passphrase-change.ts'),
      import('../../system/user-file.ts'),
    ]);
  const { file } = options;
  const generated = file === undefined ? randomBytes(GENERATED_BYTES).toString('hex') : null;
  const protection = options.tpm ? 'tpm' : 'disk';
  const secret = file === undefined ? utf8Bytes(`${generated}\n`) : await readNewPassphrase(file);
  const credential = await sealCredential(protection, {
    encrypt: (kind) => systemd.encryptCredential(secret, kind),
    support: systemd.tpmSupport,
  }).finally(() => secret.fill(0));
  await using _lock = await UserFile.lock('/run/bzzz-passphrase-change', {
    signal: context.signal,
  });
  // Print it before the change, which takes effect even if this command is interrupted.
  if (generated !== null && !context.json)
    context.data(context.quiet ? `${generated}\n` : fields([['passphrase', generated]]));
  else if (generated !== null) context.io.err.write(fields([['passphrase', generated]]));
  context.inform('restarting the service, which encrypts its keys...');
  await changeServicePassphrase(systemd.systemService(context), credential);

  const old = config.keyPassphraseFile;
  const isOnDisk =
    file !== undefined &&
    !isStdin(file) &&
    (await stat(file).then(
      (found) => found.isFile(),
      () => false,
    ));
  const warnings = [
    ...(protection === 'tpm'
      ? []
      : [
          `the passphrase is encrypted only with /var/lib/systemd/credential.secret; that protects a copy of ${config.dataDir} alone, but not a stolen disk or a backup of the whole system`,
        ]),
    ...(isOnDisk
      ? [
          `the service does not need ${file}; store it offline, and then remove it from this host unless a backup job reads it`,
        ]
      : []),
    ...(old === undefined
      ? []
      : [
          `the service no longer reads ${old}; move it offline, because earlier copies of the data directory and any backups made with it still need it, and remove keys.passphrase_file from ${config.configFile}`,
        ]),
    ...(await oldDataWarnings(config.dataDir)),
  ];
  context.result({ passphrase: generated, protection, dropIn: DROP_IN_PATH, warnings }, () =>
    fields([
      ['stored in', `${DROP_IN_PATH} (${protection === 'tpm' ? 'sealed to the TPM' : 'no TPM'})`],
      ['encrypts', 'key shares, identity key and TLS key'],
    ]),
  );
  context.warn(warnings);
  const risk = protection === 'tpm' ? 'a firmware or Secure Boot update' : 'a new machine ID';
  context.inform(`next: store the passphrase offline; the service needs it after ${risk}`);
}

async function changeInDataDir(
  context: Context,
  { file, none = false, identity }: Options,
): Promise<void> {
  const [{ changePassphrase }, { encryptedFor }, { systemRandom }] = await Promise.all([
    import('../../storage/shares.ts'),
    import('../../storage/host-keys.ts'),
    import('../../system/system.ts'),
  ]);
  const { config } = await ownSettings(
    context,
    `key passphrase ${none ? '--none' : '--file FILE'}`,
  );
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
        `${resolve(dir, name)} may contain unencrypted keys; delete it if you no longer need it, but it may have the only copy of shares and files that are newer than the restored backup`,
    );

/** Adds the subcommand to the `key` command. */
export function addKeyPassphrase(key: Command, act: Act): void {
  const command = key
    .command('passphrase')
    .description("Set or change the passphrase that encrypts this host's keys")
    .examples(
      'bzzz key passphrase --generate',
      'bzzz key passphrase --file pass',
      'bzzz key passphrase --file pass --identity',
      'bzzz key passphrase --none',
    )
    .option('--generate', 'Generate the passphrase of the system service, and print it once')
    .option('--no-tpm', 'Do not store the passphrase of the system service in the TPM')
    .addOption(new Option('--require-tpm').conflicts('tpm').hideHelp())
    .option('--file <file>', 'File containing the new passphrase (mode 0600)')
    .option(
      '--none',
      'Encrypt the shares with a key file in the data directory instead of a passphrase',
    )
    .option('--identity', "Also encrypt this host's identity key and TLS key with the passphrase")
    .option('--no-identity', 'Store those two keys unencrypted')
    .addHelpText(
      'after',
      '\nFor the system service, run it as root with --generate or --file. It stores the passphrase\n' +
        'in the TPM, and restarts the service, which encrypts its shares and identity.\n' +
        'If your own drop-in passed an earlier passphrase, remove those lines afterward.\n' +
        '\nFor your own daemon, stop it first. The current passphrase is read from the file that\n' +
        'BZZZ_KEY_PASSPHRASE_FILE specifies. Point that setting to the new file afterward.\n' +
        '\nExisting backups keep their passphrase.',
    );
  settingOptions(command, ['keyPassphraseFile']).action(
    act<Options>((context, options) => passphrase(context, options)),
  );
}
