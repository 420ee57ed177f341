/**
 * The state machine for distributed key generation (DKG): Pedersen's protocol with an echo
 * broadcast and a final round. In that round, each participant either attests, by signing a
 * statement of the outcome, or signs a refusal to do so. The statements of all participants form
 * the key's certificate. Import, refresh and reshare use the same machine with a different
 * {@link Dealing}, the strategy that decides what is shared.
 *
 * The machine is pure. The caller feeds it inputs and runs its effects in order, waiting for each
 * `store` and responding with `stored` or `storeFailed`. types.ts has the table of phases.
 * @module
 */

import { BzzzError, type ErrorShape } from '../../../../base/errors.ts';
import type { Step } from '../../../../base/machine-runner.ts';
import { importsPrivateKey, isKeygen } from '../../../proposal.ts';
import type { DkgProposal, SignedProposal } from '../../../types.ts';
import { abandon, abandonIfOrphaned, onRemoved } from './abandon.ts';
import { missingCommits, onCommit, reveal } from './commit.ts';
import { onComplaint } from './complaint.ts';
import { type Dealing, keygenDealing } from './dealing.ts';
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
import { privateKeyDealing } from './private-key-dealing.ts';
import { abort, onRefusalFailed, onRefusalStored } from './refusal.ts';
import { beginRound1, onRound1 } from './round1.ts';
import { beginRound2, missingRound2, onRound2 } from './round2.ts';
import {
  beginStep,
  closeSession,
  dealersOf,
  emit,
  enterPhase,
  failureOf,
  open,
  participantsOf,
  peersOf,
  reportEnd,
  type StepContext,
  sendAll,
} from './step-context.ts';
import type {
  KeygenDeps,
  KeygenEffect,
  KeygenInput,
  KeygenState,
  PersistedKeygen,
} from './types.ts';

type KeygenStep = Step<KeygenState, KeygenEffect>;

/**
 * Returns the initial state for a participant, or for a host that proposed the session and only
 * watches it. The first input must be `start`.
 *
 * For a session that is already on disk, use {@link resumeKeygen} instead. A participant that
 * started twice would sign two round 1 messages and be blamed for equivocation.
 */
export const createKeygen = (
  signed: SignedProposal<DkgProposal>,
  deps: KeygenDeps,
): KeygenState => {
  const { self, suite } = deps;
  if (suite.name !== signed.proposal.suite) {
    throw new BzzzError(
      'INTERNAL',
      `cannot use suite ${suite.name} for a ${signed.proposal.suite} key`,
    );
  }
  const dealing = dealingOf(signed, deps);
  const index = dealing.participants.indexOf(self) + 1;
  return {
    signed,
    dealing,
    index,
    phase: index === 0 ? 'watching' : 'accepting',
    attested: false,
    secret: undefined,
    commits: new Map(),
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
    responded: new Set(),
    removed: new Set(),
    reportedSenders: new Set(),
  };
};

function dealingOf(signed: SignedProposal<DkgProposal>, deps: KeygenDeps): Dealing {
  if (deps.dealing !== undefined) return deps.dealing;
  if (isKeygen(signed)) {
    if (importsPrivateKey(signed.proposal)) return privateKeyDealing(signed, deps);
    const { imported } = signed.proposal;
    return imported === undefined ? keygenDealing(signed, deps) : importDealing(signed, deps);
  }
  throw new BzzzError('INTERNAL', 'a reshare requires a dealing strategy');
}

/**
 * Processes one input. An invalid message is ignored and reported once per sender. It makes nobody
 * a culprit, because anyone could have sent it.
 */
export function stepKeygen(state: KeygenState, input: KeygenInput, deps: KeygenDeps): KeygenStep {
  const context = beginStep(state, deps);
  handle(context, input);
  // After a failed store, `advance` would retry in a tight loop. A timer retries instead.
  if (input.type !== 'storeFailed') advance(context);
  return { state: context.state, effects: context.effects };
}

