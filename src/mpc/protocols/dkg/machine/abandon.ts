/**
 * Abandoning a key generation that this participant has attested, like a heuristic abort in
 * two-phase commit. The participant signs a refusal after all, which releases the key's name. It
 * keeps its share, because a certificate may still appear (invariant K4 in
 * src/INVARIANTS.md). That key is then usable by its id.
 *
 * A timeout is not a reason to abandon. A silent holder may have the certificate, and may have given
 * the key to a client under its name. So either an operator decides, or the silent holder has been
 * removed and every other holder has since responded without a certificate.
 *
 * A refresh or reshare is never abandoned, because the key's next change supersedes it.
 * @module
 */
import type { PeerId } from '../../../../base/brands.ts';
import type { ErrorShape } from '../../../../base/errors.ts';
import { INQUIRE_MIN_MS, missingStatements } from './finish.ts';
import { inquire } from './inquiry.ts';
import { refuse } from './refusal.ts';
import {
  emit,
  failureOf,
  header,
  othersOf,
  peerOf,
  peersOf,
  type StepContext,
  sign,
} from './step-context.ts';

const mayAbandon = ({ state }: StepContext): boolean =>
  state.phase === 'attested' && state.signed.proposal.kind === 'keygen';

export function abandon(context: StepContext, error: ErrorShape): void {
  if (!mayAbandon(context)) return;
  const failure = failureOf(context, 'failed', error, missingStatements(context));
  const payload = { ...header(context), reason: 'withdrawn', complaint: null } as const;
  emit(context, 'abandoned');
  refuse(context, failure, sign(context, 'refusal', payload), true);
}

/** Asks the remaining holders again, because their earlier responses predate the removal. */
export function onRemoved(context: StepContext, peers: readonly PeerId[]): void {
  const { state } = context;
  const removed = othersOf(context).filter((index) => peers.includes(peerOf(context, index)));
  const isNew = removed.some((index) => !state.removed.has(index));
  state.removed = new Set(removed);
  if (!isNew || !mayAbandon(context)) return;
  state.inquireMs = INQUIRE_MIN_MS;
  inquire(context);
}

/**
 * Runs when the next inquiry is due, and not after the last response, which may be an old message
 * with a certificate queued behind it.
 */
export function abandonIfOrphaned(context: StepContext): void {
  const { removed, responded } = context.state;
  const lost = missingStatements(context).filter((index) => removed.has(index));
  if (lost.length === 0) return;
  if (!othersOf(context).every((index) => removed.has(index) || responded.has(index))) return;
  const message = `holder ${peersOf(context, lost).join(', ')} was removed before it confirmed the key`;
  abandon(context, { code: 'SESSION_FAILED', message });
}
