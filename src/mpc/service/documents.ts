/**
 * Makes the JSON documents of keys and sessions that the control socket shows.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import type {
  ApprovalDocument,
  KeyDocument,
  OpenChangeDocument,
  SessionDocument,
} from '../api/documents.ts';
import { certificateAddress } from '../certificate/certificate.ts';
import { linkInForce } from '../certificate/history.ts';
import { epochOf } from '../certificate/link.ts';
import type { Report } from '../changes/conflicts.ts';
import type { ChangeSession } from '../changes/document.ts';
import type { Validity } from '../keys/key-age.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import type { ShareStanding } from '../keys/share-book.ts';
import type { StopReason } from '../keys/stopped-keys.ts';
import { ruleText } from '../policy/formats/rule-text.ts';
import { dkgParticipants, requestTagOf } from '../proposal.ts';
import type { Attestation } from '../protocols/dkg/machine/index.ts';
import { operatorsReason } from '../protocols/sign/denied-text.ts';
import type { Refusal } from '../protocols/sign/machine/messages.ts';
import { isTerminal, type PartyState } from '../sessions/fold.ts';
import type { KnownSession } from '../sessions/store.ts';
import { suiteOf } from '../suites/index.ts';
import { taprootScript } from '../suites/secp256k1-tr.ts';
import type { Suites } from '../suites/types.ts';
import type { KeygenProposal, KeyInfo, Proposal, SignedProposal } from '../types.ts';

const statusOf = (standing: ShareStanding): KeyDocument['status'] =>
  standing === 'none' ? 'public' : standing;

const iso = (ms: number): string => new Date(ms).toISOString();

/**
 * @param standing of this node to the key.
 * @param stopped why its operator stopped it here.
 * @param asked changes of the key.
 * @param validity by the age of its shares.
 */
export function keyDocument(
  { key, createdAtMs, retirement }: KeyEntry,
  standing: ShareStanding,
  stopped: StopReason | undefined,
  asked: readonly ChangeSession[],
  validity: Validity,
  clusterName: string,
  suites: Suites,
): KeyDocument {
  const changes = asked.flatMap(openChange);
  const end = changes.find(({ retires }) => retires);
  const isEnding = stopped === 'retired' && retirement === undefined;
  return {
    ...publicParts(key, clusterName, suites),
    createdAt: createdAtMs === null ? null : iso(createdAtMs),
    status: retirement === undefined ? (stopped ?? statusOf(standing)) : 'retired',
    ...(retirement === undefined ? { validity } : {}),
    ...(isEnding ? { waitingFor: end?.waitingFor ?? [] } : {}),
    ...(changes.length === 0 ? {} : { changes }),
  };
}

/** The fields of a key's document that concern its history and its agreement with other hosts. */
export function historyParts(
  { state, configHash, changes, creator, isRestored, isShadowed }: KeyEntry,
  reports: readonly Report[],
): Partial<KeyDocument> {
  const conflicts = reports.map(({ peer, configHash: hash, history }) => ({
    peerId: peer,
    configHash: hash,
    localTerms: state.terms,
    ...(history && {
      configNumber: history.changes.length,
      epoch: epochOf(linkInForce(history)),
      terms: history.retired === undefined ? history.terms : null,
    }),
  }));
  return {
    configHash,
    configNumber: changes,
    creator,
    ...(isRestored ? { restored: true } : {}),
    ...(isShadowed ? { shadowed: true } : {}),
    ...(conflicts.length === 0 ? {} : { conflicts }),
  };
}

function openChange({
  sessionId,
  initiator,
  change,
}: ChangeSession): readonly OpenChangeDocument[] {
  const { state, after, answer, waitingFor, needs, reason } = change;
  if (state !== 'open' && state !== 'agreed') return [];
  const why = reason === undefined ? {} : { reason };
  const retires = after === null;
  return [{ sessionId, state, retires, initiator, answer, waitingFor, needs, ...why }];
}

/** A key that this party attested and whose certificate has not come. */
export function pendingDocument(
  { sid, proposal }: SignedProposal<KeygenProposal>,
  { keyId, public: outcome }: Attestation,
  clusterName: string,
  suites: Suites,
): KeyDocument {
  const { imported, ...rules } = proposal;
  const mark = imported === undefined ? {} : ({ imported: true } as const);
  const key = { ...rules, ...outcome, ...mark, keyId, sid, epoch: 0 };
  return { ...publicParts(key, clusterName, suites), createdAt: null, status: 'pending' };
}

type PublicKeyParts = Omit<KeyInfo, 'commitments' | 'verifyingShares'>;

function publicParts(key: PublicKeyParts, clusterName: string, suites: Suites) {
  const publicKey = suiteOf(key.suite, suites).publicKeyBytes(key.groupKey);
  const taproot = {
    outputKey: toHex(publicKey),
    scriptPubKey: toHex(taprootScript(publicKey)),
  };
  return {
    keyId: key.keyId,
    name: key.name,
    suite: key.suite,
    threshold: key.threshold,
    parties: key.parties.map(({ peerId, index, role }) => ({ peerId, index, role })),
    publicKey: toHex(publicKey),
    epoch: key.epoch,
    address: certificateAddress(key.keyId, clusterName),
    sessionId: key.sid,
    purpose: key.purpose,
    requesters: key.requesters,
    policy: key.policy,
    limits: key.limits ?? {},
    ...(key.allow === undefined ? {} : { allow: key.allow.map((rule) => ruleText(rule)) }),
    imported: key.imported === true,
    ...(key.suite === 'secp256k1-tr' && key.imported !== true ? { taproot } : {}),
  };
}

