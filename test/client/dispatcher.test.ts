/** What the dispatcher reports about the reachability of hosts. */
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { Dispatcher } from '../../src/client/dispatcher.ts';
import { MockHost } from '../../src/client/mock.ts';
import type { ReachabilityEvent } from '../../src/client/reachability.ts';
import type { CallKind } from '../../src/client/retry-policy.ts';
import { testClock } from '../support/world.ts';
import { TestHost } from './support.ts';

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
