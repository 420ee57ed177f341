/**
 * Checks that the response to a signing request is a signature of the requested message, under the
 * public key in the response. Every client uses it, with the cryptography of its platform. A login
 * also compares that key with the pinned one (checks/signature.ts). Pure.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { SET_ENCODING } from '../base/hints.ts';
import { isEcdsaSuite } from '../threshold/suite-names.ts';
import { badArgument, bytesOf } from './arguments.ts';
import { fromHex } from './hex.ts';
import type { Hash, Signature, SignOptions } from './types.ts';

export interface SignRequest extends Pick<SignOptions, 'hash' | 'path' | 'fresh' | 'publicKey'> {
  readonly message: Uint8Array;
}

export interface Verifier {
  digest(hash: Hash, message: Uint8Array): Uint8Array;
  /** @param claim has passed the checks of its format. */
  verify(claim: Claim): boolean;
}

export interface Claim extends Pick<Signature, 'suite'> {
  /** Present exactly for ECDSA. */
  readonly hash: Hash | undefined;
  readonly publicKey: Uint8Array;
  readonly message: Uint8Array;
  readonly signature: Uint8Array;
}

type Fields = Readonly<Record<string, unknown>>;

/**
 * Reads the query and the JSON body of `POST /v1/sign` as a host does.
 * @param raw the message, if the request has no JSON body.
 * @throws BAD_REQUEST if the message is not text in its encoding.
 */
export function signRequestOf(
  query: Fields = {},
  body: Fields = {},
  raw?: Uint8Array,
): SignRequest & { readonly key: string } {
  const { key = query.key, hash = query.hash, path = query.path } = body;
  return {
    key: String(key),
    ...({ hash, path } as Pick<SignRequest, 'hash' | 'path'>),
    message: raw ?? decodeMessage(body),
    fresh: body.fresh === true || ['', '1', 'true'].includes(String(query.fresh)),
  };
}

const isHex = (text: unknown): boolean =>
  typeof text === 'string' && text.length % 2 === 0 && /^[\da-f]*$/i.test(text);

function decodeMessage({ message = '', encoding = 'hex' }: Fields): Uint8Array {
  const text = String(message);
  if (encoding === 'utf8') return new TextEncoder().encode(text);
  if (encoding === 'hex' && isHex(text)) return fromHex(text);
  try {
    if (encoding === 'base64')
      return Uint8Array.fromBase64(text.replaceAll('-', '+').replaceAll('_', '/'));
  } catch {
    // The error below names the field.
  }
  throw new BzzzError('BAD_REQUEST', `message is not valid ${String(encoding).slice(0, 20)}`, {
    hint: SET_ENCODING,
  });
}

/** Reads a Blob too, because the check needs the bytes. */
export const messageOf = async (content: Uint8Array | string | Blob): Promise<Uint8Array> =>
  bytesOf('message', content instanceof Blob ? await content.arrayBuffer() : content);

/** Without a pinned key, a client cannot tell which root a derived key belongs to. */
export function requireCheckable({ publicKey, path = 'm' }: SignOptions): void {
  if (publicKey === undefined || path === 'm') return;
  throw badArgument(
    'sign(): "publicKey" can be combined with "path" only by a login',
    "omit it, and compare the result's publicKey with that of derivePublicKey",
  );
}

/** `request.publicKey` is that of the root, so the caller compares it if there is a path. */
export function answersRequest(request: SignRequest, signed: Signature, using: Verifier): boolean {
  const { message } = request;
  const { suite, publicKey, signature } = signed;
  const path = request.path === 'm' ? undefined : request.path;
  const hash = isEcdsaSuite(suite) ? (request.hash ?? 'sha256') : undefined;
  if ((request.hash ?? hash) !== hash || (hash === 'none' && message.length !== 32)) return false;
  const expected = {
    hash,
    path: hash ? (path ?? 'm') : path,
    publicKey: (path === undefined && request.publicKey?.toLowerCase()) || publicKey,
    messageHash: using.digest('sha256', message).toHex(),
    digest: hash && using.digest(hash, message).toHex(),
  };
  return (
    Object.entries(expected).every(([name, value]) => signed[name as keyof Signature] === value) &&
    [publicKey, signature].every(isHex) &&
    using.verify({
      suite,
      hash,
      message,
      publicKey: fromHex(publicKey),
      signature: fromHex(signature),
    })
  );
}

export const falseSignature = (key: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', `a host returned a false signature for key ${key}`, {
    why: 'the response does not match the message, the options or the public key',
    hint: 'name a host that you trust with --endpoint NAME or the `endpoints` option',
  });
