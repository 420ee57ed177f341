/**
 * Parses OpenPGP keyrings and signature files, armoured or binary.
 * @module
 */
import { OPENPGP_TYPE } from '../openpgp.ts';
import { PACKET } from '../openpgp-numbers.ts';
import { type Block, readArmour } from './armour.ts';
import { hasInline, splitInline } from './canonical-text.ts';
import { keysIn } from './openpgp-key.ts';
import {
  algorithmName,
  type Packet,
  type ParsedSignature,
  parsePackets,
  parseSignature,
} from './openpgp-packets.ts';
import { readRing } from './openpgp-ring.ts';
import type { OpenPgpKey, OpenPgpSignatureFile, Unsupported } from './types.ts';

/** Bounds the work: the file is hashed once per signature. */
const MAX_SIGNATURES = 16;

/** Packets that carry no meaning and may appear anywhere. */
const IGNORED: readonly number[] = [PACKET.marker, PACKET.trust, PACKET.padding];

/**
 * @returns undefined if any part is damaged, because skipping that part could hide a revocation.
 */
function packetsOf(parts: readonly (Uint8Array | undefined)[]): readonly Packet[] | undefined {
  const lists = parts.map((bytes) => bytes && parsePackets(bytes));
  if (lists.includes(undefined)) return undefined;
  return lists.flatMap((list) => list ?? []).filter(({ tag }) => !IGNORED.includes(tag));
}

const labelled = (blocks: readonly Block[], ...labels: readonly string[]) =>
  blocks.filter(({ label }) => labels.includes(label)).map(({ bytes }) => bytes);

export interface OpenPgpKeys {
  readonly keys: readonly OpenPgpKey[];
  /** The algorithm of the first key, if the file has no Ed25519 key. */
  readonly otherType: string | undefined;
  readonly hasRevocation: boolean;
}

/**
 * @param source a binary file, or the armoured blocks of a text file.
 * @returns undefined if the file is damaged.
 */
export function readOpenPgpKeys(source: Uint8Array | readonly Block[]): OpenPgpKeys | undefined {
  // Some tools label a revocation certificate as a signature.
  const packets = packetsOf(
    source instanceof Uint8Array
      ? [source]
      : labelled(source, 'PGP PUBLIC KEY BLOCK', 'PGP SIGNATURE', 'PGP ARMORED FILE'),
  );
  if (packets === undefined) return undefined;
  const ring = readRing(packets);
  const keys = keysIn(ring);
  const first = ring.certificates[0]?.primary.packet.body;
  const type = first?.[0] === 4 ? algorithmName(first[5] ?? 0) : `OpenPGP version ${first?.[0]}`;
  const isUsable = first === undefined || keys.some(({ publicKey }) => publicKey !== undefined);
  return {
    keys,
    otherType: isUsable ? undefined : type,
    hasRevocation: ring.revocations.length > 0,
  };
}

const EMBEDDED: Unsupported = {
  unsupported: 'the file is an OpenPGP message (gpg --sign), not a detached or cleartext signature',
};

/** The first byte of a one-pass signature or compressed data packet, in both header formats. */
const MESSAGE_STARTS: readonly (number | undefined)[] = [0x90, 0xc4, 0xa0, 0xa1, 0xa3, 0xc8];

/**
 * Text can also start with a byte from `MESSAGE_STARTS`. In a real packet, at most five length
 * bytes are followed by a version (3 or 6) or a compression algorithm (0 to 3). Text contains no
 * bytes that low.
 */
const isBinaryMessage = (bytes: Uint8Array): boolean =>
  MESSAGE_STARTS.includes(bytes[0]) && bytes.subarray(1, 7).some((byte) => byte <= 6);

/** @returns undefined if the file is damaged or is not a binary OpenPGP signature. */
export const readBinaryOpenPgpSignature = (
  bytes: Uint8Array,
): OpenPgpSignatureFile | Unsupported | undefined =>
  isBinaryMessage(bytes) ? EMBEDDED : signaturesIn([bytes]);

/** @returns undefined if the file is damaged or is not an armoured OpenPGP signature. */
export function readArmouredOpenPgpSignature(
  text: string,
): OpenPgpSignatureFile | Unsupported | undefined {
  if (!hasInline(text)) {
    const { blocks } = readArmour(text);
    const isMessage = labelled(blocks, 'PGP MESSAGE').length > 0;
    return signaturesIn(labelled(blocks, 'PGP SIGNATURE')) ?? (isMessage ? EMBEDDED : undefined);
  }
  const inline = splitInline(text);
  if (inline === undefined) {
    if (!text.includes('-----END PGP SIGNATURE-----')) return undefined;
    return {
      unsupported:
        'the file contains unsigned text outside the signed message, or an indentation; remove it',
    };
  }
  const file = signaturesIn(labelled(readArmour(inline.signature).blocks, 'PGP SIGNATURE'));
  if (file === undefined || 'unsupported' in file) return file;
  return { ...file, text: Buffer.from(inline.text, 'latin1'), hashes: inline.hashes };
}

function signaturesIn(
  parts: readonly (Uint8Array | undefined)[],
): OpenPgpSignatureFile | Unsupported | undefined {
  const packets = packetsOf(parts) ?? [];
  const signatures = packets.flatMap((packet) => documentSignature(packet) ?? []);
  if (packets.length === 0 || signatures.length < packets.length) return undefined;
  if (signatures.length > MAX_SIGNATURES) {
    return { unsupported: `the file contains more than ${MAX_SIGNATURES} signatures` };
  }
  return { form: 'openpgp', signatures };
}

function documentSignature({ tag, body }: Packet): ParsedSignature | Unsupported | undefined {
  const [version] = body;
  if (tag !== PACKET.signature || version === undefined) return undefined;
  if (version !== 4)
    return { unsupported: `OpenPGP version ${version} signatures are not supported` };
  const signature = parseSignature(body);
  const isOfDocument =
    signature?.type === OPENPGP_TYPE.binary || signature?.type === OPENPGP_TYPE.text;
  return isOfDocument ? signature : undefined;
}
