/** Tests the roster exchange, in which two hosts sync their membership logs over a stream. */
import { encode as encodeCbor } from '@ipld/dag-cbor';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { toHex } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import type { Signer } from '../../src/base/ports.ts';
import { type Chain, createChain, extendChain } from '../../src/roster/chain.ts';
import { decodeMessage, helloOf } from '../../src/roster/exchange-wire.ts';
import { type ExchangeOutcome, runExchange } from '../../src/roster/run-exchange.ts';
import {
  ada,
  admit,
  ben,
  bytesOf,
  chainWith,
  cyd,
  dov,
  entriesOf,
  entryAfter,
  epoch,
  eve,
  genesisOf,
  openNode,
  refusalOf,
  remove,
  streamPair,
  type TestNode,
  type TestStream,
} from './support.ts';

const nodeAt = (signer: Signer, chain: Chain, length?: number): Promise<TestNode> =>
  openNode(signer, { entries: bytesOf(chain).slice(0, length) });

/** Runs both sides of an exchange concurrently. */
async function meet(a: TestNode, b: TestNode, streams = streamPair()) {
  const run = (me: TestNode, other: TestNode, stream: TestStream) =>
    runExchange(stream, {
      roster: me.roster,
      clock: me.clock,
      remote: other.signer.peerId,
    }).finally(() => setTimeout(() => stream.close(), 5));
  return Promise.allSettled([run(a, b, streams[0]), run(b, a, streams[1])]);
}

async function outcomes(a: TestNode, b: TestNode): Promise<ExchangeOutcome[]> {
  const results = await meet(a, b);
  return results.map((result) => {
    if (result.status === 'rejected') throw result.reason;
    return result.value;
  });
}

const codes = (results: readonly PromiseSettledResult<unknown>[]): string[] =>
  results.map((r) => (r.status === 'rejected' ? (r.reason as BzzzError).code : 'ok'));

/** Runs one real side, and lets the test script the peer's frames. */
function against(node: TestNode, remote: Signer, timeoutMs?: number) {
  const [mine, theirs] = streamPair(8);
  const { roster, clock } = node;
  const options = { roster, clock, remote: remote.peerId };
  const result = runExchange(theirs, timeoutMs === undefined ? options : { ...options, timeoutMs });
  result.catch(() => {});
  return {
    result,
    stream: mine,
    say: (message: object) => mine.write(encodeCbor({ v: 1, ...message })),
    hear: async () => decodeMessage(await mine.read()),
  };
}

const long = chainWith([
  admit(ben),
  admit(cyd),
  ...Array.from({ length: 150 }, (_, i) => (i % 2 === 0 ? admit(dov) : remove(dov))),
]);

