/**
 * Checks the identity providers that a change adds, so that a mistyped issuer is noticed before a
 * user tries to log in. Known providers are not contacted, so their outage blocks no change.
 * @module
 */
import type { SignedList } from '../../../access/list.ts';
import { fetchKeySet } from '../../../auth/oidc/provider-fetch.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import type { Proposal } from '../../../client/admin/change.ts';

export const SKIP_PROVIDER_CHECK = [
  '--skip-provider-check',
  'Add a provider that this machine cannot reach',
] as const;

const issuersOf = ({ list }: SignedList): readonly string[] =>
  list.users.flatMap(({ credentials }) =>
    credentials.flatMap((one) => (one.type === 'oidc' ? one.issuer : [])),
  );

/** @throws PEER_UNREACHABLE. */
export async function checkNewProviders(
  { parents, next }: Pick<Proposal, 'parents' | 'next'>,
  signal: AbortSignal,
): Promise<void> {
  const known = new Set(parents.flatMap(issuersOf));
  for (const issuer of new Set(issuersOf(next))) {
    if (known.has(issuer)) continue;
    await fetchKeySet(issuer, signal).catch((cause: unknown) => {
      signal.throwIfAborted();
      const { code, message, why = '' } = toBzzzError(cause);
      const hint =
        'check the issuer, set NODE_EXTRA_CA_CERTS for a private CA, or add --skip-provider-check if only the hosts can reach it';
      throw new BzzzError(code, message, { why, hint, cause });
    });
  }
}
