/** Runs a few seeds of the key adversary against complete signing services. See keys/cluster.ts. */
import { expect, it } from 'vitest';
import { simulate } from './campaigns.ts';

it('hosts keep the agreed rules, whichever message delivers a forged certificate', async () => {
  const { code, output } = await simulate('keys', ['--seeds', '4'], 'run-cluster.ts');
  expect(code, output).toBe(0);
  expect(output).toContain('4 forks resolved, 12 signatures verified, 12 requests refused');
});
