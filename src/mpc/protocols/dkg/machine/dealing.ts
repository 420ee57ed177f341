/**
 * The strategy interface of the DKG state machine, and its implementation for a new key. Key
 * generation, import, refresh and reshare all run the same phases: round 1, echo broadcast and
 * subshares. Each participant then signs a statement of the outcome, and all statements together
 * form the key's certificate. A {@link Dealing} supplies the differences: who participates, who
 * deals, what is dealt and which key results.
 *
 * Participants are indexed from 1. Those that receive a share come first, so their index is their
 * FROST identifier. They are followed by the witnesses of a reshare: old holders that agree to the
 * change but get no new share.
 * @module
 */
import type { KeyId, PeerId, SessionId } from '../../../../base/brands.ts';
import type { Random } from '../../../../base/ports.ts';
import type { Secret } from '../../../../threshold/secret.ts';
import { isDecryptionSuite } from '../../../../threshold/suite-names.ts';
import type {
  DkgPublic,
  DkgRound1,
  DkgSecret,
  KeyShare,
  Suite,
} from '../../../../threshold/types.ts';
import { keyIdOf, verifyCertificate } from '../../../certificate/certificate.ts';
import { hasFlag } from '../../../proposal.ts';
import type { KeygenProposal, KeyInfo, MachineDeps, SignedProposal } from '../../../types.ts';

/** Round 1 messages keyed by the dealer's index. */
export type Rounds = ReadonlyMap<number, DkgRound1>;

/** The secret sharing of one session. Its only state is this participant's secret polynomial. */
export interface Dealing {
  /** The peers that must sign a statement. `participants[i]` has index i + 1. */
  readonly participants: readonly PeerId[];
  /** Participants 1 to `receivers` get a share. */
  readonly receivers: number;
  /** Indices of the dealers, ascending. */
  readonly dealers: readonly number[];
  /** Whether a commitment round precedes round 1 (commit.ts). */
  readonly commitsFirst?: boolean;
  /**
   * Whether the transcript omits round 1, which is how a pending share on disk is recognized as an
   * import's. The statement already has the commitments of an only dealer.
   */
  readonly isImport?: boolean;
  /**
   * Samples this participant's polynomial.
   * @throws INTERNAL unless it is a dealer.
   */
  begin(
    participant: number,
    random: Random,
  ): { readonly secret: DkgSecret; readonly round1: DkgRound1 };
  /**
   * Verifies a dealer's commitments and proof.
   * @throws BAD_MESSAGE.
   */
  check(dealer: number, round1: DkgRound1): void;
  /**
   * Returns this dealer's subshares, keyed by receiver.
   * @param rounds the messages of all dealers.
   */
  subshares(secret: DkgSecret, rounds: Rounds): ReadonlyMap<number, Secret>;
  /**
   * Computes this participant's new share and wipes `secret`.
   * @param secret undefined if this participant is not a dealer.
   * @param subshares the verified subshares from the other dealers, keyed by dealer.
   */
  finish(
    participant: number,
    secret: DkgSecret | undefined,
    rounds: Rounds,
    subshares: ReadonlyMap<number, Secret>,
  ): KeyShare;
  /**
   * Computes the public values that belong to the new shares. Every participant gets the same
   * result.
   * @throws BAD_MESSAGE.
   */
  outcome(rounds: Rounds): DkgPublic;
  /** Wipes a polynomial. Idempotent. */
  wipe(secret: DkgSecret): void;
  keyId(groupKey: Uint8Array): KeyId;
  /**
   * Verifies the key certificate of a session of this kind.
   * @throws BAD_MESSAGE.
   */
  verify(certificate: Uint8Array): { readonly sid: SessionId; readonly keyInfo: KeyInfo };
}

export type DealingDeps = Pick<MachineDeps, 'clusterId' | 'open'> & { readonly suite: Suite };

const without = <T>(map: ReadonlyMap<number, T>, participant: number): ReadonlyMap<number, T> =>
  new Map([...map].filter(([index]) => index !== participant));

/** Returns the round 1 messages in dealer order. */
export const inOrder = (dealers: readonly number[], rounds: Rounds): readonly DkgRound1[] =>
  dealers.flatMap((participant) => rounds.get(participant) ?? []);

/**
 * Pedersen's DKG for a new key (eprint 2020/852, figure 1). Every participant deals and gets a
 * share.
 */
export function keygenDealing(
  { sid, proposal }: SignedProposal<KeygenProposal>,
  { clusterId, open, suite }: DealingDeps,
): Dealing {
  const { parties, threshold } = proposal;
  const dealers = parties.map(({ index }) => index);
  const suites = new Map([[suite.name, suite]]);
  /** Maps each secret to its owner's index, because `DkgSecret` is opaque. */
  const ownerOf = new WeakMap<DkgSecret, number>();
  const others = (secret: DkgSecret, rounds: Rounds): Rounds =>
    without(rounds, ownerOf.get(secret) ?? 0);
  return {
    participants: parties.map(({ peerId }) => peerId),
    receivers: parties.length,
    dealers,
    commitsFirst:
      suite.use === 'ecdsa' || (isDecryptionSuite(suite.name) && hasFlag(proposal, 'commit')),
    begin(participant, random) {
      const begun = suite.dkgRound1(participant, threshold, parties.length, random);
      ownerOf.set(begun.secret, participant);
      return begun;
    },
    check: (dealer, round1) => suite.checkRound1(dealer, threshold, round1),
    subshares: (secret, rounds) => suite.dkgRound2(secret, others(secret, rounds)),
    finish(participant, secret, rounds, subshares) {
      // Every participant deals, so `secret` is defined. The fallback only satisfies the type, and
      // the suite would reject it.
      const own = secret ?? { secret: 'dkg' };
      return suite.dkgFinish(own, without(rounds, participant), subshares).share;
    },
    outcome: (rounds) => suite.dkgPublic(threshold, inOrder(dealers, rounds)),
    wipe: (secret) => suite.wipeDkg(secret),
    keyId: (groupKey) => keyIdOf(sid, groupKey),
    verify(certificate) {
      const certified = verifyCertificate(certificate, clusterId, { open, suites });
      return { sid: certified.proposal.sid, keyInfo: certified.keyInfo };
    },
  };
}
