/**
 * The API's view of a request that needs approval by users. Approvers' clients validate it, and
 * trust only the fields that its ID covers.
 * @module
 */
import { z } from 'zod';
import { requestHash, type UserRequest } from '../../access/statements.ts';
import { ACCESS_LIMITS, LOGIN_NAME } from '../../access/types.ts';
import { count, type ViewOf } from '../../base/api-schemas.ts';
import type { ClusterId } from '../../base/brands.ts';
import { taggedHashHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { SUITES } from '../../threshold/suite-names.ts';
import { callerSchema, reasonSchema } from '../sessions/approver.ts';

/** One key can use half of what the other keys leave free of each, except `ended`. */
export const PENDING_LIMITS = {
  perUser: 32,
  /** Each request occupies one of the API's 256 connections, and approvers need some too. */
  perHost: 128,
  /** Messages and attached content in memory. */
  bytes: 64 * 1_048_576,
  /** Large messages on disk. They share the spool with those that are being signed. */
  spooledBytes: LIMITS.spoolBytes,
  /** Ended requests that are still listed. */
  ended: 128,
} as const;

/** With a shorter ID, a requester could find a harmless and a harmful request that share it. */
export const PENDING_ID_DIGITS = 40;

const base64 = z.string().meta({ description: 'Base64' });
const name = z.string().regex(LOGIN_NAME);

/** Everything about the key that affects how a message is displayed. */
const key = z.object({
  name: name.meta({ description: "The key's name in the access list" }),
  keyId: z.string().regex(/^[0-9a-f]{64}$/),
  suite: z.enum(SUITES),
  groupKey: z.string().regex(/^(?:[0-9a-f]{2}){32,33}$/),
});

/** Strict, because it is displayed next to the verified message. */
const decision = z.object({
  peerId: z.string().regex(/^\w{1,64}$/),
  state: z.enum(['approved', 'denied']),
  by: callerSchema,
  reason: reasonSchema.optional(),
});

export const pendingRequest = z.object({
  id: z.string(),
  request: z.string().meta({ description: 'The request that the user signed: DAG-CBOR in base64' }),
  key,
  state: z.enum(['waiting', 'approved', 'denied', 'cancelled', 'expired']),
  needs: count.meta({ description: 'Number of approvals still needed' }),
  cause: z.enum(['rule', 'total']).optional().meta({
    description:
      'Why the request needs more approvals than the guard requires: the rules that ask for fewer do not allow it, or it would exceed their totals',
  }),
  waitingFor: z.array(name).meta({ description: 'Users who can still approve' }),
  decisions: z.array(decision).max(ACCESS_LIMITS.approvals).optional(),
  createdAt: z.iso.datetime(),
  deadline: z.iso.datetime(),
});
export type PendingView = ViewOf<typeof pendingRequest>;

/** Empty for a decryption, for a message above 1 MiB, and once the request has ended. */
export const pendingContent = z.object({ message: base64.optional(), shown: base64.optional() });

export const pendingId = (
  clusterId: ClusterId,
  request: UserRequest,
  { name, keyId, suite, groupKey }: PendingView['key'],
): string =>
  taggedHashHex(
    'bzzz/access/pending/1',
    requestHash(clusterId, request),
    ...[name, keyId, suite, groupKey],
  ).slice(0, PENDING_ID_DIGITS);

export const notPending = ({ id, state }: PendingView): BzzzError =>
  new BzzzError('CONFLICT', `request ${id} is no longer pending (state: ${state})`, {
    hint:
      state === 'approved'
        ? 'assume that the request has taken effect'
        : 'run `bzzz session ls` to see whether it was repeated under a new ID',
    details: { tooLate: state === 'approved' },
  });
