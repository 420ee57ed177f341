/**
 * Operations that download a snapshot of the cluster, and record that it was stored.
 * @module
 */
import { z } from 'zod';
import { API_BUDGETS } from '../../base/budgets.ts';
import { field } from '../../base/codec.ts';
import { memberParty } from '../core/context.ts';
import { operation, type RouteTable } from '../core/operation.ts';

export const downloadSnapshot = operation({
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'always',
  trust: { oneHost: 'owner' },
  audit: 'snapshot.make',
  run: ({ node }, { signal }): AsyncIterable<Uint8Array> => {
    // A removed host may have the last copy of the seals, but one that never joined has nothing.
    if (node.roster.status !== 'removed') memberParty(node);
    return node.snapshots.stream(signal);
  },
});

const identified = z.strictObject({ digest: field.hash<string>() });

const confirmSnapshot = operation({
  summary: 'Confirm that a complete snapshot was stored, by the digest that its manifest signs',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: { action: 'snapshot.keep', describe: (call) => ({ details: { ...call?.body } }) },
  body: identified,
  response: identified,
  run: async ({ node }, { body }) => {
    await node.snapshots.confirm(body.digest);
    return body;
  },
});

export const snapshotRoutes = {
  'POST /v1/snapshot/kept': { operation: confirmSnapshot },
} satisfies RouteTable;
