/**
 * The requests with which hosts exchange host seals, records of snapshots, and stored seal sets.
 * @module
 */
import { z } from 'zod';
import type { KeyId } from '../../base/brands.ts';
import { field, wireObject } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import { messageCodec, rpc } from '../../base/rpc.ts';
import { timeSchema } from './receipt.ts';
import { hostSealSchema, sealSetSchema } from './seal-set.ts';

export const SEAL_REQUEST_MS = 10_000;
/** The length of the hash that identifies a key with its holders, rules and recipients. */
export const COVERAGE_BYTES = 16;
export const MAX_COVERED_KEYS = 32_768;

/** A host's newest complete snapshot. */
export const snapshotRecordSchema = wireObject({
  createdAtMs: timeSchema,
  /** The concatenated hashes of the keys that it covers. */
  coverage: field.bytesUpTo(COVERAGE_BYTES * MAX_COVERED_KEYS) as z.ZodType<Uint8Array>,
});
export type SnapshotRecord = z.infer<typeof snapshotRecordSchema>;

const v = z.literal(1);
const hostSeal = hostSealSchema.nullable();

const hostReportSchema = wireObject({ v, hostSeal, snapshot: snapshotRecordSchema.nullable() });
export type HostReport = z.infer<typeof hostReportSchema>;
const hostReport = messageCodec('host seal report', hostReportSchema, LIMITS.directFrameBytes);

/** Push-pull: each side sends its own report. */
export const hostSealRpc = rpc('mpc/host-seal', hostReport, hostReport);

/** Fetches a peer's copies of one key's seals, or of one host seal. */
export const sealSetsRpc = rpc(
  'mpc/seal-sets',
  messageCodec(
    'seal request',
    wireObject({ v, keyId: field.hash<KeyId>().nullable(), host: field.peerId.nullable() }),
    4_096,
  ),
  messageCodec(
    'seal response',
    wireObject({ v, sets: z.array(sealSetSchema).max(2).readonly(), hostSeal }),
    LIMITS.directFrameBytes,
  ),
);
