/** Tests the resolver's cache, and its sharing of concurrent reads. */
import { describe, expect, test } from 'vitest';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { nextTurn } from '../../src/system/system.ts';
import { format } from '../../src/ucxl/address.ts';
import { proposalAddress, resultAddress } from '../../src/ucxl/protocol-addresses.ts';
import { CLUSTER, errorOf, hashOf, sessionOf, signBody, signers, world } from './support.ts';

const [ada, bea] = [signers[0]!, signers[1]!];
const proposal = signBody(ada, 'sign this');
const proposalAt = proposalAddress(CLUSTER, sessionOf(proposal));
const request = hashOf('request');
const resultAt = resultAddress(CLUSTER, request);

describe("the resolver's cache", () => {
  test('an immutable record is read once and never expires', async () => {
    const { resolver, store, clock } = world();
    await resolver.publish(proposalAt, proposal);
    expect((await resolver.resolve(proposalAt)).source).toBe('dht');
    clock.advance(365 * 86_400_000);
    store.failure = new BzzzError('TIMEOUT', 'offline');
    const read = await resolver.resolve(proposalAt);
    expect(read.source).toBe('cache');
    expect(read.holders).toEqual([bea.peerId]);
    expect(read.bytes).toEqual(proposal);
    expect(store.gets).toHaveLength(1);
    expect(resolver.counters).toEqual({ hits: 1, misses: 1, refused: 0 });
  });

  test('content is cached like a record', async () => {
    const { resolver, store } = world();
    const { address } = await resolver.putContent('ucxl://shared:b@c:d', utf8Bytes('x'));
    await resolver.resolve(address);
    expect((await resolver.resolve(address)).source).toBe('cache');
    expect(store.gets).toHaveLength(1);
  });

  test('without a cache, every read goes to the store', async () => {
    for (const options of [{ cacheEnabled: false }, { cacheMaxBytes: 0 }]) {
      const { resolver, store } = world(options);
      await errorOf(() => resolver.resolve(proposalAt));
      await resolver.publish(proposalAt, proposal);
      for (let i = 0; i < 3; i++) {
        expect((await resolver.resolve(proposalAt)).source).toBe('dht');
      }
      expect(store.gets).toHaveLength(4);
    }
  });

  test('a candidate set expires after its TTL, because it may grow', async () => {
    const { resolver, store, clock } = world({ cacheTtl: 1_000 });
    await resolver.publish(resultAt, signBody(ada, request));
    expect(await resolver.candidates(resultAt)).toHaveLength(1);
    await world({}, store).resolver.publish(resultAt, signBody(bea, request));
    clock.advance(999);
    expect(await resolver.candidates(resultAt)).toHaveLength(1);
    clock.advance(1);
    expect(await resolver.candidates(resultAt)).toHaveLength(2);
  });

  test('S6: a host without a replica caches a candidate set for at most 30 s', async () => {
    const { resolver, store, clock } = world();
    await resolver.publish(resultAt, signBody(ada, request));
    await resolver.candidates(resultAt);
    await world({}, store).resolver.publish(resultAt, signBody(bea, request));
    clock.advance(30_000);
    expect(await resolver.candidates(resultAt)).toHaveLength(2);
  });

  test.each([{}, { merge: true, strict: true }])(
    'S6: a new candidate in the local replica invalidates the set, and pins keep working: %o',
    async (options) => {
      const { resolver, store } = world();
      store.hasReplica = true;
      const receive = async (author: typeof ada): Promise<string> => {
        const { pin } = await world({}, store).resolver.publish(
          resultAt,
          signBody(author, request),
        );
        await nextTurn();
        return pin;
      };
      expect(await resolver.candidates(resultAt, options)).toHaveLength(0);
      const first = await receive(ada);
      expect(await resolver.candidates(resultAt, options)).toHaveLength(1);
      await receive(ada);
      expect((await resolver.resolve(resultAt, options)).source).toBe('cache');
      const second = await receive(bea);
      expect(await resolver.candidates(resultAt, options)).toHaveLength(2);
      for (const pin of [first, second]) {
        const pinned = format(resultAt).replace('/result', `/*=${pin}/result`);
        expect((await resolver.resolve(pinned, options)).pin).toBe(pin);
      }
    },
  );

  test('S6: a read in flight does not cache a set that the local replica has outgrown', async () => {
    const { resolver, store } = world();
    store.hasReplica = true;
    await resolver.publish(resultAt, signBody(ada, request));
    const network = Promise.withResolvers<void>();
    store.delay = network.promise;
    const slow = resolver.candidates(resultAt);
    await world({}, store).resolver.publish(resultAt, signBody(bea, request));
    network.resolve();
    expect(await slow).toHaveLength(1);
    await nextTurn();
    expect(await resolver.candidates(resultAt)).toHaveLength(2);
  });

  test('the option `fresh` reads the store and updates the cache', async () => {
    const { resolver, store } = world();
    await resolver.publish(resultAt, signBody(ada, request));
    await resolver.candidates(resultAt);
    await world({}, store).resolver.publish(resultAt, signBody(bea, request));
    expect(await resolver.candidates(resultAt, { fresh: true })).toHaveLength(2);
    expect((await resolver.resolve(resultAt)).source).toBe('cache');
    expect(await resolver.candidates(resultAt)).toHaveLength(2);
  });

  test('a strict read uses it only for a result that a majority returned', async () => {
    const { resolver, store } = world();
    const sourceOf = async (at: typeof resultAt) =>
      (await resolver.resolve(at, { merge: true, strict: true })).source;
    await errorOf(() => sourceOf(resultAt));
    await world({}, store).resolver.publish(resultAt, signBody(ada, request));
    expect(await sourceOf(resultAt), 'a miss is not reused').toBe('dht');
    expect(await sourceOf(resultAt)).toBe('cache');

    store.majority = false;
    await resolver.resolve(resultAt, { fresh: true });
    expect((await errorOf(() => sourceOf(resultAt))).code).toBe('NO_QUORUM');
    store.majority = true;
    expect(await sourceOf(resultAt)).toBe('dht');

    await resolver.publish(proposalAt, proposal);
    expect([await sourceOf(proposalAt), await sourceOf(proposalAt)]).toEqual(['dht', 'dht']);
  });

  test('a set read from a single replica is not cached, because it may be incomplete', async () => {
    const { resolver, store } = world();
    await resolver.publish(resultAt, signBody(ada, request));
    await resolver.candidates(resultAt, { merge: false });
    await resolver.candidates(resultAt);
    expect(store.gets).toHaveLength(2);
  });

  test('"not found" is cached for 5 s', async () => {
    const { resolver, store, clock } = world();
    await errorOf(() => resolver.resolve(proposalAt));
    await world({}, store).resolver.publish(proposalAt, proposal);
    clock.advance(4_999);
    expect((await errorOf(() => resolver.resolve(proposalAt))).code).toBe('NOT_FOUND');
    expect(store.gets).toHaveLength(1);
    clock.advance(1);
    expect((await resolver.resolve(proposalAt)).pin).toBeTruthy();
  });

  test('"not found" is marked uncertain and not cached if too few replicas respond', async () => {
    const { resolver, store } = world();
    store.certain = false;
    const uncertain = await errorOf(() => resolver.resolve(proposalAt));
    expect(uncertain).toMatchObject({ code: 'NOT_FOUND', details: { certain: false } });
    await world({}, store).resolver.publish(proposalAt, proposal);
    expect((await resolver.resolve(proposalAt)).pin).toBeTruthy();
  });

  test('a node reads its own writes immediately, even after "not found" (A2)', async () => {
    const { resolver } = world();
    await errorOf(() => resolver.resolve(proposalAt));
    await resolver.publish(proposalAt, proposal);
    expect((await resolver.resolve(proposalAt)).bytes).toEqual(proposal);
    await resolver.publish(resultAt, signBody(ada, request));
    expect(await resolver.candidates(resultAt)).toHaveLength(1);
    await resolver.publish(resultAt, signBody(bea, request));
    expect(await resolver.candidates(resultAt)).toHaveLength(2);
  });

  test('a failed read is not cached', async () => {
    const { resolver, store } = world();
    await resolver.publish(proposalAt, proposal);
    store.failure = new BzzzError('TIMEOUT', 'slow');
    expect((await errorOf(() => resolver.resolve(proposalAt))).code).toBe('TIMEOUT');
    store.failure = undefined;
    expect((await resolver.resolve(proposalAt)).bytes).toEqual(proposal);
  });
});

