/** Whole party services under the key adversary; see keys/cluster.ts. */
import { expect, it } from 'vitest';
import { simulate } from './campaigns.ts';

it('keeps the agreed rules, whichever message a certificate arrives in', async () => {
  const { code, output } = await simulate('keys', ['--seeds', '4'], 'run-cluster.ts');
  expect(code, output).toBe(0);
  expect(output).toContain('4 forks resolved, 12 signatures verified, 12 requests refused');
});
