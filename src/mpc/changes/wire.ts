/**
 * The messages about changes between hosts: requests on the topic `mpc/change`, in which both sides
 * send the changes that they know. Hosts without the tag `keys/2` never get them.
 * @module
 */
import { z } from 'zod';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import { MAX_CHANGE_BYTES, MAX_VOTE_BYTES } from '../certificate/consents.ts';

/** Direct topic. */
export const CHANGE_TOPIC = 'mpc/change';

/** Changes in one message. A host with more sends the others when they change. */
export const CHANGES_PER_MESSAGE = 16;

const statements = z.array(field.bytesUpTo(MAX_VOTE_BYTES)).max(LIMITS.parties);

/** One change with the sealed consents and denials of all operators. */
const changeSchema = wireObject({
  body: field.bytesUpTo(MAX_CHANGE_BYTES),
  consents: statements,
  denials: statements,
});
export interface ChangeMessage {
  readonly body: Uint8Array;
  readonly consents: readonly Uint8Array[];
  readonly denials: readonly Uint8Array[];
}

const changesSchema = wireObject({
  v: z.literal(1),
  changes: z.array(changeSchema).max(CHANGES_PER_MESSAGE),
});

/** @param changes at most {@link CHANGES_PER_MESSAGE}. */
export const encodeChanges = (changes: readonly ChangeMessage[]): Uint8Array =>
  encode({ v: 1, changes });

/** @throws BAD_MESSAGE. */
export const decodeChanges = (bytes: Uint8Array): readonly ChangeMessage[] =>
  decode('changes of keys', changesSchema, bytes, LIMITS.directFrameBytes).changes;
