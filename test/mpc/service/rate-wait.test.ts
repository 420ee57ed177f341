/** Tests that requests above a key's rate limit are delayed instead of refused. */
import { expect, it } from 'vitest';
import type { TestNode } from './cluster.ts';
import { decrypt, encrypt } from './decryption-fixture.ts';
import { KeyFixture, sign } from './key-fixture.ts';

const perMinute = 30;

it.concurrent.for([
  ['ed25519', (node: TestNode) => sign(node, 'release')],
  ['tdh2', (node: TestNode) => decrypt(node, encrypt(node))],
] as const)(
  '%s: a burst succeeds, and so does a restarted requester',
  async ([suite, use], test) => {
    const fixture = await KeyFixture.start(3, { suite, threshold: 3, limits: { perMinute } });
    test.onTestFinished(() => fixture.cluster.stop());
    const [a] = fixture.nodes;
    const startedAt = a.clock.now();
    await Promise.all(Array.from({ length: perMinute + 1 }, () => use(a)));
    expect(a.clock.now() - startedAt).toBeGreaterThanOrEqual(2_000);
    // The requester's bucket is full again, but those of the other holders are not.
    await fixture.restart(a);
    await use(a);
    expect(a.clock.now() - startedAt).toBeGreaterThanOrEqual(4_000);
  },
);
