/**
 * Obtains a managed CA's clearance for a signing request (policy/authority.ts). Such a request is
 * always `fresh` and alone in its session, so it never shares a session or a result with a request that has another claim.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { listOrCount } from '../../../formats/display-text.ts';
import type { ParsedMessage } from '../../../formats/types.ts';
import { isHolder } from '../../keys/key-entry.ts';
import { type AuthorityRequest, CLAIM_BYTES, type Clearance } from '../../policy/authority.ts';
import { caUrlOf } from '../../policy/ca-config.ts';
import { checkCommon, checkRequester } from '../../policy/policy.ts';
import type { SigningRequest } from '../../policy/request.ts';
import { refusalHint } from '../../request-errors.ts';
import type { KeyInfo, SigningOptions, SignProposal } from '../../types.ts';
import type { SignContext } from './context.ts';
import { isHashOf } from './details.ts';
import type { ReceivedItem } from './item-types.ts';

const refusal = ({ name }: KeyInfo, problem: string): BzzzError =>
  new BzzzError('REFUSED_BY_POLICY', `key ${name} is a managed CA, and ${problem}`, {
    ...refusalHint('ca', name),
    details: { rule: 'ca' },
  });

/** @throws REFUSED_BY_POLICY, TOO_LARGE; the errors of `AuthorityPort.review`. */
export async function clearRequest(
  request: Omit<AuthorityRequest, 'message'> & { readonly message: unknown },
  { hash = 'sha256', path }: SigningOptions,
  { deps: { authority } }: SignContext,
): Promise<Clearance> {
  const { key, message, via, claim } = request;
  if (!isHolder(key, via)) checkRequester(key, via);
  if (authority === undefined) throw refusal(key, 'this host does not have its state');
  if (!(message instanceof Uint8Array)) throw refusal(key, 'signs no message above 1 MiB');
  if (hash !== 'sha256' || path.length > 0)
    throw refusal(key, 'signs only with SHA-256 and without a derivation path');
  if (claim && claim.length > CLAIM_BYTES)
    throw new BzzzError('TOO_LARGE', `the request to CA ${key.name} exceeds ${CLAIM_BYTES} bytes`);
  const clearance = await authority.review({ ...request, message });
  let stored: Promise<void> | undefined;
  return {
    basis: clearance.basis,
    record: () => clearance.record(),
    // The session starts this, and the client's request waits for it.
    signed: (signature) => (stored ??= clearance.signed(signature)),
  };
}

/**
 * Like {@link clearRequest}, on a holder. It first checks that the proposer signed everything that
 * the CA will see, so that a relay cannot choose the basis or the recorded caller.
 */
export function clearProposal(
  proposal: SignProposal,
  { message, claim, origin, options }: ReceivedItem,
  key: KeyInfo,
  context: SignContext,
): Promise<Clearance> {
  checkCommon(proposal, context.registry.policy);
  if (message !== null && !isHashOf(message, proposal.items[0]?.messageHash))
    throw new BzzzError('BAD_MESSAGE', 'message does not match the hash in the signing request');
  const isAlone = proposal.fresh && proposal.items.length === 1;
  if (!isAlone || origin === undefined || !isHashOf(claim, origin.claimHash))
    throw refusal(key, 'the request was altered, or was made for an ordinary key');
  const request = { key, message, via: proposal.proposer, by: origin.by, claim };
  return clearRequest(request, options, context);
}

/** @throws REFUSED_BY_POLICY if the key became managed, or got another URL, during the request. */
export function checkCleared(current: KeyInfo, { key, clearance }: SigningRequest): void {
  if (current.ca === undefined) return;
  if (clearance === undefined || caUrlOf(key.ca) !== caUrlOf(current.ca))
    throw refusal(current, 'its configuration changed during the request');
}

/** Also adds the basis to the parsed message, for operators, policy programs and the audit log. */
export function withClearance(
  request: SigningRequest,
  clearance: Clearance | undefined,
): SigningRequest {
  if (clearance === undefined) return request;
  const { basis } = clearance;
  const what = request.parsed();
  const revoking = basis.kind === 'revocation' ? basis.serials : undefined;
  const parsed: ParsedMessage = {
    ...what,
    ...(revoking && { text: `${what.text}, revoking ${listOrCount(revoking, 'certificates')}` }),
    fields: {
      ...what.fields,
      basis: basis.kind,
      ...(revoking && { revoking }),
      ...(basis.kind === 'acme' && { acmeAccount: basis.account }),
    },
  };
  return { ...request, clearance, parsed: () => parsed };
}

/** Names the caller of a request that no client made, which would otherwise count as the owner's. */
export function defaultCaller(clearance: Clearance | undefined): string | undefined {
  const kind = clearance?.basis.kind;
  return kind === 'maintenance' ? 'ca' : kind === 'acme' ? kind : undefined;
}
