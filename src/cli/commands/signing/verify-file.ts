/**
 * Implements `verify` for the signature files of ssh-keygen, minisign, signify and OpenPGP, and
 * for public key files. With `--key FILE` it needs no daemon.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { checkFile } from '../../../formats/files/check.ts';
import { readEcdsaKeys } from '../../../formats/files/ecdsa-key.ts';
import { minisignKey } from '../../../formats/files/minisign.ts';
import { exportedKey } from '../../../formats/files/openpgp-key.ts';
import { readKeyFile } from '../../../formats/files/read-key.ts';
import { readSignatureFile } from '../../../formats/files/read-signature.ts';
import { NAMESPACE } from '../../../formats/files/ssh.ts';
import type { KeyFile, SignatureFile, VerifyResult } from '../../../formats/files/types.ts';
import { isSshSuite } from '../../../formats/types.ts';
import type { KeyView } from '../../../mpc/api/responses.ts';
import type { OptionFields } from '../../../mpc/policy/request-options.ts';
import type { Context } from '../../terminal/context.ts';
import {
  forEachChunk,
  hexBytes,
  type MessageOptions,
  readInput,
  readMessage,
} from '../../terminal/input.ts';
import { refuseOptions } from '../../terminal/option-rules.ts';
import { visible } from '../../terminal/text.ts';
import { refuseSshOptions, type SshOptions, VERIFY_FILE_BYTES } from './sign-options.ts';

export interface CheckOptions extends MessageOptions, OptionFields, SshOptions {
  readonly signature?: string;
  readonly signatureFile?: string;
  /** The content of `signatureFile`. It is read only once, because it may be a pipe. */
  readonly signatureBytes?: Uint8Array;
}

/** The longest DER encoding. Signature files of other tools are longer. */
const ECDSA_SIGNATURE_BYTES = 72;

const read = (path: string, what: string): Promise<Uint8Array> =>
  readInput(path, VERIFY_FILE_BYTES, () => {
    return new BzzzError('TOO_LARGE', `${path} is not a ${what}`, {
      why: 'the file is too large',
      hint: `specify the file that contains the ${what}`,
    });
  });

async function signatureOf(options: CheckOptions) {
  if (options.signatureFile !== undefined && options.signature === undefined) {
    return readSignatureFile(options.signatureBytes ?? new Uint8Array(), options.signatureFile);
  }
  if (options.signature === undefined || options.signatureFile !== undefined) {
    throw new BzzzError('BAD_USAGE', 'exactly one signature is required', {
      hint: 'use --signature-file FILE or --signature HEX',
    });
  }
  return readSignatureFile(hexBytes('--signature', options.signature), '--signature');
}

/**
 * Verifies against the public keys in `keyFile`, and returns the exit code. There is no key name, so
 * the only positional argument allowed is `-`.
 * @param readBare reads a signature that has no container format.
 */
export async function verifyFile(
  context: Context,
  keyFile: string,
  [dash, extra]: readonly (string | undefined)[],
  options: CheckOptions,
  readBare: () => Promise<Uint8Array>,
): Promise<number> {
  if (extra !== undefined || (dash !== undefined && dash !== '-')) {
    throw new BzzzError(
      'BAD_USAGE',
      `specify either the key name ${dash} or --key ${keyFile}, not both`,
      {
        hint: 'use a name for a key in this cluster, or --key for a public key file',
      },
    );
  }
  if (options.path !== undefined) {
    throw new BzzzError('BAD_USAGE', '--path cannot be used with --key', {
      hint: 'export the derived key with `bzzz key export NAME --path PATH`, and use that file',
    });
  }
  const file = await read(keyFile, 'public key');
  const keyLabel = `the key in ${visible(keyFile)}`;
  const verifyOther = (key: KeyFile, signature: SignatureFile): Promise<number> =>
    verifyWith(context, { key, keyLabel, signature }, dash, options);
  const { keys, hasOthers } = readEcdsaKeys(file);
  if (keys.length === 0) return verifyOther(readKeyFile(file, keyFile), await signatureOf(options));
  const signature = await readBare();
  if (hasOthers && signature.length > ECDSA_SIGNATURE_BYTES) {
    const path = options.signatureFile ?? '--signature';
    return verifyOther(readKeyFile(file, keyFile), readSignatureFile(signature, path));
  }
  refuseSshOptions(options);
  // Import lazily, because no other kind of key needs the curve libraries.
  const { verifyAnyEncoding } = await import('../../../mpc/policy/ecdsa-request.ts');
  const message = await readMessage(options, dash, context.io.stdin, LIMITS.largeMessageBytes);
  const hash = options.hash ?? 'sha256';
  let valid = keys.some((key) => verifyAnyEncoding({ ...key, hash }, message, signature));
  if (!valid && hasOthers && signature.length === 64 && options.hash === undefined) {
    // A raw Ed25519 signature has the same length.
    const expected = { namespace: NAMESPACE, now: Date.now() };
    const check = checkFile(readKeyFile(file, keyFile), { form: 'raw', signature }, expected);
    check.update(message);
    valid = check.finish().valid;
  }
  context.result({ valid, form: 'raw' }, () =>
    valid
      ? `valid: ${keyLabel} signed this message\n`
      : `NOT valid: expected a raw or DER signature of this message with the hash ${hash}\n`,
  );
  return valid ? 0 : 1;
}