describe('the roster exchange', () => {
  test('between equal rosters recognises both members and sends no entry', async () => {
    const chain = chainWith([admit(ben)]);
    const a = await nodeAt(ada, chain);
    const b = await nodeAt(ben, chain);
    const streams = streamPair();
    const results = await meet(a, b, streams);
    expect(codes(results)).toEqual(['ok', 'ok']);
    expect(results[0]).toMatchObject({
      value: { status: 'member', statusAtPeer: 'member', epoch: 1 },
    });
    const kinds = streams.flatMap((s) => s.written.map((frame) => decodeMessage(frame).type));
    expect(kinds.sort()).toEqual(['done', 'done', 'hello', 'hello']);
  });

  test.each([
    [0, 'answers'],
    [1, 'opens'],
    [2, 'answers'],
    [63, 'opens'],
    [64, 'answers'],
    [65, 'opens'],
    [151, 'answers'],
  ])('recognises a member that has been offline since epoch %i when it %s', async (at, part) => {
    const current = await nodeAt(ada, long);
    const away = await nodeAt(cyd, long, at);
    const pair = part === 'answers' ? ([current, away] as const) : ([away, current] as const);
    const [first, second] = await outcomes(...pair);
    expect([first!.status, second!.status]).toEqual(['member', 'member']);
    expect([first!.statusAtPeer, second!.statusAtPeer]).toEqual(['member', 'member']);
    expect(away.roster.view.head).toEqual(current.roster.view.head);
  });

  test('tells a host about a member that was admitted while it was offline', async () => {
    const ahead = await nodeAt(ben, long, 4);
    const behind = await nodeAt(cyd, long, 2);
    const [a, b] = await outcomes(ahead, behind);
    expect([a!.status, b!.status]).toEqual(['member', 'member']);
    expect(behind.roster.view.epoch).toBe(4);
  });

  test('sends only the missing entries', async () => {
    const streams = streamPair();
    const results = await meet(await nodeAt(ada, long), await nodeAt(cyd, long, 140), streams);
    expect(codes(results)).toEqual(['ok', 'ok']);
    const sent = streams[0].written
      .map((frame) => decodeMessage(frame))
      .flatMap((message) => (message.type === 'entries' ? message.entries : []));
    // Starting from the newest shared sample sends at most twice the missing entries.
    expect(sent.length).toBeGreaterThanOrEqual(12);
    expect(sent.length).toBeLessThan(26);
  });

  test('between forked rosters begins near the fork', async () => {
    const base = extendChain(createChain(genesisOf()), entriesOf(long).slice(0, 140)).chain;
    const rival = extendChain(base, [entryAfter(base, admit(eve))]).chain;
    const streams = streamPair();
    const results = await meet(await nodeAt(ada, long), await nodeAt(cyd, rival), streams);
    expect(codes(results)).toEqual(['ROSTER_FORK', 'ROSTER_FORK']);
    const sent = streams
      .flatMap((stream) => stream.written.map((frame) => decodeMessage(frame)))
      .flatMap((message) => (message.type === 'entries' ? message.entries : []));
    expect(sent.length).toBeLessThan(60);
  });

  test('gives a non-member the roster, but does not make it a member', async () => {
    const member = await nodeAt(ada, long);
    const nonMember = await openNode(eve);
    const [a, b] = await outcomes(member, nonMember);
    expect([a!.status, b!.statusAtPeer, b!.status]).toEqual(['stranger', 'stranger', 'member']);
    expect(nonMember.roster.view.epoch).toBe(long.view.epoch);
  });

  test('informs a removed member with the entry that removed it', async () => {
    const chain = chainWith([admit(ben), admit(cyd), remove(ben), admit(dov)]);
    const member = await nodeAt(cyd, chain);
    const removed = await nodeAt(ben, chain, 2);
    const streams = streamPair();
    const results = await meet(member, removed, streams);
    expect(results).toMatchObject([
      { value: { status: 'removed', statusAtPeer: 'member' } },
      { value: { status: 'member', statusAtPeer: 'removed' } },
    ]);
    expect(removed.roster.status).toBe('removed');
    const done = streams[0].written.map(decodeMessage).find((m) => m.type === 'done');
    expect(done).toMatchObject({ removal: bytesOf(chain)[2] });
  });

  test('informs a member that was removed during the exchange', async () => {
    const base = chainWith([admit(ben)]);
    const removed = await nodeAt(ben, base);
    const peer = against(removed, ada);
    await peer.stream.write(helloOf(base));
    expect((await peer.hear()).type).toBe('hello');
    expect((await peer.hear()).type).toBe('done');
    const removal = entryAfter(base, remove(ben)).bytes;
    await peer.say({ type: 'done', standing: 'removed', removal });
    expect(await peer.result).toMatchObject({ statusAtPeer: 'removed', epoch: 2 });
    expect(removed.roster.status).toBe('removed');
  });

  test('recognises no member before this roster has reached the checkpoint', async () => {
    const checkpoint = { epoch: epoch(4), head: long.links[3]!.entry.hash };
    const joining = await openNode(eve, { checkpoint });
    const stale = await nodeAt(ben, long, 2);
    const [first] = await outcomes(joining, stale);
    expect([first!.status, joining.roster.view.epoch]).toEqual(['stranger', 2]);
    const [second] = await outcomes(joining, await nodeAt(ada, long));
    expect(second!.status).toBe('member');
  });

  test('makes any two versions of one roster equal', async () => {
    await fc.assert(
      fc.property(fc.nat(80), fc.nat(80), async (x, y) => {
        const a = await nodeAt(ben, long, x);
        const b = await nodeAt(cyd, long, y);
        const [one, other] = await outcomes(a, b);
        expect(toHex(a.roster.view.head)).toBe(toHex(b.roster.view.head));
        expect(a.roster.view.epoch).toBe(Math.max(x, y));
        const isMember = (s: Signer) => a.roster.view.statusOf(s.peerId);
        expect([one!.status, other!.status]).toEqual([isMember(cyd), isMember(ben)]);
      }),
      { numRuns: 8 },
    );
  });
});

