/**
 * Confirmations, the permanent proof that a key change took effect. A consent expires, because the
 * change may still be abandoned. A holder signs a confirmation only after it has applied the
 * change, so a threshold of confirmations includes one from an honest holder that checked the
 * consents in time.
 *
 * They are signed with the identity key, like the consents. A share may have been wiped or
 * refreshed by the time that the proof is needed. They are collected after the change, so they
 * travel beside the certificate. Only a compacted certificate contains some (compaction.ts). A
 * protected key also needs share proofs of its latest state (state-proof.ts).
 * @module
 */
import { z } from 'zod';
import type { ClusterId, KeyId, PeerId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { openEnvelope } from '../../base/envelope.ts';
import { isBadMessage } from '../../base/errors.ts';
import type { Signer } from '../../base/ports.ts';
import type { KeyConfig } from '../types.ts';

export const MAX_CONFIRMATION_BYTES = 512;
/** Per key. They must fit in a request of `mpc/key-state`, which is limited to 128 items. */
const MAX_CONFIRMATIONS = 96;

/** The signed confirmations of one key, in a message or a database row. */
export const confirmationList: z.ZodType<readonly Uint8Array[]> = z
  .array(field.bytesUpTo(MAX_CONFIRMATION_BYTES))
  .max(MAX_CONFIRMATIONS);

/** A host's signed statement that it has applied a configuration of a key. */
export interface Confirmation {
  readonly by: PeerId;
  /** Not the change's id, because the branches of a resolved fork end in different changes. */
  readonly configHash: string;
  readonly envelope: Uint8Array;
}

/** A change in this host's history of a key, and who can confirm it. */
export interface AppliedChange {
  /** The hash of the configuration after the change. */
  readonly configHash: string;
  /** The persistent holders and the threshold before the change. */
  readonly holders: readonly PeerId[];
  readonly threshold: number;
  readonly isReshare: boolean;
  /** The holders after the change. */
  readonly after: Pick<KeyConfig, 'threshold' | 'parties'>;
}

const schema = z.strictObject({
  v: z.literal(1),
  keyId: field.hash<KeyId>(),
  config: field.hash<string>(),
});

const domain = (clusterId: ClusterId): string => `bzzz/${clusterId}/key/confirmation/1`;

export function signConfirmation(
  keyId: KeyId,
  configHash: string,
  clusterId: ClusterId,
  signer: Signer,
): Confirmation {
  const envelope = signer.seal(domain(clusterId), encode({ v: 1, keyId, config: configHash }));
  return { by: signer.peerId, configHash, envelope };
}

/**
 * Verifies the confirmations of one key. It stops at the first invalid one instead of throwing,
 * because the certificate that came with them can still be used.
 */
export function openConfirmations(
  envelopes: readonly Uint8Array[],
  keyId: KeyId,
  clusterId: ClusterId,
): readonly Confirmation[] {
  const opened: Confirmation[] = [];
  try {
    for (const envelope of envelopes) {
      const { signer, payload } = openEnvelope(domain(clusterId), envelope);
      const body = decode('confirmation', schema, payload, MAX_CONFIRMATION_BYTES);
      if (body.keyId !== keyId) break;
      opened.push({ by: signer, configHash: body.config, envelope: new Uint8Array(envelope) });
    }
  } catch (error) {
    if (!isBadMessage(error)) throw error;
  }
  return opened;
}

/** Selects exactly a threshold of confirmations of a change. Undefined if there are too few. */
export function confirmingQuorum(
  { configHash, holders, threshold }: AppliedChange,
  available: readonly Confirmation[],
): readonly Confirmation[] | undefined {
  const found = holders.flatMap(
    (by) => available.find((one) => one.by === by && one.configHash === configHash) ?? [],
  );
  return found.length < threshold ? undefined : found.slice(0, threshold);
}

/**
 * Selects the confirmations that an outdated host can need. `advance` checks the expiry of the last
 * change and of every reshare, so a confirmed change makes those of earlier rule changes obsolete.
 * @param changes newest first.
 * @param find returns a holder's confirmation of a configuration, if there is one.
 */
export function selectConfirmations(
  changes: readonly AppliedChange[],
  find: (by: PeerId, configHash: string) => Confirmation | undefined,
): readonly Confirmation[] {
  const selected: Confirmation[] = [];
  let isSuperseded = false;
  for (const { configHash, holders, threshold, isReshare } of changes) {
    if (isSuperseded && !isReshare) continue;
    const found = holders.flatMap((by) => find(by, configHash) ?? []);
    if (selected.length + found.length > MAX_CONFIRMATIONS) break;
    selected.push(...found);
    isSuperseded ||= found.length >= threshold;
  }
  return selected;
}
