/** The control API enforces every row of the route table. */
import { EventEmitter } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import { BYTES_PER_TOKEN, ROUTE_BUDGETS, type RouteName } from '../../../src/base/budgets.ts';
import { ROUTES } from '../../../src/frontends/http/app.ts';
import { budgetOf, RouteDispatcher } from '../../../src/system/limits/route-dispatcher.ts';
import { currentSender } from '../../../src/system/limits/sender.ts';
import { SIGNED } from '../../api/fake-services.ts';
import { Harness } from '../../api/harness.ts';
import { NetworkHarness } from '../../auth/harness.ts';
import { testClock } from '../../support/world.ts';

describe('the dispatcher of routes', () => {
  /** One call whose response has this many bytes. @returns the sender that the handler saw. */
  async function call(dispatcher: RouteDispatcher, sender: string, name: RouteName, bytes = 0) {
    const socket = { bytesRead: 0, bytesWritten: 0 };
    const outgoing = new EventEmitter();
    const exchange = { incoming: { socket }, outgoing } as never;
    const account = { sender, name, budget: budgetOf(name) };
    const seen = await dispatcher.dispatch(account, exchange, async () => currentSender());
    socket.bytesWritten += bytes;
    outgoing.emit('close');
    return seen;
  }

  it.each(Object.keys(ROUTE_BUDGETS) as RouteName[])('limits the rate of %s', async (name) => {
    const clock = testClock();
    const dispatcher = new RouteDispatcher(clock);
    const { burst, everyMs } = ROUTE_BUDGETS[name].rate;
    const almostAll = (burst - 2) * BYTES_PER_TOKEN;
    for (const sender of ['token ci', 'owner']) {
      await call(dispatcher, sender, name, almostAll);
      expect(await call(dispatcher, sender, name)).toBe(sender);
    }
    await expect(call(dispatcher, 'token ci', name)).rejects.toMatchObject({ code: 'BUSY' });
    expect(await call(dispatcher, 'token other', name)).toBe('token other');
    expect(await call(dispatcher, 'owner', name)).toBe('owner');
    clock.advance(Math.ceil(everyMs));
    expect(await call(dispatcher, 'token ci', name)).toBe('token ci');
  });

  it('refuses administrative calls above their shared rate, on every such route', async () => {
    const clock = testClock();
    const dispatcher = new RouteDispatcher(clock);
    for (const name of ['start', 'stop', 'refresh', 'repair'] as const) {
      for (let i = 0; i < 2_048; i++)
        await call(dispatcher, 'group', `POST /v1/keys/:name/${name}`);
    }
    const promote = (sender: string) => call(dispatcher, sender, 'POST /v1/roster/promote');
    await expect(promote('group')).rejects.toMatchObject({ code: 'BUSY' });
    expect(await promote('token ci')).toBe('token ci');
    expect(await call(dispatcher, 'group', 'POST /v1/sessions/:id/approve')).toBe('group');
    clock.advance(100);
    expect(await promote('group')).toBe('group');
  });

  it('registers no route without a budget, and gives a body to those that read one', () => {
    expect(() => budgetOf('GET /v1/unheard-of' as RouteName)).toThrow('has no budget');
    const starved = ROUTES.filter(({ name, body }) => body && budgetOf(name).request.bytes === 0);
    expect(starved).toEqual([]);
  });
});

it('the control API refuses a body with too many items before it parses it', async () => {
  const harness = await NetworkHarness.start();
  try {
    const bearer = await harness.token('ci', [{ scope: 'operate' }]);
    const { items } = ROUTE_BUDGETS['POST /v1/keys'].request;
    const body = { participants: Array(items).fill([]) };
    const { code, text } = await harness.call(['POST', '/v1/keys'], bearer, { body });
    expect(code).toBe('BAD_REQUEST');
    expect(text).toContain(`items, at most ${items}`);
  } finally {
    await harness.stop();
  }
});

it('the web UI is a sender of its own, though it acts as the owner', async () => {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  const status = await harness.node.status();
  const senders: unknown[] = [];
  harness.node.set('status', async () => {
    senders.push(currentSender());
    return status;
  });
  const lowered = { 'x-bzzz-may': 'read,approve' };
  await harness.call('GET', '/v1/status');
  await harness.call('GET', '/v1/status', undefined, lowered);
  expect(senders).toEqual(['owner', 'page of owner']);
  await harness.call('POST', '/v1/config', {}, lowered);
  expect(harness.acts).toMatchObject([{ actor: 'owner', outcome: 'refused' }]);
});

it.each([true, false])(
  'the audit row of a signature tells if it was cached: %s',
  async (cached) => {
    const harness = await Harness.start();
    onTestFinished(() => harness.stop());
    harness.node.set('sign', async () => ({ ...SIGNED, cached }));
    await harness.call('POST', '/v1/sign', { key: 'release', message: '00' });
    expect(harness.acts.map(({ outcome, details }) => [outcome, details?.cached])).toEqual([
      ['ok', cached || undefined],
    ]);
  },
);
