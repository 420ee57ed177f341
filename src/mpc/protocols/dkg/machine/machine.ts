/**
 * The state machine for distributed key generation (DKG): Pedersen's protocol with an echo
 * broadcast and a final round of signed statements. Import, refresh and reshare use the same
 * machine with a different {@link Dealing}.
 *
 * The machine is pure. Its shell feeds it inputs and runs its effects in order, waiting for each
 * `store` and responding with `stored` or `storeFailed`. types.ts has the table of phases.
 * @module
 */

import { BzzzError, type ErrorShape } from '../../../../base/errors.ts';
import type { Step } from '../../../../base/machine-runner.ts';
import { isKeygen } from '../../../proposal.ts';
import type { DkgProposal, SignedProposal } from '../../../types.ts';
import { onComplaint } from './complaint.ts';
import { type Dealing, keygenDealing } from './dealing.ts';
import {
  closeSession,
  type Draft,
  dealersOf,
  enterPhase,
  event,
  failureOf,
  open,
  openDraft,
  peersOf,
  reportEnd,
  seatsOf,
  sendAll,
} from './draft.ts';
import { beginEcho, disagreeing, onEcho } from './echo.ts';
import {
  attest,
  certify,
  finish,
  INQUIRE_MIN_MS,
  missingStatements,
  onCertificate,
  onCertificateFailed,
  onCertificateStored,
  onShareFailed,
  onShareStored,
  onStatement,
  storeShare,
} from './finish.ts';
import { importDealing } from './import-dealing.ts';
import { inquire, onConnected, onInquiry } from './inquiry.ts';
import { type OpenedMessage, type PacketKind, pack, type SignedKind, unpack } from './messages.ts';
import { failureOfRefusal, onRefusal } from './peer-refusal.ts';
import { giveUp, onRefusalFailed, onRefusalStored } from './refusal.ts';
import { beginRound1, onRound1 } from './round1.ts';
import { beginRound2, missingRound2, onRound2 } from './round2.ts';
import type {
  KeygenDeps,
  KeygenEffect,
  KeygenInput,
  KeygenState,
  PersistedKeygen,
} from './types.ts';

type KeygenStep = Step<KeygenState, KeygenEffect>;

/**
 * Returns the initial state for a participant, or for a proposer that only watches. The first input
 * must be `start`.
 *
 * For a session that is already on disk, use {@link resumeKeygen} instead. A participant that
 * started twice would sign two round 1 messages and be blamed for equivocation.
 */
export const createKeygen = (
  sealed: SignedProposal<DkgProposal>,
  deps: KeygenDeps,
): KeygenState => {
  const { self, suite } = deps;
  if (suite.name !== sealed.proposal.suite) {
    throw new BzzzError('INTERNAL', `suite ${suite.name} for a ${sealed.proposal.suite} key`);
  }
  const dealing = dealingOf(sealed, deps);
  const index = dealing.seats.indexOf(self) + 1;
  return {
    sealed,
    dealing,
    index,
    phase: index === 0 ? 'watching' : 'accepting',
    attested: false,
    secret: undefined,
    round1: new Map(),
    echoes: new Map(),
    round2: new Map(),
    statements: new Map(),
    attestation: undefined,
    share: undefined,
    refusal: undefined,
    certificate: undefined,
    keyInfo: undefined,
    culprits: new Set(),
    failure: undefined,
    ended: undefined,
    pending: false,
    inquireMs: INQUIRE_MIN_MS,
    reportedSenders: new Set(),
  };
};

function dealingOf(sealed: SignedProposal<DkgProposal>, deps: KeygenDeps): Dealing {
  if (deps.dealing !== undefined) return deps.dealing;
  if (isKeygen(sealed)) {
    const { imported } = sealed.proposal;
    return imported === undefined ? keygenDealing(sealed, deps) : importDealing(sealed, deps);
  }
  throw new BzzzError('INTERNAL', 'a reshare needs the dealing of its key');
}

/**
 * Processes one input. An invalid message is ignored and reported once per sender. It makes nobody
 * a culprit, because anyone could have sent it.
 */
