/**
 * Signed checkpoints of the audit log, like the signed tree heads of Certificate Transparency. A
 * checkpoint is this host's signature over a row's number and hash, and through the hash chain it
 * covers all earlier rows. Other members store copies, so that a rewritten log can be detected. In
 * JSON and on the wire, a checkpoint is called a "seal".
 *
 * Checkpoints have several uses (see `Use`), and each use has its own signature domain. Otherwise an
 * attacker could delete the oldest rows without a trace, and present a regular checkpoint as proof
 * that they had been archived.
 * @module
 */
import { z } from 'zod';
import type { ClusterId, PeerId } from '../base/brands.ts';
import { taggedHashHex } from '../base/bytes.ts';
import { decode, encode, field, wireObject } from '../base/codec.ts';
import { openEnvelope } from '../base/envelope.ts';
import type { Signer } from '../base/ports.ts';
import { type Head, hash, hashOf } from './row.ts';

/** A signed checkpoint is about 240 bytes long. */
export const CHECKPOINT_BYTES = 512;

const checkpointSchema = wireObject({
  v: z.literal(1),
  seq: field.uint,
  hash,
  timeMs: field.uint,
});

export interface Checkpoint extends Head {
  readonly signer: PeerId;
  readonly timeMs: number;
}

/**
 * `seal` is a regular checkpoint. `floor` marks the last row that was archived or dropped.
 * `archive/…` ends an archive file. `kept/…` covers a segment of kept-rows.ts.
 */
type Use = 'seal' | 'floor' | `archive/${string}` | `kept/${number}`;

/**
 * The `Use` of the checkpoint that ends an archive, given the row before the archive's chain.
 * @param keptHash covers the archive's kept rows, if it has any.
 */
export const archiveAfter = ({ seq, hash }: Head, keptHash = ''): Use =>
  `archive/${seq}/${hash}${keptHash && `/${keptHash}`}`;

/** Extends the `keptHash` of an archive, which starts empty, by one row. */
export const hashKept = (keptHash: string, row: Uint8Array): string =>
  hashOf(encode([keptHash, row]));

const domain = (clusterId: ClusterId, use: Use): string => `bzzz/${clusterId}/audit-${use}/1`;

/**
 * The predecessor of row 1. It is unique to the host, so one host's log cannot pass for another's.
 */
export const genesisHead = (clusterId: ClusterId, peer: PeerId): Head => ({
  seq: 0,
  hash: taggedHashHex(`bzzz/${clusterId}/audit/1`, peer),
});

/** Signs a checkpoint for a row and all rows before it. */
export const signCheckpoint = (
  clusterId: ClusterId,
  signer: Signer,
  { seq, hash, timeMs }: Head & { readonly timeMs: number },
  use: Use = 'seal',
): Uint8Array => signer.seal(domain(clusterId, use), encode({ v: 1, seq, hash, timeMs }));

/**
 * @param open pass `readStoredEnvelope` to skip signature verification.
 * @throws BAD_MESSAGE if the checkpoint is malformed, or not signed for this cluster and use.
 */
export function openCheckpoint(
  clusterId: ClusterId,
  bytes: Uint8Array,
  { use = 'seal', open = openEnvelope }: { use?: Use; open?: typeof openEnvelope } = {},
): Checkpoint {
  const { signer, payload } = open(domain(clusterId, use), bytes);
  const { seq, hash, timeMs } = decode(
    'audit log checkpoint',
    checkpointSchema,
    payload,
    CHECKPOINT_BYTES,
  );
  return { signer, seq, hash, timeMs };
}
