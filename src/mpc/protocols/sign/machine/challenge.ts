/**
 * Lets the signing state machine sign messages that are too large to keep in memory. The Schnorr
 * challenge hashes the group commitment followed by the whole message. Every signing attempt
 * therefore has to read the message from disk, which a pure state machine cannot do. Such a message is
 * always the only item of its session.
 *
 * A handler that lacks the hash throws {@link ChallengeNeeded}. The step is rolled back, its input
 * is deferred, and a `challenge` effect asks the machine's caller for the hash. Other inputs that
 * need the same hash are deferred too. When the `challenge` input delivers the hash, the deferred
 * inputs are replayed in order.
 *
 * Handlers ask for the hash before they take a nonce pair. A pair is thus always removed from its
 * store in the same step that uses it (invariant N2 in src/INVARIANTS.md).
 * @module
 */

import type { PeerId } from '../../../../base/brands.ts';
import { toHex } from '../../../../base/bytes.ts';
import { assert, BzzzError } from '../../../../base/errors.ts';
import { challengeName } from '../../../../threshold/frost/hashed.ts';
import type { FrostSuite, NonceCommitment, Suite } from '../../../../threshold/types.ts';
import type { SigningRequest } from '../../../policy/request.ts';
import { requestOf } from './items.ts';
import type { SigningInput, SigningState, SigningStep } from './types.ts';

/** Limit on the hashes that one peer can trigger per session. An honest coordinator needs fewer. */
const HASHES_PER_PEER = 32;
const MAX_DEFERRED_INPUTS = 256;

/** Thrown by a handler and caught by `stepSigning`. */
export class ChallengeNeeded extends Error {
  readonly groupCommitment: Uint8Array;

  constructor(groupCommitment: Uint8Array) {
    super('the challenge hash has not been computed yet');
    this.groupCommitment = groupCommitment;
  }
}

type MessageAndKey = Pick<SigningRequest, 'message' | 'derived'>;

/** @throws ChallengeNeeded if the challenge for these commitments is not known yet. */
export function requireChallenge(
  { message, derived }: MessageAndKey,
  { streaming }: FrostSuite,
  members: readonly NonceCommitment[],
): void {
  if (message instanceof Uint8Array) return;
  assert(streaming !== undefined, 'suite must support hashed messages');
  const groupKey = derived.publicKey;
  requireKnown(message, streaming.groupCommitment({ groupKey }, members, message.h4), groupKey);
}

/** @throws ChallengeNeeded if the challenge needed to verify the signature is not known yet. */
export function requireVerifiable(
  { message, derived }: MessageAndKey,
  suite: Suite,
  signature: Uint8Array,
): void {
  if (message instanceof Uint8Array) return;
  assert(suite.use === 'frost', 'suite must support hashed messages');
  requireKnown(message, signature.slice(0, suite.pointBytes), derived.publicKey);
}

function requireKnown(
  { challenges }: Exclude<SigningRequest['message'], Uint8Array>,
  groupCommitment: Uint8Array,
  groupKey: Uint8Array,
): void {
  if (!challenges.has(challengeName(groupCommitment, groupKey)))
    throw new ChallengeNeeded(groupCommitment);
}

/**
 * Defers an input until its hash arrives.
 * @throws BAD_MESSAGE if too many inputs are deferred, or the sender has triggered too many hashes.
 */
export function deferInput(
  state: SigningState,
  input: SigningInput,
  { groupCommitment }: ChallengeNeeded,
): SigningStep {
  const name = toHex(groupCommitment);
  const waiting = state.awaitingHash.get(name);
  const all = [...state.awaitingHash.values()].reduce((sum, inputs) => sum + inputs.length, 0);
  const from = input.type === 'message' ? input.from : undefined;
  const caused = (from && state.hashesByPeer.get(from)) ?? 0;
  if (all >= MAX_DEFERRED_INPUTS || (waiting === undefined && caused >= HASHES_PER_PEER)) {
    throw new BzzzError('BAD_MESSAGE', 'too many signing attempts for one large message');
  }
  const awaitingHash = new Map(state.awaitingHash).set(name, [...(waiting ?? []), input]);
  if (waiting !== undefined) return { state: { ...state, awaitingHash }, effects: [] };
  const hashesByPeer: ReadonlyMap<PeerId, number> =
    from === undefined ? state.hashesByPeer : new Map(state.hashesByPeer).set(from, caused + 1);
  return {
    state: { ...state, awaitingHash, hashesByPeer },
    effects: [{ type: 'challenge', groupCommitment }],
  };
}

/** Records a hash and returns the inputs that were waiting for it. */
export function recordChallenge(
  state: SigningState,
  { groupCommitment, digest }: Extract<SigningInput, { readonly type: 'challenge' }>,
): { readonly state: SigningState; readonly inputs: readonly SigningInput[] } {
  const name = toHex(groupCommitment);
  const { session } = state;
  const request = requestOf(session, 0);
  const { message, derived } = request;
  const inputs = state.awaitingHash.get(name);
  if (inputs === undefined || message instanceof Uint8Array) return { state, inputs: [] };
  const awaitingHash = new Map(state.awaitingHash);
  awaitingHash.delete(name);
  const challenges = new Map(message.challenges).set(
    challengeName(groupCommitment, derived.publicKey),
    digest,
  );
  const start = { ...session.start, items: [{ ...request, message: { ...message, challenges } }] };
  return { state: { ...state, awaitingHash, session: { ...session, start } }, inputs };
}
