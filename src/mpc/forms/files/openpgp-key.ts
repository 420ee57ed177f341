/**
 * Reads OpenPGP public keys of version 4 with Ed25519: which of their keys may sign documents, by
 * the signatures that the primary key made over the others and over its user ids (RFC 9580 §10.1).
 * @module
 */
import { createHash } from 'node:crypto';
import { equalBytes } from '../../../base/bytes.ts';
import { encodeOpenPgpEnd, encodeOpenPgpKey, hashedKey, hashedUserId } from '../openpgp.ts';
import { PACKET, SUBPACKET } from '../openpgp-numbers.ts';
import {
  ed25519Signature,
  type Packet,
  type ParsedSignature,
  parseSignature,
  secondsOf,
} from './openpgp-packets.ts';
import { fingerprintOf, KEY_CREATED } from './openpgp-write.ts';
import { signs } from './plain-check.ts';

/** A key that may sign documents. */
export interface OpenPgpKey {
  readonly publicKey: Uint8Array;
  readonly fingerprint: Uint8Array;
  /** In seconds since 1970. */
  readonly created: number;
  readonly expires: number;
}

/** What `key export` writes for a key of the cluster, for hosts that know its public key. */
export const exportedKey = (publicKey: Uint8Array): OpenPgpKey => ({
  ...{ publicKey, fingerprint: fingerprintOf(encodeOpenPgpKey(publicKey, KEY_CREATED)) },
  ...{ created: KEY_CREATED, expires: Number.POSITIVE_INFINITY },
});

const MAY_SIGN = 0x02;

const TYPE = {
  ...{ direct: 0x1f, subkey: 0x18, back: 0x19, revoked: 0x20, subkeyRevoked: 0x28 },
} as const;
const CERTIFIES: ReadonlySet<number> = new Set([0x10, 0x11, 0x12, 0x13, TYPE.direct]);

/** Whether a signature is over these parts, and by this key. */
export function isSignedBy(
  publicKey: Uint8Array,
  parsed: ParsedSignature,
  digest: Uint8Array,
): boolean {
  const signature = ed25519Signature(parsed);
  if (signature === undefined || !parsed.start.equals(digest.subarray(0, 2))) return false;
  return signs(publicKey, digest, signature);
}

interface Part {
  readonly packet: Packet;
  readonly signatures: readonly ParsedSignature[];
}

const hashedForm = ({ tag, body }: Packet): Uint8Array =>
  tag === PACKET.userId ? hashedUserId(body) : hashedKey(body);

const digestOf = (parsed: ParsedSignature, ...parts: readonly Packet[]): Uint8Array => {
  const hash = createHash(parsed.hash);
  for (const part of parts) hash.update(hashedForm(part));
  return hash.update(encodeOpenPgpEnd(parsed.hashed)).digest();
};

/** The key, if it is one of version 4 with Ed25519. */
function pointOf({ body }: Packet): Uint8Array | undefined {
  const point = body.subarray(-32);
  const isIt = body.length > 32 && equalBytes(encodeOpenPgpKey(point, body.readUInt32BE(1)), body);
  return isIt ? point : undefined;
}

/** Each key in a file, with what follows it up to the next one. */
function partsOf(packets: readonly Packet[]): readonly (readonly Part[])[] {
  const keys: { packet: Packet; signatures: ParsedSignature[] }[][] = [];
  for (const packet of packets) {
    if (packet.tag === PACKET.publicKey) keys.push([]);
    if (packet.tag !== PACKET.signature) keys.at(-1)?.push({ packet, signatures: [] });
    const parsed = packet.tag === PACKET.signature ? parseSignature(packet.body) : undefined;
    if (parsed !== undefined) keys.at(-1)?.at(-1)?.signatures.push(parsed);
  }
  return keys;
}

/** The keys in a file that may sign documents. */
export const signingKeys = (packets: readonly Packet[]): readonly OpenPgpKey[] =>
  partsOf(packets).flatMap(keysOf);

function keysOf([primary, ...others]: readonly Part[]): readonly OpenPgpKey[] {
  const point = primary && pointOf(primary.packet);
  if (primary === undefined || point === undefined) return [];
  const own = (part: Part, types: ReadonlySet<number>): readonly ParsedSignature[] => {
    const over = part === primary ? [primary.packet] : [primary.packet, part.packet];
    return part.signatures
      .filter((one) => types.has(one.type) && isSignedBy(point, one, digestOf(one, ...over)))
      .sort((a, b) => createdAt(b) - createdAt(a));
  };
  if (own(primary, new Set([TYPE.revoked])).length > 0) return [];
  const ids = others.filter(({ packet }) => packet.tag === PACKET.userId);
  const [self] = [primary, ...ids]
    .flatMap((part) => own(part, CERTIFIES))
    .sort((a, b) => createdAt(b) - createdAt(a));
  if (self === undefined) return [];
  const subkeys = others.flatMap((part) => {
    const [binding] = own(part, new Set([TYPE.subkey]));
    const isRevoked = own(part, new Set([TYPE.subkeyRevoked])).length > 0;
    const isBound = binding !== undefined && !isRevoked && agrees(primary, part, binding);
    return isBound ? keyOf(part.packet, binding) : [];
  });
  // A subkey is valid only while its primary key is, even if the primary key cannot sign.
  const end = expiryOf(primary.packet, self);
  return [
    ...keyOf(primary.packet, self),
    ...subkeys.map((key) => ({ ...key, expires: Math.min(key.expires, end) })),
  ];
}

const createdAt = (parsed: ParsedSignature): number => secondsOf(parsed, SUBPACKET.created) ?? 0;

/** A key that signs documents has to state that it belongs to the primary key (§5.2.1.9). */
function agrees(primary: Part, { packet }: Part, { signed, unsigned }: ParsedSignature): boolean {
  const embedded = signed.get(SUBPACKET.embedded) ?? unsigned.get(SUBPACKET.embedded);
  const back = embedded && parseSignature(embedded);
  const point = pointOf(packet);
  if (back?.type !== TYPE.back || point === undefined) return false;
  return isSignedBy(point, back, digestOf(back, primary.packet, packet));
}

/** Nothing for a key that may not sign. */
function keyOf(packet: Packet, by: ParsedSignature): readonly OpenPgpKey[] {
  const publicKey = pointOf(packet);
  const flags = by.signed.get(SUBPACKET.keyFlags)?.[0] ?? MAY_SIGN;
  if (publicKey === undefined || (flags & MAY_SIGN) === 0) return [];
  const created = packet.body.readUInt32BE(1);
  const expires = expiryOf(packet, by);
  return [{ publicKey, fingerprint: fingerprintOf(packet.body), created, expires }];
}

/** When a key expires according to a self-signature or binding, in seconds since 1970. */
function expiryOf({ body }: Packet, by: ParsedSignature): number {
  const lasts = secondsOf(by, SUBPACKET.keyExpires) ?? 0;
  return lasts === 0 ? Number.POSITIVE_INFINITY : body.readUInt32BE(1) + lasts;
}
