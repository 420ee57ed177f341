/** The worker pool that copies and deletes trees. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { type Batch, runBatch } from '../../src/cli/commands/content/batch.ts';
import { Context } from '../../src/cli/terminal/context.ts';
import { addressOfPath } from '../../src/ucxl/file-paths.ts';

const items = Array.from({ length: 100 }, (_, i) => ({ address: addressOfPath(`dir/${i}`), i }));

function run(work: Batch<(typeof items)[number]>['work'], signal = new AbortController().signal) {
  const sink = { write: () => {} };
  const io = { out: sink, err: sink, stdin: process.stdin, env: {} };
  return runBatch(new Context({}, new Map(), signal, io), {
    directory: addressOfPath('dir'),
    verb: 'copied',
    items,
    warnings: new Set(),
    continuesAfter: ['DISK_FAILED'],
    work,
  });
}

it('runs eight files at a time, and waits for a rate limit', async () => {
  let [running, most] = [0, 0];
  const calls: number[] = [];
  await run(async ({ i }) => {
    most = Math.max(most, ++running);
    await nextTurn();
    running--;
    if (calls.push(i) === 50) throw new BzzzError('BUSY', 'too fast', { details: { waitMs: 1 } });
    return {};
  });
  expect([most, calls.length, new Set(calls).size]).toEqual([8, 101, 100]);
});

it('continues after an error in one file, and stops if the daemon is gone', async () => {
  const failing = run(async ({ i }) => {
    if (i === 0) throw new BzzzError('DISK_FAILED', 'cannot read');
    if (i >= 50) throw new BzzzError('DAEMON_UNREACHABLE', 'cannot connect');
    return {};
  });
  await expect(failing).rejects.toMatchObject({
    code: 'DAEMON_UNREACHABLE',
    message: expect.stringMatching(/^dir\/: 49 files copied, \d failed, 4\d not attempted$/),
  });
});

it('starts no file after an interrupt', async () => {
  const interrupt = new AbortController();
  let calls = 0;
  const interrupted = run(async () => {
    if (++calls === 20) interrupt.abort(new Error('interrupted'));
    return {};
  }, interrupt.signal);
  await expect(interrupted).rejects.toThrow('interrupted');
  expect(calls).toBe(20);
});
