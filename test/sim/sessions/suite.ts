/**
 * The simulator's fast toy ciphersuite, wrapped with a ledger that detects nonce reuse (N1, N2).
 * All hosts share the ledger, so it also catches a pair that survives a crash or is copied with a
 * disk.
 */

import { toHex } from '../../../src/base/bytes.ts';
import { Secret } from '../../../src/threshold/secret.ts';
import type {
  FrostSuite,
  Message,
  NonceCommitment,
  SigningNonces,
  Suite,
  Suites,
} from '../../../src/threshold/types.ts';
import { toyDkg } from '../../support/toy-dkg.ts';
import { toySuite } from '../../support/toy-suite.ts';
import { IS_ECDSA } from './mode.ts';

export const SUITE_NAME = IS_ECDSA ? 'ecdsa-p256' : 'ed25519';

/** Returns the table with the simulator's only suite. An ECDSA suite takes just its key sharing. */
export function suitesWith(toy: FrostSuite): Suites {
  const suite: Suite = IS_ECDSA ? { ...toy, use: 'ecdsa', name: 'ecdsa-p256' } : toy;
  return new Map([[suite.name, suite]]);
}

export type Spend = (invariant: 'N1' | 'N2', message: string) => never;

export function ledgerSuite(fail: Spend): FrostSuite {
  const dkg = toyDkg();
  const signing = toySuite();
  const commitments = new WeakMap<SigningNonces, NonceCommitment>();
  const spent = new WeakSet<SigningNonces>();
  /** The signature share that each nonce commitment produced. */
  const shares = new Map<string, string>();
  return {
    ...signing,
    dkgRound1: dkg.dkgRound1,
    checkRound1: dkg.checkRound1,
    dkgRound2: dkg.dkgRound2,
    verifySubshare: dkg.verifySubshare,
    dkgFinish: dkg.dkgFinish,
    dkgPublic: dkg.dkgPublic,
    wipeDkg: dkg.wipeDkg,
    checkPublic: dkg.checkPublic,
    verifyingShareOf: dkg.verifyingShareOf,
    deal: dkg.deal,
    checkDeal: dkg.checkDeal,
    reshareFinish: dkg.reshareFinish,
    resharePublic: dkg.resharePublic,
    repairDeltas: dkg.repairDeltas,
    repairSigma: dkg.repairSigma,
    repairFinish: dkg.repairFinish,
    publicOfShares: dkg.publicOfShares,
    commit(share, random) {
      const made = signing.commit(share, random);
      commitments.set(made.nonces, made.commitment);
      return made;
    },
    sign(key, share, nonces, list, message) {
      if (spent.has(nonces)) fail('N2', `party ${share.index} uses a nonce pair a second time`);
      spent.add(nonces);
      const bytes = signing.sign(key, share, nonces, list, message);
      const own = commitments.get(nonces);
      if (own !== undefined) {
        const name = `${own.index}/${toHex(own.hiding)}/${toHex(own.binding)}`;
        const before = shares.get(name);
        if (before !== undefined && before !== toHex(bytes)) {
          fail('N1', `one nonce pair of party ${share.index} yields two shares`);
        }
        shares.set(name, toHex(bytes));
      }
      return bytes;
    },
  };
}

/** Wraps FROST suites so that they report each message before they create a share for it. */
export function observed(suites: Suites, onSign: (message: Message) => void): Suites {
  const wrap = (suite: FrostSuite): FrostSuite => ({
    ...suite,
    sign(key, share, nonces, list, message) {
      onSign(message);
      return suite.sign(key, share, nonces, list, message);
    },
  });
  return new Map([...suites].map(([name, one]) => [name, one.use === 'frost' ? wrap(one) : one]));
}

/** Wraps a suite so that its repair deltas are valid scalars that do not add up to its share. */
export const lying = (suite: FrostSuite): FrostSuite => ({
  ...suite,
  repairDeltas(share, helpers, lost, random) {
    const [first = 0] = helpers;
    const parts = new Map(suite.repairDeltas(share, helpers, lost, random));
    const part = parts.get(first);
    if (part !== undefined)
      parts.set(
        first,
        suite.repairSigma(
          new Map([
            [1, part],
            [2, new Secret(ONE)],
          ]),
        ),
      );
    return parts;
  },
});

const ONE = Uint8Array.from({ length: 32 }, (_, i) => (i === 31 ? 1 : 0));
