/**
 * Implements `sign --format`, which writes signature files for ssh-keygen, minisign, signify and
 * OpenPGP. Files are hashed locally, and the daemon receives the bytes to sign. If the file is
 * small enough, the daemon also receives the file itself (the preimage), so that the signing hosts
 * and their operators can inspect it.
 * @module
 */

import { createHash, type Hash } from 'node:crypto';
import { basename } from 'node:path';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { limitText } from '../../../base/size-text.ts';
import { encodeSshSig } from '../../../base/ssh-signature.ts';
import { CanonicalText, inlineSigned } from '../../../formats/files/canonical-text.ts';
import { fileKind } from '../../../formats/files/file-kind.ts';
import {
  encodeMinisignComment,
  minisignText,
  signifyText,
} from '../../../formats/files/minisign.ts';
import { documentSignature, openPgpText, trailerOf } from '../../../formats/files/openpgp-write.ts';
import { NAMESPACE, sshSignatureText } from '../../../formats/files/ssh.ts';
import type { FileFormat } from '../../../formats/files/types.ts';
import { isSshSuite } from '../../../formats/types.ts';
import type { SignResponse } from '../../../mpc/api/responses.ts';
import { SHORT_TEXT_BYTES } from '../../../mpc/review/detail.ts';
import type { Context } from '../../terminal/context.ts';
import { forEachChunk, type MessageOptions } from '../../terminal/input.ts';
import {
  type ExistingFile,
  requireSafeOverwrite,
  writeOutput,
} from '../../terminal/output-file.ts';
import { visible } from '../../terminal/text.ts';
import { requestSignature, type SignRequest, signTimeouts } from './request-signature.ts';
import {
  checkOptions,
  type FileOptions,
  type FormatKey,
  type PreparedSignature,
  type SignMessage,
} from './sign-options.ts';

type Format = Exclude<FileFormat, 'raw'>;

interface SignFileOptions extends MessageOptions, FileOptions {
  readonly format: Format;
  readonly out?: string;
}

/** The input file after reading. */
interface Content {
  /** A running hash of the input, with the format's hash function. */
  readonly hash: Hash;
  /** The complete input, or undefined if it is too large to send. */
  readonly bytes: Uint8Array | undefined;
}

/** The inputs for writing a signature file. */
interface SignFileJob extends Content {
  readonly options: SignFileOptions;
  readonly key: FormatKey;
  readonly publicKey: Uint8Array;
  readonly sign: SignMessage;
}

/** Describes how to produce one format. */
interface FormatWriter {
  /** The text with which its signature files start. */
  readonly prefix: string;
  /** The suffix that the format's own tool appends to the file name. */
  readonly suffix: string;
  readonly hash: string;
  /** The largest input that is sent in full. @default LIMITS.signMessageBytes */
  readonly maxBytes?: number;
  /**
   * Returns the error for an input above `maxBytes`. Without an error, only the input's hash is
   * sent.
   */
  readonly tooLarge?: (options: SignFileOptions) => BzzzError | undefined;
  readonly write: (job: SignFileJob) => Promise<string | Uint8Array>;
}

const LIST = 'sign the output of `sha256sum FILE` instead';

const WRITERS: Readonly<Record<Format, FormatWriter>> = {
  ssh: {
    prefix: '-----BEGIN SSH SIGNATURE',
    suffix: '.sig',
    hash: 'sha512',
    async write({ options: { namespace = NAMESPACE }, publicKey, hash, bytes, sign }) {
      const message = encodeSshSig({ namespace, hash: 'sha512', digest: hash.digest() });
      return sshSignatureText(publicKey, namespace, await sign(message, bytes));
    },
  },
  minisign: {
    prefix: 'untrusted comment: ',
    suffix: '.minisig',
    hash: 'blake2b512',
    async write({ options, key, publicKey, hash, bytes, sign }) {
      const digest = hash.digest();
      const signature = await sign(digest, bytes);
      const comment = options.comment ?? defaultComment(options.file);
      // minisign needs a second signature, over the first signature and the comment. The signing
      // hosts get the file's digest too, to check which file the first signature covers. For a
      // short file they get the file itself, which operators then see next to the comment.
      const preimage = bytes !== undefined && bytes.length <= SHORT_TEXT_BYTES ? bytes : digest;
      const commentSignature = await sign(encodeMinisignComment(signature, comment), preimage);
      return minisignText(key.name, publicKey, signature, comment, commentSignature);
    },
  },
  signify: {
    prefix: 'untrusted comment: ',
    suffix: '.sig',
    hash: 'sha256',
    maxBytes: LIMITS.largeMessageBytes,
    tooLarge: () =>
      tooLarge(
        'signify signs the whole file, not a hash of it',
        `use --format minisign, or ${LIST}`,
        LIMITS.largeMessageBytes,
      ),
    async write({ options, key, publicKey, bytes = new Uint8Array(), sign }) {
      const comment = options.comment ?? `verify with ${key.name}.pub`;
      return signifyText(publicKey, await sign(bytes), comment);
    },
  },
  openpgp: {
    prefix: '-----BEGIN PGP SIGN',
    suffix: '.asc',
    hash: 'sha512',
    tooLarge: ({ clearsign }) =>
      clearsign === true
        ? tooLarge('--clearsign embeds the whole text in the signature file', 'remove --clearsign')
        : undefined,
    write: writeOpenPgp,
  },
};

const tooLarge = (
  why: string,
  hint: string,
  maxBytes: number = LIMITS.signMessageBytes,
): BzzzError =>
  new BzzzError('TOO_LARGE', `the file is larger than ${limitText(maxBytes)}`, { why, hint });

