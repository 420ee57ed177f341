/** Runs `bzzz demo` to completion and checks that it reports progress regularly. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { bzzzPath } from '../support/cluster.ts';
import { steadyClock } from '../support/steady-clock.ts';

const run = promisify(execFile);

it('the demo prints progress at least every 5 s, succeeds, and leaves a cluster running', async () => {
  const child = spawn(bzzzPath, ['demo', '--keep'], { stdio: ['ignore', 'pipe', 'inherit'] });
  let text = '';
  // The first gap is not measured, because it includes the start of Node.
  let last: number | undefined;
  let longest = 0;
  child.stdout.on('data', (chunk) => {
    text += chunk;
    const now = steadyClock.now();
    longest = Math.max(longest, now - (last ?? now));
    last = now;
  });
  expect(await once(child, 'close')).toEqual([0, null]);
  expect(text).toMatch(/\nDone in [\d.]+ s\n/);
  expect(text).toMatch(/^\w+ has no copy of the signature, and resolved it through the DHT /m);
  expect(longest).toBeLessThan(5_000);

  // The commands that the demo suggests must work verbatim.
  const host = /export BZZZ_DATA_DIR=(\S+)/.exec(text)?.[1];
  const folder = /bzzz demo --end (\S+)/.exec(text)?.[1] ?? '';
  try {
    const env = { ...process.env, BZZZ_DATA_DIR: host };
    const signed = await run(bzzzPath, ['sign', 'demo', '--message', 'hello', '--json'], { env });
    expect(JSON.parse(signed.stdout)).toMatchObject({ signature: expect.any(String) });
  } finally {
    const ended = await run(bzzzPath, ['demo', '--end', folder]);
    expect(ended.stdout).toBe(`stopped 6 daemons and deleted ${folder}\n`);
  }
});
