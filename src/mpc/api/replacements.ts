/**
 * Request and response schemas of the API for host replacements, which move every key of a lost
 * host to a new one.
 * @module
 */
import { z } from 'zod';
import { count, hex, peerId, text, time, type ViewOf } from '../../base/api-schemas.ts';
import { reasonSchema } from '../sessions/approver.ts';

export const MAX_REPLACED_HOSTS = 8;
/** The most key changes in one approval. Their IDs must fit into one message. */
export const MAX_REPLACEMENT_CHANGES = 12_288;

const hostList = text(128 * MAX_REPLACED_HOSTS).meta({
  description: 'Host names or peer IDs (comma-separated)',
});

export const replacementHosts = z.strictObject({ old: hostList, new: hostList });

const addition = z.strictObject({
  peerId,
  name: text(256).exactOptional(),
  admit: z.boolean().meta({ description: 'The new host is waiting for its admission' }),
  recoveryKey: z
    .strictObject({ recipient: text(256), passKey: text(256) })
    .exactOptional()
    .meta({ description: "The new host's line, which this host's recovery list lacks" }),
});
export type Addition = ViewOf<typeof addition>;

export const approveReplacementRequest = z.strictObject({
  changes: z
    .array(z.string().regex(/^[0-9a-f]{64}$/))
    .max(MAX_REPLACEMENT_CHANGES)
    .meta({ description: 'The `changes` of all keys that the operator reviewed' }),
  additions: z
    .array(addition)
    .max(MAX_REPLACED_HOSTS)
    .optional()
    .meta({ description: "The `additions` that the host's owner reviewed" }),
  reason: reasonSchema.default(''),
});

export const startReplacementRequest = approveReplacementRequest.extend(replacementHosts.shape);

export const denyReplacementRequest = z.strictObject({ reason: reasonSchema.default('') });

const key = z.strictObject({
  keyId: hex,
  name: z.string(),
  state: z.enum(['approval', 'offline', 'moving', 'done', 'denied', 'blocked', 'retired']).meta({
    description: 'In the first three states, the key can still move without a new request',
  }),
  reason: z.string().exactOptional(),
  waitingFor: z.array(peerId).meta({ description: 'Hosts that must approve or come online' }),
  answer: z
    .enum(['waiting', 'approved', 'none'])
    .meta({ description: "Whether this host's approval covers the key; `none` if it has no vote" }),
  changes: z.array(hex).meta({ description: 'IDs of the key changes that remain' }),
  threshold: count,
  holders: z.array(peerId).meta({ description: 'The holders after these changes' }),
  requesters: z.array(peerId).meta({ description: 'The requesters after these changes' }),
  unconfirmedBy: z.array(peerId).exactOptional().meta({
    description: 'For a moved key, the holders that have not confirmed their new shares',
  }),
  losesHolder: z.boolean().meta({ description: 'The new host is a holder already' }),
});
export type ReplacementKeyView = ViewOf<typeof key>;

const preparation = z.strictObject({
  peerId,
  command: z.enum(['recovery set', 'recovery unlock']),
  unlisted: z
    .array(peerId)
    .exactOptional()
    .meta({ description: "The holders that the host's recovery list omits" }),
  byApproval: z
    .boolean()
    .exactOptional()
    .meta({ description: "The owner's approval of the replacement makes the command unnecessary" }),
});
export type Preparation = ViewOf<typeof preparation>;

export const replacement = z.strictObject({
  id: hex,
  hosts: z.array(z.strictObject({ old: peerId, new: peerId })),
  requested: z
    .boolean()
    .meta({ description: "The old hosts are removed, and a host's approval is in effect" }),
  pending: z.boolean().meta({ description: "A key is waiting for this host's first decision" }),
  decisions: z.array(
    z.strictObject({
      peerId,
      state: z.enum(['approved', 'denied']),
      by: z.string(),
      reason: z.string(),
      expiresAt: time,
    }),
  ),
  keys: z.array(key),
  preparations: z.array(preparation).exactOptional().meta({
    description: 'Commands that must run on hosts before the protected keys can move',
  }),
  additions: z.array(addition).exactOptional().meta({
    description: "In a plan for the host's owner: what an approval covers besides the keys",
  }),
});
export type ReplacementView = ViewOf<typeof replacement>;
