/**
 * Tests that a key's certificate stays within the record size limit over many refreshes and
 * reshares.
 */
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/base/limits.ts';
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

/** A cluster with a member that cannot read compacted certificates. */
const MIXED = {
  roster: () => ({ members: new Map([['old', {}]]) }),
  tags: { support: () => 'no' },
} as never;

const check = (held: TestKey, net: Network): void => {
  checkReshareFits(createEntry(held.certified.chain, {} as KeyMetadata), proposalOf(net), MIXED);
};

const newestOf = ({ certified }: TestKey): Uint8Array => currentLink(certified.chain).bytes;

/**
 * Reshares until the certificate is full.
 * @returns the last key and the number of reshares.
 */
function fill(
  held: TestKey,
  targets: readonly ReshareOptions[],
  max: number,
): { held: TestKey; count: number } {
  for (let count = 0; count < max; count++) {
    const target = targets[count % targets.length]!;
    const net = reshareNetwork(held, { ...target, nonce: count % 256 });
    try {
      check(held, net);
    } catch (error) {
      expect(error).toMatchObject({
        code: 'TOO_LARGE',
        hint: expect.stringContaining('upgrade old'),
      });
      return { held, count };
    }
    // `next` throws if `check` allowed a reshare that makes the certificate too large.
    held = next(held, net.start().run());
  }
  return { held, count: max };
}

describe("a key's certificate", () => {
  it('blocks a reshare that would make it too large for release 0.5', () => {
    const away = { threshold: 2, parties: [1, 2, 3] };
    const back = { threshold: 2, parties: [0, 1, 2] };
    const { held, count } = fill(makeKey(2, 3), [away, back], 200);
    expect(count).toBeGreaterThan(30);
    expect(count).toBeLessThan(200);
    // The remaining space is reserved for this change's consents and for retiring the key.
    expect(held.certificate.length).toBeGreaterThan(
      LIMITS.recordBytes - 2 * newestOf(held).length - 8_192,
    );
  });

  it('does not grow with refreshes', () => {
    const { held, count } = fill(makeKey(2, 3), [{ threshold: 2, parties: [0, 1, 2] }], 50);
    expect(count).toBe(50);
    expect(held.certificate.length).toBeLessThan(4 * newestOf(held).length);
  });

  it('grows by no more than the estimate in a reshare with many parties', () => {
    const parties = Array.from({ length: 5 }, (_, i) => i + 2);
    const { count } = fill(makeKey(3, 5), [{ threshold: 4, parties }], 1);
    expect(count).toBe(1);
  });
});
