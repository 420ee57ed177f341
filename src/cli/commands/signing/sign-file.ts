/**
 * Implements `sign --format`, which writes signature files for ssh-keygen, minisign, signify and
 * OpenPGP. Files are hashed locally. The daemon receives the bytes to sign and, if the file is
 * small enough, the file itself as the preimage that holders inspect.
 * @module
 */
import { createHash, type Hash } from 'node:crypto';
import { basename } from 'node:path';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { KeyDocument, SignDocument } from '../../../mpc/api/documents.ts';
import { CanonicalText, inlineSigned } from '../../../mpc/formats/files/canonical-text.ts';
import { fileKind } from '../../../mpc/formats/files/file-kind.ts';
import {
  encodeMinisignComment,
  minisignText,
  signifyText,
} from '../../../mpc/formats/files/minisign.ts';
import {
  documentSignature,
  openPgpText,
  trailerOf,
} from '../../../mpc/formats/files/openpgp-write.ts';
import { NAMESPACE, sshSignatureText } from '../../../mpc/formats/files/ssh.ts';
import type { FileFormat } from '../../../mpc/formats/files/types.ts';
import { encodeSshSig } from '../../../mpc/formats/ssh-sig.ts';
import { SHORT_TEXT_BYTES } from '../../../mpc/review/detail.ts';
import type { Context } from '../../terminal/context.ts';
import { eachPiece, type MessageOptions } from '../../terminal/input.ts';
import { type Found, mustBeOfKind, writeInOneStep } from '../../terminal/replacing.ts';
import { visible } from '../../terminal/text.ts';
import { askToSign, type Signer, signTimes } from './ask-to-sign.ts';
import { checkOptions, type FileOptions } from './sign-options.ts';

type Format = Exclude<FileFormat, 'raw'>;

interface Wish extends MessageOptions, FileOptions {
  readonly format: Format;
  readonly out?: string;
}

/** The input file after reading. */
interface Content {
  /** A running hash of the input, with the format's hash function. */
  readonly hash: Hash;
  /** The complete input, or undefined if it is too large to send. */
  readonly whole: Uint8Array | undefined;
}

/** The inputs for writing a signature file. */
interface Work extends Content {
  readonly o: Wish;
  readonly key: KeyDocument;
  readonly publicKey: Uint8Array;
  /**
   * Requests a threshold signature.
   * @param shown the preimage of the hash in `message`.
   */
  readonly sign: (message: Uint8Array, shown?: Uint8Array) => Promise<Uint8Array>;
}

/** Describes how to produce one format. */
interface Kind {
  /** The text with which its signature files start. */
  readonly begin: string;
  /** The suffix that the format's own tool appends to the file name. */
  readonly suffix: string;
  readonly hash: string;
  /** The largest input that is sent in full. @default LIMITS.signMessageBytes */
  readonly mostBytes?: number;
  /** Returns the error for a larger input. If there is none, the input is signed by its hash. */
  readonly tooLarge?: (o: Wish) => BzzzError | undefined;
  readonly write: (work: Work) => Promise<string | Uint8Array>;
}

const LIST = 'sign the list that `sha256sum FILE` prints';

const KINDS: Readonly<Record<Format, Kind>> = {
  ssh: {
    begin: '-----BEGIN SSH SIGNATURE',
    suffix: '.sig',
    hash: 'sha512',
    async write({ o: { namespace = NAMESPACE }, publicKey, hash, whole, sign }) {
      const message = encodeSshSig({ namespace, hash: 'sha512', digest: hash.digest() });
      return sshSignatureText(publicKey, namespace, await sign(message, whole));
    },
  },
  minisign: {
    begin: 'untrusted comment: ',
    suffix: '.minisig',
    hash: 'blake2b512',
    async write({ o, key, publicKey, hash, whole, sign }) {
      const digest = hash.digest();
      const signature = await sign(digest, whole);
      const comment = o.comment ?? defaultComment(o.file);
      // The file or its digest lets holders link the comment to the first signature. A short file
      // is sent again, so that operators see it beside its comment.
      const shown = whole !== undefined && whole.length <= SHORT_TEXT_BYTES ? whole : digest;
      const ofComment = await sign(encodeMinisignComment(signature, comment), shown);
      return minisignText(key.name, publicKey, signature, comment, ofComment);
    },
  },
  signify: {
    begin: 'untrusted comment: ',
    suffix: '.sig',
    hash: 'sha256',
    mostBytes: LIMITS.largeMessageBytes,
    tooLarge: () =>
      tooLarge(
        'signify needs a signature of the whole file',
        `use --format minisign, or ${LIST}`,
        LIMITS.largeMessageBytes,
      ),
    async write({ o, key, publicKey, whole = new Uint8Array(), sign }) {
      const comment = o.comment ?? `verify with ${key.name}.pub`;
      return signifyText(publicKey, await sign(whole), comment);
    },
  },
  openpgp: {
    begin: '-----BEGIN PGP SIGN',
    suffix: '.asc',
    hash: 'sha512',
    tooLarge: ({ clearsign }) =>
      clearsign === true
        ? tooLarge('the text would stand in one file with its signature', 'leave out --clearsign')
        : undefined,
    write: writeOpenPgp,
  },
};