async function writeOpenPgp(job: SignFileJob): Promise<string | Uint8Array> {
  const { options, key, publicKey, hash, bytes, sign } = job;
  const isText = options.clearsign === true;
  const created = Math.floor(Date.now() / 1_000);
  const parts = documentSignature(publicKey, { isText, created });
  const trailer = trailerOf(parts);
  const content = isText && bytes !== undefined ? canonical(bytes) : bytes;
  const hashed = isText ? createHash('sha512').update(content ?? '') : hash;
  const digest = hashed.update(trailer).digest();
  const maxContentBytes = LIMITS.signMessageBytes - trailer.length;
  const preimage =
    content === undefined || content.length > maxContentBytes
      ? undefined
      : Buffer.concat([content, trailer]);
  if (preimage === undefined && key.allow?.includes('openpgp')) {
    throw tooLarge(
      `the holders of key ${key.name} must inspect the full content before they sign`,
      LIST,
    );
  }
  const signature = await sign(digest, preimage);
  const text = openPgpText(publicKey, parts, digest, signature, options.comment);
  return isText ? inlineSigned(bytes ?? new Uint8Array(), text) : text;
}

function canonical(text: Uint8Array): Uint8Array {
  const lines = new CanonicalText(true);
  return Buffer.concat([lines.push(text), lines.end()]);
}

/** Returns the same trusted comment that minisign writes by default. */
function defaultComment(file: string | undefined): string {
  const name = file === undefined ? '' : `\tfile:${basename(file).replace(/\p{C}/gu, '?')}`;
  return `timestamp:${Math.floor(Date.now() / 1_000)}${name}\thashed`;
}

/** Returns the name that the format's own tool gives to the signature of a file. */
export const defaultOutOf = (format: Format, file: string | undefined): string | undefined =>
  file === undefined || file === '-' ? undefined : file + WRITERS[format].suffix;

/** Reads and hashes the input of a signature file. */
export async function prepareSignatureFile(
  context: Context,
  dash: string | undefined,
  options: SignFileOptions,
): Promise<PreparedSignature> {
  const writer = WRITERS[options.format];
  const content = await contentOf(context, dash, options, writer);
  return async (key, sign) => {
    requireSuite(key, options.format);
    const publicKey = Buffer.from(key.publicKey, 'hex');
    return Buffer.from(await writer.write({ ...content, options, key, publicKey, sign }));
  };
}

/** Signs the input and writes the signature next to the input file. Without a file, prints it. */
export async function signFile(
  context: Context,
  signer: SignRequest,
  dash: string | undefined,
  options: SignFileOptions,
): Promise<void> {
  checkOptions(options.format, options);
  signTimeouts(context);
  const writer = WRITERS[options.format];
  const defaultOut = defaultOutOf(options.format, options.file);
  const out = options.out === '-' ? undefined : (options.out ?? defaultOut);
  if (out !== undefined) await requireSafeOverwrite(context, out, isSignatureOf(writer));
  const create = await prepareSignatureFile(context, dash, options);
  const client = await context.client({ waitForStart: true });
  // A false public key only gives a signature that nobody accepts.
  const key = await client.viewOfKey(signer.key);
  const responses: SignResponse[] = [];
  const sign = async (message: Uint8Array, preimage?: Uint8Array): Promise<Uint8Array> => {
    const response = await requestSignature(
      context,
      client,
      { ...signer, publicKey: key.publicKey },
      message,
      preimage,
    );
    responses.push(response);
    return Buffer.from(response.signature, 'hex');
  };
  const file = await create(key, sign);
  const [response] = responses;
  if (out === undefined) {
    if (!context.json) return context.data(file);
    return context.result({ ...response, format: options.format, text: file.toString() }, () => '');
  }
  await writeOutput(context, out, file);
  context.result(
    { ...response, format: options.format, file: out },
    ({ file }) => `written to ${visible(file)}\n`,
    ({ file }) => [file],
  );
}

/** Hashes the input in bounded memory, whatever its size. */
async function contentOf(
  { io }: Context,
  dash: string | undefined,
  options: SignFileOptions,
  writer: FormatWriter,
): Promise<Content> {
  const hash = createHash(writer.hash);
  const { maxBytes = LIMITS.signMessageBytes } = writer;
  let chunks: Uint8Array[] = [];
  let size = 0;
  await forEachChunk(options, dash, io.stdin, (chunk) => {
    hash.update(chunk);
    size += chunk.length;
    if (size <= maxBytes) chunks.push(Buffer.from(chunk));
    else {
      chunks = [];
      const refusal = writer.tooLarge?.(options);
      if (refusal !== undefined) throw refusal;
    }
  });
  return { hash, bytes: size > maxBytes ? undefined : Buffer.concat(chunks) };
}

function requireSuite({ name, suite }: FormatKey, format: Format): void {
  if (format === 'ssh' ? isSshSuite(suite) : suite === 'ed25519') return;
  const types = format === 'ssh' ? 'Ed25519 or ECDSA P-256' : 'Ed25519';
  throw new BzzzError('NOT_SUPPORTED', `key ${name} cannot create ${format} signatures`, {
    why: `the ${format} format requires an ${types} key, but this is a ${suite} key`,
    hint: 'use --format raw, or use an ed25519 key',
  });
}

/** Recognises an existing signature file of this format, which may be overwritten. */
const isSignatureOf =
  ({ prefix }: FormatWriter) =>
  ({ head, size }: ExistingFile): boolean => {
    const text = Buffer.from(head).toString();
    return text.startsWith(prefix) && !fileKind(text, size).endsWith(' key');
  };
