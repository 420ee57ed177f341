/**
 * Tests the queue for the external policy program, and how a cluster enforces the program's
 * decisions and a key's size and rate limits.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { SessionId } from '../../../src/base/brands.ts';
import type { Logger } from '../../../src/base/ports.ts';
import {
  type PolicyDecision,
  type PolicyInput,
  policyGate,
} from '../../../src/mpc/policy/policy-program.ts';
import { quietLogger, testClock } from '../../support/world.ts';
import { forever, TestCluster, until } from '../service/cluster.ts';

const input = (n: number): PolicyInput => ({
  v: 1,
  sessionId: `${n}` as SessionId,
  key: { keyId: 'aa', name: 'release', suite: 'ed25519' },
  purpose: '',
  requester: 'ann',
  policy: 'auto',
  messageHash: 'bb',
  messageSize: 1,
  message: '00',
  what: { form: 'raw', text: 'a byte', fields: {} },
});
const settle = () => new Promise((resolve) => setImmediate(resolve));

describe("the policy program's queue", () => {
  function setup() {
    const clock = testClock();
    const runs: {
      id: string;
      end: (decision: PolicyDecision) => void;
      fail: (e: Error) => void;
    }[] = [];
    const lines: object[] = [];
    const logger: Logger = { ...quietLogger, info: (fields) => void lines.push(fields) };
    const gate = policyGate(
      ({ sessionId }) =>
        new Promise((end, fail) => {
          runs.push({ id: sessionId, end, fail });
        }),
      { clock, log: logger },
    );
    return { clock, runs, lines, gate };
  }

  it('runs four requests at once, and starts the next when one ends', async () => {
    const { runs, gate } = setup();
    const decisions = [0, 1, 2, 3, 4, 5].map((n) => gate(input(n)));
    await settle();
    expect(runs.map(({ id }) => id)).toEqual(['0', '1', '2', '3']);
    runs[2]?.end({ ok: true });
    expect(await decisions[2]).toEqual({ ok: true });
    await settle();
    expect(runs.map(({ id }) => id)).toEqual(['0', '1', '2', '3', '4']);
    for (const run of runs) run.end({ ok: true });
    await settle();
    runs[5]?.end({ ok: false, reason: 'no' });
    expect(await decisions[5]).toEqual({ ok: false, reason: 'no' });
  });

  it('P3: denies a request if the queue is full or the request has waited too long', async () => {
    const { clock, runs, gate } = setup();
    const busy = { ok: false, reason: 'too many requests are queued' };
    const decisions = Array.from({ length: 68 }, (_, n) => gate(input(n)));
    expect(await gate(input(99))).toEqual(busy);
    clock.advance(2_000);
    expect(await decisions[67]).toEqual(busy);
    for (const run of runs) run.end({ ok: true });
    expect(await decisions[0]).toEqual({ ok: true });
    await settle();
    expect(runs).toHaveLength(4);
    // All slots are free again.
    for (let n = 100; n < 104; n++) void gate(input(n));
    await settle();
    expect(runs).toHaveLength(8);
  });

  it('treats a failure as a denial, frees its slot, and logs every decision', async () => {
    const { runs, gate, lines } = setup();
    for (let n = 0; n < 5; n++) {
      const decisions = gate(input(n));
      await settle();
      runs[n]?.fail(new Error('broken'));
      expect(await decisions).toEqual({ ok: false, reason: 'broken' });
    }
    expect(lines).toHaveLength(5);
    expect(lines[0]).toMatchObject({ key: 'release', ok: false, reason: 'broken' });
  });
});

describe('key policies in a cluster', () => {
  let cluster: TestCluster;
  const decisions = new Map<string, PolicyDecision>();
  const asked: { readonly node: string; readonly question: PolicyInput }[] = [];
  beforeAll(async () => {
    cluster = await TestCluster.start(3, {
      judge: (node) => async (one) => {
        asked.push({ node, question: one });
        return decisions.get(node) ?? { ok: true };
      },
    });
    const limits = { messageBytes: 32, perMinute: 3 };
    const common = { suite: 'ed25519', threshold: 2, parties: 3, purpose: 'releases' };
    const { party } = cluster.node(0);
    await party.createKey({ name: 'limited', limits, ...common }, forever());
    await party.createKey({ name: 'judged', ...common }, forever());
    await until('everywhere', () => cluster.nodes.every((n) => n.party.keys().length === 2));
  });
  afterAll(() => cluster.stop());

  const sign = (node: number, key: string, text: string) =>
    cluster
      .node(node)
      .party.sign({ key, message: Buffer.from(text), fresh: false, timeoutMs: 10_000 }, forever())
      .then(
        (signed) => ({ ok: true as const, signed }),
        (error: unknown) => ({ ok: false as const, error }),
      );

  it('a key with a size limit refuses longer messages and names the rule', async () => {
    expect(await sign(0, 'limited', 'x'.repeat(33))).toMatchObject({
      error: {
        code: 'REFUSED_BY_POLICY',
        details: { rule: 'size' },
        hint: expect.stringMatching(/^sign a digest/),
      },
    });
    expect(await sign(0, 'limited', 'x'.repeat(32))).toMatchObject({ ok: true });
  });

  it('a rate limit applies to all hosts together, and cached results do not count against it', async () => {
    for (const text of ['two', 'three', 'three', 'three']) {
      expect(await sign(0, 'limited', text)).toMatchObject({ ok: true });
    }
    expect(await sign(0, 'limited', 'four')).toMatchObject({
      error: { code: 'REFUSED_BY_POLICY', details: { rule: 'rate' } },
    });
    expect(await sign(1, 'limited', 'one of another requester')).toMatchObject({ ok: false });
  });

  it('every holder runs its own program, and a threshold of approvals yields a signature', async () => {
    asked.length = 0;
    decisions.set('node2', { ok: false, reason: 'not on a Friday' });
    const done = await sign(0, 'judged', 'with two of three');
    const [a, b] = [cluster.node(0).peerId, cluster.node(1).peerId];
    expect(done).toMatchObject({ ok: true, signed: { signers: [a, b].sort() } });
    expect(new Set(asked.map(({ node }) => node))).toEqual(new Set(['node0', 'node1', 'node2']));
    expect(asked[0]?.question).toMatchObject({
      key: { name: 'judged' },
      purpose: 'releases',
      requester: a,
      messageSize: 17,
      message: Buffer.from('with two of three').toString('hex'),
    });
  });

  it("after too many denials, the requester gets each holder's rule and reason", async () => {
    decisions.set('node1', { ok: false, reason: 'too big a day' });
    decisions.set('node2', { ok: false, reason: 'not on a Friday' });
    const done = await sign(0, 'judged', 'with one of three');
    const refused = [1, 2].map((i) => ({
      peerId: cluster.node(i).peerId,
      code: 'REFUSED_BY_POLICY',
      rule: 'program',
      reason: expect.stringContaining(i === 1 ? 'too big a day' : 'not on a Friday'),
    }));
    expect(done).toMatchObject({
      error: {
        code: 'REFUSED_BY_POLICY',
        details: { rule: 'program', refused: expect.arrayContaining(refused) },
      },
    });
  });

  it("the requester's own program runs first, and nothing is sent if it denies", async () => {
    decisions.clear();
    decisions.set('node0', { ok: false, reason: 'not from here' });
    asked.length = 0;
    expect(await sign(0, 'judged', 'not at all')).toMatchObject({
      error: { code: 'REFUSED_BY_POLICY', details: { rule: 'program' } },
    });
    expect(asked.map(({ node }) => node)).toEqual(['node0']);
  });
});
