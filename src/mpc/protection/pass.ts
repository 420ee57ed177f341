/**
 * Passes: short-lived certificates with which a recovery key delegates to a one-time Ed25519 key.
 * A daemon that has the one-time secret can prove that its owner is present, without ever seeing
 * the recovery key. The pass itself is public. See src/mpc/protection/README.md.
 * @module
 */
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { taggedHash } from '../../base/bytes.ts';
import type { Random } from '../../base/ports.ts';
import { Secret } from '../../threshold/secret.ts';
import { KEY_BYTES, publicKeyOf, SIGNATURE_BYTES, signDigest, verifyDigest } from './curve25519.ts';
import { decodeKey, PASS_KEY_PREFIX, type RecoveryKey } from './recovery-key.ts';

export const PASS_MS = 3_600_000;
/** The one-time key and the expiry time. */
const BODY_BYTES = KEY_BYTES + 8;
export const PASS_BYTES = BODY_BYTES + SIGNATURE_BYTES;
export const PASS_PROOF_BYTES = PASS_BYTES + SIGNATURE_BYTES;

interface PassContext {
  readonly clusterId: ClusterId;
  readonly host: PeerId;
  /** Wall-clock time. */
  readonly nowMs: number;
}

export interface IssuedPass {
  readonly pass: Uint8Array;
  /** The owner of the object must wipe it. */
  readonly oneTimeSecret: Secret;
  readonly expiresMs: number;
}

const passDigest = ({ clusterId, host }: PassContext, pass: Uint8Array): Uint8Array =>
  taggedHash('bzzz/recovery/pass/1', clusterId, host, pass.subarray(0, BODY_BYTES));

const proofDigest = (pass: Uint8Array, digest: Uint8Array): Uint8Array =>
  taggedHash('bzzz/recovery/pass-proof/1', pass, digest);

export const expiryOf = (pass: Uint8Array): number =>
  Number(Buffer.from(pass).readBigUInt64BE(KEY_BYTES));

export function issuePass(key: RecoveryKey, context: PassContext, random: Random): IssuedPass {
  const oneTimeSecret = new Secret(random.bytes(KEY_BYTES));
  const expiresMs = Math.floor(context.nowMs) + PASS_MS;
  const pass = new Uint8Array(PASS_BYTES);
  pass.set(publicKeyOf('Ed25519', oneTimeSecret));
  new DataView(pass.buffer).setBigUint64(KEY_BYTES, BigInt(expiresMs));
  pass.set(key.sign(passDigest(context, pass)), BODY_BYTES);
  return { pass, oneTimeSecret, expiresMs };
}

/** Returns the pass, followed by the one-time key's signature of `digest`. */
export const passProof = (
  { pass, oneTimeSecret }: Omit<IssuedPass, 'expiresMs'>,
  digest: Uint8Array,
): Uint8Array => Uint8Array.of(...pass, ...signDigest(oneTimeSecret, proofDigest(pass, digest)));

/** Returns the reason why a proof is invalid, or undefined if it is valid. */
export function passProofProblem(
  passKey: string,
  context: PassContext,
  digest: Uint8Array,
  proof: Uint8Array,
): string | undefined {
  const issuer = decodeKey(PASS_KEY_PREFIX, passKey);
  if (issuer === undefined || proof.length !== PASS_PROOF_BYTES) return 'the pass is malformed';
  const pass = proof.subarray(0, PASS_BYTES);
  if (!verifyDigest(issuer, passDigest(context, pass), pass.subarray(BODY_BYTES)))
    return 'the pass was not issued for this host and cluster by the listed recovery key';
  const remainingMs = expiryOf(pass) - context.nowMs;
  if (remainingMs <= 0) return 'the pass has expired, or a clock is wrong';
  // Allow for clock skew, but do not let a wrong clock create a long-lived credential.
  if (remainingMs > 2 * PASS_MS) return 'the pass is dated in the future, so a clock is wrong';
  const oneTimeKey = pass.subarray(0, KEY_BYTES);
  const isSigned = verifyDigest(oneTimeKey, proofDigest(pass, digest), proof.subarray(PASS_BYTES));
  return isSigned ? undefined : 'the signature does not match the pass';
}
