/**
 * Validates the options of `sign` that apply only to some signature formats.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import type { FileFormat } from '../../../formats/files/types.ts';
import type { KeyView } from '../../../mpc/api/responses.ts';
import type { OptionFields } from '../../../mpc/policy/request-options.ts';
import { isEcdsaSuite } from '../../../threshold/suite-names.ts';
import { refuseOptions } from '../../terminal/option-rules.ts';

/**
 * `der` is the raw signature of an ECDSA key in the encoding that OpenSSL reads. `jws` is a token,
 * which contains the signed claims.
 */
export type SignFormat = FileFormat | 'der' | 'jws';

export interface FileOptions extends OptionFields {
  /** The path of the content whose hash is in the message. */
  readonly shown?: string;
  /** Signs a message that looks like a misencoded Ethereum message. */
  readonly verbatim?: boolean;
  readonly namespace?: string;
  readonly comment?: string;
  readonly clearsign?: boolean;
  readonly ttl?: string;
  readonly alg?: string;
}

/** The facts about a key that the signature formats need. */
export type FormatKey = Pick<KeyView, 'name' | 'suite' | 'publicKey' | 'allow'>;

/**
 * Creates a raw threshold signature.
 * @param preimage the input of the hash in `message`.
 */
export type SignMessage = (message: Uint8Array, preimage?: Uint8Array) => Promise<Uint8Array>;

/** Signs an input that has already been read, and returns the contents of the signature file. */
export type PreparedSignature = (key: FormatKey, sign: SignMessage) => Promise<Buffer>;

/** The formats that accept each option. */
const FORMATS_BY_OPTION: Readonly<Record<keyof FileOptions, readonly SignFormat[]>> = {
  hash: ['raw', 'der'],
  path: ['raw', 'der'],
  shown: ['raw', 'der'],
  verbatim: ['raw', 'der'],
  namespace: ['ssh'],
  comment: ['minisign', 'signify', 'openpgp'],
  clearsign: ['openpgp'],
  ttl: ['jws'],
  alg: ['jws'],
};
/** minisign and signify limit lines to 1,024 bytes. */
const COMMENT_BYTES = 900;

/** @throws BAD_USAGE if the format does not accept an option or cannot represent its value. */
export function checkOptions(format: SignFormat, options: FileOptions): void {
  for (const [option, formats] of Object.entries(FORMATS_BY_OPTION)) {
    if (options[option as keyof FileOptions] === undefined || formats.includes(format)) continue;
    throw new BzzzError('BAD_USAGE', `--${option} cannot be used with --format ${format}`, {
      hint: `remove --${option}, or use --format ${formats.join(' or ')}`,
    });
  }
  if (options.namespace === '') throw new BzzzError('BAD_USAGE', '--namespace must not be empty');
  const { comment = '' } = options;
  if (/\p{Cc}/u.test(comment.replaceAll('\t', '')) || Buffer.byteLength(comment) > COMMENT_BYTES) {
    throw new BzzzError('BAD_USAGE', 'invalid value for --comment', {
      why: `the comment must be a single line of at most ${COMMENT_BYTES} bytes`,
      hint: 'shorten the comment and remove any line breaks',
    });
  }
}

/** The options of `verify` that apply only to SSH signatures. */
export interface SshOptions {
  readonly namespace?: string;
  readonly principal?: string;
}

export const refuseSshOptions = ({ namespace, principal }: SshOptions): void =>
  refuseOptions({ namespace, principal }, 'with a signature that is not in the ssh format');

/** @throws NOT_SUPPORTED unless the key is an ECDSA key. */
export function checkDerSuite(key: string, suite: string): void {
  if (isEcdsaSuite(suite)) return;
  throw new BzzzError('NOT_SUPPORTED', `key ${key} cannot create der signatures`, {
    why: `the der format requires an ECDSA key, and this key uses ${suite}`,
    hint: 'use --format raw',
  });
}

/**
 * The largest key ring or signature file that `verify` reads. A signature file may include the
 * signed text.
 */
export const VERIFY_FILE_BYTES = 4 * 1_048_576;
