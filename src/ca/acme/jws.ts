/**
 * Verifies the flattened JSON Web Signature (JWS) of an ACME request (RFC 8555, section 6.2).
 * Accounts are stateless: an account's URL contains its public key.
 * @module
 */
import { createPublicKey, type KeyObject, verify } from 'node:crypto';
import { z } from 'zod';
import { BoundedMap } from '../../base/bounded-map.ts';
import { sha256, utf8Bytes } from '../../base/bytes.ts';
import { check } from '../../base/codec.ts';
import { toBzzzError } from '../../base/errors.ts';
import { parseJsonBytes } from '../../base/json-text.ts';
import { x509KeyProblem } from '../../formats/subject-key.ts';
import { Problem } from './problem.ts';

export const toBase64Url = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64url');

/** Accepts only the canonical encoding. */
export function fromBase64Url(text: string, what: string): Uint8Array {
  const bytes = new Uint8Array(Buffer.from(text, 'base64url'));
  if (toBase64Url(bytes) === text) return bytes;
  throw new Problem('malformed', `${what} is not base64url without padding`);
}

export function readJson<T>(bytes: Uint8Array, schema: z.ZodType<T>, what: string): T {
  try {
    return check(what, schema, parseJsonBytes(bytes, what));
  } catch (error) {
    throw new Problem('malformed', toBzzzError(error).message);
  }
}

const ALGORITHMS = new Map([
  ['RS256', { keyType: 'RSA', hash: 'sha256' }],
  ['ES256', { keyType: 'P-256', hash: 'sha256' }],
  ['ES384', { keyType: 'P-384', hash: 'sha384' }],
  ['EdDSA', { keyType: 'Ed25519', hash: null }],
]);

const text = z.string();
const forbidden = z.never('not allowed in ACME').optional();
/** A number in base64url. The size of an RSA key determines the cost of verification. */
const upToBits = (bits: number) => text.max(Math.ceil(bits / 6));

const jwkSchema = z.discriminatedUnion('kty', [
  z.object({ kty: z.literal('RSA'), n: upToBits(8_192), e: upToBits(32) }),
  z.object({ kty: z.literal('EC'), crv: z.enum(['P-256', 'P-384']), x: text, y: text }),
  z.object({ kty: z.literal('OKP'), crv: z.literal('Ed25519'), x: text }),
]);

const jwsSchema = z.object({
  protected: text,
  payload: text,
  signature: text,
  header: forbidden,
  signatures: forbidden,
});

const headerSchema = z.object({
  alg: text,
  url: text,
  nonce: text.default(''),
  kid: text.optional(),
  jwk: z.unknown().optional(),
  crit: forbidden,
  b64: forbidden,
});

interface Account {
  readonly key: KeyObject;
  /** The SubjectPublicKeyInfo. */
  readonly publicKey: Uint8Array;
  readonly keyType: string | undefined;
  readonly url: string;
  /** RFC 7638. */
  readonly thumbprint: string;
}

function importKey(jwk: unknown): KeyObject {
  try {
    return createPublicKey({ key: jwkSchema.parse(jwk), format: 'jwk' });
  } catch {
    throw new Problem(
      'badPublicKey',
      'the account key must be a valid P-256, P-384 or Ed25519 key, or an RSA key of 2048 to ' +
        '8192 bits with an exponent of at most 32 bits',
    );
  }
}

function accountOfKey(jwk: unknown, base: string): Account {
  const key = importKey(jwk);
  const publicKey = key.export({ format: 'der', type: 'spki' });
  const weakness = x509KeyProblem(publicKey);
  if (weakness !== undefined) throw new Problem('badPublicKey', `the account key ${weakness}`);
  const { crv, e, kty, n, x, y } = key.export({ format: 'jwk' });
  const canonical = utf8Bytes(JSON.stringify({ crv, e, kty, n, x, y }));
  const url = `${base}/account/${toBase64Url(canonical)}`;
  return { key, publicKey, keyType: crv ?? kty, url, thumbprint: toBase64Url(sha256(canonical)) };
}

/** Keyed by URL. Importing and checking a key takes twice as long as verifying a signature. */
const recentAccounts = new BoundedMap<string, Account>(256);

function accountOfUrl(url: string, base: string): Account {
  try {
    const id = url.slice(url.lastIndexOf('/') + 1);
    const account =
      recentAccounts.get(`${base}/account/${id}`) ??
      accountOfKey(readJson(fromBase64Url(id, 'kid'), jwkSchema, 'kid'), base);
    recentAccounts.set(account.url, account);
    if (account.url === url) return account;
  } catch (error) {
    // Clients register again only after accountDoesNotExist.
    if (!(error instanceof Problem)) throw error;
  }
  throw new Problem('accountDoesNotExist', 'the account is not from this CA; register again');
}

export interface SignedRequest {
  readonly jws: Uint8Array;
  readonly account: Account;
  /** The signed URL, relative to the CA's base URL. */
  readonly path: string;
  readonly nonce: string;
  /** Empty in a POST-as-GET request. */
  readonly payload: Uint8Array;
}

/** Checks everything but the nonce. @param base the CA's base URL. @throws Problem. */
export function verifyRequest(jws: Uint8Array, base: string): SignedRequest {
  const parts = readJson(jws, jwsSchema, 'the JWS');
  const header = fromBase64Url(parts.protected, 'the protected header');
  const payload = fromBase64Url(parts.payload, 'the payload');
  const signature = fromBase64Url(parts.signature, 'the signature');
  const { alg, url, nonce, kid, jwk } = readJson(header, headerSchema, 'the protected header');
  const algorithm = ALGORITHMS.get(alg);
  if (algorithm === undefined) {
    const algorithms = [...ALGORITHMS.keys()];
    const detail = `the signature algorithm must be one of ${algorithms.join(', ')}`;
    throw new Problem('badSignatureAlgorithm', detail, { algorithms });
  }
  if (!url.startsWith(`${base}/`))
    throw new Problem('unauthorized', `the signed URL must start with ${base}/`);
  const path = url.slice(base.length + 1);
  const [required, other] = path === 'new-account' ? [jwk, kid] : [kid, jwk];
  if (required === undefined || other !== undefined)
    throw new Problem('malformed', 'use only "jwk" for a new account, and otherwise only "kid"');
  const account = kid === undefined ? accountOfKey(jwk, base) : accountOfUrl(kid, base);
  if (account.keyType !== algorithm.keyType)
    throw new Problem('malformed', `${alg} needs a key of type ${algorithm.keyType}`);
  const signed = utf8Bytes(`${parts.protected}.${parts.payload}`);
  if (!verify(algorithm.hash, signed, { key: account.key, dsaEncoding: 'ieee-p1363' }, signature))
    throw new Problem('malformed', 'the signature of the JWS is invalid');
  return { jws, account, path, nonce, payload };
}
