import { expect, it } from 'vitest';
import { executorsOf } from '../../../src/node/leader-tasks/executors.ts';

const never = () => new Promise<never>(() => {});

it.each([
  ['repair', 'holders:PEER'],
  ['repair', 'ucxl://shared:notes@lab:handbook/page.md'],
  ['index', 'release'],
] as const)('P1: the job %s %s does not delay a shutdown', async (kind, subject) => {
  const executors = executorsOf(
    { resolver: { repair: never } } as never,
    () => ({ key: () => ({ address: 'ucxl://g-1:group@lab:key/public' }) }) as never,
    () => ({ run: never }) as never,
  );
  const stop = new AbortController();
  const job = executors[kind]?.(subject, stop.signal, {} as never).catch((reason) => reason);
  stop.abort('stopped');
  const nextTurn = new Promise((resolve) => setImmediate(resolve, 'still running'));
  expect(await Promise.race([job, nextTurn])).toBe('stopped');
});
