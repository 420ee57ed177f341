/**
 * Admission checks that all threshold protocols share. A protocol's `admit` calls them to verify
 * the sender of a proposal (the signed request that starts a session), to redeem this host's join
 * token, and to look up the key and this host's share. The join token is the proposer's signed,
 * single-use invitation to a session. A signing proposal can serve as its own token.
 * @module
 */

import type { KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { KeyShare } from '../../threshold/types.ts';
import { grantOf } from '../join-token.ts';
import { isDelegate, supplyShareHint } from '../keys/delegates.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import { shareHint } from '../request-errors.ts';
import type { KeyInfo, Party, SignedProposal } from '../types.ts';
import type { Services } from './services.ts';
import type { SessionContext } from './session.ts';
import type { ProposeBody } from './wire.ts';

/** Timeout for fetching the certificate (the signed public record) of a proposal's key. */
const CERTIFICATE_TIMEOUT_MS = 10_000;

/**
 * Decrypts this host's share of a key. The caller must wipe it.
 * @throws NOT_FOUND, also for a damaged share, so that a proposer turns to other holders.
 */
export async function openOwnShare(
  key: KeyInfo,
  { shares, self }: Pick<Services, 'shares' | 'self'>,
): Promise<KeyShare> {
  const share = await shares.open(key);
  if (share !== undefined) return share;
  throw new BzzzError(
    'NOT_FOUND',
    `${self} has no share of key ${key.name} in epoch ${key.epoch}`,
    isDelegate(key, self)
      ? {
          why: "a delegate's share is erased once it is exported or expires",
          hint: supplyShareHint(key),
        }
      : {
          why: 'the share is lost or stale, or the host never had a share',
          hint: shareHint(key.name),
        },
  );
}

/**
 * Like {@link openOwnShare}, for an operator's command that needs this very share.
 * @throws NOT_FOUND, SHARE_CORRUPT.
 */
export function openShareForOperator(
  key: KeyInfo,
  services: Pick<Services, 'shares' | 'self'>,
): Promise<KeyShare> {
  return openOwnShare(key, services).catch((thrown: unknown) => {
    if (!services.shares.isDamaged(key.keyId)) throw thrown;
    throw new BzzzError('SHARE_CORRUPT', `this host's share of key ${key.name} is corrupt`, {
      hint: shareHint(key.name),
    });
  });
}

/**
 * Returns the key that a proposal refers to. If this host lacks the key or the proposal's epoch
 * (generation of shares), it first fetches the certificate from the sender. The caller must still
 * check the epoch.
 * @param link the id of the session that dealt the shares, if the sender names it.
 * @throws NOT_FOUND if the key is still unknown.
 */
export async function ensureKey(
  from: PeerId,
  { keyId, keyEpoch }: { readonly keyId: KeyId; readonly keyEpoch: number },
  { deps, certificates }: Pick<Services, 'deps' | 'certificates'>,
  link?: SessionId,
): Promise<KeyEntry> {
  const known = deps.keyring.byId(keyId);
  if (known !== undefined && known.key.epoch > keyEpoch) return known;
  if (known?.key.epoch === keyEpoch && (link ?? known.key.sid) === known.key.sid) return known;
  // The wait is bounded because the sender controls how long the fetch takes, and copies of the
  // proposal from other senders are queued behind this one.
  const done = new AbortController();
  await Promise.race([
    certificates.pull(from),
    pause(deps.clock, CERTIFICATE_TIMEOUT_MS, done.signal),
  ]);
  done.abort();
  const learned = deps.keyring.byId(keyId);
  if (learned !== undefined) return learned;
  throw new BzzzError('NOT_FOUND', `key ${keyId} not found on this host`);
}

/**
 * Only the proposer and the participants may send a proposal.
 * @throws UNAUTHORISED.
 */
export function checkSender(from: PeerId, proposer: PeerId, parties: readonly Party[]): void {
  if (from === proposer || parties.some(({ peerId }) => peerId === from)) return;
  throw new BzzzError('UNAUTHORISED', `${from} is not a participant in this session`, {
    why: 'the proposal does not list that host',
    hint: 'no action is needed; only participants may forward a proposal',
  });
}

/**
 * Returns this host's entry in the list of participants.
 * @throws REFUSED_BY_POLICY if it has none.
 */
export function ownParticipant(self: PeerId, parties: readonly Party[]): Party {
  const participant = parties.find(({ peerId }) => peerId === self);
  if (participant !== undefined) return participant;
  throw new BzzzError('REFUSED_BY_POLICY', `${self} is not a participant in this session`, {
    hint: 'run `bzzz key show NAME` to list the holders that can participate',
    details: { rule: 'party' },
  });
}

/**
 * Verifies that the proposer invites this host, and marks the invitation as used. The proposer and
 * a host that rejoins need no invitation, but verify the token too, because they pass it on.
 * @param party this host's entry in the participants that the proposal determines.
 * @param rejoining true if this host joined before a restart.
 * @throws the errors of `grantOf` and `TokenLedger.redeem`.
 */
export function redeemJoinToken(
  signed: SignedProposal,
  { token }: ProposeBody,
  party: Party,
  { self, registry, deps }: SessionContext,
  rejoining = false,
): void {
  const grant = grantOf(signed, token, party);
  if (rejoining || signed.proposal.proposer === self) return;
  registry.ledger.redeem(grant, deps.clock.now());
}

/**
 * Returns the link that a proposal names. Epoch 0 has only one set of shares, so proposers omit it
 * there (`withLink`).
 * @throws BAD_MESSAGE if it is missing at a later epoch, which would skip the check for rival shares.
 */
export function linkOf(
  { keyEpoch }: { readonly keyEpoch: number },
  { link }: ProposeBody,
): ProposeBody['link'] {
  if (link !== undefined || keyEpoch === 0) return link;
  throw new BzzzError('BAD_MESSAGE', 'the proposal does not say which shares it uses');
}
