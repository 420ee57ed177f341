/** Tests the results that go to holders which took no part in their sessions. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { RESULT_BATCH_MS, ResultBatches } from '../../../src/mpc/protocols/sign/result-batches.ts';
import { testClock } from '../../support/world.ts';
import { forever, keyEverywhere, TestCluster, until } from './cluster.ts';

describe('ResultBatches', () => {
  function setUp() {
    const [clock, sent] = [testClock(), [] as number[]];
    const batches = new ResultBatches(clock);
    const add = (n: number) => batches.add(() => void sent.push(n));
    return { clock, sent, batches, add };
  }

  it('sends close results together, and later ones do not extend the delay', () => {
    const { clock, sent, batches, add } = setUp();
    add(1);
    add(2);
    clock.advance(RESULT_BATCH_MS - 1);
    add(3);
    expect(sent).toEqual([1]);
    clock.advance(1);
    expect([sent, batches.timers]).toEqual([[1, 2, 3], 0]);
  });

  it('sends a result at once after a pause', () => {
    const { clock, sent, batches, add } = setUp();
    add(1);
    clock.advance(RESULT_BATCH_MS);
    add(2);
    expect([sent, batches.timers]).toEqual([[1, 2], 0]);
  });
});

describe('a holder whose result is waiting for a batch', () => {
  /** Signs on the first host, which keeps the result for the third holder until it is flushed. */
  async function signAndHold() {
    const cluster = await TestCluster.start(3);
    onTestFinished(() => cluster.stop());
    const { party } = cluster.node(0);
    await party.createKey({ name: 'k', suite: 'ed25519', threshold: 2, parties: 3 }, forever());
    await keyEverywhere(cluster);
    const { context } = party.kinds.sign;
    const key = context.deps.keyring.get('k').key;
    // With commitments at hand, only the signers hear of the session.
    context.nonces.fill(key);
    await until('the pool is filled', () => context.nonces.ready(key) > 0);
    const held: (() => void)[] = [];
    vi.spyOn(context.resultBatches, 'add').mockImplementation((send) => void held.push(send));
    const request = { key: 'k', message: utf8Bytes('text'), fresh: false };
    let signed = await party.sign(request, forever());
    // On a slow machine, the coordinator may time out and invite the third holder too.
    for (let i = 0; held.length === 0 && i < 10; i++) {
      request.message = utf8Bytes(`text ${i}`);
      signed = await party.sign(request, forever());
    }
    const third = cluster.nodes.find(({ peerId }) => !signed.signers.includes(peerId))!;
    const hasResult = () =>
      third.party.kinds.sign.context.results.ofRequest(signed.requestId as never) !== undefined;
    expect([held.length, hasResult()]).toEqual([1, false]);
    return { request, signed, third, held, hasResult };
  }

  it('S6: gets the same signature for an equal request', async () => {
    const { request, signed, third } = await signAndHold();
    const again = await third.party.sign(request, forever());
    expect(again).toMatchObject({ signature: signed.signature, cached: true });
  });

  it('stores the result when the batch is sent', async () => {
    const { held, hasResult } = await signAndHold();
    for (const send of held) send();
    await until('it has the result', hasResult);
  });
});

describe('a key with two disjoint sets of signers', () => {
  it('S6: has no result that waits for a batch', async () => {
    const cluster = await TestCluster.start(4);
    onTestFinished(() => cluster.stop());
    const { party } = cluster.node(0);
    await party.createKey({ name: 'k', suite: 'ed25519', threshold: 2, parties: 4 }, forever());
    await keyEverywhere(cluster);
    const contexts = cluster.nodes.map((node) => node.party.kinds.sign.context);
    const adds = contexts.map(({ resultBatches }) =>
      vi.spyOn(resultBatches, 'add').mockImplementation(() => {}),
    );
    const { context } = party.kinds.sign;
    const key = context.deps.keyring.get('k').key;
    context.nonces.fill(key);
    await until('the pool is filled', () => context.nonces.ready(key) > 0);
    const request = { key: 'k', message: utf8Bytes('text'), fresh: false };
    const { requestId } = await party.sign(request, forever());
    expect(adds.flatMap(({ mock }) => mock.calls)).toEqual([]);
    await until('every holder has the result', () =>
      contexts.every(({ results }) => results.ofRequest(requestId as never) !== undefined),
    );
  });
});
