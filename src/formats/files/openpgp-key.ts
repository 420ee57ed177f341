/**
 * Decides whether an OpenPGP key was valid for signing at a given time, based on its
 * self-signatures ("bindings") and revocations. Section numbers refer to RFC 9580. Sequoia (sqv)
 * evaluates the key as of the signature's creation time, and GnuPG (gpgv) as of now. We accept a
 * key only if both would.
 * @module
 */
import { createHash } from 'node:crypto';
import { equalBytes } from '../../base/bytes.ts';
import { encodeOpenPgpKey, encodeOpenPgpTrailer, hashedKey, hashedUserId } from '../openpgp.ts';
import { HASHES, PACKET, SUBPACKET } from '../openpgp-numbers.ts';
import {
  algorithmName,
  createdAt,
  endOf,
  expiresAt,
  isSignedBy,
  namesIssuer,
  type Packet,
  type ParsedSignature,
  parseSignature,
  secondsOf,
  subpacketOf,
  timeText,
} from './openpgp-packets.ts';
import { type Certificate, type Component, KEY_SIGNATURE, type Ring } from './openpgp-ring.ts';
import { fingerprintOf, KEY_CREATED } from './openpgp-write.ts';
import type { KeyStatus, OpenPgpKey, Outcome } from './types.ts';

/** Returns the OpenPGP key that `bzzz key export` writes for one of the cluster's keys. */
export const exportedKey = (publicKey: Uint8Array): OpenPgpKey =>
  keyOf(Buffer.from(encodeOpenPgpKey(publicKey, KEY_CREATED)), () => ({ valid: true }));

/** Lists the keys in a keyring. Self-signatures are verified lazily, when `status` is called. */
export const keysIn = ({ certificates, revocations }: Ring): readonly OpenPgpKey[] =>
  certificates.flatMap((certificate) =>
    [certificate.primary, ...certificate.subkeys.values()]
      .filter(({ packet: { body } }) => body[0] === 4 && body.length > 6)
      .map((key) =>
        keyOf(key.packet.body, (signedAt, now) =>
          statusOf(certificate, key, revocations, signedAt, now),
        ),
      ),
  );

const keyOf = (body: Buffer, status: OpenPgpKey['status']): OpenPgpKey => ({
  fingerprint: fingerprintOf(body),
  algorithm: body.readUInt8(5),
  publicKey: pointOf(body),
  created: body.readUInt32BE(1),
  status,
});

/**
 * Extracts the Ed25519 key from the body of a key packet. Returns undefined for other key types.
 */
function pointOf(body: Buffer): Uint8Array | undefined {
  const point = body.subarray(-32);
  const isEd25519 =
    body.length > 32 && equalBytes(encodeOpenPgpKey(point, body.readUInt32BE(1)), body);
  return isEd25519 ? point : undefined;
}

function verifies(signer: Packet, signature: ParsedSignature, over: readonly Packet[]): boolean {
  const publicKey = pointOf(signer.body);
  if (publicKey === undefined || signature.hash === undefined) return false;
  const hash = createHash(signature.hash);
  for (const { tag, body } of over) {
    hash.update(tag === PACKET.userId ? hashedUserId(body) : hashedKey(body));
  }
  return isSignedBy(
    publicKey,
    signature,
    hash.update(encodeOpenPgpTrailer(signature.hashed)).digest(),
  );
}

/**
 * Cache of verification results, because every signature in a file depends on the same
 * self-signatures.
 */
const selfSigned = new WeakMap<Packet, Map<ParsedSignature, boolean>>();

/** Whether a signature over a component of the certificate was made by its primary key. */
function isSelfSigned(primary: Packet, component: Packet, signature: ParsedSignature): boolean {
  const known = selfSigned.get(component) ?? new Map<ParsedSignature, boolean>();
  const over = component === primary ? [primary] : [primary, component];
  const result = known.get(signature) ?? verifies(primary, signature, over);
  selfSigned.set(component, known.set(signature, result));
  return result;
}

/** A component with its verified self-signatures and revocations, newest first. */
interface Verified {
  readonly packet: Packet;
  readonly bindings: readonly ParsedSignature[];
  readonly revocations: readonly ParsedSignature[];
}

interface VerifiedKey {
  readonly primary: Verified;
  readonly userIds: readonly Verified[];
  /** Undefined if the primary key is the signer. */
  readonly subkey: Verified | undefined;
}

/** Bounds the work for one key. Each verification takes a few milliseconds. */
const MAX_SELF_SIGNATURES = 1_000;

