/**
 * libp2p signed envelopes
 * (https://github.com/libp2p/specs/blob/master/RFC/0002-signed-envelopes.md). All data that one
 * host signs and another verifies is wrapped in an envelope. Its domain string states the purpose
 * of the payload, and an envelope is valid only for the domain that it was signed for.
 *
 * js-libp2p signs and verifies envelopes asynchronously, but the pure state machines need
 * synchronous calls, so this file implements the format itself. A test checks interoperability in
 * both directions.
 *
 * Signing and verifying envelopes dominates the time of a failover or a threshold signature. Two
 * caches reduce it. One holds imported keys, because importing a key for each use doubles or
 * triples the cost. The other holds the hashes of envelopes that have already been verified.
 *
 * All hosts must agree on which envelopes are valid, and OpenSSL defines that. libsodium is faster
 * and accepts a subset: it checks the same equation, and is stricter about points of small order
 * and non-canonical keys. It therefore runs first, and OpenSSL decides on whatever it rejects.
 * @module
 */
import { createPrivateKey, createPublicKey, type KeyObject, sign, verify } from 'node:crypto';
import { publicKeyFromRaw } from '@libp2p/crypto/keys';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import { BoundedMap } from './bounded-map.ts';
import type { PeerId } from './brands.ts';
import { taggedHashHex, toHex, utf8Bytes, varintBytes } from './bytes.ts';
import { BzzzError } from './errors.ts';
import { type NativeSodium, nativeSodium } from './native-sodium.ts';
import type { Signer } from './ports.ts';

/** All envelopes have this payload type. Only the domain distinguishes them. */
const PAYLOAD_TYPE = utf8Bytes('/bzzz/dag-cbor');

/** A verified envelope: `signer` signed `payload` for the requested domain. */
export interface OpenedEnvelope {
  readonly signer: PeerId;
  readonly payload: Uint8Array;
}

/** Creates a signer for this node's identity key. */
export function createSigner(key: Ed25519PrivateKey): Signer {
  const { publicKey } = key;
  const peerId = publicKey.toString() as PeerId;
  const signBytes = signerOf(key);
  return {
    peerId,
    seal(domain, payload) {
      const signature = signBytes(signedBytes(domain, payload));
      const envelope = marshal({ publicKey: publicKey.raw, payload, signature });
      signers.set(hashOf(domain, envelope), peerId);
      return envelope;
    },
  };
}

/** OpenSSL hashes faster than libsodium, which outweighs its slower arithmetic above this size. */
const SODIUM_BYTES = 16_384;

const sodiumFor = (data: Uint8Array): NativeSodium | undefined =>
  data.length <= SODIUM_BYTES ? nativeSodium().addon : undefined;

/** Ed25519 is deterministic, so both libraries create the same signature. */
function signerOf(key: Ed25519PrivateKey): (data: Uint8Array) => Uint8Array {
  const privateKey = importPrivateKey(key);
  // Derive the public half from the seed. Signing with a wrong one would reveal the private key.
  const secretKey = Buffer.alloc(64);
  const seed = key.raw.subarray(0, 32);
  nativeSodium().addon?.crypto_sign_seed_keypair(Buffer.alloc(32), secretKey, seed);
  return (data) => {
    const sodium = sodiumFor(data);
    if (sodium === undefined) return sign(null, data, privateKey);
    const signature = Buffer.allocUnsafe(64);
    sodium.crypto_sign_detached(signature, data, secretKey);
    return signature;
  };
}

/**
 * Verifies an envelope and returns its signer and payload.
 * @throws BAD_MESSAGE if it is malformed or not canonical, has another payload type, or was not
 * signed for `domain`.
 */
export function openEnvelope(domain: string, bytes: Uint8Array): OpenedEnvelope {
  const parts = parseEnvelope(bytes);
  return { signer: verifySigner(domain, bytes, parts), payload: new Uint8Array(parts.payload) };
}

/**
 * Verifies envelopes on the thread pool and caches the results, so that later calls to
 * {@link openEnvelope} are fast. Invalid envelopes are ignored here.
 */