/** Verifies a signature file against a key of this cluster, and returns the exit code. */
export async function verifyNamed(
  context: Context,
  { name, suite, publicKey }: KeyView,
  signatureFile: Uint8Array,
  dash: string | undefined,
  options: CheckOptions,
): Promise<number> {
  const signature = readSignatureFile(signatureFile, options.signatureFile ?? '');
  if (signature.form === 'ssh' ? !isSshSuite(suite) : suite !== 'ed25519') {
    const types = signature.form === 'ssh' ? 'Ed25519 or ECDSA P-256' : 'Ed25519';
    throw new BzzzError('NOT_SUPPORTED', `key ${name} cannot verify ${signature.form} signatures`, {
      why: `the ${signature.form} format requires an ${types} key, but this is a ${suite} key`,
      hint: 'specify the key that created the signature',
    });
  }
  const point = Buffer.from(publicKey, 'hex');
  const key =
    suite === 'ed25519'
      ? { plain: [minisignKey(point)], openPgp: [exportedKey(point)] }
      : { plain: [{ publicKey: point }], openPgp: [] };
  return verifyWith(context, { key, keyLabel: `key ${name}`, signature }, dash, options);
}

interface Verification {
  readonly key: KeyFile;
  /** How the output refers to the key. */
  readonly keyLabel: string;
  readonly signature: SignatureFile;
}

async function verifyWith(
  context: Context,
  { key, keyLabel, signature }: Verification,
  dash: string | undefined,
  options: CheckOptions,
): Promise<number> {
  if (options.hash !== undefined || options.path !== undefined) {
    throw new BzzzError('BAD_USAGE', '--hash and --path apply only to raw and DER signatures', {
      hint: 'remove these options',
    });
  }
  const { namespace = NAMESPACE, principal } = options;
  const signers = key.signers ?? 0;
  if (signature.form !== 'ssh') refuseSshOptions(options);
  else if (signers === 0) refuseOptions({ principal }, 'without an allowed_signers file');
  else if (signers > 1 && principal === undefined) {
    throw new BzzzError('BAD_USAGE', `the allowed_signers file lists ${signers} signers`, {
      hint: 'name the expected signer with --principal NAME',
    });
  }
  const expected = { namespace, principal, now: Date.now() };
  const text = 'text' in signature ? signature.text : undefined;
  const isAlone = [options.file, options.message, options.hex, dash].every(
    (source) => source === undefined,
  );
  let verification: VerifyResult | undefined;
  // The signature file may embed the signed text. If a separate message is given too, OpenPGP
  // verifies both. For signify, only the separate message is verified, as in signify itself.
  if (text !== undefined && (isAlone || signature.form === 'openpgp')) {
    const check = checkFile(key, signature, expected);
    check.update(text);
    verification = check.finish();
  }
  if (verification === undefined || (verification.valid && !isAlone)) {
    const check = checkFile(key, signature, expected);
    await forEachChunk(options, dash, context.io.stdin, (chunk) => check.update(chunk));
    verification = check.finish();
  }
  context.result({ ...verification, form: signature.form }, () => {
    if (!verification.valid) return `NOT valid: ${visible(verification.why)}\n`;
    const note =
      verification.told === undefined
        ? ''
        : ` (${visible(verification.told.replaceAll('\t', ' '))})`;
    const warning = verification.warning === undefined ? '' : `warning: ${verification.warning}\n`;
    return `valid: ${keyLabel} signed this message${note}\n${warning}`;
  });
  return verification.valid ? 0 : 1;
}
