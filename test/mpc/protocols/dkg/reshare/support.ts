/** Test helpers that create, refresh and reshare keys on the in-memory DKG network. */
import type { Epoch } from '../../../../../src/base/brands.ts';
import type { Signer } from '../../../../../src/base/ports.ts';
import {
  type VerifiedCertificate,
  verifyCertificate,
} from '../../../../../src/mpc/certificate/certificate.ts';
import { signProposal } from '../../../../../src/mpc/proposal.ts';
import { reshareDealing } from '../../../../../src/mpc/protocols/dkg/machine/reshare-dealing.ts';
import { planReshare } from '../../../../../src/mpc/protocols/dkg/machine/reshare-plan.ts';
import type { ReshareProposal } from '../../../../../src/mpc/types.ts';
import type { KeyShare } from '../../../../../src/threshold/types.ts';
import { extendCertificate } from '../../../../support/certificates.ts';
import { toyDkg } from '../../../../support/toy-dkg.ts';
import { CLUSTER, Network, type Options, TTL_MS, toyOpen } from '../network.ts';

export const suite = toyDkg();
export const certificateDeps = { open: toyOpen, suites: new Map([[suite.name, suite]]) };

/** A key's certificate and all its shares. */
export interface TestKey {
  readonly certificate: Uint8Array;
  readonly certified: VerifiedCertificate;
  /** Keyed by position in SIGNERS. */
  readonly shares: ReadonlyMap<number, KeyShare>;
}

/** Selects real or fake cryptography to match the network. */
const depsOf = (net: Network): Parameters<typeof verifyCertificate>[2] =>
  net.isReal ? {} : certificateDeps;

const testKeyOf = (certificate: Uint8Array, net: Network): TestKey => ({
  certificate,
  certified: verifyCertificate(certificate, CLUSTER, depsOf(net)),
  shares: new Map(
    net.nodes.flatMap(({ disk }, i) => (disk.share === undefined ? [] : [[i, disk.share.share]])),
  ),
});

/** Creates a `threshold`-of-`parties` key on the first signers. */
export function makeKey(threshold: number, parties: number, more: Partial<Options> = {}): TestKey {
  const net = new Network({ threshold, parties, suite, ...more }).start().run();
  return testKeyOf(net.node(1).disk.certificate!, net);
}

/** The refresh or reshare to run. */
export interface ReshareOptions {
  readonly threshold: number;
  /** The new parties, as positions in SIGNERS. */
  readonly parties: readonly number[];
  /** The old holders that are offline, as positions in SIGNERS. */
  readonly offline?: readonly number[];
  readonly change?: (proposal: ReshareProposal) => ReshareProposal;
  readonly seed?: number;
  readonly nonce?: number;
}

/** Sets up a refresh or reshare session. Its nodes are in SIGNERS order. */
export function reshareNetwork(
  held: TestKey,
  target: ReshareOptions,
  more: Partial<Options> = {},
): Network {
  const { keyInfo: key, hash } = held.certified;
  const { nonce = 7, seed = 1, change = (p: ReshareProposal) => p } = target;
  const positions = (used: readonly Signer[]) => ({
    peer: (i: number) => used[i]!.peerId,
    index: (peer: string) => used.findIndex(({ peerId }) => peerId === peer),
  });
  const people = Math.max(...target.parties, ...held.shares.keys()) + 1;
  return new Network({
    threshold: target.threshold,
    parties: people,
    suite,
    seed,
    ...more,
    other(used) {
      const { peer, index } = positions(used);
      const parties = target.parties.map((i, at) => ({
        peerId: peer(i),
        index: at + 1,
        role: 'persistent' as const,
      }));
      const here = (who: string): boolean => !(target.offline ?? []).includes(index(who));
      const proposal: ReshareProposal = {
        v: 1,
        kind: 'reshare',
        clusterId: CLUSTER,
        proposer: peer(0),
        rosterEpoch: 3 as Epoch,
        ttlMs: TTL_MS,
        nonce: new Uint8Array(16).fill(nonce),
        keyId: key.keyId,
        keyEpoch: key.epoch,
        previous: hash,
        suite: suite.name,
        ...planReshare(key, { threshold: target.threshold, parties }, here),
      };
      const signed = signProposal(change(proposal), used[0]!);
      return {
        signed,
        dealing(participant, deps) {
          const share = held.shares.get(participant - 1);
          const own = share && { index: share.index, signingShare: share.signingShare.copy() };
          return reshareDealing(signed, { key, hash, ...(own && { share: own }) }, deps);
        },
      };
    },
  });
}

/** Returns the key after the session, in its next epoch. */
export function next(held: TestKey, net: Network): TestKey {
  const link = net.nodes.find(({ disk }) => disk.certificate !== undefined)!.disk.certificate!;
  return testKeyOf(extendCertificate(held.certificate, link, CLUSTER, depsOf(net)), net);
}