export async function preverifyEnvelopes(
  domain: string,
  envelopes: readonly Uint8Array[],
): Promise<void> {
  await Promise.all(
    envelopes.map(async (bytes) => {
      const name = hashOf(domain, bytes);
      const parts = signers.get(name) === undefined ? unmarshal(bytes) : undefined;
      if (parts === undefined) return;
      const { key, peerId } = importKey(parts.publicKey);
      const signed = signedBytes(domain, parts.payload);
      if (await verifyOnThread(signed, key, parts.signature)) signers.set(name, peerId);
    }),
  );
}

const verifyOnThread = (
  data: Uint8Array,
  key: KeyObject,
  signature: Uint8Array,
): Promise<boolean> =>
  new Promise((done) => {
    // Ignore an error here. `openEnvelope` verifies the envelope again and reports it.
    verify(null, data, key, signature, (error, isValid) => done(error === null && isValid));
  });

/**
 * Parses an envelope without verifying its signature. Use it only if the envelope is authenticated
 * in another way: it comes from this host's own store, or directly from its signer.
 * @throws BAD_MESSAGE if it is malformed or not canonical, or has another payload type.
 */
export function readStoredEnvelope(_domain: string, bytes: Uint8Array): OpenedEnvelope {
  const { publicKey, payload } = parseEnvelope(bytes);
  return { signer: importKey(publicKey).peerId, payload: new Uint8Array(payload) };
}

/**
 * Returns the signature of an envelope.
 * @throws BAD_MESSAGE if the envelope is malformed.
 */
export const signatureOf = (envelope: Uint8Array): Uint8Array =>
  new Uint8Array(parseEnvelope(envelope).signature);

/**
 * Builds an envelope from a payload and a detached signature, without verifying it.
 * @param template another envelope from the same signer, which supplies the public key.
 * @throws BAD_MESSAGE if `template` is malformed.
 */
export const assembleEnvelope = (
  template: Uint8Array,
  parts: { readonly payload: Uint8Array; readonly signature: Uint8Array },
): Uint8Array => marshal({ ...parts, publicKey: parseEnvelope(template).publicKey });

function parseEnvelope(bytes: Uint8Array): Parts {
  const parts = unmarshal(bytes);
  if (parts !== undefined) return parts;
  throw new BzzzError('BAD_MESSAGE', 'cannot parse signed message: malformed envelope');
}

interface Parts {
  readonly publicKey: Uint8Array;
  readonly payload: Uint8Array;
  readonly signature: Uint8Array;
}

/** The start of protobuf field 1, the public key: type Ed25519, 32 bytes. */
const KEY_HEAD = Uint8Array.of(0x0a, 36, 0x08, 0x01, 0x12, 32);
/** Protobuf field 2, the payload type. */
const TYPE_FIELD = Uint8Array.of(0x12, PAYLOAD_TYPE.length, ...PAYLOAD_TYPE);
/** The payload type with its length, as it is signed. */
const TYPE_PREFIXED = TYPE_FIELD.slice(1);
const PAYLOAD_TAG = 0x1a;
/** The start of protobuf field 5, the signature. */
const SIGNATURE_HEAD = Uint8Array.of(0x2a, 64);
const HEAD_BYTES = KEY_HEAD.length + 32 + TYPE_FIELD.length;

/**
 * Encodes canonical protobuf: fields are in order and appear at most once, and empty ones are
 * omitted.
 */
function marshal({ publicKey, payload, signature }: Parts): Uint8Array {
  const { length } = payload;
  const head = [KEY_HEAD, publicKey, TYPE_FIELD, payloadHead(length)];
  return new Uint8Array(Buffer.concat([...head, payload, SIGNATURE_HEAD, signature]));
}

const payloadHead = (length: number): Uint8Array =>
  length === 0 ? new Uint8Array() : Uint8Array.of(PAYLOAD_TAG, ...varintBytes(length));

/**
 * Parses an envelope. Returns undefined unless the bytes are exactly what `marshal` produces.
 * Envelopes are therefore not malleable: nobody can re-encode a signature to get a different hash.
 */