export function stepKeygen(state: KeygenState, input: KeygenInput, deps: KeygenDeps): KeygenStep {
  const draft = openDraft(state, deps);
  handle(draft, input);
  // After a failed store, `advance` would retry in a tight loop. A timer retries instead.
  if (input.type !== 'storeFailed') advance(draft);
  return { state: draft.state, effects: draft.effects };
}

/**
 * Recovers a session from disk after a restart. The rounds cannot continue, because their secrets
 * are lost. A participant that had not attested refuses, one that had attested asks the others for
 * the outcome, and one that had refused resends its refusal.
 */
export function resumeKeygen(persisted: PersistedKeygen, deps: KeygenDeps): KeygenStep {
  const draft = openDraft(createKeygen(persisted.sealed, deps), deps);
  const { state } = draft;
  const { certificate, refusal, attestation } = persisted;
  event(draft, 'resumed');
  if (certificate !== undefined) {
    const { keyInfo } = state.dealing.verify(certificate);
    state.certificate = certificate;
    state.keyInfo = keyInfo;
    closeSession(draft);
    reportEnd(draft, { state: 'completed', keyInfo, certificate }, false);
  } else if (refusal !== undefined) {
    const message = open(draft, 'refusal', refusal);
    const failure = failureOfRefusal(draft, message);
    state.refusal = refusal;
    sendAll(draft, pack('refusal', refusal));
    if (message.author === deps.self) draft.effects.push({ type: 'wipe' });
    closeSession(draft);
    reportEnd(draft, failure, false);
  } else if (state.index === 0) {
    enterPhase(draft, 'watching', state.sealed.proposal.ttlMs);
    inquire(draft);
  } else if (attestation !== undefined) {
    state.attestation = attestation;
    attest(draft);
    inquire(draft);
  } else {
    const error: ErrorShape = {
      code: 'SESSION_FAILED',
      message: `this node was restarted during the ${state.sealed.proposal.kind}`,
    };
    giveUp(draft, 'restarted', failureOf(draft, 'failed', error));
  }
  return { state: draft.state, effects: draft.effects };
}

function handle(draft: Draft, input: KeygenInput): void {
  const { state } = draft;
  switch (input.type) {
    case 'start':
      start(draft);
      return;
    case 'message':
      reportingBadMessages(draft, input.from, () => receive(draft, input.envelope));
      return;
    case 'certificate':
      reportingBadMessages(draft, draft.deps.self, () => onCertificate(draft, input.certificate));
      return;
    case 'stored':
      onStored(draft, input.name);
      return;
    case 'storeFailed':
      onStoreFailed(draft, input.name, input.error);
      return;
    case 'cleared':
      storeShare(draft);
      return;
    case 'withdraw':
      onShareFailed(draft, input.error, 'withdrawn');
      return;
    case 'timer':
      if (input.name === 'phase') onDeadline(draft);
      else if (state.phase === 'attested' || state.phase === 'watching') inquire(draft);
      return;
    case 'connected':
      onConnected(draft, input.peer);
      return;
    case 'cancel':
      onCancel(draft, input.by, input.reason);
  }
}

function start(draft: Draft): void {
  const { sealed, phase } = draft.state;
  if (phase === 'watching') enterPhase(draft, 'watching', sealed.proposal.ttlMs);
  else if (phase === 'accepting') {
    draft.effects.push({ type: 'store', name: 'accepted', sealed });
  }
}

/** Calls `run` and reports errors caused by the peer's input, at most once per sender. */
function reportingBadMessages(draft: Draft, from: KeygenDeps['self'], run: () => void): void {
  try {
    run();
  } catch (error) {
    if (!(error instanceof BzzzError) || error.code === 'INTERNAL') throw error;
    if (draft.state.reportedSenders.has(from)) return;
    draft.state.reportedSenders.add(from);
    event(draft, 'bad-message', { from, why: error.message });
  }
}

/**
 * Dispatches a packet to its handler.
 * @throws BAD_MESSAGE.
 */
function receive(draft: Draft, packet: Uint8Array): void {
  const { kind, body } = unpack(packet);
  RECEIVERS[kind](draft, body);
}

