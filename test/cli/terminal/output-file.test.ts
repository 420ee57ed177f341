import { afterEach, expect, it, vi } from 'vitest';
import { Context } from '../../../src/cli/terminal/context.ts';
import { fileOptions } from '../../../src/cli/terminal/output-file.ts';

afterEach(() => vi.useRealTimers());

it('gives up on a lock even without --timeout, because any reader of a file can hold it', () => {
  vi.useFakeTimers();
  const io = { out: process.stdout, err: process.stderr, stdin: process.stdin, env: {} };
  const context = new Context({}, new Map(), new AbortController().signal, io);
  const { signal } = fileOptions(context, 'ca.crl', {});
  vi.advanceTimersByTime(599_000);
  expect(signal?.aborted).toBe(false);
  vi.advanceTimersByTime(1_000);
  expect(signal?.reason).toMatchObject({ code: 'TIMEOUT' });
});
