/**
 * Wire format of the topic `mpc/change`, on which hosts gossip proposed changes to key
 * configurations and the operators' votes on them. The request and the response both list the
 * changes that their sender knows.
 * @module
 */
import { z } from 'zod';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import { MAX_CHANGE_BYTES, MAX_VOTE_BYTES } from '../certificate/consents.ts';
import { packedProofs } from '../certificate/state-proof.ts';

export const CHANGE_TOPIC = 'mpc/change';

/** Maximum number of changes in one message. Any others are sent when they are next updated. */
export const CHANGES_PER_MESSAGE = 16;

const votes = z.array(field.bytesUpTo(MAX_VOTE_BYTES)).max(LIMITS.parties);

/** One change, with all known signed votes for it (consents) and against it (denials). */
const changeSchema = wireObject({
  body: field.bytesUpTo(MAX_CHANGE_BYTES),
  consents: votes,
  denials: votes,
  proofs: packedProofs.exactOptional(),
});
export interface ChangeMessage {
  readonly body: Uint8Array;
  readonly consents: readonly Uint8Array[];
  readonly denials: readonly Uint8Array[];
  /** The state proofs that back the consents, if the key is protected. */
  readonly proofs?: Uint8Array;
}

const changesSchema = wireObject({
  v: z.literal(1),
  changes: z.array(changeSchema).max(CHANGES_PER_MESSAGE),
  /** In a response: the request exceeded a quota of changes (quota.ts), so the sender must retry. */
  busy: z.literal(true).exactOptional(),
});

/** @param changes at most {@link CHANGES_PER_MESSAGE}. */
export const encodeChanges = (changes: readonly ChangeMessage[], busy = false): Uint8Array =>
  encode({ v: 1, changes, ...(busy && { busy }) });

/** @throws BAD_MESSAGE. */
export const decodeChangeList = (
  bytes: Uint8Array,
): { readonly changes: readonly ChangeMessage[]; readonly busy?: true } =>
  decode('key change list', changesSchema, bytes, LIMITS.directFrameBytes);

/** @throws BAD_MESSAGE. */
export const decodeChanges = (bytes: Uint8Array): readonly ChangeMessage[] =>
  decodeChangeList(bytes).changes;
