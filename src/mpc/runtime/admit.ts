/**
 * Checks proposals of other nodes: their sender, the seat that the join token gives, the roster,
 * the key and this node's policy. A holder signs nothing that has not passed these checks. The
 * handlers in inbound.ts call them; nothing is stored or answered here.
 * @module
 */
import type { KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import { checkReshareFits } from '../certificate/certificate.ts';
import { checkInUse } from '../certificate/retirement.ts';
import { openJoinToken, type TokenLedger } from '../join-token.ts';
import { checkEpoch } from '../keys/epoch.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import { wipe } from '../keys/sharefile.ts';
import { checkAge } from '../policy/max-age.ts';
import {
  checkCommon,
  checkKeygen,
  checkMember,
  checkMessage,
  checkRequester,
  checkSigning,
  type PolicyContext,
} from '../policy/policy.ts';
import { checkProgram } from '../policy/policy-program.ts';
import { checkRate, checkRefreshes, checkReshares } from '../policy/rate.ts';
import type { SigningRequest } from '../policy/request.ts';
import { dkgParticipants } from '../proposal.ts';
import {
  checkNotOvertaking,
  checkReshare,
  isRefresh,
} from '../protocols/dkg/machine/reshare-rules.ts';
import { deniedText } from '../protocols/sign/denied-text.ts';
import type { SigningStart } from '../protocols/sign/machine/types.ts';
import { checkLength, sourcesOf } from '../protocols/sign/sources.ts';
import { openMeta } from '../sessions/meta.ts';
import type { HashedMessage } from '../suites/types.ts';
import type {
  KeygenProposal,
  KeyInfo,
  KeyShare,
  Party,
  ReshareProposal,
  SignedProposal,
  SignProposal,
} from '../types.ts';
import type { Services } from './services.ts';
import type { ProposeBody } from './wire.ts';

/** Longest wait for the certificate that a proposal needs, in ms. */
const LEARN_MS = 10_000;

type Parts =
  | 'deps'
  | 'options'
  | 'clusterId'
  | 'self'
  | 'certificates'
  | 'states'
  | 'shares'
  | 'rates'
  | 'changes'
  | 'imports'
  | 'large';

/** What a proposal is checked against. */
export interface AdmissionContext extends Pick<Services, Parts> {
  /** Join tokens that were used here. */
  readonly ledger: TokenLedger;
  readonly registry: {
    /** The node as policy sees it now. */
    readonly policy: PolicyContext;
    /** Whether a key, or a session that makes one, has the name. */
    nameTaken(name: string): boolean;
    /** @throws CONFLICT while another change of this epoch is open here. */
    checkUnlocked(proposal: ReshareProposal): void;
    /** @throws BUSY if too many attested sessions of this proposer wait for their outcome. */
    checkUnfinished(proposer: PeerId, isHandover?: boolean): void;
  };
}

/**
 * Checks a proposal for a new key. Synchronous: two proposals for one name cannot both pass.
 * @throws what `checkKeygen` and `openToken` throw; UNAUTHORISED for a sender without a part.
 */
export function admitKeygen(
  from: PeerId,
  sealed: SignedProposal<KeygenProposal>,
  body: ProposeBody,
  context: AdmissionContext,
): void {
  const { parties } = sealed.proposal;
  checkSender(from, sealed.proposal.proposer, parties);
  const { policy } = context.registry;
  checkKeygen(sealed.proposal, policy, (name) => context.registry.nameTaken(name));
  context.registry.checkUnfinished(sealed.proposal.proposer);
  context.imports.check(sealed.proposal);
  redeem(sealed, body, seatOf(context.self, parties), context);
}

/** The start of a signing session here. Its owner wipes the share. */
export interface AdmittedSigning extends SigningRequest {
  /** Absent while the operator of this node has not approved. */
  readonly share?: KeyShare;
}

/**
 * Whether this node's operator is asked. A request through this node's own socket counts as an
 * approval: a node that was taken over could approve it anyway, and the other operators still
 * decide.
 */
export const wantsApproval = ({ policy }: KeyInfo, proposer: PeerId, self: PeerId): boolean =>
  policy === 'approve' && proposer !== self;

/** Checks that the key is in use and not overdue. @throws what `checkInUse` and `checkAge` throw. */
export function checkMaySign(
  entry: KeyEntry,
  { deps, options, shares }: Pick<Services, 'deps' | 'options' | 'shares'>,
): void {
  checkInUse(entry, shares);
  checkAge(entry, options.keyMaxAgeMs, deps.clock.wallMs());
}

/** This node's share of a key. @throws NOT_FOUND, SHARE_CORRUPT. */
export async function ownShare(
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
 * What the operator said in an earlier session of the same request.
 * @returns whether that was a yes. @throws REFUSED_BY_POLICY for a no.
 */
function isApproved(proposal: SignProposal, { sessions, clock }: Services['deps']): boolean {
  const said = sessions.approvals.find(proposal, clock.wallMs());
  if (said?.answer !== 'no') return said !== undefined;
  throw new BzzzError('REFUSED_BY_POLICY', deniedText(said.reason), {
    details: { rule: 'approval' },
  });
}

/**
 * Checks a proposal for a signature and opens this node's share, unless its operator is asked.
 * @param again whether this node took part before a restart, so that it has its seat already.
 * @throws what `checkSigning` and `openToken` throw; NOT_FOUND for an unknown key or a share that
 * is not here; REFUSED_BY_POLICY for a rate or by the policy program; UNAUTHORISED for a sender
 * without a part; SHARE_CORRUPT.
 */
export async function admitSigning(
  from: PeerId,
  sealed: SignedProposal<SignProposal>,
  body: ProposeBody,
  context: AdmissionContext,
  again: boolean,
): Promise<AdmittedSigning> {
  const { proposal } = sealed;
  const entry = await learnedKey(from, proposal, context, body.link);
  const { key } = entry;
  checkMaySign(entry, context);
  checkEpoch(key, proposal.keyEpoch, body.link);
  checkSender(from, proposal.proposer, key.parties);
  const { shown } = body;
  const message = body.message ?? (await largeMessage(from, sealed, body, key, context));
  const request = {
    ...checkSigning(proposal, key, { message, shown }, context.registry.policy),
    meta: openMeta(body.meta, sealed, context.deps.logger),
  };
  const seat = seatOf(context.self, key.parties);
  if (!again) redeem(sealed, body, seat, context);
  const { deps, self, rates } = context;
  if (key.policy === 'approve' && proposal.proposer === self && !again) {
    // By asking its operator said yes to a session that it remembers, not to one sent again.
    throw new BzzzError('REFUSED_BY_POLICY', `an old request of ${self} was sent again`, {
      hint: 'ask anew on that host',
      details: { rule: 'approval' },
    });
  }
  checkRate(key, proposal.proposer, rates, deps.clock.now());
  await checkProgram(deps.judge, sealed, request);
  const asks = wantsApproval(key, proposal.proposer, self) && !isApproved(proposal, deps);
  if (asks) return request;
  return { ...request, share: await ownShare(key, context) };
}

/**
 * The message of a proposal that has only its pieces. It is here already, unless this node was
 * restarted, or takes the place of another one.
 * @throws BAD_MESSAGE without pieces; what `checkCommon`, `checkRequester` and `fetch` throw.
 */
function largeMessage(
  from: PeerId,
  { proposal }: SignedProposal<SignProposal>,
  { pieces }: ProposeBody,
  key: KeyInfo,
  { registry, large, self }: AdmissionContext,
): Promise<HashedMessage> {
  if (pieces === undefined) {
    throw new BzzzError('BAD_MESSAGE', `${from} asked for a signature of no message`);
  }
  // Checked again with the message. Nobody else may have this host fetch anything.
  checkCommon(proposal, registry.policy);
  checkRequester(key, proposal.proposer);
  checkLength(key, pieces.list);
  return large.fetch(pieces.list, key, sourcesOf([from, ...pieces.at], key, self));
}

/**
 * Checks a request against the roster and the rules of its key as they are now.
 * @throws NOT_A_MEMBER; what `checkMaySign`, `checkRequester` and `checkMessage` throw.
 */
export function checkAllowed(
  start: SigningStart,
  context: Pick<AdmissionContext, 'deps' | 'options' | 'shares'>,
): void {
  const { deps } = context;
  const { proposer } = start.sealed.proposal;
  checkMember(proposer, deps.roster());
  const entry = deps.keyring.byId(start.key.keyId);
  if (entry === undefined) return;
  checkMaySign(entry, context);
  checkRequester(entry.key, proposer);
  checkMessage(entry.key, start, deps.clock.wallMs(), deps.roster().clusterName);
}

/**
 * Checks again as a session begins, without an await in between: since the proposal was checked,
 * the rules may have changed, or the operator may have taken a yes back.
 * @returns the start; without the share if the operator has to be asked now.
 * @throws what {@link checkAllowed} throws; REFUSED_BY_POLICY for a no. Then the share is wiped.
 */
export function checkStart(
  start: SigningStart,
  context: Pick<AdmissionContext, 'deps' | 'options' | 'shares' | 'self'>,
): SigningStart {
  const { deps, self } = context;
  const { share, ...question } = start;
  const { proposal } = start.sealed;
  try {
    checkAllowed(start, context);
    const asks = wantsApproval(start.key, proposal.proposer, self) && !isApproved(proposal, deps);
    if (!asks || share === undefined) return start;
  } catch (error) {
    if (share !== undefined) wipe(share.signingShare);
    throw error;
  }
  wipe(share.signingShare);
  return question;
}

/** The start of a change of a key's shares here. Its owner wipes the share. */
export interface AdmittedReshare {
  readonly entry: KeyEntry;
  /** The share of the old epoch, where this node deals. */
  readonly share?: KeyShare;
}

/**
 * Checks a proposal for new shares of a key, and opens this node's share if it deals.
 * @throws what `checkReshare`, `checkReshareFits` and `openToken` throw; CONFLICT while another
 * change of this epoch is open here; NOT_FOUND for a dealer whose share is not here.
 */
export async function admitReshare(
  from: PeerId,
  sealed: SignedProposal<ReshareProposal>,
  body: ProposeBody,
  context: AdmissionContext,
): Promise<AdmittedReshare> {
  const { proposal } = sealed;
  const entry = await learnedKey(from, proposal, context, body.link);
  checkInUse(entry, context.shares);
  const { policy } = context.registry;
  const seats = dkgParticipants(proposal);
  checkSender(from, proposal.proposer, seats);
  checkCommon(proposal, policy);
  checkReshare(proposal, entry, policy.roster, await isAgreed(from, proposal, entry, context));
  checkReshareFits(entry, sealed);
  if (isRefresh(proposal, entry.key)) checkNotOvertaking(entry);
  const seat = seatOf(context.self, seats);
  const share = await dealersShare(proposal, entry.key, context);
  try {
    // After the last await: two proposals for one epoch cannot both pass.
    context.registry.checkUnlocked(proposal);
    context.registry.checkUnfinished(proposal.proposer, !isRefresh(proposal, entry.key));
    redeem(sealed, body, seat, context);
    const now = context.deps.clock.now();
    if (isRefresh(proposal, entry.key)) checkRefreshes(entry.key, context.rates, now);
    else checkReshares(entry.key, proposal.proposer, context.rates, now);
  } catch (error) {
    if (share !== undefined) wipe(share.signingShare);
    throw error;
  }
  return { entry, ...(share === undefined ? {} : { share }) };
}

/** Whether operators agreed to a change. The host that sent the proposal has their consents. */
async function isAgreed(
  from: PeerId,
  proposal: ReshareProposal,
  entry: KeyEntry,
  { changes }: AdmissionContext,
): Promise<boolean> {
  if (isRefresh(proposal, entry.key)) return false;
  if (changes.agreed(entry, proposal) === undefined) await changes.learn(from);
  return changes.agreed(entry, proposal) !== undefined;
}

/** @throws NOT_FOUND when this node deals and has no share of the epoch. */
export async function dealersShare(
  { dealers }: ReshareProposal,
  key: KeyInfo,
  { shares, self }: Pick<AdmissionContext, 'shares' | 'self'>,
): Promise<KeyShare | undefined> {
  return dealers.includes(self) ? ownShare(key, { shares, self }) : undefined;
}

/**
 * The key, after learning from the sender whatever this node lacks for a proposal.
 * @param link the link that the sender names.
 * @throws NOT_FOUND.
 */
export async function learnedKey(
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
  await Promise.race([certificates.pull(from), pause(deps.clock, LEARN_MS, done.signal)]);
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
export function seatOf(self: PeerId, parties: readonly Party[]): Party {
  const seat = parties.find(({ peerId }) => peerId === self);
  if (seat !== undefined) return seat;
  throw new BzzzError('REFUSED_BY_POLICY', `${self} is no party of this session`, {
    hint: '`bzzz key show NAME` lists the holders, who can take part',
    details: { rule: 'party' },
  });
}

/** Takes this node's seat. @throws what `openToken` and `TokenLedger.redeem` throw. */
export function redeem(
  { sid, proposal }: SignedProposal,
  { token }: ProposeBody,
  party: Party,
  { clusterId, self, ledger, deps }: AdmissionContext,
): void {
  // The proposer needs no token, not even its own.
  if (proposal.proposer === self) return;
  const { proposer } = proposal;
  ledger.redeem(openJoinToken(token, { clusterId, sid, proposer, party }), deps.clock.now());
}
