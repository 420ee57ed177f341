/**
 * Operations on locks (node/records/locks.ts). A client may repeat each of them on any host.
 * @module
 */
import { z } from 'zod';
import { API_BUDGETS } from '../../base/budgets.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Lease, Locks } from '../../node/records/locks.ts';
import * as s from '../../schemas/schemas.ts';
import type { NodeContext } from '../core/context.ts';
import { type Call, operation, type RouteTable } from '../core/operation.ts';
import { writerFilter, writtenBy } from '../core/user-access.ts';

const MAX_WAIT_MS = 30_000;

const named = z.strictObject({
  address: s.fileAddress,
  owner: z.string().min(16).max(256).meta({
    description: 'A random secret. Generate a new one for each acquisition',
  }),
});
const held = named.extend({ token: z.int().min(1) });
const lease = z.strictObject({
  address: z.string(),
  token: z.int().meta({ description: 'The fencing token, which is higher for each new owner' }),
  ttlMs: z.int(),
  waitedMs: z.int().meta({
    description: 'The lock is held for `ttlMs`, starting this long after the request was sent',
  }),
});

const locksOf = ({ node: { records }, addresses, clock }: NodeContext): Locks =>
  new Locks({ addresses, clock, versions: records.versions, store: records.files.store });

function withUser<Body>({ body, caller, grant }: Call<unknown, Body>) {
  const by = writtenBy(caller);
  return { ...body, isVisible: writerFilter(grant), ...(by !== undefined && { by }) };
}

const common = {
  scope: 'write',
  budget: API_BUDGETS.work,
  retry: 'always',
  trust: { oneHost: 'files' },
  target: ({ addresses }: NodeContext, { body }: Call<unknown, { readonly address: string }>) => ({
    address: addresses.seriesOf(body.address),
  }),
} as const;

const withToken = (held: Pick<Lease, 'token'> | undefined) => ({
  details: held === undefined ? {} : { version: held.token },
});

const acquireLock = operation({
  ...common,
  summary: 'Acquire a lock (fails with a conflict if it is still held after `waitMs`)',
  description: 'If this owner already holds the lock, the call renews it and returns its token.',
  isWaiting: true,
  audit: { action: 'lock.acquire', describe: (_call, result) => withToken(result) },
  body: named.extend({
    ttlMs: z.int().meta({ description: `From ${LIMITS.minTtlMs} to ${LIMITS.maxTtlMs}` }),
    waitMs: z.int().min(0).max(MAX_WAIT_MS).default(0),
  }),
  response: lease,
  run: (context, call) => locksOf(context).acquire(withUser(call), call.signal),
});

const renewLock = operation({
  ...common,
  summary: 'Renew a lock for its TTL (fails with GONE if the lock was lost)',
  // Successful renewals would fill the log, and add nothing to the acquisition and the release.
  audit: {
    action: 'lock.renew',
    describe: (call, result) => (result === undefined ? withToken(call?.body) : undefined),
  },
  body: held,
  response: lease,
  run: (context, call) => locksOf(context).renew(withUser(call), call.signal),
});

const releaseLock = operation({
  ...common,
  summary: 'Release a lock (does nothing unless this owner holds it with this token)',
  audit: { action: 'lock.release', describe: (call) => withToken(call?.body) },
  body: held,
  response: z.strictObject({
    address: z.string(),
    released: z.boolean().meta({ description: 'False if the lock was lost or already released' }),
  }),
  run: (context, call) => locksOf(context).release(withUser(call)),
});

export const lockRoutes = {
  'POST /v1/locks/acquire': { operation: acquireLock },
  'POST /v1/locks/renew': { operation: renewLock },
  'POST /v1/locks/release': { operation: releaseLock },
} satisfies RouteTable;
