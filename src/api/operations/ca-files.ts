/**
 * The public files of a managed CA, which need no token: its certificate and its newest revocation
 * list. Paths have the key's id, so a client cannot discover CAs by guessing names.
 * @module
 */
import { z } from 'zod';
import type { KeyId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import type { CaState } from '../../ca/state/ca-state.ts';
import { pemChain } from '../../ca/x509/pem.ts';
import type { CaConfig } from '../../mpc/types.ts';
import { operation } from '../core/operation.ts';

const download = (
  kind: CaConfig['kind'],
  what: string,
  read: (state: CaState) => Uint8Array | undefined,
) =>
  operation({
    summary: `Download the ${what} of a managed CA`,
    scope: 'open',
    budget: API_BUDGETS.caFile,
    retry: 'always',
    trust: { oneHost: 'otherProtocol' },
    // Clients add a query to get past caches, and must still get their revocation list.
    query: z.object({}),
    async run({ node }, { params }) {
      const { state } = await node.authorities.get(params.keyId as KeyId);
      const bytes = state.key.ca.kind === kind ? read(state) : undefined;
      if (bytes !== undefined) return bytes;
      throw new BzzzError('NOT_FOUND', `this host has no ${what} of CA ${state.key.keyId}`);
    },
  });

const chainFile = ({ chain }: CaState) => chain && utf8Bytes(pemChain(chain.certificates));
const newestList = ({ lists }: CaState) => lists.state.newest?.encoded;

export const CA_FILES = [
  {
    path: '/ca/:keyId/cert',
    type: 'application/pem-certificate-chain',
    operation: download('x509', 'certificate', chainFile),
  },
  {
    path: '/ca/:keyId/crl',
    type: 'application/pkix-crl',
    operation: download('x509', 'X.509 revocation list', newestList),
  },
  {
    path: '/ca/:keyId/revoked',
    type: 'text/plain',
    operation: download('ssh', 'SSH revocation list', newestList),
  },
] as const;
