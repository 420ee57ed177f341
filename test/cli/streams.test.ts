/** The command line's streams survive a dead connection, against a scripted daemon. */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { millis } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { Clock } from '../../src/base/ports.ts';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import { reconnect } from '../../src/cli/terminal/reconnect.ts';
import { hostClock } from '../../src/client/host-clock.ts';
import { readEndpoints } from '../../src/client/node/endpoints.ts';
import { sseFrame } from '../../src/frontends/http/sse-body.ts';

type Step = (response: ServerResponse) => void;
const thenSilence =
  (text: string): Step =>
  (response) =>
    void response.write(text);
const thenReset =
  (text: string): Step =>
  (response) =>
    void response.write(text, () => response.destroy());

/** Answers each connection with the next step. The idle timeout is 40 times shorter. */
async function scripted(...steps: Step[]) {
  const cursors: unknown[] = [];
  const warnings: string[] = [];
  const server = createServer(({ headers }, response) => {
    cursors.push(headers['last-event-id']);
    steps.shift()?.(response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const client = new ControlClient({
    socketPath: '',
    endpoint: readEndpoints([url], [], [])[0],
    timeoutMs: 3_600_000,
    clock: { ...hostClock, after: (ms, fn) => hostClock.after(ms / 40, fn) },
    onWarning: (text) => warnings.push(text),
  });
  return { client, cursors, warnings };
}

async function take<T>(count: number, items: AsyncIterable<T>): Promise<T[]> {
  const taken: T[] = [];
  for await (const item of items) if (taken.push(item) === count) break;
  return taken;
}

const version = (address: string, cursor: string): string =>
  sseFrame(cursor, 'put', { address, version: 1, pin: 'p', kind: 'put', cursor });

it('watch resumes at its cursor when the heartbeats stop in the middle of an event', async () => {
  const [a, b] = [version('a', 'f.1'), version('b', 'f.2')];
  const { client, cursors } = await scripted(thenSilence(a + b.slice(0, 30)), thenSilence(b));
  expect(await take(2, client.watch('*'))).toMatchObject([{ address: 'a' }, { address: 'b' }]);
  expect(cursors).toEqual([undefined, 'f.1']);
});

it('watch does not repeat an interrupted initial listing', async () => {
  const [a, b] = [version('a', '0.0'), version('b', 'f.2')];
  const { client } = await scripted(thenReset(a), thenSilence(a + b));
  expect(await take(2, client.watch('*', '0.0'))).toMatchObject([
    { address: 'a' },
    { address: 'b' },
  ]);
});

it('reports a possible gap if the daemon gave no cursor, as 0.3 does, or restarted', async () => {
  const { client, warnings } = await scripted(
    thenReset(': alive\n\n'),
    thenReset(sseFrame('aa.7', 'x', 1)),
    thenSilence(sseFrame('bb.1', 'x', 2)),
  );
  const events = await take(3, client.events({ follow: true }));
  expect(events.map(({ event }) => event)).toEqual(['lagged', 'x', 'x']);
  expect(warnings).toEqual([expect.stringContaining('restarted')]);
});

it('a truncated history is an error', async () => {
  const { client } = await scripted(thenReset(sseFrame('aa.1', 'x', 1)));
  await expect(take(2, client.events({ after: '0.0', follow: false }))).rejects.toMatchObject({
    code: 'DAEMON_UNREACHABLE',
  });
});

describe('reconnection', () => {
  /** Fails for an hour of virtual time. Returns the seconds until the outcome, and the outcome. */
  async function outcome(isRemote: boolean, system: string, waitMs = 0): Promise<[number, string]> {
    let now = 0;
    const clock: Clock = {
      wallMs: () => now,
      now: () => millis(now),
      after(ms, fn) {
        now += ms;
        queueMicrotask(fn);
        return () => {};
      },
    };
    const attempt = async (): Promise<string> => {
      if (now >= 3_600_000) return 'resumed';
      if (system === 'BUSY' && now >= 1) return 'resumed';
      if (system === 'BUSY') throw new BzzzError('BUSY', 'no', { details: { waitMs } });
      const cause = Object.assign(new Error(system), { code: system });
      const details = { connectionRefused: system === 'ECONNREFUSED' };
      throw new BzzzError('DAEMON_UNREACHABLE', 'no', { cause, details });
    };
    const options = { isRemote, clock, signal: undefined, onOutage() {} };
    const result = await reconnect(attempt, options).catch(({ code }) => code);
    return [Math.floor(now / 1_000), result];
  }

  it('waits out a network outage', async () => {
    expect(await outcome(true, 'ENETUNREACH')).toEqual([3_600, 'resumed']);
  });

  it('waits as long as a busy daemon asks', async () => {
    expect(await outcome(false, 'BUSY', 3_000)).toEqual([3, 'resumed']);
  });

  it('does not let a host stop the command by asking for a long wait', async () => {
    expect(await outcome(true, 'BUSY', 86_400_000)).toEqual([5, 'resumed']);
  });

  it('gives a stopped daemon 30 seconds', async () => {
    expect(await outcome(false, 'ENOENT')).toEqual([30, 'DAEMON_UNREACHABLE']);
    expect(await outcome(true, 'ECONNREFUSED')).toEqual([30, 'DAEMON_UNREACHABLE']);
  });
});