function statusOf(
  { primary, userIds }: Certificate,
  signer: Component,
  revocations: readonly ParsedSignature[],
  signedAt: number,
  now: number,
): KeyStatus {
  const { body } = primary.packet;
  if (pointOf(body) === undefined) {
    return {
      unsupported: `the primary key has an unsupported type: ${algorithmName(body[5] ?? 0)}`,
    };
  }
  const fingerprint = fingerprintOf(body);
  const own = (signatures: readonly ParsedSignature[]): readonly ParsedSignature[] =>
    signatures.filter((signature) => namesIssuer(signature, fingerprint) !== false);
  const components = [...new Set([primary, signer]), ...userIds.values()];
  const ownRevocations = revocations.filter((one) => namesIssuer(one, fingerprint));
  const count = components.flatMap(({ signatures }) => own(signatures)).length;
  if (count + ownRevocations.length > MAX_SELF_SIGNATURES) {
    return { unsupported: `the key has more than ${MAX_SELF_SIGNATURES} self-signatures` };
  }
  const verified = (
    { packet, signatures }: Component,
    binding: readonly number[],
    revocation: readonly number[],
  ): Verified => {
    const ofType = (types: readonly number[]): readonly ParsedSignature[] =>
      [...own(signatures), ...(packet.tag === PACKET.userId ? [] : ownRevocations)]
        .filter((one) => types.includes(one.type) && isSelfSigned(primary.packet, packet, one))
        .sort(newestFirst);
    const keys = [primary.packet, packet].filter(({ tag }) => tag !== PACKET.userId);
    const bindings = ofType(binding)
      .filter((one) => keys.every((key) => createdAt(one) >= key.body.readUInt32BE(1)))
      // GnuPG recognizes a self-signature only by its issuer key id.
      .map((one) =>
        subpacketOf(one, SUBPACKET.keyId) ? one : { ...one, flaw: 'has no issuer key ID' },
      );
    return { packet, bindings, revocations: ofType(revocation) };
  };
  const { direct, keyRevocation, userId, userIdRevocation, subkey, subkeyRevocation } =
    KEY_SIGNATURE;
  const key: VerifiedKey = {
    primary: verified(primary, direct, keyRevocation),
    userIds: [...userIds.values()].map((id) => verified(id, userId, userIdRevocation)),
    subkey: signer === primary ? undefined : verified(signer, subkey, subkeyRevocation),
  };
  const status = evaluateKey(key, signedAt, now);
  const revokers = revokersOf(key);
  const mayBeRevoked = revocations.some((one) => mayRevoke(one, fingerprint, revokers));
  return status.valid && mayBeRevoked
    ? { unsupported: 'the key file contains a revocation that bzzz cannot verify' }
    : status;
}

/** The last 8 bytes of a version 4 fingerprint, in hex. */
const keyIdOf = (fingerprint: Buffer): string => fingerprint.subarray(-8).toString('hex');

/** Returns the key ids of the designated revokers (§5.2.3.23). */
function revokersOf({ primary, userIds }: VerifiedKey): ReadonlySet<string> {
  const bindings = [primary, ...userIds].flatMap((component) => component.bindings);
  const revokers = bindings.flatMap(({ signed }) => signed.get(SUBPACKET.revoker) ?? []);
  return new Set(revokers.map(keyIdOf));
}

/**
 * Whether a revocation that we cannot verify might be valid: its hash or issuer is unknown, or it
 * comes from a designated revoker.
 */
function mayRevoke(
  revocation: ParsedSignature,
  fingerprint: Uint8Array,
  revokers: ReadonlySet<string>,
): boolean {
  const isOwn = namesIssuer(revocation, fingerprint);
  if (isOwn !== false) return isOwn === undefined || revocation.hash === undefined;
  const issuer =
    subpacketOf(revocation, SUBPACKET.issuer) ?? subpacketOf(revocation, SUBPACKET.keyId);
  return issuer !== undefined && revokers.has(keyIdOf(issuer));
}

