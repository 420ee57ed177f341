/**
 * Groups the packets of an OpenPGP keyring into certificates (RFC 9580 §10.1), and merges
 * duplicates. Does not verify any signature.
 * @module
 */
import { PACKET } from '../openpgp-numbers.ts';
import { type Packet, type ParsedSignature, parseSignature } from './openpgp-packets.ts';

/** Types of signatures over keys and user ids (RFC 9580 §5.2.1). */
export const KEY_SIGNATURE = {
  userId: [0x10, 0x11, 0x12, 0x13],
  subkey: [0x18],
  back: [0x19],
  direct: [0x1f],
  keyRevocation: [0x20],
  subkeyRevocation: [0x28],
  userIdRevocation: [0x30],
} as const;

/**
 * A primary key, user id or subkey, with the signatures from all its occurrences in the keyring.
 */
export interface Component {
  readonly packet: Packet;
  readonly signatures: ParsedSignature[];
}

export interface Certificate {
  readonly primary: Component;
  readonly userIds: Map<string, Component>;
  readonly subkeys: Map<string, Component>;
}

export interface Ring {
  readonly certificates: readonly Certificate[];
  /**
   * All key and subkey revocations, regardless of position. A revocation certificate is a lone
   * signature that people paste anywhere in a file.
   */
  readonly revocations: readonly ParsedSignature[];
}

const REVOCATIONS: readonly number[] = [
  ...KEY_SIGNATURE.keyRevocation,
  ...KEY_SIGNATURE.subkeyRevocation,
];

/** GnuPG rejects longer user ids. */
const MAX_USER_ID_BYTES = 2_048;

export function readRing(packets: readonly Packet[]): Ring {
  const certificates = new Map<string, Certificate>();
  const revocations: ParsedSignature[] = [];
  let certificate: Certificate | undefined;
  let component: Component | undefined;
  for (const packet of packets) {
    const { tag, body } = packet;
    if (tag === PACKET.signature) {
      const signature = parseSignature(body);
      if (signature === undefined) continue;
      (REVOCATIONS.includes(signature.type) ? revocations : component?.signatures)?.push(signature);
      continue;
    }
    const fresh: Component = { packet, signatures: [] };
    component = undefined;
    if (tag === PACKET.publicKey) {
      const empty = { primary: fresh, userIds: new Map(), subkeys: new Map() };
      certificate = merged(certificates, body, empty);
      component = certificate.primary;
    } else if (tag === PACKET.secretKey) {
      certificate = undefined;
    } else if (tag === PACKET.publicSubkey) {
      component = certificate && merged(certificate.subkeys, body, fresh);
    } else if (tag === PACKET.userId && body.length <= MAX_USER_ID_BYTES) {
      component = certificate && merged(certificate.userIds, body, fresh);
    }
  }
  return { certificates: [...certificates.values()], revocations };
}

/** Returns the entry for a packet body, inserting `fresh` if there is none yet. */
function merged<T>(entries: Map<string, T>, body: Buffer, fresh: T): T {
  const id = body.toString('latin1');
  const entry = entries.get(id) ?? fresh;
  entries.set(id, entry);
  return entry;
}