describe('conflicting rosters', () => {
  const base = extendChain(createChain(genesisOf()), entriesOf(long).slice(0, 20)).chain;
  const grow = (from: Chain, count: number, first: Signer): Chain => {
    let chain = extendChain(from, [entryAfter(from, admit(first))]).chain;
    for (let i = 1; i < count; i++) {
      const change = i % 2 === 1 ? remove(first) : admit(first);
      chain = extendChain(chain, [entryAfter(chain, change)]).chain;
    }
    return chain;
  };

  test.each([
    [1, 1],
    [1, 5],
    [7, 2],
    [30, 90],
  ])('E8 after %i and %i entries are reported on both sides with both hashes', async (m, n) => {
    const left = grow(base, m, eve);
    const right = grow(base, n, dov);
    const a = await nodeAt(ben, left);
    const b = await nodeAt(cyd, right);
    const results = await meet(a, b);
    expect(codes(results)).toEqual(['ROSTER_FORK', 'ROSTER_FORK']);
    const hashes = [left, right].map((chain) => toHex(chain.links[20]!.entry.hash));
    for (const result of results) {
      const { details } = (result as PromiseRejectedResult).reason as BzzzError;
      expect(details.epoch).toBe(21);
      expect([details.ours, details.theirs].sort()).toEqual(hashes.toSorted());
    }
    expect(a.roster.view.head).toEqual(left.view.head);
    expect(b.roster.view.head).toEqual(right.view.head);
  });

  test('E8 are proven to the other side with the conflicting entry', async () => {
    const left = grow(base, 1, eve);
    const right = grow(base, 1, dov);
    const finder = against(await nodeAt(ben, left), ada);
    await finder.stream.write(helloOf(right));
    expect((await finder.hear()).type).toBe('hello');
    expect(await finder.hear()).toMatchObject({ type: 'want', from: 21 });
    await finder.say({ type: 'entries', entries: [bytesOf(right)[20]] });
    expect((await refusalOf(finder.result)).code).toBe('ROSTER_FORK');
    const refuse = await finder.hear();
    expect(refuse).toMatchObject({ type: 'refuse', evidence: bytesOf(left)[20] });

    const connection = against(await nodeAt(cyd, right), ada);
    await connection.stream.write(helloOf(right));
    await connection.stream.write(encodeCbor(refuse));
    const error = await refusalOf(connection.result);
    expect([error.code, error.details.epoch]).toEqual(['ROSTER_FORK', 21]);
  });

  test('are ignored without an entry that proves them', async () => {
    const node = await nodeAt(ben, base);
    const error = { code: 'ROSTER_FORK', message: 'conflicting roster entries for epoch 3' };
    const forged = entryAfter(chainWith([admit(ben)]), admit(eve), { by: [eve] }).bytes;
    for (const extra of [{}, { evidence: forged }, { evidence: bytesOf(base)[1] }]) {
      const peer = against(node, ada);
      await peer.stream.write(helloOf(base));
      await peer.say({ type: 'refuse', error, ...extra });
      const outcome = await refusalOf(peer.result);
      expect(outcome.code).toBe('BAD_MESSAGE');
      expect(outcome.message).toContain('aborted the roster exchange');
    }
  });
});

