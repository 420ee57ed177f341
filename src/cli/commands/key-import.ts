/**
 * `key import` for a private key. The command reads and decrypts the file, and sends the key to the
 * local daemon, which splits it among the holders.
 * @module
 */
import { equalBytes, toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { temporaryCluster } from '../../base/home-shell.ts';
import { isStdin, sourceName } from '../../base/pipes-shell.ts';
import { readPassphraseBytes } from '../../mpc/keys/keyfile.ts';
import { passphraseCandidates } from '../../mpc/legacy/passphrases.ts';
import { findSocket } from '../../node/control-socket/find-socket.ts';
import { reveal, Secret } from '../../threshold/secret.ts';
import type { SuiteName } from '../../threshold/suite-names.ts';
import { isTemporary } from '../local-cluster/folder.ts';
import { readPrivateKey } from '../private-key/read.ts';
import { type Curve, FORMATS_HINT, type PrivateKey } from '../private-key/types.ts';
import type { Context } from '../terminal/context.ts';
import { type NewKeyOptions, newKeyFields, notesOn } from '../terminal/key-options.ts';
import { askPassphrase } from '../terminal/passphrase-prompt.ts';
import { readSecretInput } from '../terminal/secret-input.ts';
import { whileRunning } from './signing/session-progress.ts';
import { keyText } from './texts/keys-text.ts';
import { memberNames } from './texts/member-names.ts';

/** Leaves room for a chain of certificates beside the key, in UTF-16. */
const KEY_FILE_BYTES = 262_144;

/** The first suite of a curve is its default, because it works wherever the file did. */
const SUITES_BY_CURVE: Readonly<Record<Curve, readonly [SuiteName, ...SuiteName[]]>> = {
  Ed25519: ['ed25519'],
  X25519: ['x25519'],
  'P-256': ['ecdsa-p256', 'p256'],
  secp256k1: ['ecdsa-secp256k1', 'secp256k1-tr', 'secp256k1'],
};

const NO_KEY_AGREEMENT =
  'only signs: it cannot decrypt data that was encrypted to it, do key agreement (ECDH), or serve a program that needs the key file';

/** The uses of a key file that the imported key does not replace. */
const LIMITS_BY_CURVE: Readonly<Record<Curve, string>> = {
  Ed25519:
    'only signs: it cannot decrypt files that age, SOPS or agenix encrypted to the SSH key, so encrypt those to another key first; nor can it serve a program that needs the key file',
  X25519:
    'decrypts only age files, through bzzz or age-plugin-bzzz: it cannot serve a program that needs the key file, or do other key agreement',
  'P-256': NO_KEY_AGREEMENT,
  secp256k1: NO_KEY_AGREEMENT,
};

export interface PrivateImportOptions extends Omit<NewKeyOptions, 'threshold'> {
  readonly name: string;
  readonly threshold?: string;
  readonly suite?: string;
  readonly passphraseFile?: string;
}

export async function importPrivateKey(
  context: Context,
  file: string,
  options: PrivateImportOptions,
): Promise<void> {
  const { name, threshold } = options;
  await checkOwnDaemon(context);
  if (threshold === undefined) {
    throw new BzzzError('BAD_USAGE', '--threshold is required to import a private key', {
      hint: 'add --threshold 2 --parties 3; to import a FROST key package, add --public FILE instead',
    });
  }
  const fields = newKeyFields({ ...options, threshold });
  const times = context.sessionTimeouts();
  const { curve, secret, isExposed } = await readKeyFile(context, file, options.passphraseFile);
  using _owned = secret;
  const suite = chooseSuite(curve, options.suite, file);
  const client = await context.client({ waitForStart: true });
  const names = await memberNames(context, client);
  context.inform(`splitting key ${name} among the holders...`);
  const body = {
    name,
    suite,
    ...fields,
    privateKey: toHex(reveal(secret)),
    ...(times.server === undefined ? {} : { timeoutMs: times.server }),
  };
  secret.wipe();
  const request = client.invoke('POST /v1/keys/import-private', { body, timeoutMs: times.client });
  const key = await whileRunning(context, client, `key ${name}`, request, (session) => {
    return session.kind === 'keygen' && session.key === name;
  });
  const original = isStdin(file) ? 'the original file' : file;
  const warnings = [
    temporaryCluster(context.io.env) || isTemporary((await context.settings()).config.dataDir)
      ? `keep ${original}, because key ${name} will be deleted with this temporary cluster`
      : `${original} still contains the full private key, which works without the holders and their rules; check that key ${name} works and back up the cluster, then delete the file and its copies, or move them offline. Before you do, note that key ${name} ${LIMITS_BY_CURVE[curve]}`,
    ...(isExposed ? [`${sourceName(file)} has permissions that let other users read it`] : []),
  ];
  context.warn(key.ruleWarnings ?? []);
  for (const note of notesOn(key)) context.inform(`note: ${note}`);
  context.result(
    { state: 'done', waitingFor: [], key, warnings },
    () => keyText(context, key, names),
    () => [key.keyId],
  );
  context.warn(warnings);
}

/** Any other daemon would refuse the request, but only after it had received the key. */
async function checkOwnDaemon(context: Context): Promise<void> {
  const settings = await context.settings();
  if (await context.isRemote(settings)) {
    throw new BzzzError('BAD_USAGE', 'a private key cannot be imported through a remote host', {
      why: 'the key is sent only to the local daemon',
      hint: "run the command on one of the holders as the daemon's user, without a token or --endpoint",
    });
  }
  const { access, path } = await findSocket(settings);
  if (access === 'owner') return;
  throw new BzzzError('UNAUTHORISED', "only the daemon's owner can import a private key", {
    why: `this user can reach the daemon only through its group socket, ${path}`,
    hint: "run the command with sudo, or as the daemon's user",
  });
}

/** A file that other users can read is accepted, because refusing it would protect nothing. */
async function readKeyFile(
  context: Context,
  file: string,
  passphraseFile: string | undefined,
): Promise<PrivateKey & { readonly isExposed: boolean }> {
  const name = sourceName(file);
  let isExposed = false;
  using bytes = new Secret(
    await readSecretInput(file, {
      what: 'private key file',
      maxBytes: KEY_FILE_BYTES,
      hint: FORMATS_HINT,
      codes: { directory: 'BAD_USAGE' },
      stdin: context.io.stdin,
      signal: context.signal,
      check(_path, { mode }) {
        isExposed = (mode & 0o044) !== 0;
      },
    }),
  );
  const key = await readPrivateKey(reveal(bytes), {
    name,
    async passphrases() {
      isExposed = false;
      if (passphraseFile === undefined) return askPassphrase(context, name);
      const content = await readPassphraseBytes(passphraseFile);
      using _owned = new Secret(content);
      // `openssl -passout file:` takes the first line, including a carriage return.
      const line = content.slice(0, Math.max(0, content.indexOf(0x0a)));
      const candidates = passphraseCandidates(content);
      if (!candidates.some((one) => equalBytes(one, line))) return [...candidates, line];
      line.fill(0);
      return candidates;
    },
  });
  return { ...key, isExposed };
}

function chooseSuite(curve: Curve, wanted: string | undefined, file: string): SuiteName {
  const suites = SUITES_BY_CURVE[curve];
  const suite = wanted === undefined ? suites[0] : suites.find((one) => one === wanted);
  if (suite !== undefined) return suite;
  throw new BzzzError(
    'BAD_USAGE',
    `--suite ${wanted} does not match the key in ${sourceName(file)}`,
    {
      why: `the key is on the curve ${curve}`,
      hint: `omit --suite, or specify ${suites.join(' or ')}`,
    },
  );
}
