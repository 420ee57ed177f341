/**
 * Tests that a key's certificate stays within the record size limit over many refreshes and
 * reshares.
 */
import { describe, expect, it } from 'vitest';
import { checkReshareFits } from '../../../src/mpc/certificate/capacity.ts';
import { currentLink } from '../../../src/mpc/certificate/history.ts';
import { createEntry, type KeyMetadata } from '../../../src/mpc/keys/key-entry.ts';
import type { SignedProposal } from '../../../src/mpc/types.ts';
import type { Network } from '../protocols/dkg/network.ts';
import {
  makeKey,
  next,
  type ReshareOptions,
  reshareNetwork,
  type TestKey,
} from '../protocols/dkg/reshare/support.ts';

const proposalOf = ({ signed }: Network): SignedProposal<never> => signed as SignedProposal<never>;

const check = (held: TestKey, net: Network): void => {
  checkReshareFits(createEntry(held.certified.chain, {} as KeyMetadata), proposalOf(net));
};

const newestOf = ({ certified }: TestKey): Uint8Array => currentLink(certified.chain).bytes;

/** `next` throws if `check` allowed a reshare that makes the certificate too large. */
function reshared(held: TestKey, target: ReshareOptions, times: number): TestKey {
  for (let nonce = 0; nonce < times; nonce++) {
    const net = reshareNetwork(held, { ...target, nonce });
    check(held, net);
    held = next(held, net.start().run());
  }
  return held;
}

describe("a key's certificate", () => {
  it('does not grow with refreshes', () => {
    const held = reshared(makeKey(2, 3), { threshold: 2, parties: [0, 1, 2] }, 50);
    expect(held.certificate.length).toBeLessThan(4 * newestOf(held).length);
  });

  it('grows by no more than the estimate in a reshare with many parties', () => {
    const parties = Array.from({ length: 5 }, (_, i) => i + 2);
    expect(() => reshared(makeKey(3, 5), { threshold: 4, parties }, 1)).not.toThrow();
  });
});