const tooLarge = (
  why: string,
  hint: string,
  mostBytes: number = LIMITS.signMessageBytes,
): BzzzError =>
  new BzzzError('TOO_LARGE', `the file is larger than ${mostBytes} bytes`, { why, hint });

async function writeOpenPgp(work: Work): Promise<string | Uint8Array> {
  const { o, key, publicKey, hash, whole, sign } = work;
  const isText = o.clearsign === true;
  const created = Math.floor(Date.now() / 1_000);
  const parts = documentSignature(publicKey, { isText, created });
  const trailer = trailerOf(parts);
  const content = isText && whole !== undefined ? canonical(whole) : whole;
  const hashed = isText ? createHash('sha512').update(content ?? '') : hash;
  const digest = hashed.update(trailer).digest();
  const room = LIMITS.signMessageBytes - trailer.length;
  const shown =
    content === undefined || content.length > room ? undefined : Buffer.concat([content, trailer]);
  if (shown === undefined && key.allow?.includes('openpgp')) {
    throw tooLarge(`the holders of key ${key.name} have to read what it signs`, LIST);
  }
  const signature = await sign(digest, shown);
  const text = openPgpText(publicKey, parts, digest, signature, o.comment);
  return isText ? inlineSigned(whole ?? new Uint8Array(), text) : text;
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

/** Signs the input and writes the signature next to the input file. Without a file, prints it. */
export async function signFile(
  context: Context,
  signer: Signer,
  dash: string | undefined,
  o: Wish,
): Promise<void> {
  checkOptions(o.format, o);
  signTimes(context);
  const kind = KINDS[o.format];
  const beside = o.file === undefined || o.file === '-' ? undefined : o.file + kind.suffix;
  const out = o.out === '-' ? undefined : (o.out ?? beside);
  if (out !== undefined) await mustBeOfKind(context, out, isOf(kind));
  const content = await contentOf(context, dash, o, kind);
  const client = await context.client({ patient: true });
  const key = await client.call<KeyDocument>('GET', `/v1/keys/${encodeURIComponent(signer.key)}`);
  mustBeEd25519(key, o.format);
  const answers: SignDocument[] = [];
  const sign = async (message: Uint8Array, shown?: Uint8Array): Promise<Uint8Array> => {
    const answer = await askToSign(context, client, signer, message, shown);
    answers.push(answer);
    return Buffer.from(answer.signature, 'hex');
  };
  const publicKey = Buffer.from(key.publicKey, 'hex');
  const file = Buffer.from(await kind.write({ ...content, o, key, publicKey, sign }));
  const [answer] = answers;
  if (out === undefined) {
    if (!context.json) return context.data(file);
    return context.result({ ...answer, format: o.format, text: file.toString() }, () => '');
  }
  await writeInOneStep(out, file, 'check the path, or name another file with --out');
  context.result(
    { ...answer, format: o.format, file: out },
    ({ file }) => `written to ${visible(file)}\n`,
    ({ file }) => [file],
  );
}

/** Hashes the input in bounded memory, whatever its size. */
async function contentOf(
  { io }: Context,
  dash: string | undefined,
  o: Wish,
  kind: Kind,
): Promise<Content> {
  const hash = createHash(kind.hash);
  const { mostBytes = LIMITS.signMessageBytes } = kind;
  let pieces: Uint8Array[] = [];
  let size = 0;
  await eachPiece(o, dash, io.stdin, (piece) => {
    hash.update(piece);
    size += piece.length;
    if (size <= mostBytes) pieces.push(piece);
    else {
      pieces = [];
      const refusal = kind.tooLarge?.(o);
      if (refusal !== undefined) throw refusal;
    }
  });
  return { hash, whole: size > mostBytes ? undefined : Buffer.concat(pieces) };
}

function mustBeEd25519({ name, suite }: KeyDocument, format: Format): void {
  if (suite === 'ed25519') return;
  throw new BzzzError('NOT_SUPPORTED', `key ${name} cannot sign for ${format}`, {
    why: `it is a ${suite} key, and ${format} knows Ed25519`,
    hint: 'use --format raw, or a key of the suite ed25519',
  });
}

/** Recognises an existing signature file of this format, which may be overwritten. */
const isOf =
  ({ begin }: Kind) =>
  ({ head, size }: Found): boolean => {
    const text = Buffer.from(head).toString();
    return text.startsWith(begin) && !fileKind(text, size).includes('key of');
  };
