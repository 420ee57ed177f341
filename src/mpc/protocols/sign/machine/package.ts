/**
 * Validation of signing packages. A signing package is the list of nonce commitments that a
 * coordinator sends to its chosen signers (RFC 9591 §5.2). Each commitment is either signed by its
 * holder (a host with a key share) for this attempt, or was sent in advance (preprocessed). Any
 * receiver can check a package, and an invalid package is evidence against the coordinator that
 * signed it.
 * @module
 */

import type { PeerId, SessionId } from '../../../../base/brands.ts';
import { fromHex, taggedHashHex } from '../../../../base/bytes.ts';
import { BzzzError, isBadMessage } from '../../../../base/errors.ts';
import { type MessageOf, openKind, type PackageMessage, type Received } from './messages.ts';
import type { Slot } from './session-nonces.ts';
import { compareSlots } from './session-nonces.ts';
import { frostSuite } from './step-context.ts';
import type { Commitment, FrostAttempt, Session, SignedCommitment, SigningDeps } from './types.ts';

/** The attempt that a valid package describes, or the reason why the package is invalid. */
export type ParsedPackage =
  | { readonly ok: true; readonly attempt: FrostAttempt }
  | { readonly ok: false; readonly reason: string };

/**
 * Returns the slot of a coordinator's message. A slot identifies a signing attempt by the
 * coordinator, the number of its daemon's starts (`boot`), and a counter.
 */
export const slotOf = ({
  author,
  message,
}: Received<PackageMessage | MessageOf<'commitRequest' | 'spent' | 'ready' | 'signers'>>) =>
  ({ coordinator: author, boot: message.boot, counter: message.counter }) satisfies Slot;

/**
 * Returns an attempt's id in hex. It binds the session, the coordinator and the whole package
 * (invariant S2 in src/INVARIANTS.md).
 * @param payload the signed payload of the package, which includes `boot` and `counter`.
 */
export const attemptId = (sid: SessionId, coordinator: PeerId, payload: Uint8Array): string =>
  taggedHashHex('bzzz/sign/attempt/1', sid, coordinator, payload);

export function attemptIdBytes(id: string): Uint8Array {
  const bytes = fromHex(id);
  if (bytes === undefined) throw new BzzzError('INTERNAL', `invalid attempt ID: ${id}`);
  return bytes;
}

/** Returns the attempt id of a received package. */
export const packageId = ({ author, message, payload }: Received<PackageMessage>): string =>
  attemptId(message.sid, author, payload);

/**
 * Parses a holder's signed commitment. An invalid point is returned as `pointError`, because it is
 * the only error that is provably the holder's fault.
 * @throws BAD_MESSAGE for other errors, which the party that relayed the commitment may have
 * caused.
 */
export function readCommitment(
  session: Session,
  deps: SigningDeps,
  received: Received<MessageOf<'commitment'>>,
): {
  readonly slot: Slot;
  readonly commitment: SignedCommitment;
  readonly pointError: BzzzError | undefined;
} {
  const { author, message, envelope } = received;
  const index = session.holders.get(author);
  if (index === undefined) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${author} sent a commitment but is not a holder of the key`,
    );
  }
  const { driver: coordinator, boot, counter, holderBoot, hiding, binding } = message;
  const commitment: SignedCommitment = {
    author,
    index,
    holderBoot,
    hiding,
    binding,
    envelope,
  };
  return {
    slot: { coordinator, boot, counter },
    commitment,
    pointError: checkPoints(deps, commitment),
  };
}

/**
 * Validates a package. It must have exactly `threshold` commitments from holders, in strictly
 * ascending index order, each either signed for this slot or preprocessed. All parties reach the
 * same result.
 *
 * Only the holder named in a preprocessed commitment can tell whether it is genuine. A coordinator
 * that forges a commitment only breaks its own attempt: the binding factors cover the whole list,
 * and that holder will not send a share.
 */
export function readPackage(
  session: Session,
  deps: SigningDeps,
  received: Received<PackageMessage>,
): ParsedPackage {
  const { message } = received;
  const { threshold } = session.start.key;
  const count = message.kind === 'pooled' ? message.pairs.length : message.commitments.length;
  if (count !== threshold) {
    return { ok: false, reason: `expected ${threshold} commitments, got ${count}` };
  }
  const slot = slotOf(received);
  let members: readonly Commitment[];
  try {
    members =
      message.kind === 'pooled'
        ? message.pairs.map((pair) => readPair(session, deps, pair))
        : message.commitments.map((envelope) => readMember(session, deps, slot, envelope));
  } catch (error) {
    if (!isBadMessage(error)) throw error;
    return { ok: false, reason: error.message };
  }
  if (members.some(({ index }, i) => index <= (members[i - 1]?.index ?? 0))) {
    return { ok: false, reason: 'signers must be sorted and unique' };
  }
  const id = packageId(received);
  const { envelope } = received;
  return {
    ok: true,
    attempt: { use: 'frost', id, slot, envelope, members, shares: new Map(), failed: false },
  };
}

function readMember(session: Session, deps: SigningDeps, slot: Slot, envelope: Uint8Array) {
  const received = openKind('commitment', session.sid, envelope, deps);
  const read = readCommitment(session, deps, received);
  if (read.pointError !== undefined) throw read.pointError;
  if (read.slot.coordinator !== slot.coordinator || compareSlots(read.slot, slot) !== 0) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${received.author} sent a commitment for a different attempt`,
    );
  }
  return read.commitment;
}

function readPair(
  session: Session,
  deps: SigningDeps,
  { holder, boot, seq, hiding, binding }: MessageOf<'pooled'>['pairs'][number],
): Commitment {
  const index = session.holders.get(holder);
  if (index === undefined) {
    throw new BzzzError('BAD_MESSAGE', `signer ${holder} is not a holder of the key`);
  }
  const commitment = { author: holder, index, holderBoot: boot, seq, hiding, binding };
  frostSuite(deps).checkCommitment(commitment);
  return commitment;
}

function checkPoints(deps: SigningDeps, commitment: Commitment): BzzzError | undefined {
  try {
    frostSuite(deps).checkCommitment(commitment);
    return undefined;
  } catch (error) {
    if (isBadMessage(error)) return error;
    throw error;
  }
}
