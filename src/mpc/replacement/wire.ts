/**
 * Wire format of the topic `mpc/replace`, on which a host reports its own operator's decision on a
 * host replacement. The host also stores its own decision in this format. On `mpc/protection`, a
 * host reports whether it can receive protected keys.
 * @module
 */

import { z } from 'zod';
import type { ChangeId } from '../../base/brands.ts';
import { field, wireObject } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import { messageCodec, rpc } from '../../base/rpc.ts';
import { recoveryKeyText } from '../../roster/join-wire.ts';
import { MAX_REPLACED_HOSTS, MAX_REPLACEMENT_CHANGES } from '../api/replacements.ts';
import { callerSchema, reasonSchema } from '../sessions/approver.ts';

export const REPLACE_TOPIC = 'mpc/replace';

const schema = wireObject({
  v: z.literal(1),
  hosts: z
    .array(wireObject({ old: field.peerId, new: field.peerId }))
    .min(1)
    .max(MAX_REPLACED_HOSTS),
  state: z.enum(['approved', 'denied']),
  by: callerSchema,
  reason: reasonSchema,
  /** When the decision expires, by the sender's wall clock. */
  untilMs: field.uint,
  /** The key changes to which the sender will consent. */
  changes: z.array(field.hash<ChangeId>()).max(MAX_REPLACEMENT_CHANGES),
});

export type ReplacementMessage = z.infer<typeof schema>;

export const replacementMessage = messageCodec('replacement', schema, LIMITS.directFrameBytes);

const protectionReport = wireObject({
  /** The hosts on the sender's recovery list. */
  listed: z.array(field.peerId).max(LIMITS.rosterMembers),
  isUnlocked: z.boolean(),
  /** The sender's own line of that list. */
  recoveryKey: recoveryKeyText.exactOptional(),
});
export type ProtectionReport = z.infer<typeof protectionReport>;

export const protectionRpc = rpc(
  'mpc/protection',
  messageCodec('protection request', wireObject({}), 4_096),
  messageCodec('protection report', protectionReport, 65_536),
);
