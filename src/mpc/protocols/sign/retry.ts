/**
 * The retry policy for signing requests. A client may wait for up to a day and a session lasts at
 * most ten minutes, so one request can need many sessions. While the client has time left:
 *
 * - If the session expired, here or on a holder, or if the request shared the place of another client
 *   in a queue and that client disconnected, retry at once.
 * - If the holders' rate limit refused the session, wait in the key's rate queue and retry.
 * - If a retry or an approved request fails because the holders are busy or restarting, retry after a delay.
 * - Otherwise, return the error.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { durationText } from '../../../base/duration-text.ts';
import { BzzzError } from '../../../base/errors.ts';
import { showSessionHint } from '../../../base/hints.ts';
import { isEcdsaSuite } from '../../../threshold/suite-names.ts';
import { connectedPeers } from '../../runtime/presence.ts';
import type { KeyInfo } from '../../types.ts';
import type { SignContext } from './context.ts';
import { isBusy } from './machine/finish.ts';
import type { CheckedRequest } from './plan-signature.ts';
import type { SigningSession } from './session.ts';

/** Do not start another session if the client's deadline is closer than this. */
const MIN_SESSION_MS = 50;
/** The delay before retrying after a transient refusal. */
const RETRY_DELAY_MS = 10_000;
/** Paces the sessions even if the holders enforce a rate limit that this host does not know yet. */
const QUEUE_DELAY_MS = 1_000;

type NextStep = 'now' | 'queue' | 'later' | 'end';

/** The refusal of one holder of a key share, as it appears in an error's `details.refused`. */
interface Refused {
  readonly code?: unknown;
  readonly rule?: unknown;
}

/** Whether the holder was only busy, shutting down or rate-limited. */
const isTransient = (refusal: Refused): boolean => isBusy(refusal) || refusal.rule === 'rate';

type Quorum = Pick<KeyInfo, 'parties' | 'threshold'>;

/** Returns a failed session's transient refusals, or none if the other refusals suffice to fail it. */
function transientRefusals({ details }: BzzzError, { parties, threshold }: Quorum): Refused[] {
  const refused: readonly Refused[] = Array.isArray(details.refused) ? details.refused : [];
  const final = refused.filter((one) => !isTransient(one));
  return parties.length - final.length >= threshold ? refused.filter(isTransient) : [];
}

/** Adds `details.waitMs` to a refusal that is only temporary. Front ends send it as `Retry-After`. */
export const withRetryTime = (error: BzzzError, key: Quorum): BzzzError =>
  transientRefusals(error, key).length > 0 ? error.withDetails({ waitMs: RETRY_DELAY_MS }) : error;

/**
 * Decides whether and when to retry after an error.
 * @param isPatient whether the request has had a session before, or has approvals that a new request
 * would need again. Otherwise `BUSY` is returned at once, because a user is probably waiting.
 */
export function nextStep(error: BzzzError, key: Quorum, isPatient: boolean): NextStep {
  const { code } = error;
  if (code === 'SESSION_EXPIRED' || code === 'INTERRUPTED') return 'now';
  const transient = transientRefusals(error, key);
  if (transient.some(({ rule }) => rule === 'rate')) return 'queue';
  return isPatient && (code === 'BUSY' || transient.length > 0) ? 'later' : 'end';
}

/**
 * Returns the delay before the next session, or undefined if there must be none.
 * @param remainingMs the time until the client's deadline.
 */
export function retryDelayMs(next: NextStep, remainingMs: number): number | undefined {
  const delayMs = { now: 0, queue: QUEUE_DELAY_MS, later: RETRY_DELAY_MS, end: 0 }[next];
  return next === 'end' || remainingMs < delayMs + MIN_SESSION_MS ? undefined : delayMs;
}

/** Explains why holders that are connected and responsive could not sign with an ECDSA key. */
function otProblems(
  { key, unpaired }: SigningSession,
  { otSetups }: SignContext,
): ReadonlyMap<PeerId, string> {
  const problems = new Map<PeerId, string>();
  if (!isEcdsaSuite(key.suite)) return problems;
  for (const { peerId } of key.parties) {
    const waitMs = otSetups.exclusionMs(peerId);
    if (waitMs > 0) {
      const wait = durationText(waitMs);
      problems.set(
        peerId,
        `violated the ECDSA signing protocol and is excluded for another ${wait}`,
      );
    } else if (unpaired.includes(peerId)) {
      problems.set(peerId, 'responded, but has no usable OT setup with enough other holders');
    }
  }
  return problems;
}

const OT_HINT =
  'search the logs of the holders for "violated the ECDSA signing protocol", and try again later';

/**
 * Builds the error for a request whose deadline has passed.
 * @param silent the holders that did not respond.
 */
export function noSignature(
  session: SigningSession,
  { timeoutMs }: Pick<CheckedRequest, 'timeoutMs'>,
  silent: readonly PeerId[],
  context: SignContext,
): BzzzError {
  const { sid } = session;
  const connected = connectedPeers(context.deps);
  const problems = [...otProblems(session, context)].filter(([peer]) => connected.has(peer));
  const present = silent.filter((p) => connected.has(p) && !problems.some(([peer]) => peer === p));
  const away = silent.filter((p) => !connected.has(p));
  const why = [
    ...problems.map(([peer, problem]) => `${peer} ${problem}`),
    ...(present.length === 0 ? [] : [`no response from ${present.join(', ')}`]),
    ...(away.length === 0 ? [] : [`not connected: ${away.join(', ')}`]),
  ];
  const hints = [...(problems.length > 0 ? [OT_HINT] : []), showSessionHint(sid.slice(0, 16))];
  return new BzzzError('SESSION_EXPIRED', `signing timed out after ${durationText(timeoutMs)}`, {
    ...(why.length === 0 ? {} : { why: why.join('; ') }),
    hint: hints.join('; '),
    details: {
      sessionId: sid,
      culprits: [],
      silent,
      unanswered: silent.map((peerId) => ({ peerId, connected: connected.has(peerId) })),
    },
  });
}
