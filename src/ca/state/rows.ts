/**
 * The layout of the table `ca`, and the schemas that its rows share with peer messages.
 * @module
 */
import { z } from 'zod';
import type { KeyId } from '../../base/brands.ts';
import { field, wireObject } from '../../base/codec.ts';
import type { Env, KeyValue } from '../../base/ports.ts';
import { messageCodec } from '../../base/rpc.ts';
import { CA_LIMITS, type CaFormat, type ManagedKey } from '../types.ts';

export const CA_TABLE = 'ca';
/** Maps each host name of the listener to the CA that owns it. */
export const CA_NAMES_TABLE = 'ca-names';

export const ROWS = {
  /** Present once this host serves the CA. */
  known: (keyId: KeyId) => `${keyId}/known`,
  /** Present while this host may lack revocations that it once confirmed. A restore writes it. */
  waiting: (keyId: KeyId) => `${keyId}/waiting`,
  contributed: (keyId: KeyId) => `${keyId}/contributed`,
  /** The accounts that paid for a revocation. */
  charge: (keyId: KeyId, serial: string) => `${keyId}/charge/${serial}`,
  /** The date of a revocation that leaves the certificate's key usable. */
  routine: (keyId: KeyId, serial: string) => `${keyId}/routine/${serial}`,
  chain: (keyId: KeyId) => `${keyId}/chain`,
  /** The first chain that was replaced. Clients may still trust an adopted root after its renewal. */
  firstChain: (keyId: KeyId) => `${keyId}/first-chain`,
  list: (keyId: KeyId, id: string) => `${keyId}/list/${id}`,
  certificate: (keyId: KeyId, id: string) => `${keyId}/certificate/${id}`,
} as const;

export type Change = 'chain' | 'lists' | 'inventory' | 'waiting';

export interface StateDeps extends Pick<Env, 'clock' | 'log'> {
  readonly kv: KeyValue;
  readonly key: () => ManagedKey;
  readonly format: () => CaFormat;
  /** Whether the inventories of this key's creator, or all inventories, use too much memory. */
  readonly isMemoryFull?: () => boolean;
  readonly onChange: (change: Change) => void;
}

const { certificateBytes, chainLength } = CA_LIMITS;
/** The limit leaves room for the signature. */
export const certificateField: z.ZodType<Uint8Array> = field.bytesUpTo(certificateBytes + 256);
export const chainField = z.array(certificateField).min(1).max(chainLength).readonly();
export const serialField = z.string().regex(/^[0-9a-f]{1,42}$/);
/** Any time that `Date` can format. */
export const timeField = field.uint.refine((ms) => ms <= 8.64e15, 'invalid time');

export const attributionFields = {
  source: z.enum(['manual', 'acme', 'listener', 'import']),
  via: field.peerId,
  by: field.text(256),
};

export const entrySchema = wireObject({
  ...attributionFields,
  id: field.hash<string>(),
  isSigned: z.boolean(),
  serial: serialField,
  subject: field.text(certificateBytes),
  names: z.array(field.text(certificateBytes)).max(512).readonly(),
  role: z.enum(['client', 'server']),
  from: timeField,
  until: timeField,
});

/** The row repeats the certificate's fields, so that a start need not parse certificates. */
export const certificateRow = messageCodec(
  'inventory row',
  wireObject({ entry: entrySchema, bytes: certificateField, isReplica: z.boolean().optional() }),
  4 * certificateBytes,
);

export const chainRow = messageCodec(
  'CA certificate row',
  wireObject({ certificates: chainField, until: timeField }),
  (chainLength + 1) * certificateBytes,
);