/**
 * Decodes and verifies a message.
 * @throws BAD_MESSAGE if it is invalid or for another session.
 */
function openHere<K extends SignedKind>(draft: Draft, kind: K, body: Uint8Array): OpenedMessage<K> {
  const message = open(draft, kind, body);
  const { sid }: { readonly sid: string } = message.payload;
  if (sid !== draft.state.sealed.sid) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `a message about new shares (${kind}) is of another session`,
    );
  }
  return message;
}

const RECEIVERS: { readonly [K in PacketKind]: (draft: Draft, body: Uint8Array) => void } = {
  round1: (draft, body) => onRound1(draft, openHere(draft, 'round1', body)),
  echo: (draft, body) => onEcho(draft, openHere(draft, 'echo', body)),
  round2: (draft, body) => onRound2(draft, openHere(draft, 'round2', body)),
  statement: (draft, body) => onStatement(draft, openHere(draft, 'statement', body)),
  complaint: onComplaint,
  refusal: (draft, body) => onRefusal(draft, openHere(draft, 'refusal', body)),
  inquiry: (draft, body) => onInquiry(draft, openHere(draft, 'inquiry', body)),
  certificate: onCertificate,
};

/** Moves through every phase whose messages have all arrived. */
function advance(draft: Draft): void {
  const { state } = draft;
  const dealers = dealersOf(draft);
  if (state.phase === 'round1' && state.round1.size === dealers.length) beginEcho(draft);
  if (state.phase === 'echo' && disagreeing(draft).length === 0) beginRound2(draft);
  if (state.phase === 'round2' && missingRound2(draft).length === 0) finish(draft);
  if (state.phase === 'attested' && state.statements.size === seatsOf(draft).length) {
    certify(draft);
  }
}

function onStored(draft: Draft, name: string): void {
  if (name === 'accepted') {
    if (draft.state.phase === 'accepting') beginRound1(draft);
  } else if (name === 'share' || name === 'consent') onShareStored(draft);
  else if (name === 'refusal') onRefusalStored(draft);
  else if (name === 'certificate') onCertificateStored(draft);
}

function onStoreFailed(draft: Draft, name: string, error: ErrorShape): void {
  if (name === 'accepted') {
    if (draft.state.phase !== 'accepting') return;
    // Nothing has been sent yet, so we can leave without a refusal.
    closeSession(draft);
    reportEnd(draft, failureOf(draft, 'failed', error), false);
  } else if (name === 'share' || name === 'consent') onShareFailed(draft, error, 'disk');
  else if (name === 'refusal') onRefusalFailed(draft, error);
  else if (name === 'certificate') onCertificateFailed(draft, error);
}

/** Returns the participants that the current phase is still waiting for. */
function silent(draft: Draft): readonly number[] {
  const { state } = draft;
  if (state.phase === 'round1') return dealersOf(draft).filter((i) => !state.round1.has(i));
  if (state.phase === 'echo') return disagreeing(draft);
  if (state.phase === 'round2') return missingRound2(draft);
  return state.phase === 'attested' ? missingStatements(draft) : [];
}

function onDeadline(draft: Draft): void {
  const { state } = draft;
  const { phase } = state;
  if (phase === 'over' || phase === 'refusing' || phase === 'certifying') return;
  const waitedFor = silent(draft);
  const error: ErrorShape = {
    code: 'SESSION_EXPIRED',
    message: `${state.sealed.proposal.kind}: ${phase} did not end in time`,
    details: { phase, silent: peersOf(draft, waitedFor) },
  };
  giveUp(draft, 'deadline', failureOf(draft, 'expired', error, waitedFor));
}

/**
 * The proposer can cancel the session and this participant can withdraw. Other peers are ignored.
 */
function onCancel(draft: Draft, by: KeygenDeps['self'], reason: string): void {
  const { proposer } = draft.state.sealed.proposal;
  if (by !== proposer && by !== draft.deps.self) return;
  const error: ErrorShape = { code: 'CANCELLED', message: reason, details: { by } };
  const failure = failureOf(draft, 'cancelled', error);
  giveUp(draft, by === proposer ? 'cancelled' : 'withdrawn', failure);
}