/**
 * Recovers a session from disk after a restart. The rounds cannot continue, because their secrets
 * are lost. If this participant had attested, it asks the others for the outcome. If it had
 * refused, it resends its refusal, and keeps any share because it may have attested first.
 * Otherwise it refuses now.
 */
export function resumeKeygen(persisted: PersistedKeygen, deps: KeygenDeps): KeygenStep {
  const context = beginStep(createKeygen(persisted.signed, deps), deps);
  const { state } = context;
  const { certificate, refusal, attestation } = persisted;
  emit(context, 'resumed');
  if (certificate !== undefined) {
    const { keyInfo } = state.dealing.verify(certificate);
    state.certificate = certificate;
    state.keyInfo = keyInfo;
    closeSession(context);
    reportEnd(context, { state: 'completed', keyInfo, certificate }, false);
  } else if (refusal !== undefined) {
    const message = open(context, 'refusal', refusal);
    const failure = failureOfRefusal(context, message);
    state.refusal = refusal;
    sendAll(context, pack('refusal', refusal));
    closeSession(context);
    reportEnd(context, failure, false);
  } else if (state.index === 0) {
    enterPhase(context, 'watching', state.signed.proposal.ttlMs);
    inquire(context);
  } else if (attestation !== undefined) {
    state.attestation = attestation;
    attest(context);
    inquire(context);
  } else {
    const error: ErrorShape = {
      code: 'SESSION_FAILED',
      message: `this host restarted during the ${state.signed.proposal.kind} session`,
    };
    abort(context, 'restarted', failureOf(context, 'failed', error));
  }
  return { state: context.state, effects: context.effects };
}

function handle(context: StepContext, input: KeygenInput): void {
  switch (input.type) {
    case 'start':
      start(context);
      return;
    case 'message':
      reportingBadMessages(context, input.from, () => receive(context, input.envelope));
      return;
    case 'certificate':
      reportingBadMessages(context, context.deps.self, () =>
        onCertificate(context, input.certificate),
      );
      return;
    case 'stored':
      onStored(context, input.name);
      return;
    case 'storeFailed':
      onStoreFailed(context, input.name, input.error);
      return;
    case 'cleared':
      storeShare(context);
      return;
    case 'withdraw':
      onShareFailed(context, input.error, 'withdrawn');
      return;
    case 'timer':
      if (input.name === 'phase') onDeadline(context);
      else onInquiryDue(context);
      return;
    case 'connected':
      onConnected(context, input.peer);
      return;
    case 'removed':
      onRemoved(context, input.peers);
      return;
    case 'abandon':
      abandon(context, { code: 'CANCELLED', message: input.reason });
      return;
    case 'cancel':
      onCancel(context, input.by, input.reason);
  }
}

function start(context: StepContext): void {
  const { signed, phase } = context.state;
  if (phase === 'watching') enterPhase(context, 'watching', signed.proposal.ttlMs);
  else if (phase === 'accepting') {
    context.effects.push({ type: 'store', name: 'accepted', signed });
  }
}

/** Calls `run` and reports errors caused by the peer's input, at most once per sender. */
function reportingBadMessages(
  context: StepContext,
  from: KeygenDeps['self'],
  run: () => void,
): void {
  try {
    run();
  } catch (error) {
    if (!(error instanceof BzzzError) || error.code === 'INTERNAL') throw error;
    if (context.state.reportedSenders.has(from)) return;
    context.state.reportedSenders.add(from);
    emit(context, 'bad-message', { from, why: error.message });
  }
}

/**
 * Dispatches a packet to its handler.
 * @throws BAD_MESSAGE.
 */
function receive(context: StepContext, packet: Uint8Array): void {
  const { kind, body } = unpack(packet);
  RECEIVERS[kind](context, body);
}

/**
 * Decodes and verifies a message.
 * @throws BAD_MESSAGE if it is invalid or for another session.
 */
function openInSession<K extends SignedKind>(
  context: StepContext,
  kind: K,
  body: Uint8Array,
): OpenedMessage<K> {
  const message = open(context, kind, body);
  const { sid }: { readonly sid: string } = message.payload;
  if (sid !== context.state.signed.sid) {
    throw new BzzzError('BAD_MESSAGE', `DKG ${kind} message belongs to a different session`);
  }
  return message;
}

