/**
 * Pure functions that let a cluster's sole voter add entries to the roster (the cluster's
 * membership log) without an election. Each entry starts a new epoch, and is certified once a
 * majority of the voters has signed it. A sole voter's own signature is such a majority. With
 * several voters, the elected leader collects the signatures (src/election), and the roster cannot
 * change without a leader.
 * @module
 */
import type { Epoch, PeerId, Term } from '../base/brands.ts';
import { toHex } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import type { Chain } from './chain.ts';
import { type Change, type EntryBody, majority } from './entry.ts';
import { applyChange, checkChange, mutableCopy } from './membership.ts';

/** Whether the signature of `self` alone certifies an entry. */
export const mayCertifyAlone = (voters: readonly PeerId[], self: PeerId): boolean =>
  voters.includes(self) && majority(voters.length) === 1;

export interface ChangeRequest {
  readonly change: Change;
  readonly invitationId: Uint8Array | undefined;
  readonly endorsements?: readonly Uint8Array[] | undefined;
  /** Wall-clock time in ms. */
  readonly time: number;
  /**
   * Creates the error to throw if other voters would have to sign. @default "the election is off"
   */
  readonly refusal?: (() => BzzzError) | undefined;
}

/**
 * Builds the body of the next entry for the sole voter to sign.
 * @param last the body that this node signed last, as stored on disk.
 * @throws the errors of {@link checkChange}; NOT_SUPPORTED if other voters would have to sign this
 * entry or the next one.
 */
export function soleVoterBody(
  chain: Chain,
  self: PeerId,
  last: EntryBody | undefined,
  request: ChangeRequest,
): EntryBody {
  const { genesis, membership, view } = chain;
  const { change, invitationId, endorsements, time } = request;
  checkChange(membership, genesis.policy, change, invitationId);
  assertStaysCertifiable(chain, self, request);
  const body: EntryBody = {
    v: 1,
    epoch: (view.epoch + 1) as Epoch,
    term: Math.max(view.term, last?.term ?? 0) as Term,
    prev: view.head,
    change,
    ...(invitationId === undefined ? {} : { invitationId }),
    ...(endorsements && { endorsements }),
    time,
  };
  assertMaySign(last, body);
  return body;
}

/**
 * Rejects a change unless this node is the sole voter both before and after it. Without an
 * election, nobody would collect the other voters' signatures.
 */
function assertStaysCertifiable(
  { membership, view }: Chain,
  self: PeerId,
  { change, refusal }: ChangeRequest,
): void {
  const after = mutableCopy(membership);
  applyChange(after, view.epoch, change, undefined);
  for (const voters of [view.voters, after.voters]) {
    if (mayCertifyAlone(voters, self)) continue;
    if (refusal !== undefined) throw refusal();
    const need = majority(voters.length);
    throw new BzzzError('NOT_SUPPORTED', 'cannot change the roster: leader election is disabled', {
      why: `a leader must collect signatures from ${need} of ${voters.length} voters for each change`,
      hint: 'set BZZZ_ELECTION_ENABLED=true on the voters and restart them',
    });
  }
}

/**
 * Enforces that a voter signs at most one entry per epoch and term, and none in an older term, so
 * that the roster never forks (invariant E8 in src/INVARIANTS.md). Comparing with the last signed
 * body is enough, because each body is on disk before its signature is sent.
 * @throws CONFLICT.
 */
export function assertMaySign(last: EntryBody | undefined, next: EntryBody): void {
  if (last === undefined || next.term > last.term) return;
  if (next.term === last.term && next.epoch > last.epoch) return;
  throw new BzzzError('CONFLICT', 'this host has already signed a different membership change', {
    why:
      `cannot sign entry ${next.epoch} in term ${next.term} after signing ` +
      `entry ${last.epoch} in term ${last.term} (previous hash ${toHex(last.prev)})`,
    hint: 'wait until this host has received the latest roster from the other hosts',
  });
}
