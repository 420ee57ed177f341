/**
 * How a party gives up a key generation. Before it attests, it may refuse: the refusal is stored
 * first, then sent, and then the share is wiped. After it attested, it must keep its share, because
 * the others may already hold a certificate that names it (K4). peer-refusal.ts handles refusals of
 * others.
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
 * Ends the session for this party without a key.
 * @param complaint envelope of the complaint that is the reason, for parties that did not get it.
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

/** Stores the refusal that ends the session. Nothing is sent or wiped before `stored`. */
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
 * The refusal is on disk: sends it and ends the session. It is this party's own, or the refusal of
 * another party, which is passed on. Only this party's own refusal allows it to wipe its share: no
 * certificate can exist without its statement.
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
 * A refusal that is not on disk must not be sent: after a restart, this party could still attest a
 * stored share. The session ends without a message; {@link refuseLate} tries again when peers ask.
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
 * Refuses at the inquiry of a party that still waits, if the disk failed when this party gave up.
 * That is safe: this party has not attested, and a session that has ended never does.
 */
export function refuseLate(draft: Draft): void {
  const { attested, ended, index, phase, refusal } = draft.state;
  if (phase !== 'over' || attested || index === 0 || refusal !== undefined) return;
  if (ended === undefined || ended.state === 'completed') return;
  refuse(draft, ended, seal(draft, 'refusal', { ...head(draft), reason: 'disk', complaint: null }));
}
