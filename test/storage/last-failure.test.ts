/** Tests the saved reason for a failed start, which `bzzz doctor` reads. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { lastFailure, saveFailure } from '../../src/storage/last-failure.ts';

it('a saved failure of any length can be read back, with invitations redacted', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'bzzz-failure-'));
  try {
    const settings = Array.from({ length: 200 }, (_, i) => `setting ${i} is bad`).join('; ');
    const error = new BzzzError('BAD_CONFIG', settings, { why: `bzzz1${'x'.repeat(40)} is there` });
    await saveFailure(dir, error, new Date(0));
    expect(await lastFailure(dir)).toMatchObject({
      at: '1970-01-01T00:00:00.000Z',
      code: 'BAD_CONFIG',
      why: '[invitation] is there',
      message: expect.stringMatching(/^setting 0 is bad; setting 1/),
    });
  } finally {
    await rm(dir, { recursive: true });
  }
});
