/**
 * Seals of the audit log: this host's signature on the number and hash of a row, and with it on all
 * rows before. Other members remember them.
 *
 * A seal is good for one use. If a seal that any member has could also say that the rows up to it
 * were archived, they could be removed without a trace.
 * @module
 */
import { z } from 'zod';
import type { ClusterId, PeerId } from '../base/brands.ts';
import { taggedHash, toHex, utf8Bytes } from '../base/bytes.ts';
import { decode, encode, field, wireObject } from '../base/codec.ts';
import { openEnvelope } from '../base/envelope.ts';
import type { Signer } from '../base/ports.ts';
import { type Head, hash } from './row.ts';

/** A sealed head is about 240 bytes long. */
export const SEAL_BYTES = 512;

const sealSchema = wireObject({
  v: z.literal(1),
  seq: field.uint,
  hash,
  timeMs: field.uint,
});

export interface Seal extends Head {
  readonly signer: PeerId;
  readonly timeMs: number;
}

/** `seal`: the end of the log. `floor`: the last row that was moved away. */
type Use = 'seal' | 'floor' | `archive/${string}`;

/** The end of an archive whose lines begin after `begin`. */
export const archiveAfter = ({ seq, hash }: Head): Use => `archive/${seq}/${hash}`;

const domain = (clusterId: ClusterId, use: Use): string => `bzzz/${clusterId}/audit-${use}/1`;

/** What the first row names as its predecessor, so that no log passes for that of another host. */
export const beginningOf = (clusterId: ClusterId, peer: PeerId): Head => ({
  seq: 0,
  hash: toHex(taggedHash(`bzzz/${clusterId}/audit/1`, utf8Bytes(peer))),
});

/** Signs a row, with all before it. */
export const sealHead = (
  clusterId: ClusterId,
  signer: Signer,
  { seq, hash, timeMs }: Head & { readonly timeMs: number },
  use: Use = 'seal',
): Uint8Array => signer.seal(domain(clusterId, use), encode({ v: 1, seq, hash, timeMs }));

/**
 * @param open `readStoredEnvelope` skips the check of the signature.
 * @throws BAD_MESSAGE: malformed, or not signed for this cluster and use.
 */
export function openSeal(
  clusterId: ClusterId,
  bytes: Uint8Array,
  { use = 'seal', open = openEnvelope }: { use?: Use; open?: typeof openEnvelope } = {},
): Seal {
  const { signer, payload } = open(domain(clusterId, use), bytes);
  const { seq, hash, timeMs } = decode('seal of an audit log', sealSchema, payload, SEAL_BYTES);
  return { signer, seq, hash, timeMs };
}
