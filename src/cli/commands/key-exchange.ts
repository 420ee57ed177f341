/**
 * The `key export`, `key share` and `key import` commands, which exchange keys and shares with other
 * tools. A share is only ever written to a file that no other user can read.
 * @module
 */

import { dirname } from 'node:path';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { decodeText } from '../../base/file-text.ts';
import { BITCOIN_NETWORKS } from '../../formats/types.ts';
import type { ExportResponse, LentShareResponse } from '../../mpc/api/responses.ts';
import { KEY_EXPORT_FORMATS } from '../../mpc/types.ts';
import { removePrivateFile } from '../../storage/datadir.ts';
import { syncDir } from '../../system/atomic-write.ts';
import { isWrittenDirectly } from '../../system/user-file.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { oneOf, readInput } from '../terminal/input.ts';
import { addNewKeyOptions, keyConfigFields, THRESHOLD } from '../terminal/key-options.ts';
import { failure, writeOutput } from '../terminal/output-file.ts';
import { readSecretInput, shareFile } from '../terminal/secret-input.ts';
import { visible } from '../terminal/text.ts';
import type { PrivateImportOptions } from './key-import.ts';
import { keyText } from './texts/keys-text.ts';
import { idsAndNames, memberNames } from './texts/member-names.ts';

/**
 * The size limit for imported files. A key package has a few hundred bytes, and a public key
 * package a few thousand.
 */
const PACKAGE_BYTES = 8_192;
const IMPORT_MS = 120_000;
const EXPORT_FORMATS = [...KEY_EXPORT_FORMATS, 'openpgp'];

interface ExportOptions {
  readonly format: string;
  readonly path?: string;
  readonly network?: string;
  readonly share?: boolean;
  readonly out?: string;
}

async function exportKey(context: Context, name: string, options: ExportOptions): Promise<void> {
  // A derived share must never be exported: a derived private key reveals the root's.
  const option = (['path', 'network'] as const).find((one) => options[one] !== undefined);
  if (option !== undefined && (options.share === true || options.format === 'openpgp')) {
    throw new BzzzError('BAD_USAGE', `--${option} cannot be used with --share or --format openpgp`);
  }
  if (options.share === true) return exportShare(context, name, options);
  oneOf('--format', EXPORT_FORMATS)(options.format);
  const client = await context.client({ waitForStart: true });
  const done = await exported(context, client, name, options);
  const text = done.text.endsWith('\n') ? done.text : `${done.text}\n`;
  if (options.out === undefined)
    context.result(
      done,
      () => text,
      () => text.trimEnd().split('\n'),
    );
  else {
    await writeOutput(context, options.out, Buffer.from(text), { umask: true, create: true });
    context.result(
      { format: done.format, file: options.out },
      ({ file }) => `written to ${file}\n`,
      ({ file }) => [file],
    );
  }
  const { noteIfUnconfirmed } = await import('../terminal/unconfirmed.ts');
  await noteIfUnconfirmed(context, client);
}

async function exported(
  context: Context,
  client: ControlClient,
  name: string,
  { format, path, network }: ExportOptions,
): Promise<Pick<ExportResponse, 'text'> & { readonly format: string }> {
  if (format !== 'openpgp') {
    const query = { format, path, network };
    return client.invoke('GET /v1/keys/{name}/export', { path: { name }, query });
  }
  const { openPgpExport } = await import('./signing/export-openpgp.ts');
  return { format, text: await openPgpExport(context, client, name) };
}

const WARNING =
  'this file contains an unencrypted key share; a threshold of shares reveals the private key';

/** Writes the share to a file with mode 0600, never to a terminal or a pipe. */
async function exportShare(context: Context, name: string, options: ExportOptions): Promise<void> {
  if (options.format !== 'zf-json' || options.out === undefined) {
    throw new BzzzError('BAD_USAGE', '--share requires --format zf-json and --out FILE', {
      why: 'a key share can only be exported as zf-json, to a file with mode 0600',
    });
  }
  const client = await context.client({ waitForStart: true });
  const { text } = await client.invoke('POST /v1/keys/{name}/share-export', { path: { name } });
  await writeShare(context, options.out, text);
  const document = { format: options.format, file: options.out, warning: WARNING };
  context.result(
    document,
    ({ file }) => `written to ${file}\nwarning: ${WARNING}\n`,
    ({ file }) => [file],
  );
}

