/**
 * Tests one host's handling of large messages: their challenge hashes and the limit on concurrent
 * transfers.
 */

import { createHash } from 'node:crypto';
import { ed25519 } from '@noble/curves/ed25519.js';
import { expect, it } from 'vitest';
import { contentPin } from '../../../src/base/codec.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { encodeBlockList } from '../../../src/dht/blocks/list.ts';
import { LargeMessages } from '../../../src/mpc/protocols/sign/large-messages.ts';
import { deriveKey } from '../../../src/threshold/derivation/derive.ts';
import { challengeName } from '../../../src/threshold/frost/hashed.ts';
import { frostSuiteOf, SUITE_TABLE } from '../../../src/threshold/suites/index.ts';
import { inParts, randomContent } from '../../dht/blocks-support.ts';
import { MemorySpools } from '../../support/memory-spool.ts';
import { steadyClock } from '../../support/steady-clock.ts';
import { quietLogger } from '../../support/world.ts';
import { keyInfo, peer } from '../protocols/sign/net.ts';

it('a large message gets a separate challenge for each key and path', async () => {
  const bytes = randomContent('two keys', 2_000_000);
  const spool = new MemorySpools().join(peer(1));
  const deps = { spool, clock: steadyClock, log: quietLogger, suites: SUITE_TABLE };
  const large = new LargeMessages(deps);
  const signers = [1, 2].flatMap((fill) => {
    const groupKey = ed25519.getPublicKey(new Uint8Array(32).fill(fill));
    const parts = { groupKey, commitments: [], verifyingShares: [] };
    const key = keyInfo(2, 3, frostSuiteOf('ed25519'), parts);
    return [[], [0], [1]].map((path) => ({ key, derived: deriveKey(key, path) }));
  });
  const groupCommitment = new Uint8Array(32).fill(9);
  for (const signer of signers) {
    const { publicKey } = signer.derived;
    const message = await large.receive(inParts(bytes), signer.key);
    expect(message.challenges.has(challengeName(groupCommitment, publicKey))).toBe(false);
    const hash = createHash('sha512').update(groupCommitment).update(publicKey).update(bytes);
    const digest = new Uint8Array(hash.digest());
    expect(await large.challenge(message, groupCommitment, signer)).toEqual(digest);
  }
  large.close();
});

it("one member's transfers are limited and do not delay another member's", async () => {
  const spools = new MemorySpools();
  const started: string[] = [];
  spools.piece = (_to, from) => new Promise(() => started.push(from));
  const spool = spools.join(peer(1));
  const deps = { spool, clock: steadyClock, log: quietLogger, suites: SUITE_TABLE };
  const large = new LargeMessages(deps);
  const parts = { groupKey: new Uint8Array(32), commitments: [], verifyingShares: [] };
  const key = keyInfo(2, 3, frostSuiteOf('ed25519'), parts);
  const list = (n: number) => {
    const chunks = Array<string>(8).fill(contentPin(randomContent(`piece ${n}`, 8)));
    return encodeBlockList({ size: 8 * LIMITS.chunkBytes, chunks });
  };
  const startedFor = async (n: number) => {
    await new Promise(setImmediate);
    return started.filter((from) => from === peer(n)).length;
  };

  for (let n = 0; n < 100; n++) {
    expect(large.poll(list(n), key, [peer(2)])).toEqual({ have: 0, isHere: false });
  }
  expect(await startedFor(2)).toBe(LIMITS.spoolFetchesPerMember);
  await expect(large.fetch(list(99), key, [peer(2)])).rejects.toMatchObject({ code: 'BUSY' });

  large.poll(list(100), key, [peer(3)]);
  expect(await startedFor(3)).toBe(1);

  // The sender polls, so a waiting transfer starts as soon as a slot is free.
  large.release(list(0));
  large.poll(list(99), key, [peer(2)]);
  expect(await startedFor(2)).toBe(LIMITS.spoolFetchesPerMember + 1);
  large.close();
});