function evaluateKey(key: VerifiedKey, signedAt: number, now: number): KeyStatus {
  const revoked = revocationAt(key, signedAt);
  if (revoked !== undefined) return { valid: false, why: revoked, isRetired: true };
  const stateThen = stateAt(key, signedAt);
  if (stateThen === undefined) return whyUnbound(key, signedAt);
  // Sequoia skips a self-signature with a weak hash, but may use a self-signature that has a
  // different flaw. In that case we cannot predict its result.
  const flaw = [key.primary, ...key.userIds, key.subkey]
    .map(
      (part) => part?.bindings.find((one) => hasStrongHash(one) && isInEffect(one, signedAt))?.flaw,
    )
    .find(Boolean);
  if (flaw !== undefined) return { unsupported: `a self-signature of the key ${flaw}` };
  if (stateThen.expires <= signedAt) {
    const why = 'the key was not valid when the signature was created';
    return { valid: false, why, isRetired: true };
  }
  const current = currentBinding(key, now);
  if (key.subkey !== undefined && current === undefined) return EXPIRED_BINDING;
  if (maySign(stateThen.flags) === false || maySign(current) === false) {
    return { valid: false, why: 'the key is not marked for signing' };
  }
  if (stateThen.flags === undefined) return { unsupported: 'the key has no usage flags' };
  const back =
    backSignatureProblem(key, stateThen.binding, signedAt) ??
    (current && backSignatureProblem(key, current, now));
  if (back !== undefined) return back;
  const { expires } = stateAt(key, now) ?? stateThen;
  const expired = expires <= now ? `the key expired at ${timeText(expires)}` : undefined;
  const since = revocationAt(key, now) ?? expired;
  return since === undefined
    ? { valid: true }
    : { valid: true, warning: `${since}, after the date of the signature` };
}

/** Returns the self-signature that is in effect at `time`. */
const bindingAt = ({ bindings }: Verified, time: number): ParsedSignature | undefined =>
  bindings.find((one) => one.flaw === undefined && isInEffect(one, time));

const isInEffect = (signature: ParsedSignature, time: number): boolean =>
  signature.signed.has(SUBPACKET.created) &&
  createdAt(signature) <= time &&
  time < expiresAt(signature);

/**
 * Returns the self-signatures that describe the primary key, in order of precedence: that of the
 * primary user id, then the direct-key signature. User ids are ranked as in Sequoia.
 */
function primaryBindingsAt({ primary, userIds }: VerifiedKey, time: number) {
  const [best] = userIds
    .flatMap((id) => {
      const binding = bindingAt(id, time);
      if (binding === undefined) return [];
      const isRevoked = id.revocations.some((one) => overrides(one, binding, time));
      const isPrimary = Boolean(binding.signed.get(SUBPACKET.primaryUserId)?.[0]);
      return { name: id.packet.body, binding, rank: (isRevoked ? 0 : 2) + (isPrimary ? 1 : 0) };
    })
    .sort(
      (a, b) =>
        b.rank - a.rank || createdAt(b.binding) - createdAt(a.binding) || a.name.compare(b.name),
    );
  return [best?.binding, bindingAt(primary, time)].filter((one) => one !== undefined);
}

/**
 * Evaluates the key at `time` as Sequoia does. Returns undefined if the key or its primary key has
 * no self-signature in effect.
 */
function stateAt(key: VerifiedKey, time: number) {
  const { primary, subkey } = key;
  const ofPrimary = primaryBindingsAt(key, time);
  const binding = subkey === undefined ? ofPrimary[0] : bindingAt(subkey, time);
  if (ofPrimary.length === 0 || binding === undefined) return undefined;
  const ofSigner = subkey === undefined ? ofPrimary : [binding];
  const expiry = ({ packet }: Verified, bindings: readonly ParsedSignature[]): number => {
    const stating = bindings.find(({ signed }) => signed.has(SUBPACKET.keyExpires));
    return endOf(packet.body.readUInt32BE(1), stating && secondsOf(stating, SUBPACKET.keyExpires));
  };
  return {
    binding,
    flags: ofSigner.find(hasFlags),
    // A subkey expires with its primary key.
    expires: Math.min(expiry(primary, ofPrimary), expiry(subkey ?? primary, ofSigner)),
  };
}

/**
 * Returns the self-signature from which GnuPG takes the key's usage flags. Unlike Sequoia, GnuPG
 * accepts SHA-1, prefers the direct-key signature, and otherwise uses the most recently signed user
 * id.
 */
function currentBinding({ primary, userIds, subkey }: VerifiedKey, now: number) {
  const accepted = ({ bindings }: Verified): readonly ParsedSignature[] =>
    bindings.filter(
      ({ flaw, hash }) => flaw === undefined || hash === 'sha1' || hash === 'ripemd160',
    );
  const own = accepted(subkey ?? primary).find((one) => now < expiresAt(one));
  if (subkey !== undefined || (own !== undefined && hasFlags(own))) return own;
  return userIds
    .flatMap((id) => {
      const [newest] = accepted(id);
      if (newest === undefined || expiresAt(newest) <= now || !hasFlags(newest)) return [];
      return id.revocations.some((one) => createdAt(one) >= createdAt(newest)) ? [] : newest;
    })
    .sort(newestFirst)[0];
}

