/** The state machine with a private key as the only dealing, including dealers that cheat. */
import { ed25519 } from '@noble/curves/ed25519.js';
import { describe, expect, it } from 'vitest';
import type { SessionId } from '../../../../src/base/brands.ts';
import { signProposal, withFlag } from '../../../../src/mpc/proposal.ts';
import {
  type Dealing,
  privateKeyDealing,
} from '../../../../src/mpc/protocols/dkg/machine/index.ts';
import { possessionDigest } from '../../../../src/mpc/protocols/dkg/machine/private-key-dealing.ts';
import type { KeygenProposal } from '../../../../src/mpc/types.ts';
import { Secret } from '../../../../src/threshold/secret.ts';
import { ed25519Suite as suite } from '../../../../src/threshold/suites/ed25519.ts';
import { isWiped } from '../../../support/secret.ts';
import { expectNoKey, keyInfoOf, Network } from './network.ts';

const { BASE, Fn } = ed25519.Point;
const KEY = 123_456_789n;
const secretOf = (value: bigint): Secret => new Secret(Fn.toBytes(value));

/** Runs an import by participant 1, whose dealing `cheat` can alter. */
function run(parties: number, cheat?: (honest: Dealing, sid: SessionId) => Partial<Dealing>) {
  const options = { threshold: 2, parties, suite };
  const proposal = withFlag(new Network(options).signed.proposal as KeygenProposal, 'dealt');
  const scalar = secretOf(KEY);
  const network = new Network({
    ...options,
    other([dealer]) {
      const signed = signProposal(proposal, dealer!);
      return {
        signed,
        dealing(index, deps) {
          if (index > 1) return privateKeyDealing(signed, deps);
          const honest = privateKeyDealing(signed, deps, scalar);
          return { ...honest, ...cheat?.(honest, signed.sid) };
        },
      };
    },
  });
  return { network: network.start().run(600_000), scalar };
}

function expectDealerBlamed({ nodes: [dealer, ...others] }: Network): void {
  for (const node of others) {
    expectNoKey(node);
    expect(node.outcome).toMatchObject({ state: 'failed', culprits: [dealer!.peerId] });
  }
}

it('an import gives every holder a share of the same public key, and wipes the private key', () => {
  const { network, scalar } = run(4);
  for (const node of network.nodes)
    expect(keyInfoOf(node)).toMatchObject({
      groupKey: BASE.multiply(KEY).toBytes(),
      imported: true,
    });
  expect(isWiped(scalar)).toBe(true);
});

describe('the holders blame a dealer', () => {
  it('that has valid subshares for a public key, but not its private key', () => {
    // The line through the victim's key at 0 and a known share at 2.
    const [victim, share] = [BASE.multiply(KEY + 1n), 77n];
    const slope = BASE.multiply(share).subtract(victim).multiply(Fn.inv(2n));
    const commitments = [victim.toBytes(), slope.toBytes()];
    expect(suite.verifySubshare(commitments, 2, secretOf(share))).toBe(true);
    const { network } = run(2, (_honest, sid) => ({
      begin(index, random) {
        const known = { index, signingShare: secretOf(share) };
        const proof = suite.proveShare(known, possessionDigest(sid, commitments), random);
        return { secret: { secret: 'dkg' }, round1: { commitments, proof } };
      },
      subshares: () => new Map([[2, secretOf(share)]]),
    }));
    expectDealerBlamed(network);
  });

  it("that replays another session's proof", () => {
    const { network } = run(3, (honest) => ({
      begin(index, random) {
        const { secret, round1 } = honest.begin(index, random);
        const digest = possessionDigest('ab'.repeat(32) as SessionId, round1.commitments);
        const proof = suite.proveShare({ index, signingShare: secretOf(KEY) }, digest, random);
        return { secret, round1: { ...round1, proof } };
      },
    }));
    expectDealerBlamed(network);
  });

  it('that raises the threshold', () => {
    const { network } = run(3, (_honest, sid) => ({
      begin(index, random) {
        const whole = { index, signingShare: secretOf(KEY) };
        const { commitments } = suite.deal(whole, [index], 3, 3, random);
        const proof = suite.proveShare(whole, possessionDigest(sid, commitments), random);
        return { secret: { secret: 'dkg' }, round1: { commitments, proof } };
      },
    }));
    expectDealerBlamed(network);
  });

  it('that sends one wrong subshare', () => {
    const { network } = run(3, (honest) => ({
      subshares: (...args) => new Map([...honest.subshares(...args), [3, secretOf(5n)]]),
    }));
    expectDealerBlamed(network);
  });
});