describe('concurrent reads', () => {
  test('of the same record share one request, and each gets its own copy', async () => {
    const { resolver, store } = world({ cacheEnabled: false });
    await resolver.publish(proposalAt, proposal);
    const release = hold(store);
    const reads = Array.from({ length: 20 }, () => resolver.resolve(proposalAt));
    release();
    const responses = await Promise.all(reads);
    expect(store.gets).toHaveLength(1);
    responses[0]!.bytes.fill(0);
    expect(responses[19]!.bytes).toEqual(proposal);
  });

  test('share a failure, and the next read sends a new request', async () => {
    const { resolver, store } = world();
    store.failure = new BzzzError('TIMEOUT', 'slow');
    const reads = [1, 2, 3].map(() => errorOf(() => resolver.resolve(proposalAt)));
    expect((await Promise.all(reads)).map((error) => error.code)).toEqual(Array(3).fill('TIMEOUT'));
    expect(store.gets).toHaveLength(1);
    await errorOf(() => resolver.resolve(proposalAt));
    expect(store.gets).toHaveLength(2);
  });

  test('with different timeouts do not share a request', async () => {
    const { resolver, store } = world();
    await resolver.publish(proposalAt, proposal);
    const release = hold(store);
    const reads = [resolver.resolve(proposalAt, { timeoutMs: 10 }), resolver.resolve(proposalAt)];
    release();
    await Promise.all(reads);
    expect(store.gets.map((get) => get.options)).toEqual([{ timeoutMs: 10 }, {}]);
  });

  test('that began before a write do not fill the cache after it', async () => {
    const { resolver, store } = world();
    const release = hold(store);
    const early = errorOf(() => resolver.resolve(proposalAt));
    await resolver.publish(proposalAt, proposal);
    const late = resolver.resolve(proposalAt);
    release();
    expect((await early).code).toBe('NOT_FOUND');
    expect((await late).bytes).toEqual(proposal);
    expect((await resolver.resolve(proposalAt)).bytes).toEqual(proposal);
  });

  test('that finish late do not overwrite a newer cached value', async () => {
    const { resolver, store } = world();
    const releaseEarly = hold(store);
    const early = errorOf(() => resolver.resolve(proposalAt));
    await resolver.publish(proposalAt, proposal);
    store.delay = undefined;
    await resolver.resolve(proposalAt);
    releaseEarly();
    await early;
    expect((await resolver.resolve(proposalAt)).source).toBe('cache');
  });
});

/** Delays the store's reads, which see its current data, until the returned function is called. */
function hold(store: { delay: Promise<void> | undefined }): () => void {
  const { promise, resolve } = Promise.withResolvers<void>();
  store.delay = promise;
  return resolve;
}
