/**
 * Aborting a DKG session. A participant that has not attested may refuse, which means signing a
 * promise never to attest. It stores the refusal, then sends it, and only then wipes its share. A
 * participant that has attested must keep its share, because the others may already hold a
 * certificate that depends on it (K4).
 * @module
 */
import { BzzzError, type ErrorShape } from '../../../../base/errors.ts';
import type { Failure } from '../../../types.ts';
import {
  closeSession,
  type Draft,
  event,
  head,
  peersOf,
  reportEnd,
  seal,
  sendAll,
} from './draft.ts';
import { pack, type RefusalReason } from './messages.ts';

/**
 * Ends the session for this participant without a key.
 * @param complaint the complaint that caused the abort, for participants that missed it.
 */
export function giveUp(
  draft: Draft,
  reason: RefusalReason,
  failure: Failure,
  complaint: Uint8Array | null = null,
): void {
  const { state } = draft;
  switch (state.phase) {
    case 'watching':
      closeSession(draft);
      reportEnd(draft, failure, false);
      return;
    case 'attested':
    case 'certifying':
      reportEnd(draft, failure, true);
      return;
    case 'refusing':
      return;
    case 'over':
      reportEnd(draft, failure, state.pending);
      return;
    default:
      refuse(draft, failure, seal(draft, 'refusal', { ...head(draft), reason, complaint }));
  }
}

/**
 * Asks the shell to store a refusal. Nothing is sent, and no share is wiped, until it reports
 * `stored`.
 */
export function refuse(draft: Draft, failure: Failure, refusal: Uint8Array): void {
  const { state, effects } = draft;
  state.phase = 'refusing';
  state.failure = failure;
  state.refusal = refusal;
  if (state.secret !== undefined) state.dealing.wipe(state.secret);
  state.secret = undefined;
  for (const name of ['phase', 'inquire']) effects.push({ type: 'clearTimer', name });
  effects.push({ type: 'store', name: 'refusal', refusal });
}

/**
 * Broadcasts the stored refusal, which is ours or another participant's, and ends the session. Only
 * our own refusal allows us to wipe the share, because no certificate can exist without our
 * statement.
 */
export function onRefusalStored(draft: Draft): void {
  const { state } = draft;
  if (state.phase !== 'refusing') return;
  if (state.refusal === undefined || state.failure === undefined) {
    throw new BzzzError('INTERNAL', 'refusing without a refusal');
  }
  sendAll(draft, pack('refusal', state.refusal));
  if (!state.attested) draft.effects.push({ type: 'wipe' });
  closeSession(draft);
  reportEnd(draft, { ...state.failure, culprits: peersOf(draft, state.culprits) }, false);
}

/**
 * Ends the session silently. A refusal that is not on disk must not be sent, because after a
 * restart we could still attest a stored share. {@link refuseLate} retries when a peer asks.
 */
export function onRefusalFailed(draft: Draft, error: ErrorShape): void {
  const { state } = draft;
  if (state.phase !== 'refusing' || state.failure === undefined) return;
  event(draft, 'disk', { what: 'refusal', code: error.code });
  const { failure } = state;
  state.refusal = undefined;
  if (!state.attested) {
    closeSession(draft);
    reportEnd(draft, failure, false);
    return;
  }
  state.phase = 'attested';
  draft.effects.push({ type: 'timer', name: 'inquire', ms: state.inquireMs });
  reportEnd(draft, failure, true);
}

/**
 * Retries a refusal that could not be stored, when a waiting participant sends an inquiry. This is
 * safe, because we have not attested and an ended session never attests.
 */
export function refuseLate(draft: Draft): void {
  const { attested, ended, index, phase, refusal } = draft.state;
  if (phase !== 'over' || attested || index === 0 || refusal !== undefined) return;
  if (ended === undefined || ended.state === 'completed') return;
  refuse(draft, ended, seal(draft, 'refusal', { ...head(draft), reason: 'disk', complaint: null }));
}
