/** The API enforces the budget of every route. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { ALL_ROUTES } from '../../scripts/generate/all-routes.ts';
import { ApiRateLimiter } from '../../src/api/rate-limiter.ts';
import { ROUTES } from '../../src/api/routes.ts';
import { API_BUDGETS, BYTES_PER_TOKEN } from '../../src/base/budgets.ts';
import { currentSender } from '../../src/system/limits/sender.ts';
import { NetworkHarness } from '../auth/harness.ts';
import { testClock } from '../support/world.ts';
import { SIGNED } from './fake-node.ts';
import { Harness } from './harness.ts';

describe('the rate limiter', () => {
  const budgetOf = (name: string) =>
    ALL_ROUTES.find((route) => route.name === name)?.operation.budget ?? expect.fail(name);

  /** Makes one call whose response has `bytes` bytes. */
  async function call(limiter: ApiRateLimiter, sender: string, name: string, bytes = 0) {
    const { signal } = new AbortController();
    await limiter.admit(budgetOf(name), {
      sender,
      name,
      signal,
      onTransferred: (charge) => charge(bytes),
    });
  }

  it.each(ALL_ROUTES.map(({ name }) => name))('limits the rate of %s', async (name) => {
    const clock = testClock();
    const limiter = new ApiRateLimiter(clock);
    const { burst, everyMs } = budgetOf(name).rate;
    const almostAll = (burst - 2) * BYTES_PER_TOKEN;
    for (const sender of ['token ci', 'owner']) {
      await call(limiter, sender, name, almostAll);
      await call(limiter, sender, name);
    }
    await expect(call(limiter, 'token ci', name)).rejects.toMatchObject({ code: 'BUSY' });
    await call(limiter, 'token other', name);
    await call(limiter, 'owner', name);
    clock.advance(Math.ceil(everyMs));
    await call(limiter, 'token ci', name);
  });

  it('refuses administrative calls above their shared rate, on every such route', async () => {
    const clock = testClock();
    const limiter = new ApiRateLimiter(clock);
    for (const name of ['start', 'stop', 'refresh', 'repair'] as const) {
      for (let i = 0; i < 2_048; i++) await call(limiter, 'group', `POST /v1/keys/:name/${name}`);
    }
    const promote = (sender: string) => call(limiter, sender, 'POST /v1/roster/promote');
    await expect(promote('group')).rejects.toMatchObject({ code: 'BUSY' });
    await promote('token ci');
    await call(limiter, 'group', 'POST /v1/sessions/:id/approve');
    clock.advance(100);
    await promote('group');
  });

  it('allows a request body on every route that reads one', () => {
    const starved = ROUTES.filter(
      ({ operation }) => operation.body && operation.budget.request.bytes === 0,
    );
    expect(starved).toEqual([]);
  });
});

it('a body with too many items is refused before it is parsed', async () => {
  const harness = await NetworkHarness.start();
  try {
    const bearer = await harness.token('ci', [{ scope: 'operate' }]);
    const { items } = API_BUDGETS.admin.request;
    const body = { participants: Array(items).fill([]) };
    const { code, text } = await harness.call(['POST', '/v1/keys'], bearer, { body });
    expect(code).toBe('BAD_REQUEST');
    expect(text).toContain(`items (limit ${items})`);
  } finally {
    await harness.stop();
  }
});

it('the web UI has its own rate limits, although it acts as the owner', async () => {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  const status = await harness.node.status();
  const senders: unknown[] = [];
  harness.node.set('status', async () => {
    senders.push(currentSender());
    return status;
  });
  const lowered = { 'x-bzzz-may': 'read,replace' };
  await harness.call('GET', '/v1/status');
  await harness.call('GET', '/v1/status', undefined, lowered);
  expect(senders).toEqual(['owner', 'page of owner']);
  await harness.call('POST', '/v1/config', {}, lowered);
  expect(harness.auditEvents).toMatchObject([{ actor: 'owner', outcome: 'refused' }]);
});

it.each([true, false])(
  'the audit event of a signature records whether it was cached: %s',
  async (cached) => {
    const harness = await Harness.start();
    onTestFinished(() => harness.stop());
    harness.node.set('sign', async () => ({ ...SIGNED, cached }));
    await harness.call('POST', '/v1/sign', { key: 'release', message: '00' });
    expect(harness.auditEvents.map(({ outcome, details }) => [outcome, details?.cached])).toEqual([
      ['ok', cached || undefined],
    ]);
  },
);
