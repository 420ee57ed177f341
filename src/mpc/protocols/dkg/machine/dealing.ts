/**
 * The part in which key generation, import, refresh and reshare differ: who has a seat, who deals,
 * what is dealt and what key results. The phases themselves - first round, echo, subshares,
 * statements, certificate - are the same, and machine.ts runs them on a {@link Dealing}.
 *
 * Seats count from 1. The parties of the new shares come first, so a party's seat is its index.
 * Behind them sit the witnesses of a reshare, who agree to the change and get no share.
 * @module
 */
import type { KeyId, PeerId, SessionId } from '../../../../base/brands.ts';
import type { Random } from '../../../../base/ports.ts';
import { keyIdOf, verifyCertificate } from '../../../certificate/certificate.ts';
import type { DkgPublic, DkgRound1, DkgSecret, Suite } from '../../../suites/types.ts';
import type {
  KeygenProposal,
  KeyInfo,
  KeyShare,
  MachineDeps,
  SignedProposal,
} from '../../../types.ts';

/** First-round messages by their dealer's seat. */
export type Rounds = ReadonlyMap<number, DkgRound1>;

/** What is dealt in one session. It has no state except this party's secret polynomial. */
export interface Dealing {
  /** All peers whose statements the certificate needs; `seats[i]` has seat i + 1. */
  readonly seats: readonly PeerId[];
  /** Number of seats that get a share: seats 1 to `receivers`. */
  readonly receivers: number;
  /** Seats that deal, ascending. */
  readonly dealers: readonly number[];
  /** Draws this party's polynomial. @throws INTERNAL unless it is a dealer. */
  begin(seat: number, random: Random): { readonly secret: DkgSecret; readonly round1: DkgRound1 };
  /** Checks a dealer's commitments and proof. @throws BAD_MESSAGE. */
  check(dealer: number, round1: DkgRound1): void;
  /** This party's subshares, by receiver. @param rounds of all dealers. */
  subshares(secret: DkgSecret, rounds: Rounds): ReadonlyMap<number, Uint8Array>;
  /**
   * Computes the new share of this party and wipes `secret`.
   * @param secret undefined for a receiver that does not deal.
   * @param subshares verified, by dealer, without this party's own.
   */
  finish(
    seat: number,
    secret: DkgSecret | undefined,
    rounds: Rounds,
    subshares: ReadonlyMap<number, Uint8Array>,
  ): KeyShare;
  /** The public half of the new key or epoch, the same for all parties. @throws BAD_MESSAGE. */
  outcome(rounds: Rounds): DkgPublic;
  /** Wipes a polynomial. Calling it again does nothing. */
  wipe(secret: DkgSecret): void;
  keyId(groupKey: Uint8Array): KeyId;
  /** Verifies a certificate of this kind of session. @throws BAD_MESSAGE. */
  verify(certificate: Uint8Array): { readonly sid: SessionId; readonly keyInfo: KeyInfo };
}

/** Dependencies of a dealing. */
export type DealingDeps = Pick<MachineDeps, 'clusterId' | 'open'> & { readonly suite: Suite };

const without = <T>(map: ReadonlyMap<number, T>, seat: number): ReadonlyMap<number, T> =>
  new Map([...map].filter(([index]) => index !== seat));

/** First-round messages in the order of the dealers' seats. */
export const inOrder = (dealers: readonly number[], rounds: Rounds): readonly DkgRound1[] =>
  dealers.flatMap((seat) => rounds.get(seat) ?? []);

/** A new key: every party deals and gets a share (Pedersen's DKG; eprint 2020/852, figure 1). */
export function keygenDealing(
  { sid, proposal }: SignedProposal<KeygenProposal>,
  { clusterId, open, suite }: DealingDeps,
): Dealing {
  const { parties, threshold } = proposal;
  const dealers = parties.map(({ index }) => index);
  const suites = new Map([[suite.name, suite]]);
  /** The owner's seat of each secret; a `DkgSecret` does not reveal it. */
  const seatOf = new WeakMap<DkgSecret, number>();
  const others = (secret: DkgSecret, rounds: Rounds): Rounds =>
    without(rounds, seatOf.get(secret) ?? 0);
  return {
    seats: parties.map(({ peerId }) => peerId),
    receivers: parties.length,
    dealers,
    begin(seat, random) {
      const begun = suite.dkgRound1(seat, threshold, parties.length, random);
      seatOf.set(begun.secret, seat);
      return begun;
    },
    check: (dealer, round1) => suite.checkRound1(dealer, threshold, round1),
    subshares: (secret, rounds) => suite.dkgRound2(secret, others(secret, rounds)),
    finish(seat, secret, rounds, subshares) {
      // All parties deal, so the secret exists; the suite refuses one that it did not make.
      const own = secret ?? { secret: 'dkg' };
      return suite.dkgFinish(own, without(rounds, seat), subshares).share;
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
