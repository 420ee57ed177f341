/** Tests how requests end when the daemon shuts down. */

import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { Api } from '../../src/api/api.ts';
import type { NodeContext } from '../../src/api/core/context.ts';
import { operation } from '../../src/api/core/operation.ts';
import { GRACE_MS } from '../../src/api/running-requests.ts';
import { UNKNOWN_BUDGET } from '../../src/base/budgets.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { isOutcomeUnknown } from '../../src/client/retry-policy.ts';
import { systemClock } from '../../src/system/system.ts';
import { noDepartures } from '../support/departures.ts';
import { testClock } from '../support/world.ts';

it.each([
  ['DISK_FAILED', true, 'DRAINING'],
  ['INTERNAL', true, 'DRAINING'],
  ['NOT_FOUND', true, 'NOT_FOUND'],
  ['DISK_FAILED', false, 'DISK_FAILED'],
] as const)('%s with the store closed: %s is reported as %s', async (thrown, closes, code) => {
  const node = { isClosed: false };
  const context = async () => ({ node }) as unknown as NodeContext;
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

/** Starts an expensive request that runs until `finish` is called. */
async function startRequest(retry: 'always' | 'with-key' | 'joined') {
  const clock = testClock();
  const context = async () => ({ node: { departures: noDepartures } }) as unknown as NodeContext;
  const api = new Api({ clock, context, record() {}, auditsReads: () => false });
  const started = Promise.withResolvers<void>();
  const work = Promise.withResolvers<string>();
  const waiting = operation({
    scope: 'read',
    budget: UNKNOWN_BUDGET,
    retry,
    trust: { oneHost: 'ownState' },
    isExpensive: true,
    run() {
      started.resolve();
      return work.promise;
    },
  });
  const { signal } = new AbortController();
  const request = { grant: 'owner', sender: 'owner', name: 'test', label: 'test', signal } as const;
  const invoke = () => api.invoke(waiting, request, String).catch((error: BzzzError) => error);
  const result = invoke();
  await started.promise;
  return { api, clock, invoke, result, finish: () => work.resolve('done') };
}

it('lets a running request finish, and starts no other', async () => {
  const { api, clock, invoke, result, finish } = await startRequest('with-key');
  const drained = api.drain();
  clock.advance(GRACE_MS - 1);
  await setImmediate();
  finish();
  await drained;
  expect(await result).toBe('done');
  expect(await invoke()).toMatchObject({ code: 'DRAINING' });
});

it.each([
  ['with-key', true],
  ['always', true],
  ['joined', false],
] as const)('a stuck request with retry %s gets an unknown outcome: %s', async (retry, fails) => {
  const { api, clock, result, finish } = await startRequest(retry);
  const drained = api.drain();
  clock.advance(GRACE_MS);
  await drained;
  finish();
  const outcome = await result;
  expect(outcome instanceof BzzzError && isOutcomeUnknown(outcome)).toBe(fails);
});
