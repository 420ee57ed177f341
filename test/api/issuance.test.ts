/** Refusals of the issuance routes. test/daemons/ca-issuance.test.ts has real holders. */
import { expect, it } from 'vitest';
import { issuanceRoutes } from '../../src/api/operations/issuance.ts';
import { pemText } from '../../src/ca/x509/pem.ts';
import { testCa } from '../ca/support.ts';

const { key, format, root, signed, leaf } = testCa();

it.each([
  [
    'a guarded key',
    { key: { ...key, guard: { approvals: 0 } } },
    { hint: 'log in, and use `bzzz cert renew`' },
  ],
  ['an SSH CA', { key: { ...key, ca: { kind: 'ssh' } } }, { message: 'key tls is an SSH CA' }],
  ['a CA without a certificate', { chain: undefined }, { code: 'NOT_FOUND' }],
  ['a restored host', { isWaiting: true }, { details: { rule: 'ca-restored' } }],
])('refuses a renewal by %s', async (_, changes, error) => {
  const state = { key, format, chain: { certificates: [root()] }, ...changes };
  const node = {
    roster: { status: 'member' },
    party: { findKey: () => key },
    authorities: { get: async () => ({ state }) },
  };
  const call = {
    params: { key: 'tls' },
    body: { certificate: pemText('certificate', signed(leaf())) },
  };
  const { operation } = issuanceRoutes['POST /v1/ca/:key/renew'];
  await expect(operation.run({ node } as never, call as never)).rejects.toMatchObject(error);
});
