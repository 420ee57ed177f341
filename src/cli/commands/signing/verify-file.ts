/**
 * Implements `verify` for the signature files of ssh-keygen, minisign, signify and OpenPGP. With
 * `--key FILE` it needs no daemon.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import type { KeyDocument } from '../../../mpc/api/documents.ts';
import { checkFile } from '../../../mpc/formats/files/check.ts';
import { minisignKey } from '../../../mpc/formats/files/minisign.ts';
import { exportedKey } from '../../../mpc/formats/files/openpgp-key.ts';
import { readKeyFile } from '../../../mpc/formats/files/read-key.ts';
import { readSignatureFile } from '../../../mpc/formats/files/read-signature.ts';
import { NAMESPACE } from '../../../mpc/formats/files/ssh.ts';
import type { KeyFile, SignatureFile, Verdict } from '../../../mpc/formats/files/types.ts';
import type { Context } from '../../terminal/context.ts';
import { eachPiece, hexBytes, type MessageOptions, readInput } from '../../terminal/input.ts';
import { visible } from '../../terminal/text.ts';
import { VERIFY_FILE_BYTES } from './sign-options.ts';

export interface CheckOptions extends MessageOptions {
  readonly signature?: string;
  readonly signatureFile?: string;
  readonly namespace?: string;
}

const read = (path: string, what: string): Promise<Uint8Array> =>
  readInput(path, VERIFY_FILE_BYTES, () => {
    return new BzzzError('TOO_LARGE', `${path} is no ${what}`, {
      why: 'it is too long for one',
      hint: `name the file with the ${what}`,
    });
  });

async function signatureOf(o: CheckOptions) {
  if (o.signatureFile !== undefined && o.signature === undefined) {
    return readSignatureFile(await read(o.signatureFile, 'signature'), o.signatureFile);
  }
  if (o.signature === undefined || o.signatureFile !== undefined) {
    throw new BzzzError('BAD_USAGE', 'give one signature', {
      hint: 'use --signature-file FILE or --signature HEX',
    });
  }
  return readSignatureFile(hexBytes('--signature', o.signature), '--signature');
}

/**
 * Verifies against the public key in `keyFile`, and returns the exit code. There is no key name, so
 * the only positional argument allowed is `-`.
 */
export async function verifyFile(
  context: Context,
  keyFile: string,
  [dash, extra]: readonly (string | undefined)[],
  o: CheckOptions,
): Promise<number> {
  if (extra !== undefined || (dash !== undefined && dash !== '-')) {
    throw new BzzzError('BAD_USAGE', `give the key ${dash} or --key ${keyFile}, not both`, {
      hint: 'a name is for a key of this cluster, --key for the file of a public key',
    });
  }
  const key = readKeyFile(await read(keyFile, 'public key'), keyFile);
  const named = `the key in ${visible(keyFile)}`;
  return verifyWith(context, { key, named, signature: await signatureOf(o) }, dash, o);
}

/** Verifies a signature file against a key of this cluster, and returns the exit code. */
export async function verifyNamed(
  context: Context,
  { name, suite, publicKey }: KeyDocument,
  signatureFile: Uint8Array,
  dash: string | undefined,
  o: CheckOptions,
): Promise<number> {
  const signature = readSignatureFile(signatureFile, o.signatureFile ?? '');
  if (suite !== 'ed25519') {
    throw new BzzzError('NOT_SUPPORTED', `key ${name} makes no signatures of ${signature.form}`, {
      why: `it is a ${suite} key, and ${signature.form} knows Ed25519`,
      hint: 'name the key that made the signature',
    });
  }
  const point = Buffer.from(publicKey, 'hex');
  const key = { plain: [minisignKey(point)], openPgp: [exportedKey(point)] };
  return verifyWith(context, { key, named: `key ${name}`, signature }, dash, o);
}

interface Claim {
  readonly key: KeyFile;
  /** How the output refers to the key. */
  readonly named: string;
  readonly signature: SignatureFile;
}

async function verifyWith(
  context: Context,
  { key, named, signature }: Claim,
  dash: string | undefined,
  o: CheckOptions,
): Promise<number> {
  const expected = { namespace: o.namespace ?? NAMESPACE, now: Date.now() };
  const text = 'text' in signature ? signature.text : undefined;
  const isAlone = [o.file, o.message, o.hex, dash].every((source) => source === undefined);
  let verdict: Verdict | undefined;
  // A cleartext-signed file must be intact even if the text is also given separately. signify
  // ignores what follows the signature when it is given a file.
  if (text !== undefined && (isAlone || signature.form === 'openpgp')) {
    const check = checkFile(key, signature, expected);
    check.update(text);
    verdict = check.finish();
  }
  if (verdict === undefined || (verdict.valid && !isAlone)) {
    const check = checkFile(key, signature, expected);
    await eachPiece(o, dash, context.io.stdin, (piece) => check.update(piece));
    verdict = check.finish();
  }
  context.result({ ...verdict, form: signature.form }, () => {
    if (!verdict.valid) return `NOT valid: ${visible(verdict.why)}\n`;
    const told =
      verdict.told === undefined ? '' : ` (${visible(verdict.told.replaceAll('\t', ' '))})`;
    const warning = verdict.warning === undefined ? '' : `warning: ${verdict.warning}\n`;
    return `valid: ${named} signed this${told}\n${warning}`;
  });
  return verdict.valid ? 0 : 1;
}
