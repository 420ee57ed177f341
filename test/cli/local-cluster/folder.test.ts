/** The choice of a temporary cluster's folder. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createClusterFolder } from '../../../src/cli/local-cluster/cluster.ts';

it('skips directories that are missing or too long for a socket, and leaves nothing in them', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz '));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const [missing, long] = [join(dir, 'missing'), join(dir, 'x'.repeat(80))];
  mkdirSync(long);
  const folder = await createClusterFolder('dev', [missing, long, dir]);
  expect([dirname(folder), readdirSync(folder), readdirSync(long)]).toEqual([dir, [], []]);
  await expect(createClusterFolder('dev', [missing, long])).rejects.toMatchObject({
    why: expect.stringMatching(/missing: .*; .*too long for a socket/),
  });
});