/**
 * Moves a delegate's share from the daemon to a file. A delegate is a host whose user keeps the
 * share and supplies it for each signature. The handover has two steps: the daemon returns the
 * share, and it wipes its own copy once this command confirms that the file was written.
 */
async function takeShare(context: Context, name: string, out: string): Promise<void> {
  const client = await context.client({ waitForStart: true, uninterruptible: true });
  const lent = await client.invoke('POST /v1/keys/{name}/share/lend', { path: { name } });
  await storeLentShare(context, client, { name, out, ...lent });
  const document = { file: out, warning: WARNING };
  context.result(
    document,
    ({ file }) => `written to ${file}\nwarning: ${WARNING}\n`,
    ({ file }) => [file],
  );
}

async function storeLentShare(
  context: Context,
  client: ControlClient,
  { name, out, text, receipt }: LentShareResponse & { readonly name: string; readonly out: string },
): Promise<void> {
  const settle = (written: boolean): Promise<unknown> =>
    client.invoke('POST /v1/keys/{name}/share/settle', {
      path: { name },
      body: { receipt, written },
    });
  try {
    await writeShare(context, out, text);
    if (context.signal.aborted) {
      await removePrivateFile(out);
      throw context.signal.reason;
    }
  } catch (thrown) {
    // Report that the file was not written. If this call fails too, the daemon keeps the share but
    // does not sign with it. The next `key share` returns the share again.
    await settle(false).catch(() => {});
    throw thrown;
  }
  try {
    await settle(true);
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (error.code === 'CONFLICT') {
      await removePrivateFile(out);
      throw error;
    }
    // Keep the file. The daemon may have exited, and the file may be the only copy of the share.
    context.io.err.write(
      `warning: the share was written to ${out}, but notifying the daemon failed: ${error.message}\n`,
    );
  }
}

async function writeShare(context: Context, out: string, text: string): Promise<void> {
  const fail = failure(out, {});
  if (await isWrittenDirectly(out).catch(fail)) {
    throw new BzzzError('CONFLICT', `${out} is not a regular file`, {
      hint: 'specify a new file for the share',
    });
  }
  const bytes = new TextEncoder().encode(text);
  const options = { secret: true, create: true };
  await writeOutput(context, out, bytes, options).finally(() => bytes.fill(0));
  // `writeOutput` accepts a directory that cannot be synced, but this may be the only copy.
  await syncDir(dirname(out)).catch(fail);
}

interface ImportOptions extends PrivateImportOptions {
  readonly public?: string;
}

/** The options that key packages already determine, or that their import does not support. */
const PRIVATE_KEY_OPTIONS = [
  ['threshold', '--threshold'],
  ['parties', '--parties'],
  ['role', '--role'],
  ['suite', '--suite'],
  ['allow', '--allow'],
  ['ephemeral', '--ephemeral'],
  ['meta', '--meta'],
  ['passphraseFile', '--passphrase-file'],
] as const;

/** Returns a JSON key package unchanged, and a binary one as hex. */
function packageText(bytes: Uint8Array): string {
  const text = decodeText(bytes) ?? '';
  return text.trimStart().startsWith('{') ? text : Buffer.from(bytes).toString('hex');
}

async function importKey(context: Context, file: string, options: ImportOptions): Promise<void> {
  if (options.public !== undefined) return importShare(context, file, options.public, options);
  const { importPrivateKey } = await import('./key-import.ts');
  return importPrivateKey(context, file, options);
}

