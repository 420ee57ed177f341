/** Fixtures for leader certificates: a roster, and builders for valid and invalid votes. */
import type { Epoch, PeerId, Term } from '../../src/base/brands.ts';
import { compareText } from '../../src/base/bytes.ts';
import { encode } from '../../src/base/codec.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { Signer } from '../../src/base/ports.ts';
import type { Vote } from '../../src/election/machine/types.ts';
import { signVote } from '../../src/election/machine/vote.ts';
import { encodeLeaderCertificate, votersAt } from '../../src/election/record/certificate.ts';
import { signLeaderHead } from '../../src/election/record/head.ts';
import type { Chain } from '../../src/roster/chain.ts';
import { ada, admit, ben, chainWith, cyd, dov, eve, promote } from '../roster/support.ts';

/** Ada is a voter from epoch 0, ben from epoch 2 and cyd from epoch 4. Dov and eve never vote. */
export const CHAIN = chainWith([
  ...[admit(ben), promote(ben), admit(cyd), promote(cyd)],
  ...[admit(dov), admit(eve)],
]);
/** An epoch with the voters ada, ben and cyd. */
export const THREE = 4;
export const CLUSTER_ID = CHAIN.genesis.clusterId;

export const term = (n: number): Term => n as Term;
export const epoch = (n: number): Epoch => n as Epoch;

export const vote = (of: { term?: number; epoch?: number; candidate?: Signer } = {}): Vote => ({
  term: term(of.term ?? 7),
  epoch: epoch(of.epoch ?? THREE),
  candidate: (of.candidate ?? ada).peerId,
});

/** Returns the votes of `voters` in certificate order. */
export const votesBy = (
  voters: readonly Signer[],
  of: Parameters<typeof vote>[0] = {},
  clusterId = CLUSTER_ID,
): Uint8Array[] =>
  [...voters]
    .sort((a, b) => compareText(a.peerId, b.peerId))
    .map((voter) => signVote(clusterId, voter, vote(of)));

/** Encodes a certificate without validating it. */
export const rawCertificate = (
  votes: readonly Uint8Array[],
  fields: { term?: number; epoch?: number; leader?: PeerId; v?: number } = {},
): Uint8Array =>
  encode({ v: 1, term: 7, epoch: THREE, leader: ada.peerId, ...fields, votes: [...votes] });

/** A valid certificate of `leader`. */
export function certificateOf(
  leader: Signer = ada,
  of: { term?: number; epoch?: number; voters?: readonly Signer[]; chain?: Chain } = {},
): Uint8Array {
  const { chain = CHAIN, voters = [ada, ben, cyd] } = of;
  const { clusterId } = chain.genesis;
  const at = epoch(of.epoch ?? THREE);
  const votes = votesBy(voters, { ...of, candidate: leader }, clusterId);
  const election = { term: term(of.term ?? 7), epoch: at, leader: leader.peerId, votes };
  return encodeLeaderCertificate(clusterId, election, votersAt(chain, at)!.length);
}

export const NOON = Date.UTC(2026, 0, 1, 12);

/** Returns a leader head, which is valid unless the options make it invalid. */
export function headOf(
  leader: Signer = ada,
  of: { seq?: number; time?: number; by?: Signer } & Parameters<typeof certificateOf>[1] = {},
): Uint8Array {
  const { seq = 1, time = NOON, by = leader } = of;
  const certificate = certificateOf(leader, of);
  return signLeaderHead((of.chain ?? CHAIN).genesis.clusterId, by, { certificate, seq, time });
}

/** Returns the violation that `work` throws, or the error's text if it names none. */
export function violationOf(work: () => unknown): string {
  try {
    work();
  } catch (thrown) {
    if (!(thrown instanceof BzzzError)) throw thrown;
    if (thrown.code !== 'BAD_MESSAGE') return `${thrown.code}: ${thrown.message}`;
    return String(thrown.details.violation ?? thrown.message);
  }
  throw new Error('nothing was thrown');
}
