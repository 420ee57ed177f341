/** How large the certificate of a key becomes after many refreshes and reshares. */
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/base/limits.ts';
import { checkReshareFits } from '../../../src/mpc/certificate/certificate.ts';
import { currentLink } from '../../../src/mpc/certificate/history.ts';
import { createEntry, type KeyMetadata } from '../../../src/mpc/keys/key-entry.ts';
import type { SignedProposal } from '../../../src/mpc/types.ts';
import type { Network } from '../protocols/dkg/network.ts';
import { type Held, handOn, makeKey, next, type Wish } from '../protocols/dkg/reshare/support.ts';

const proposalOf = ({ sealed }: Network): SignedProposal<never> => sealed as SignedProposal<never>;

const check = (held: Held, net: Network): void => {
  checkReshareFits(createEntry(held.certified.chain, {} as KeyMetadata), proposalOf(net));
};

const newestOf = ({ certified }: Held): Uint8Array => currentLink(certified.chain).bytes;

/** Reshares until the certificate is full. @returns the last certificate, and how many fitted. */
function fill(held: Held, wishes: readonly Wish[], most: number): { held: Held; count: number } {
  for (let count = 0; count < most; count++) {
    const wish = wishes[count % wishes.length]!;
    const net = handOn(held, { ...wish, nonce: count % 256 });
    try {
      check(held, net);
    } catch (error) {
      expect(error).toMatchObject({ code: 'TOO_LARGE', hint: 'make a new key' });
      return { held, count };
    }
    // `next` throws if a reshare that `check` allowed makes a certificate that is too large.
    held = next(held, net.start().run());
  }
  return { held, count: most };
}

describe('the certificate of a key', () => {
  it('refuses a further reshare before it would no longer fit into a record', () => {
    const away = { threshold: 2, parties: [1, 2, 3] };
    const back = { threshold: 2, parties: [0, 1, 2] };
    const { held, count } = fill(makeKey(2, 3), [away, back], 200);
    expect(count).toBeGreaterThan(30);
    expect(count).toBeLessThan(200);
    // The free rest is for the consents to this change, and to the retirement of the key.
    expect(held.certificate.length).toBeGreaterThan(
      LIMITS.recordBytes - 2 * newestOf(held).length - 8_192,
    );
  });

  it('does not grow with refreshes', () => {
    const { held, count } = fill(makeKey(2, 3), [{ threshold: 2, parties: [0, 1, 2] }], 50);
    expect(count).toBe(50);
    expect(held.certificate.length).toBeLessThan(4 * newestOf(held).length);
  });

  it('grows by a reshare with many parties no more than was estimated', () => {
    const parties = Array.from({ length: 5 }, (_, i) => i + 2);
    const { count } = fill(makeKey(3, 5), [{ threshold: 4, parties }], 1);
    expect(count).toBe(1);
  });
});
