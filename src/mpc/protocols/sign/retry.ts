/**
 * What follows when a session ends without a signature. A client may wait for a day, and a session
 * lasts ten minutes at most, so one request may take many of them.
 *
 * | the session                              | the client has time | it has none     |
 * | ---------------------------------------- | ------------------- | --------------- |
 * | expired                                  | the next session    | SESSION_EXPIRED |
 * | was of a client that left before it began| the next session    | INTERRUPTED     |
 * | was refused by too many, some of them    | the next session,   | the refusals    |
 * | only for the moment, and not the first   | after a pause       |                 |
 * | ended otherwise                          | its error           | its error       |
 *
 * In the next session the answers of operators still count (sessions/verdicts.ts). Hosts of earlier
 * versions ask theirs anew.
 * @module
 */
import type { PeerId, SessionId } from '../../../base/brands.ts';
import { durationText } from '../../../base/duration-text.ts';
import { BzzzError, ERRORS } from '../../../base/errors.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import { connectedPeers } from '../../runtime/presence.ts';
import type { KeyInfo } from '../../types.ts';
import type { CheckedRequest } from './plan-signature.ts';

/** A holder's refusal, as it stands in the details of an error. */
interface Refused {
  readonly code?: unknown;
  readonly rule?: unknown;
}

/** Refusals of hosts that are busy or being restarted. */
const isTransient = ({ code, rule }: Refused): boolean =>
  code === 'BUSY' || code === 'DRAINING' || rule === 'rate';

/**
 * @param isRetry whether a session of the request ran before. A user who types a request learns at
 * once that hosts refuse it.
 */
export function nextStep(
  { code, details }: BzzzError,
  { parties, threshold }: Pick<KeyInfo, 'parties' | 'threshold'>,
  isRetry: boolean,
): 'now' | 'later' | 'end' {
  if (code === 'SESSION_EXPIRED' || code === 'INTERRUPTED') return 'now';
  if (!isRetry) return 'end';
  if (code === 'BUSY' || details.rule === 'rate') return 'later';
  const refused: readonly Refused[] = Array.isArray(details.refused) ? details.refused : [];
  const final = refused.filter((one) => !isTransient(one));
  const isOpen = final.length < refused.length && parties.length - final.length >= threshold;
  return isOpen ? 'later' : 'end';
}

const APPROVAL_HINT =
  'operators of its holders have to approve it: ask again with a longer --timeout, up to 24h';

/**
 * The error when a client's time is over.
 * @param silent holders that have not answered.
 */
export function noSignature(
  sid: SessionId,
  { key, timeoutMs }: Pick<CheckedRequest, 'key' | 'timeoutMs'>,
  silent: readonly PeerId[],
  deps: PartyDeps,
): BzzzError {
  const connected = connectedPeers(deps);
  const [present, away] = [
    silent.filter((p) => connected.has(p)),
    silent.filter((p) => !connected.has(p)),
  ];
  const needsApproval = key.policy === 'approve';
  const who = needsApproval ? 'no operator has answered on' : 'no answer from';
  const why = [
    ...(present.length === 0 ? [] : [`${who} ${present.join(', ')}`]),
    ...(away.length === 0 ? [] : [`not connected: ${away.join(', ')}`]),
  ];
  const show = ERRORS.SESSION_EXPIRED.hint.replace(
    'session show ID',
    `session show ${sid.slice(0, 16)}`,
  );
  return new BzzzError('SESSION_EXPIRED', `no signature within ${durationText(timeoutMs)}`, {
    ...(why.length === 0 ? {} : { why: why.join('; ') }),
    hint: needsApproval ? `${APPROVAL_HINT}; ${show}` : show,
    details: {
      sessionId: sid,
      culprits: [],
      silent,
      unanswered: silent.map((peerId) => ({ peerId, connected: connected.has(peerId) })),
    },
  });
}