function unmarshal(bytes: Uint8Array): Parts | undefined {
  const end = bytes.length - SIGNATURE_HEAD.length - 64;
  const start = payloadStart(bytes, end);
  if (end < HEAD_BYTES || start > end) return undefined;
  const head = payloadHead(end - start);
  const isCanonical =
    hasAt(bytes, 0, KEY_HEAD) &&
    hasAt(bytes, KEY_HEAD.length + 32, TYPE_FIELD) &&
    start === HEAD_BYTES + head.length &&
    hasAt(bytes, HEAD_BYTES, head) &&
    hasAt(bytes, end, SIGNATURE_HEAD);
  if (!isCanonical) return undefined;
  const publicKey = bytes.subarray(KEY_HEAD.length, KEY_HEAD.length + 32);
  return { publicKey, payload: bytes.subarray(start, end), signature: bytes.subarray(-64) };
}

function hasAt(bytes: Uint8Array, offset: number, expected: Uint8Array): boolean {
  for (let i = 0; i < expected.length; i++) if (bytes[offset + i] !== expected[i]) return false;
  return true;
}

/** Returns the offset of the payload, after its tag and length, or `end` if there is no payload. */
function payloadStart(bytes: Uint8Array, end: number): number {
  if (end <= HEAD_BYTES) return end;
  let at = HEAD_BYTES + 1;
  while (at < end && (bytes[at] ?? 0) >= 0x80) at++;
  return at + 1;
}

/** @throws BAD_MESSAGE if the signature is not valid for `domain`. */
function verifySigner(domain: string, bytes: Uint8Array, parts: Parts): PeerId {
  const name = hashOf(domain, bytes);
  const known = signers.get(name);
  if (known !== undefined) return known;
  const { publicKey, payload, signature } = parts;
  const { key, peerId } = importKey(publicKey);
  const data = signedBytes(domain, payload);
  const isValid =
    sodiumFor(data)?.crypto_sign_verify_detached(signature, data, publicKey) === true ||
    verify(null, data, key, signature);
  if (!isValid) {
    throw new BzzzError('BAD_MESSAGE', 'invalid message signature', {
      why: 'the message was modified, or was signed for a different purpose or cluster',
    });
  }
  signers.set(name, peerId);
  return peerId;
}

const hashOf = (domain: string, envelope: Uint8Array): string => taggedHashHex(domain, envelope);

/**
 * Caches the signers of envelopes that were verified or created here, by the hash of domain and
 * envelope.
 */
const signers = new BoundedMap<string, PeerId>(4_096);
const keys = new BoundedMap<string, Imported>(1_024);

interface Imported {
  readonly key: KeyObject;
  readonly peerId: PeerId;
}

function importKey(raw: Uint8Array): Imported {
  const name = toHex(raw);
  const known = keys.get(name);
  if (known !== undefined) return known;
  const key = createPublicKey({ format: 'jwk', key: { ...JWK, x: base64url(raw) } });
  const imported = { key, peerId: publicKeyFromRaw(new Uint8Array(raw)).toString() as PeerId };
  keys.set(name, imported);
  return imported;
}

/**
 * An Ed25519 JWK (RFC 8037). A raw libp2p private key is the 32-byte seed followed by the public
 * key.
 */
const JWK = { kty: 'OKP', crv: 'Ed25519' };

function importPrivateKey({ raw, publicKey }: Ed25519PrivateKey): KeyObject {
  const [d, x] = [base64url(raw.subarray(0, 32)), base64url(publicKey.raw)];
  return createPrivateKey({ format: 'jwk', key: { ...JWK, d, x } });
}

const base64url = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64url');

/**
 * Returns the bytes to sign (RFC 0002): the domain, the payload type and the payload, each prefixed
 * with its length as an unsigned varint.
 */
function signedBytes(domain: string, payload: Uint8Array): Uint8Array {
  const name = Buffer.from(domain);
  const [nameLength, length] = [varintBytes(name.length), varintBytes(payload.length)];
  return Buffer.concat([nameLength, name, TYPE_PREFIXED, length, payload]);
}