/** What this node knows of a session beside its record. */
interface SessionKnowledge {
  /** Whether it gives the holders of a key new shares and changes nothing else. */
  readonly isRefresh: boolean;
  readonly approval: ApprovalDocument | undefined;
  /** Of a signature that is quickly made only the proposer tells; its result names the others. */
  readonly signers: readonly PeerId[];
  readonly refusals: ReadonlyMap<PeerId, Refusal>;
}

/** What a session is about. The proposal is on the disk, so this is known after its end too. */
function subjectOf(proposal: Proposal, key: KeyInfo | undefined): Partial<SessionDocument> {
  const { name, purpose } = proposal.kind === 'keygen' ? proposal : (key ?? {});
  return {
    ...(name === undefined ? {} : { key: name }),
    ...(proposal.kind === 'sign'
      ? {
          purpose: proposal.purpose,
          requester: proposal.proposer,
          messageHash: toHex(proposal.messageHash),
          requestId: proposal.requestId,
          askId: requestTagOf(proposal),
        }
      : purpose === undefined
        ? {}
        : { purpose }),
  };
}

/** States in which a holder may still sign. */
const OPEN: ReadonlySet<unknown> = new Set<PartyState>(['invited', 'joined', 'running']);

/** The holders whose operators have not answered, as far as this node knows. */
function waitingOf(
  { signed: { proposal }, view }: KnownSession,
  key: KeyInfo | undefined,
  refusals: SessionKnowledge['refusals'],
): Pick<SessionDocument, 'waitingFor' | 'needs'> {
  if (proposal.kind !== 'sign' || key?.policy !== 'approve' || isTerminal(view.state)) return {};
  const approved = new Set(
    view.events.flatMap(({ event }) => (event.data.what === 'approved' ? [event.author] : [])),
  );
  const able = key.parties
    .map(({ peerId }) => peerId)
    .filter((peer) => OPEN.has(view.parties.get(peer) ?? 'invited') && !refusals.has(peer));
  const isYes = (peer: PeerId): boolean => peer === proposal.proposer || approved.has(peer);
  const waitingFor = able.filter((peer) => !isYes(peer));
  const needs = Math.max(0, key.threshold - able.filter(isYes).length);
  return waitingFor.length === 0 ? {} : { waitingFor, needs };
}

function refusalsOf(refusals: SessionKnowledge['refusals']): Pick<SessionDocument, 'refusals'> {
  if (refusals.size === 0) return {};
  return {
    refusals: [...refusals].map(([peerId, { rule, reason }]) => {
      const said = rule === 'approval' ? operatorsReason(reason) : reason;
      return {
        peerId,
        ...(rule === undefined ? {} : { rule }),
        ...(said === undefined ? {} : { reason: said }),
      };
    }),
  };
}

/** @param key of a signing session, where it is known. */
export function sessionDocument(
  session: KnownSession,
  key: KeyInfo | undefined,
  { isRefresh, approval, signers, refusals }: SessionKnowledge,
): SessionDocument {
  const { signed: sealed, view, receivedAtMs, meta } = session;
  const { proposal } = sealed;
  const isDealt = proposal.kind === 'keygen' || proposal.kind === 'reshare';
  const seats = isDealt ? dkgParticipants(proposal) : (key?.parties ?? []);
  const keyId = proposal.kind === 'keygen' ? view.keyId : proposal.keyId;
  return {
    sessionId: sealed.sid,
    kind: proposal.kind,
    state: view.state,
    ...(isRefresh ? { refresh: true } : {}),
    ...(view.reported ? { reported: true } : {}),
    ...(keyId === undefined ? {} : { keyId }),
    ...subjectOf(proposal, key),
    ...(meta === undefined ? {} : { meta }),
    initiator: proposal.proposer,
    ...waitingOf(session, key, refusals),
    ...refusalsOf(refusals),
    parties: seats.map(({ peerId, index, role }) => ({
      peerId,
      index,
      role,
      state: signers.includes(peerId) ? 'completed' : (view.parties.get(peerId) ?? 'invited'),
    })),
    attempt: view.attempt,
    createdAt: iso(receivedAtMs),
    expiresAt: iso(receivedAtMs + proposal.ttlMs),
    ...(view.endedAtMs === undefined ? {} : { endedAt: iso(view.endedAtMs) }),
    ...(view.error === undefined ? {} : { error: view.error }),
    ...(view.culprits.length === 0 ? {} : { culprits: view.culprits }),
    ...(approval === undefined ? {} : { approval }),
    events: view.events.map(({ event }) => ({
      author: event.author,
      kind: event.data.what === undefined ? event.kind : `${event.kind}.${event.data.what}`,
      time: iso(event.timeMs),
      ...(event.data.message === undefined ? {} : { message: event.data.message }),
      ...(event.data.silent?.length ? { silent: event.data.silent } : {}),
    })),
  };
}
