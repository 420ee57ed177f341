/** A change of the access list contacts only the identity providers that it adds. */
import { expect, it } from 'vitest';
import { checkNewProviders } from '../../../src/cli/commands/users/providers.ts';
import { admin, firstList, user } from '../../access/support.ts';
import { freePort } from '../../support/free-port.ts';

it('refuses an unreachable provider, unless the list already has it', async () => {
  const issuer = `https://127.0.0.1:${await freePort()}`;
  const job = user('job', { credentials: [{ type: 'oidc', issuer, claims: [['sub', '1']] }] });
  const [before, next] = [firstList([admin('ada')]), firstList([admin('ada'), job])];
  const { signal } = new AbortController();
  await expect(checkNewProviders({ parents: [before], next }, signal)).rejects.toThrow(
    `cannot use the identity provider at ${issuer}`,
  );
  await expect(checkNewProviders({ parents: [next], next }, signal)).resolves.toBeUndefined();
});
