/** Tests the error of a request that is still running when the node closes its store. */
import { expect, it } from 'vitest';
import { Api } from '../../src/api/api.ts';
import type { NodeContext } from '../../src/api/core/context.ts';
import { operation } from '../../src/api/core/operation.ts';
import { UNKNOWN_BUDGET } from '../../src/base/budgets.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { systemClock } from '../../src/system/system.ts';

it.each([
  ['DISK_FAILED', true, 'DRAINING'],
  ['INTERNAL', true, 'DRAINING'],
  ['NOT_FOUND', true, 'NOT_FOUND'],
  ['DISK_FAILED', false, 'DISK_FAILED'],
] as const)('%s with the store closed: %s is reported as %s', async (thrown, closes, code) => {
  const node = { isClosed: false };
  const context = async () => ({ node }) as NodeContext;
  const api = new Api({ clock: systemClock, context, record() {}, auditsReads: () => false });
  const failing = operation({
    scope: 'read',
    budget: UNKNOWN_BUDGET,
    retry: 'always',
    trust: { oneHost: 'ownState' },
    run() {
      node.isClosed = closes;
      throw new BzzzError(thrown, 'failed');
    },
  });
  const { signal } = new AbortController();
  const request = { grant: 'owner', sender: 'owner', name: 'test', label: 'test', signal } as const;
  await expect(api.invoke(failing, request, String)).rejects.toMatchObject({ code });
});
