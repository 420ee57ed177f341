/** Progress messages and retries while a command waits. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { retryAcrossRestarts } from '../../src/cli/commands/signing/session-progress.ts';
import type { Context } from '../../src/cli/terminal/context.ts';
import { type FakeNode, KEY, PEER_B, SESSION, signed } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { inProcess } from './harness.ts';

/** The server's time limit, which a long-running request must outlast. */
const LIMIT_MS = 300;
const SLOW_MS = 1_500;

let h: Harness;
beforeAll(async () => {
  h = await Harness.start({ headerMs: LIMIT_MS, bodyMs: LIMIT_MS, heartbeatMs: LIMIT_MS });
});
afterAll(() => h.stop());

/** Runs a command on a terminal against a daemon that responds slowly. */
async function slowly<K extends 'sign' | 'createKey' | 'changeKey'>(
  name: K,
  response: Awaited<ReturnType<FakeNode[K]>>,
  args: readonly string[],
) {
  const original = h.node[name];
  const late = async () => {
    await sleep(SLOW_MS);
    return response;
  };
  h.node.set(name, late as FakeNode[K]);
  try {
    const env = { BZZZ_CONTROL_SOCKET: h.path };
    return await inProcess(args, { home: h.dir, env, terminal: true });
  } finally {
    h.node.set(name, original);
  }
}

describe('a command that takes longer than a second', () => {
  const parties = [{ peerId: PEER_B, index: 2, role: 'persistent' as const, state: 'invited' }];

  it.each([
    ['sign', signed('x'), ['sign', 'release', '--message', 'x'], { kind: 'sign' }],
    ['createKey', KEY, ['key', 'create', 'release', '--threshold', '2'], { kind: 'keygen' }],
    ['changeKey', KEY, ['key', 'refresh', 'release'], { kind: 'reshare', refresh: true }],
  ] as const)(
    "%s shows which hosts it waits for, and outlasts the server's timeouts",
    async (...row) => {
      const [name, response, args, about] = row;
      const messageHash = '2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881';
      const own = { ...SESSION, ...about, key: 'release', messageHash, parties };
      const { sessions } = h.node;
      h.node.set('sessions', { ...sessions, list: () => [own] });
      const { code, stderr } = await slowly(name, response, args);
      h.node.set('sessions', sessions);
      expect([code, stderr]).toEqual([0, expect.stringMatching(/^waiting for shelf/m)]);
    },
  );
});

describe('a request that waits for hours', () => {
  const context = { inform: () => {}, signal: new AbortController().signal } as unknown as Context;
  const gone = (code: string) =>
    new BzzzError('DAEMON_UNREACHABLE', 'gone', { cause: Object.assign(new Error(), { code }) });

  it('is retried after a daemon restart', async () => {
    const left: (number | undefined)[] = [];
    const starting = new BzzzError('BUSY', 'starting', { details: { sent: false } });
    const responses = [gone('ECONNRESET'), gone('ENOENT'), starting, undefined];
    const done = await retryAcrossRestarts(context, 3_600_000, async (leftMs) => {
      const failure = responses[left.push(leftMs) - 1];
      if (failure !== undefined) throw failure;
      return 'signed';
    });
    expect([done, left.length, (left[2] ?? 0) < (left[0] ?? 0)]).toEqual(['signed', 4, true]);
  });

  it('fails immediately if no daemon was running', async () => {
    const retrying = retryAcrossRestarts(context, 3_600_000, () => Promise.reject(gone('ENOENT')));
    await expect(retrying).rejects.toMatchObject({ code: 'DAEMON_UNREACHABLE' });
  });
});
