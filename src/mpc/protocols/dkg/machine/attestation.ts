/**
 * Builds a participant's statement at the end of the DKG. A statement is the signed public outcome:
 * group key, commitments, verifying shares and transcript hash. Signing it is called attesting. The
 * statement depends only on the agreed round 1 messages, so all honest participants sign identical
 * bytes.
 *
 * This file also checks that a stored share matches the outcome (invariant K1 in
 * src/INVARIANTS.md).
 * @module
 */

import { equalBytes } from '../../../../base/bytes.ts';
import { encode } from '../../../../base/codec.ts';
import { BzzzError, isBadMessage } from '../../../../base/errors.ts';
import type { DkgPublic, KeyShare, Suite } from '../../../../threshold/types.ts';
import { transcriptOf } from '../../../certificate/statement.ts';
import { dealersOf, type StepContext } from './step-context.ts';
import type { Attestation, Round1Entry } from './types.ts';

/** Returns all dealers' round 1 messages in index order, or undefined if any is missing. */
export function allRound1(context: StepContext): readonly Round1Entry[] | undefined {
  const entries = dealersOf(context).flatMap(
    (participant) => context.state.round1.get(participant) ?? [],
  );
  return entries.length === dealersOf(context).length ? entries : undefined;
}

/** Binds the public outcome to the session and to the agreed round 1 messages. */
export function attestationOf(
  { state }: StepContext,
  outcome: DkgPublic,
  round1: readonly Round1Entry[],
): Attestation {
  return {
    keyId: state.dealing.keyId(outcome.groupKey),
    public: outcome,
    transcript: transcriptOf(state.signed.sid, state.dealing.isImport ? [] : round1),
  };
}

/** Encodes a statement canonically, so that all honest participants sign the same bytes. */
export const statementBytes = ({ state }: StepContext, attestation: Attestation): Uint8Array =>
  encode(statementOf(state.signed.sid, attestation));

export const statementOf = <S>(sid: S, { keyId, transcript, public: outcome }: Attestation) => ({
  v: 1 as const,
  sid,
  keyId,
  transcript,
  groupKey: outcome.groupKey,
  commitments: outcome.commitments,
  verifyingShares: outcome.verifyingShares,
});

/**
 * Returns the statement that every participant must sign. The public outcome needs no secrets, so
 * it is known as soon as round 1 is agreed, even if subshares are missing.
 * @returns undefined before that point, or if the commitments cancel out and yield no key.
 */
export function expectedStatement(context: StepContext): Uint8Array | undefined {
  const { state } = context;
  if (state.attestation !== undefined) return statementBytes(context, state.attestation);
  const round1 = allRound1(context);
  if (state.phase !== 'round2' || round1 === undefined) return undefined;
  try {
    const outcome = state.dealing.outcome(state.round1);
    return statementBytes(context, attestationOf(context, outcome, round1));
  } catch (error) {
    // Each commitment is valid on its own, so no single participant can be blamed.
    if (isBadMessage(error)) return undefined;
    throw error;
  }
}

/**
 * Checks a share that was read back from disk, both before attesting and after a restart.
 * @throws SHARE_CORRUPT unless the share matches its verifying share in the attestation.
 */
export function checkPending(suite: Suite, share: KeyShare, attestation: Attestation): void {
  const expected = attestation.public.verifyingShares[share.index - 1];
  if (expected === undefined || !equalBytes(suite.verifyingShareOf(share), expected)) {
    throw new BzzzError(
      'SHARE_CORRUPT',
      `share does not match the public data of key ${attestation.keyId}`,
    );
  }
}
