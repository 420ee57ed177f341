/** What the dispatcher reports about the reachability of hosts and the outcome of a write. */
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { Dispatcher } from '../../src/client/dispatcher.ts';
import { MockHost } from '../../src/client/mock.ts';
import type { ReachabilityEvent } from '../../src/client/reachability.ts';
import type { CallKind } from '../../src/client/retry-policy.ts';
import { testClock } from '../support/world.ts';
import { clientFixture, TestHost } from './support.ts';

it.each(['read', 'other'] as const)(
  'a call of kind %s without a response does not mark a host as reachable',
  async (kind: CallKind) => {
    const clock = testClock();
    const host = new TestHost('h1', new MockHost(clock));
    host.mode = 'unresponsive';
    const seen: ReachabilityEvent[] = [];
    const notice = (event: ReachabilityEvent): boolean => seen.push(event) > 0;
    const calls = new Dispatcher(
      { retryAttempts: 0 },
      {
        hosts: [host],
        clock,
        closed: new AbortController().signal,
        jitter: () => 0,
        report: notice,
      },
    );
    const read = async (): Promise<string> => 'an answer';
    const call = calls.run({ kind, method: 'GET', path: '/v1/status', timeoutMs: 1_000, read });
    const failed = expect(call).rejects.toMatchObject({ code: 'TIMEOUT' });
    await setImmediate();
    clock.advance(1_000);
    await failed;
    expect(seen).not.toContain('responded');
  },
);

it('reports an unknown outcome and the key if a retry of a write is refused', async () => {
  const { bzzz, hosts, during } = clientFixture(2, { backend: 'real' });
  const address = 'ucxl://shared:notes@lab:t/page';
  let attempts = 0;
  for (const host of hosts) {
    host.mode = 'lossy';
    host.injectError = ({ method }) =>
      method === 'POST' && attempts++ > 0 ? new BzzzError('BUSY', 'overloaded') : undefined;
  }
  const failed = bzzz.put(address, 'x', { ifVersion: 0 }).catch((thrown: unknown) => thrown);
  const error = (await during(failed)) as BzzzError;
  expect(attempts).toBeGreaterThan(1);
  expect(error).toMatchObject({ code: 'DAEMON_UNREACHABLE', details: { sent: true } });
  for (const host of hosts) {
    host.mode = 'up';
    host.injectError = () => undefined;
  }
  const again = bzzz.put(address, 'x', { ifVersion: 0, request: String(error.details.request) });
  expect(await during(again)).toMatchObject({ version: 1 });
});
