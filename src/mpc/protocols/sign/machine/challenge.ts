/**
 * Signatures of messages that this host does not keep in memory. Each group commitment needs a hash
 * over all of the message, which a machine cannot compute itself.
 *
 * | a step                         | the machine                                                 |
 * | ------------------------------ | ----------------------------------------------------------- |
 * | needs a hash that it lacks     | undoes the step, sets its input aside, and asks for the hash |
 * | needs the same hash            | sets that input aside too                                   |
 * | input `challenge`              | takes the inputs that waited for it, in their order         |
 *
 * The steps ask for the hash before they take nonces, so a nonce pair still leaves its table in the
 * step that uses it (N2).
 * @module
 */
import type { PeerId } from '../../../../base/brands.ts';
import { toHex } from '../../../../base/bytes.ts';
import { assert, BzzzError } from '../../../../base/errors.ts';
import type { NonceCommitment, Suite } from '../../../suites/types.ts';
import type { SigningInput, SigningStart, SigningState, SigningStep } from './types.ts';

/**
 * Hashes that one peer's messages may ask for in a session. An honest driver has fewer attempts.
 */
const HASHES_PER_PEER = 32;
/** Inputs that wait at a time. */
const WAITING = 256;

/** Thrown by a handler; `stepSigning` catches it. */
export class ChallengeNeeded extends Error {
  readonly groupCommitment: Uint8Array;

  constructor(groupCommitment: Uint8Array) {
    super('a hash of the message is needed');
    this.groupCommitment = groupCommitment;
  }
}

type Asking = Pick<SigningStart, 'message' | 'key'>;

/** @throws ChallengeNeeded unless the signature of a package can be computed now. */
export function requireChallenge(
  { message, key }: Asking,
  { partwise }: Suite,
  members: readonly NonceCommitment[],
): void {
  if (message instanceof Uint8Array) return;
  assert(partwise !== undefined, 'a suite that signs hashed messages');
  requireKnown(message, partwise.groupCommitment(key, members, message.bound));
}

/** @throws ChallengeNeeded unless a signature can be verified now. */
export function requireVerifiable(
  { message }: Asking,
  { pointBytes }: Suite,
  signature: Uint8Array,
): void {
  if (message instanceof Uint8Array) return;
  requireKnown(message, signature.slice(0, pointBytes));
}

function requireKnown(
  { challenges }: Exclude<SigningStart['message'], Uint8Array>,
  groupCommitment: Uint8Array,
): void {
  if (!challenges.has(toHex(groupCommitment))) throw new ChallengeNeeded(groupCommitment);
}

/**
 * Sets an input aside until the hash is there.
 * @throws BAD_MESSAGE when too much waits, or its sender has caused too much work.
 */
export function setAside(
  state: SigningState,
  input: SigningInput,
  { groupCommitment }: ChallengeNeeded,
): SigningStep {
  const name = toHex(groupCommitment);
  const waiting = state.unhashed.get(name);
  const all = [...state.unhashed.values()].reduce((sum, inputs) => sum + inputs.length, 0);
  const from = input.type === 'message' ? input.from : undefined;
  const caused = (from && state.hashesFor.get(from)) ?? 0;
  if (all >= WAITING || (waiting === undefined && caused >= HASHES_PER_PEER)) {
    throw new BzzzError('BAD_MESSAGE', 'too many attempts to sign one large message');
  }
  const unhashed = new Map(state.unhashed).set(name, [...(waiting ?? []), input]);
  if (waiting !== undefined) return { state: { ...state, unhashed }, effects: [] };
  const hashesFor: ReadonlyMap<PeerId, number> =
    from === undefined ? state.hashesFor : new Map(state.hashesFor).set(from, caused + 1);
  return {
    state: { ...state, unhashed, hashesFor },
    effects: [{ type: 'challenge', groupCommitment }],
  };
}

/** Takes a hash. @returns the inputs that waited for it. */
export function takeChallenge(
  state: SigningState,
  { groupCommitment, digest }: Extract<SigningInput, { readonly type: 'challenge' }>,
): { readonly state: SigningState; readonly inputs: readonly SigningInput[] } {
  const name = toHex(groupCommitment);
  const { session } = state;
  const { message } = session.start;
  const inputs = state.unhashed.get(name);
  if (inputs === undefined || message instanceof Uint8Array) return { state, inputs: [] };
  const unhashed = new Map(state.unhashed);
  unhashed.delete(name);
  const challenges = new Map(message.challenges).set(name, digest);
  const start = { ...session.start, message: { ...message, challenges } };
  return { state: { ...state, unhashed, session: { ...session, start } }, inputs };
}