const newestFirst = (a: ParsedSignature, b: ParsedSignature): number => createdAt(b) - createdAt(a);

const hasStrongHash = ({ hash = '' }: ParsedSignature): boolean =>
  [...HASHES.values()].includes(hash);

const hasFlags = ({ signed }: ParsedSignature): boolean => signed.has(SUBPACKET.keyFlags);

const SIGN_FLAG = 0x02;

/** @returns undefined if the self-signature has no key flags. */
function maySign(binding: ParsedSignature | undefined): boolean | undefined {
  const flags = binding?.signed.get(SUBPACKET.keyFlags);
  return flags && ((flags[0] ?? 0) & SIGN_FLAG) !== 0;
}

/**
 * A signing subkey must cross-certify its primary key. Otherwise anyone could claim the subkey as
 * their own (§5.2.1.9).
 */
function backSignatureProblem(
  { primary, subkey }: VerifiedKey,
  binding: ParsedSignature,
  time: number,
): Outcome | undefined {
  if (subkey === undefined) return undefined;
  const embedded = subpacketOf(binding, SUBPACKET.embedded);
  const back = embedded && parseSignature(embedded);
  if (back?.flaw) return { unsupported: `the back signature of the subkey ${back.flaw}` };
  const isValid =
    back?.type === KEY_SIGNATURE.back[0] &&
    isInEffect(back, time) &&
    verifies(subkey.packet, back, [primary.packet, subkey.packet]);
  return isValid ? undefined : { valid: false, why: 'the subkey has no valid back signature' };
}

const EXPIRED_BINDING: Outcome = { valid: false, why: 'a self-signature of the key has expired' };

/** Explains why no self-signature was in effect when the signature was made. */
function whyUnbound(key: VerifiedKey, signedAt: number): Outcome {
  const isSubkey = key.subkey !== undefined && primaryBindingsAt(key, signedAt).length > 0;
  const components = isSubkey ? [key.subkey] : [key.primary, ...key.userIds];
  const bindings = components.flatMap((component) => component.bindings);
  const name = isSubkey ? 'binding signature of the subkey' : 'self-signature of the key';
  if (bindings.length === 0) return { valid: false, why: `no valid ${name} was found` };
  const flaw = bindings.find((one) => one.flaw !== undefined)?.flaw;
  if (flaw !== undefined) return { unsupported: `the ${name} ${flaw}` };
  // GnuPG drops the old self-signature when it extends a key's expiry.
  if (bindings.every((one) => createdAt(one) > signedAt)) {
    return {
      unsupported: `the signature is older than the ${name}; append an earlier export of the key to the key file`,
    };
  }
  return EXPIRED_BINDING;
}

/**
 * Soft revocation reasons, which leave earlier signatures valid (§5.2.3.31). Any other reason, or
 * none, invalidates all signatures.
 */
const SOFT_REASONS: ReadonlyMap<number | undefined, string> = new Map([
  [1, 'superseded'],
  [3, 'retired'],
  [32, 'no longer valid'],
]);

/** Whether a soft revocation is in effect. A newer self-signature cancels it. */
const overrides = (
  revocation: ParsedSignature,
  binding: ParsedSignature | undefined,
  time: number,
): boolean =>
  isInEffect(revocation, time) && (!binding || createdAt(revocation) >= createdAt(binding));

/** Describes the revocation, if any, that invalidates a signature made at `time`. */
function revocationAt(key: VerifiedKey, time: number): string | undefined {
  const describe = (name: string, { revocations }: Verified, binding?: ParsedSignature) => {
    for (const revocation of revocations) {
      const reason = revocation.signed.get(SUBPACKET.reason)?.[0];
      const soft = SOFT_REASONS.get(reason);
      if (soft === undefined)
        return `the ${name} was revoked${reason === 2 ? ' as compromised' : ''}`;
      if (overrides(revocation, binding, time)) {
        return `the ${name} was revoked as ${soft} at ${timeText(createdAt(revocation))}`;
      }
    }
    return undefined;
  };
  const { primary, subkey } = key;
  return (
    describe('key', primary, primaryBindingsAt(key, time).sort(newestFirst)[0]) ??
    (subkey && describe('subkey', subkey, bindingAt(subkey, time)))
  );
}