describe('a peer that breaks the exchange protocol', () => {
  const chain = chainWith([admit(ben), admit(cyd)]);
  const fake = (n: number) => ({
    type: 'hello',
    clusterId: chain.view.clusterId,
    epoch: n,
    head: new Uint8Array(32).fill(9),
    samples: [{ epoch: 2, hash: chain.view.head }],
  });

  // Certified entries are kept, even if a misbehaving peer sent them.
  const LEARNT = 'a head that its entries do not lead to';

  test.each<[string, (peer: ReturnType<typeof against>) => Promise<unknown>]>([
    ['garbage', (t) => t.stream.write(new Uint8Array(50).fill(0xfe))],
    ['an oversized frame', (t) => t.stream.write(new Uint8Array(LIMITS.rosterFrameBytes + 1))],
    ['an empty frame', (t) => t.stream.write(new Uint8Array(0))],
    ['an unknown message', (t) => t.say({ type: 'sing' })],
    ['done before hello', (t) => t.say({ type: 'done', standing: 'member' })],
    ['want before hello', (t) => t.say({ type: 'want', from: 1 })],
    ['unrequested entries', (t) => t.say({ type: 'entries', entries: [...bytesOf(chain)] })],
    ['another cluster', (t) => t.stream.write(helloOf(createChain(genesisOf('other'))))],
    [
      'an entry after it was done, although certified',
      async (t) => {
        await t.stream.write(helloOf(chain));
        await t.say({ type: 'entries', entries: [entryAfter(chain, admit(eve)).bytes] });
      },
    ],
    [
      'a known entry after it was done',
      async (t) => {
        await t.stream.write(helloOf(chain));
        await t.say({ type: 'entries', entries: [bytesOf(chain)[1]] });
      },
    ],
    [
      'two hellos',
      async (t) => {
        await t.stream.write(helloOf(chain));
        await t.stream.write(helloOf(chain));
      },
    ],
    [
      'two dones',
      async (t) => {
        await t.say(fake(5));
        await t.say({ type: 'done', standing: 'member' });
        await t.say({ type: 'done', standing: 'member' });
      },
    ],
    [
      'want after done',
      async (t) => {
        await t.say(fake(5));
        await t.say({ type: 'done', standing: 'member' });
        await t.say({ type: 'want', from: 1 });
      },
    ],
    [
      'entries it announced and does not have',
      async (t) => {
        await t.say(fake(5));
        await t.say({ type: 'entries', entries: [] });
      },
    ],
    [
      LEARNT,
      async (t) => {
        const next = entryAfter(chain, admit(eve)).bytes;
        await t.say(fake(3));
        await t.say({ type: 'entries', entries: [next] });
      },
    ],
    [
      'the wrong entries',
      async (t) => {
        await t.say(fake(5));
        await t.say({ type: 'entries', entries: [...bytesOf(chain)] });
      },
    ],
    [
      'an uncertified entry',
      async (t) => {
        const forged = entryAfter(chain, admit(eve), { by: [eve] }).bytes;
        await t.say(fake(3));
        await t.say({ type: 'entries', entries: [forged] });
      },
    ],
    [
      'more entries than one frame may have',
      async (t) => {
        await t.say(fake(500));
        await t.say({ type: 'entries', entries: [...bytesOf(long)].slice(2, 2 + 65) });
      },
    ],
  ])('with %s ends the exchange, and no invalid entry is accepted', async (what, misbehave) => {
    const node = await nodeAt(ben, chain);
    const peer = against(node, ada);
    await misbehave(peer);
    const error = await refusalOf(peer.result);
    expect(error.code).toBe('BAD_MESSAGE');
    if (what === 'another cluster') expect(error.message).toContain('a different cluster');
    const learnt = what === LEARNT ? 'member' : 'stranger';
    expect(node.roster.view.statusOf(eve.peerId)).toBe(learnt);
    // The peer is told the reason before the stream closes.
    const heard = peer.stream;
    let last = decodeMessage(await heard.read());
    while (last.type !== 'refuse') last = decodeMessage(await heard.read());
    expect(last.error.code).toBe('BAD_MESSAGE');
  });

  test('by sending endless requests is cut off', async () => {
    const node = await nodeAt(ben, chain);
    const peer = against(node, ada);
    await peer.stream.write(helloOf(chain));
    const drain = (async () => {
      for (;;) if ((await peer.hear()).type === 'refuse') return;
    })();
    let requestCount = 0;
    const flood = (async () => {
      for (; requestCount < LIMITS.rosterRounds + 50; requestCount++)
        await peer.say({ type: 'want', from: 1 });
    })();
    expect((await refusalOf(peer.result)).code).toBe('BAD_MESSAGE');
    await drain;
    peer.stream.close();
    await flood.catch(() => {});
    expect(requestCount).toBeLessThan(LIMITS.rosterRounds + 50);
  });

  test('by not reading responses gets only a bounded number of them', async () => {
    const node = await nodeAt(ben, chain);
    const peer = against(node, ada);
    let accepted = 0;
    const flood = (async () => {
      await peer.stream.write(helloOf(chain));
      for (; accepted < 500; accepted++) await peer.say({ type: 'want', from: 1 });
    })();
    flood.catch(() => {});
    await new Promise((resolve) => setTimeout(resolve, 50));
    // Each pipe holds 8 frames, the outbox holds 4, and a few are being processed.
    expect(accepted).toBeLessThan(40);
    node.clock.advance(LIMITS.nonMemberMs);
    expect((await refusalOf(peer.result)).code).toBe('TIMEOUT');
    peer.stream.close();
  });

  test('by staying silent times out', async () => {
    const node = await nodeAt(ben, chain);
    const peer = against(node, ada, 2_000);
    await peer.hear();
    node.clock.advance(1_999);
    await peer.stream.write(helloOf(chain));
    expect((await peer.hear()).type).toBe('done');
    node.clock.advance(1);
    expect((await refusalOf(peer.result)).code).toBe('TIMEOUT');
  });

  test('by closing the stream ends the exchange', async () => {
    const node = await nodeAt(ben, chain);
    const peer = against(node, ada);
    peer.stream.close();
    expect((await refusalOf(peer.result)).code).toBe('PEER_UNREACHABLE');
  });

  test('does not learn details of a disk failure on this host', async () => {
    const node = await nodeAt(ben, chain, 1);
    node.roster.extend = () => Promise.reject(new BzzzError('DISK_FAILED', 'EIO /secret/path'));
    const peer = against(node, ada);
    await peer.stream.write(helloOf(chain));
    await peer.hear();
    await peer.hear();
    await peer.say({ type: 'entries', entries: [bytesOf(chain)[1]] });
    expect((await refusalOf(peer.result)).code).toBe('DISK_FAILED');
    const refuse = await peer.hear();
    expect(refuse.type).toBe('refuse');
    expect(JSON.stringify(refuse)).not.toContain('/secret/path');
  });
});