async function importShare(
  context: Context,
  file: string,
  publicFile: string,
  options: ImportOptions,
): Promise<void> {
  const { participants } = options;
  const hint = 'to import a private key, omit --public and specify --threshold';
  const [, extra] = PRIVATE_KEY_OPTIONS.find(([name]) => options[name] !== undefined) ?? [];
  if (extra !== undefined)
    throw new BzzzError('BAD_USAGE', `${extra} cannot be used with --public`, { hint });
  if (participants === undefined) {
    throw new BzzzError('BAD_USAGE', '--participants is required with --public', {
      hint: `list the holders in the order of their share identifiers; ${hint}`,
    });
  }
  const times = context.sessionTimeouts(IMPORT_MS);
  const secret = await readSecretInput(file, shareFile(PACKAGE_BYTES));
  const { hasPrivateKey } = await import('../private-key/read.ts');
  if (hasPrivateKey(secret)) {
    secret.fill(0);
    throw new BzzzError('BAD_USAGE', `${file} is a private key, not a FROST key package`, { hint });
  }
  const tooLarge = (what: string): BzzzError =>
    new BzzzError('TOO_LARGE', `${what} is not a public key package`, {
      why: 'the file is too large',
      hint: 'pass the public key package to --public',
    });
  const body = {
    name: options.name,
    keyPackage: packageText(secret),
    publicKeyPackage: packageText(await readInput(publicFile, PACKAGE_BYTES, tooLarge)),
    participants,
    ...keyConfigFields(options),
    ...(times.server === undefined ? {} : { timeoutMs: times.server }),
  };
  secret.fill(0);
  const client = await context.client({ waitForStart: true });
  const done = await client.invoke('POST /v1/keys/import', { body, timeoutMs: times.client });
  const names = await memberNames(context, client);
  const { key, waitingFor } = done;
  if (key === null) {
    throw new BzzzError('SESSION_EXPIRED', `more holders must import key ${options.name}`, {
      why: 'this host keeps its share only in memory until they have, so keep the file',
      hint: `within an hour, run the same command on ${visible(idsAndNames(context, waitingFor, names))}`,
      details: { waitingFor },
    });
  }
  context.result(
    done,
    () => keyText(context, key, names),
    () => [key.keyId],
  );
}

/** Adds the subcommands to the `key` command. */
export function addKeyExchange(key: Command, act: Act): void {
  key
    .command('export')
    .description("Export a public key, or this host's key share")
    .examples(
      'bzzz key export release',
      'bzzz key export release --format minisign --out release.pub',
      'bzzz key export treasury --format ethereum --path m/0/7',
      'bzzz key export deposits --format taproot --path m/0/7 --network signet',
      'bzzz key export deposits --format descriptor',
      'bzzz key export backups --format age',
    )
    .argument('<name>', 'Key name or ID')
    .option('--format <format>', `Output format: ${EXPORT_FORMATS.join(', ')}`, 'pem')
    .option('--path <path>', 'Export the key derived at a path such as m/0/7')
    .option(
      '--network <network>',
      `Bitcoin network of a taproot address, xpub or descriptor: ${BITCOIN_NETWORKS.join(', ')} (default: mainnet)`,
      oneOf('--network', BITCOIN_NETWORKS),
    )
    .option(
      '--share',
      "Export this host's key share, unencrypted (requires --format zf-json and --out)",
    )
    .option('--out <file>', 'File to create (mode 0600 for a key share)')
    .action(
      act<ExportOptions>((context, options, [name = '']) => exportKey(context, name, options)),
    );
  key
    .command('share')
    .description("Move a delegate host's key share to a file, for use with `sign --share`")
    .examples('bzzz key share release --out release.share')
    .addHelpText('after', '\nThe file also signs at every derivation path of the key.')
    .argument('<name>', 'Key name or ID')
    .requiredOption('--out <file>', 'File to create (mode 0600)')
    .action(act<{ out: string }>((context, { out }, [name = '']) => takeShare(context, name, out)));
  const importing = key
    .command('import')
    .description('Split an existing private key among holders, or import a FROST share')
    .examples(
      'bzzz key import id_ed25519 --name desk --threshold 2 --parties 3',
      'bzzz key import ca.key --name tls --threshold 2 --parties 3 --allow x509:dns=wiki.lab,max=90d,purpose=server',
      'bzzz key import mine.json --public all.json --name old --participants attic,cellar,shed',
    )
    .argument('<file>', 'OpenSSH, PKCS#8 or SEC 1 key, age identity, or key package (- for stdin)')
    .requiredOption('--name <name>', 'Name for the imported key')
    .option(...THRESHOLD)
    .option('--suite <suite>', 'Type of key, if its curve has several (default: ECDSA)')
    .option('--passphrase-file <file>', 'File with the passphrase of the key (default: ask)')
    .option('--public <file>', 'Public key package, to import a FROST share instead');
  addNewKeyOptions(importing)
    .addHelpText(
      'after',
      '\nA private key keeps its public key. Import it once, on one of its holders.\n' +
        'A P-256 key can have the suite ecdsa-p256 or p256. A secp256k1 key can have\n' +
        'ecdsa-secp256k1, secp256k1-tr or secp256k1.\n' +
        'With --public, run the command on every holder with its own key package (JSON or\n' +
        'binary, mode 0600), and list --participants in the order of their share identifiers.',
    )
    .action(
      act<ImportOptions>((context, options, [file = '']) => importKey(context, file, options)),
    );
}
