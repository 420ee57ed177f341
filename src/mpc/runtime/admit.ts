/**
 * Checks proposals of other nodes: their sender, the seat that the join token gives, the roster,
 * the key and this node's policy. A holder signs nothing that has not passed these checks. The
 * handlers in inbound.ts call them; nothing is stored or answered here.
 * @module
 */
import type { KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import { openJoinToken } from '../join-token.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import type { KeyInfo, KeyShare, Party, SignedProposal } from '../types.ts';
import type { Services } from './services.ts';
import type { SessionContext } from './session.ts';
import type { ProposeBody } from './wire.ts';

/** Longest wait for the certificate that a proposal needs, in ms. */
const CERTIFICATE_TIMEOUT_MS = 10_000;

/** This node's share of a key. @throws NOT_FOUND, SHARE_CORRUPT. */
export async function openOwnShare(
  key: KeyInfo,
  { shares, self }: Pick<Services, 'shares' | 'self'>,
): Promise<KeyShare> {
  const share = await shares.open(key);
  if (share !== undefined) return share;
  throw new BzzzError(
    'NOT_FOUND',
    `${self} has no share of key ${key.name} in epoch ${key.epoch}`,
    {
      why: 'its share is lost or stale, or it never had one',
      hint: `if \`bzzz key ls\` there says lost or stale: \`bzzz key repair ${key.name} ${self}\``,
    },
  );
}

/**
 * The key, after learning from the sender whatever this node lacks for a proposal.
 * @param link the link that the sender names.
 * @throws NOT_FOUND.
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
  // Its certificate may still be on its way here; the sender of the proposal has it.
  // The sender decides how long a pull takes, and other copies of the proposal wait behind this one.
  const done = new AbortController();
  await Promise.race([
    certificates.pull(from),
    pause(deps.clock, CERTIFICATE_TIMEOUT_MS, done.signal),
  ]);
  done.abort();
  const learned = deps.keyring.byId(keyId);
  if (learned !== undefined) return learned;
  throw new BzzzError('NOT_FOUND', `key ${keyId} is not known on this node`);
}

/** The proposer sends its own proposal; another party may pass it on. @throws UNAUTHORISED. */
export function checkSender(from: PeerId, proposer: PeerId, parties: readonly Party[]): void {
  if (from === proposer || parties.some(({ peerId }) => peerId === from)) return;
  throw new BzzzError('UNAUTHORISED', `${from} has no part in this session`, {
    why: 'it is none of the hosts that the session names',
    hint: 'nothing to do: only a host that takes part may pass the request on',
  });
}

/** This node's seat. @throws REFUSED_BY_POLICY. */
export function ownParticipant(self: PeerId, parties: readonly Party[]): Party {
  const participant = parties.find(({ peerId }) => peerId === self);
  if (participant !== undefined) return participant;
  throw new BzzzError('REFUSED_BY_POLICY', `${self} is no party of this session`, {
    hint: '`bzzz key show NAME` lists the holders, who can take part',
    details: { rule: 'party' },
  });
}

/** Takes this node's seat. @throws what `openToken` and `TokenLedger.redeem` throw. */
export function redeemJoinToken(
  { sid, proposal }: SignedProposal,
  { token }: ProposeBody,
  party: Party,
  { clusterId, self, registry, deps }: SessionContext,
): void {
  // The proposer needs no token, not even its own.
  if (proposal.proposer === self) return;
  const { proposer } = proposal;
  registry.ledger.redeem(
    openJoinToken(token, { clusterId, sid, proposer, party }),
    deps.clock.now(),
  );
}