const RECEIVERS: { readonly [K in PacketKind]: (context: StepContext, body: Uint8Array) => void } =
  {
    commit: (context, body) => onCommit(context, openInSession(context, 'commit', body)),
    round1: (context, body) => onRound1(context, openInSession(context, 'round1', body)),
    echo: (context, body) => onEcho(context, openInSession(context, 'echo', body)),
    round2: (context, body) => onRound2(context, openInSession(context, 'round2', body)),
    statement: (context, body) => onStatement(context, openInSession(context, 'statement', body)),
    complaint: onComplaint,
    refusal: (context, body) => onRefusal(context, openInSession(context, 'refusal', body)),
    inquiry: (context, body) => onInquiry(context, openInSession(context, 'inquiry', body)),
    certificate: onCertificate,
  };

/** Moves through every phase whose messages have all arrived. */
function advance(context: StepContext): void {
  const { state } = context;
  const dealers = dealersOf(context);
  if (state.phase === 'commit' && missingCommits(context).length === 0) reveal(context);
  if (state.phase === 'round1' && state.round1.size === dealers.length) beginEcho(context);
  if (state.phase === 'echo' && disagreeing(context).length === 0) beginRound2(context);
  if (state.phase === 'round2' && missingRound2(context).length === 0) finish(context);
  if (state.phase === 'attested' && state.statements.size === participantsOf(context).length) {
    certify(context);
  }
}

function onStored(context: StepContext, name: string): void {
  if (name === 'accepted') {
    if (context.state.phase === 'accepting') beginRound1(context);
  } else if (name === 'share' || name === 'attestation') onShareStored(context);
  else if (name === 'refusal') onRefusalStored(context);
  else if (name === 'certificate') onCertificateStored(context);
}

function onStoreFailed(context: StepContext, name: string, error: ErrorShape): void {
  if (name === 'accepted') {
    if (context.state.phase !== 'accepting') return;
    // Nothing has been sent yet, so we can leave without a refusal.
    closeSession(context);
    reportEnd(context, failureOf(context, 'failed', error), false);
  } else if (name === 'share' || name === 'attestation') onShareFailed(context, error, 'disk');
  else if (name === 'refusal') onRefusalFailed(context, error);
  else if (name === 'certificate') onCertificateFailed(context, error);
}

/** Returns the participants that the current phase is still waiting for. */
function silent(context: StepContext): readonly number[] {
  const { state } = context;
  if (state.phase === 'commit') return missingCommits(context);
  if (state.phase === 'round1') return dealersOf(context).filter((i) => !state.round1.has(i));
  if (state.phase === 'echo') return disagreeing(context);
  if (state.phase === 'round2') return missingRound2(context);
  return state.phase === 'attested' ? missingStatements(context) : [];
}

function onInquiryDue(context: StepContext): void {
  abandonIfOrphaned(context);
  const { phase } = context.state;
  if (phase === 'attested' || phase === 'watching') inquire(context);
}

function onDeadline(context: StepContext): void {
  const { state } = context;
  const { phase } = state;
  if (phase === 'over' || phase === 'refusing' || phase === 'certifying') return;
  const waitedFor = silent(context);
  const error: ErrorShape = {
    code: 'SESSION_EXPIRED',
    message: `${state.signed.proposal.kind} session timed out in phase ${phase}`,
    details: { phase, silent: peersOf(context, waitedFor) },
  };
  abort(context, 'deadline', failureOf(context, 'expired', error, waitedFor));
}

/**
 * The proposer can cancel the session and this participant can withdraw. Other peers are ignored.
 */
function onCancel(context: StepContext, by: KeygenDeps['self'], reason: string): void {
  const { proposer } = context.state.signed.proposal;
  if (by !== proposer && by !== context.deps.self) return;
  const error: ErrorShape = { code: 'CANCELLED', message: reason, details: { by } };
  const failure = failureOf(context, 'cancelled', error);
  abort(context, by === proposer ? 'cancelled' : 'withdrawn', failure);
}
