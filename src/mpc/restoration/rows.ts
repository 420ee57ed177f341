/**
 * What `snapshot restore` leaves for the daemon to do. No backup contains these rows, so a consent
 * cannot return once it is deleted.
 *
 * | row          | content                                             |
 * | ------------ | --------------------------------------------------- |
 * | `restore`    | the snapshot's time, and whether the host rejoins   |
 * | `k/<key id>` | the owner's consent to one plan to recover the key  |
 * @module
 */
import { z } from 'zod';
import type { ChangeId, KeyId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue } from '../../base/ports.ts';
import { configHashAfter } from '../certificate/history.ts';
import type { RecoveryPlan } from '../certificate/recovery.ts';

export const RESTORATION_TABLE = 'restoration';
const RESTORE = 'restore';
const CONSENT = 'k/';
const ROW_BYTES = 8_192;

const restoreSchema = z.object({ createdAtMs: field.uint, isRejoining: z.boolean() });
export type Restore = z.infer<typeof restoreSchema>;

const consentSchema = z.object({
  participants: z.array(field.peerId).max(LIMITS.parties),
  /** Covers the source link, the rules and the new holders. */
  planHash: field.hash<string>(),
  /** The plan's change, and the configuration after it. */
  changeId: field.hash<ChangeId>(),
  configHash: field.hash<string>(),
});
export type StoredConsent = z.infer<typeof consentSchema>;

export const putRestore = (kv: KeyValue, restore: Restore): Promise<void> =>
  kv.put(RESTORE, encode(restore));

export const deleteRestore = (kv: KeyValue): Promise<void> =>
  kv.del(RESTORE, { sync: true, retry: true });

export function putConsent(kv: KeyValue, { change, config, hash }: RecoveryPlan): Promise<void> {
  const consent: StoredConsent = {
    participants: config.parties.map(({ peerId }) => peerId),
    planHash: hash,
    changeId: change.id,
    configHash: configHashAfter(change),
  };
  return kv.put(CONSENT + change.keyId, encode(consent));
}

export const deleteConsent = (kv: KeyValue, keyId: KeyId): Promise<void> =>
  kv.del(CONSENT + keyId, { sync: true, retry: true });

/** @throws BAD_MESSAGE if a row is corrupt. */
export async function loadRestore(
  kv: KeyValue,
): Promise<(Restore & { readonly consents: Map<KeyId, StoredConsent> }) | undefined> {
  const bytes = await kv.get(RESTORE);
  if (bytes === undefined) return undefined;
  const consents = new Map<KeyId, StoredConsent>();
  for await (const [row, value] of kv.entries(CONSENT)) {
    const consent = decode('recovery consent', consentSchema, value, ROW_BYTES);
    consents.set(row.slice(CONSENT.length) as KeyId, consent);
  }
  return { ...decode('restore record', restoreSchema, bytes, ROW_BYTES), consents };
}
