/**
 * Operations that list and reactivate the state that a restore left suspended.
 * @module
 */
import { z } from 'zod';
import { decodeSignedList } from '../../access/list.ts';
import { hasAdopted } from '../../access/replication/replica.ts';
import { PAGE_LISTS } from '../../access/replication/wire.ts';
import { text } from '../../base/api-schemas.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { BzzzError } from '../../base/errors.ts';
import { type Resumable, resumablesOf, type SuspendedItem } from '../../node/resumable.ts';
import { restoreProgress } from '../../status/restore-progress.ts';
import { operation, type RouteTable } from '../core/operation.ts';

const MAX_ITEMS = 4_096;

const reference = z.strictObject({ kind: text(32), id: text(128) });
const item = z.strictObject({
  ...reference.shape,
  name: z.string(),
  detail: z.string(),
  parts: z
    .array(z.string())
    .readonly()
    .optional()
    .meta({ description: "The users of an access list, or the gap in a CA's inventory" }),
});

const listSuspended = operation({
  summary: 'List what a restore left suspended, and the progress of the restore',
  scope: 'owner',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'owner' },
  response: z.strictObject({
    suspended: z.array(item),
    warnings: z.array(z.string()),
    restore: z.array(z.strictObject({ step: z.string(), done: z.boolean(), detail: z.string() })),
  }),
  run: ({ node }) => {
    const kinds = resumablesOf(node).filter((one) => one.suspended().length > 0);
    return {
      suspended: kinds.flatMap((one) =>
        one.suspended().map((found) => ({ kind: one.kind, ...found })),
      ),
      warnings: kinds.flatMap(({ warnings }) => warnings),
      restore: restoreProgress(node),
    };
  },
});

const resume = operation({
  summary: 'Reactivate suspended items, such as restored API tokens',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: {
    action: 'node.resume',
    describe: (_call, result) => ({ details: result ? { items: result.resumed.length } : {} }),
  },
  body: z.strictObject({ items: z.array(reference).min(1).max(MAX_ITEMS) }),
  response: z.strictObject({ resumed: z.array(item) }),
  run: async ({ node }, { body }) => {
    const suspended = new Map<string, { resumable: Resumable; found: SuspendedItem }>();
    for (const resumable of resumablesOf(node)) {
      for (const found of resumable.suspended())
        suspended.set(`${resumable.kind}:${found.id}`, { resumable, found });
    }
    const chosen = body.items.flatMap(({ kind, id }) => {
      const match = suspended.get(`${kind}:${id}`);
      if (match !== undefined) return match;
      if (resumablesOf(node).some((one) => one.kind === kind && one.isActive?.(id))) return [];
      throw new BzzzError('NOT_FOUND', `this host has no suspended ${kind} with ID ${id}`, {
        why: 'it may have changed since it was listed; nothing was resumed',
        hint: 'run `bzzz resume --list` to see what is suspended',
      });
    });
    const resumed: z.infer<typeof item>[] = [];
    for (const { resumable, found } of new Set(chosen)) {
      const { kind } = resumable;
      const { id, name } = found;
      await resumable.resume(id);
      // One event per item, because a later item may fail, and the audit log truncates long lists.
      node.deps.recorder.record({
        actor: 'owner',
        action: `${kind}.resume`,
        outcome: 'ok',
        details: { id, name },
      });
      resumed.push({ kind, ...found });
    }
    return { resumed };
  },
});

const applyLists = operation({
  summary: 'Apply later signed access lists, even while the list is suspended',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'access.catch-up',
  body: z.strictObject({ lists: z.array(z.base64()).min(1).max(PAGE_LISTS) }),
  response: z.strictObject({ hash: z.string() }),
  run: async ({ node: { accessLists, accessChanges, roster } }, { body }) => {
    const lists = body.lists.map((list) =>
      decodeSignedList(new Uint8Array(Buffer.from(list, 'base64')), roster.view.clusterId),
    );
    await accessLists.catchUp(lists);
    await accessChanges.apply();
    const { current, replica } = accessLists;
    if (current && lists.every(({ hash }) => hasAdopted(replica, hash)))
      return { hash: current.hash };
    throw new BzzzError('CONFLICT', "a list does not continue this host's access list", {
      why: 'the host may have received other changes in the meantime',
      hint: 'run `bzzz resume FILE` again',
    });
  },
});

export const resumeRoutes = {
  'GET /v1/resume': { operation: listSuspended },
  'POST /v1/resume': { operation: resume },
  'POST /v1/resume/lists': { operation: applyLists },
} satisfies RouteTable;
