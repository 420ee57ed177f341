/**
 * Computes what a party states about a new key, and checks that the share on its disk belongs to
 * that key (K1). The statement is a function of the agreed first round, so the statements of all
 * honest parties are equal byte for byte.
 * @module
 */

import { equalBytes } from '../../../../base/bytes.ts';
import { encode } from '../../../../base/codec.ts';
import { BzzzError, isBadMessage } from '../../../../base/errors.ts';
import { transcriptOf } from '../../../certificate/statement.ts';
import type { DkgPublic, Suite } from '../../../suites/types.ts';
import type { KeyShare } from '../../../types.ts';
import { type Draft, dealersOf } from './draft.ts';
import type { Attestation, Round1Entry } from './types.ts';

/** The first-round messages of all dealers, in seat order; undefined while one is missing. */
export function allRound1(draft: Draft): readonly Round1Entry[] | undefined {
  const entries = dealersOf(draft).flatMap((seat) => draft.state.round1.get(seat) ?? []);
  return entries.length === dealersOf(draft).length ? entries : undefined;
}

/** Binds the public outcome to the session and to the first round that all parties agreed on. */
export function attestationOf(
  { state }: Draft,
  outcome: DkgPublic,
  round1: readonly Round1Entry[],
): Attestation {
  return {
    keyId: state.dealing.keyId(outcome.groupKey),
    public: outcome,
    transcript: transcriptOf(state.sealed.sid, round1),
  };
}

/** The encoded statement. The encoding is canonical, so all honest parties sign the same bytes. */
export const statementBytes = ({ state }: Draft, attestation: Attestation): Uint8Array =>
  encode(statementOf(state.sealed.sid, attestation));

/** The payload of a statement. */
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
 * The statement that every party has to make. Known as soon as the first round is agreed on, even
 * while subshares are missing, because the public outcome needs no secret.
 * @returns undefined before that, and when the commitments cancel out and make no key.
 */
export function expectedStatement(draft: Draft): Uint8Array | undefined {
  const { state } = draft;
  if (state.attestation !== undefined) return statementBytes(draft, state.attestation);
  const round1 = allRound1(draft);
  if (state.phase !== 'round2' || round1 === undefined) return undefined;
  try {
    const outcome = state.dealing.outcome(state.round1);
    return statementBytes(draft, attestationOf(draft, outcome, round1));
  } catch (error) {
    // The commitments are valid one by one, so no single party is at fault.
    if (isBadMessage(error)) return undefined;
    throw error;
  }
}

/**
 * Checks a share that was read back from disk, before and after its party attests it.
 * @throws SHARE_CORRUPT unless it matches the attested verifying share.
 */
export function checkPending(suite: Suite, share: KeyShare, attestation: Attestation): void {
  const expected = attestation.public.verifyingShares[share.index - 1];
  if (expected === undefined || !equalBytes(suite.verifyingShareOf(share), expected)) {
    throw new BzzzError('SHARE_CORRUPT', `share of key ${attestation.keyId} does not match it`);
  }
}
