/**
 * Tests verifying, merging and reading the DHT record that names the leader. It is a *head* record:
 * a mutable value that a higher term or sequence number replaces.
 */
import * as fc from 'fast-check';
import { afterAll, beforeEach, describe, expect, test } from 'vitest';
import type { Epoch } from '../../src/base/brands.ts';
import { toHex, utf8Bytes } from '../../src/base/bytes.ts';
import { contentCid, encode } from '../../src/base/codec.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { Counters } from '../../src/dht/counters.ts';
import { createRules } from '../../src/dht/rules.ts';
import { ValidatingDatastore } from '../../src/dht/storage/validating-datastore.ts';
import { openLeaderHead, signLeaderHead } from '../../src/election/record/head.ts';
import { LEADER_TYPE, leaderKind } from '../../src/election/record/kind.ts';
import type { Chain } from '../../src/roster/chain.ts';
import { series, seriesId } from '../../src/ucxl/address.ts';
import { recordNamespaces } from '../../src/ucxl/namespaces.ts';
import { leaderAddress } from '../../src/ucxl/protocol-addresses.ts';
import { comparePins, encodeOne, type RecordRules } from '../../src/ucxl/records.ts';
import { openDisk } from '../dht/support.ts';
import {
  CHAIN,
  CLUSTER_ID,
  certificateOf,
  headOf,
  NOON,
  rawCertificate,
  violationOf,
  votesBy,
} from '../election/certificate-support.ts';
import { ada, admit, ben, chainWith, cyd, dov, genesisOf, promote } from '../roster/support.ts';
import { quietLogger, type TestClock, testClock } from '../support/world.ts';
import { errorOf, MemoryStore, namespaceOf, world } from './support.ts';

const ADDRESS = 'ucxl://leader:slurp@lab:election/current';
const HOUR = 3_600_000;
const ahead: Epoch[] = [];
const rulesOf = (chain: () => Chain): RecordRules => ({
  kinds: [leaderKind('lab', { chain, onUnknownEpoch: (epoch) => void ahead.push(epoch) })],
  isKnown: () => true,
});
const rules = rulesOf(() => CHAIN);
const kind = rules.kinds[0]!;
const heads = namespaceOf('h', rules);
const suffix = seriesId(series(leaderAddress('lab')));
const stored = (body: Uint8Array): Uint8Array => encodeOne(ADDRESS, body);
const pinOf = (body: Uint8Array): string => contentCid(body).toString();
const validate = (body: Uint8Array) => heads.validate(suffix, stored(body));
/** A head signed by ada that contains the given certificate. */
const around = (certificate: Uint8Array) =>
  signLeaderHead(CLUSTER_ID, ada, { certificate, seq: 1, time: NOON });
const encrypted = (payload: unknown) =>
  ada.seal(`bzzz/${CLUSTER_ID}/leader-head/1`, encode(payload));

beforeEach(() => void ahead.splice(0));

describe("the store's validator", () => {
  test('accepts a head signed by the leader, and extracts its leader, time and expiry', () => {
    validate(headOf(ben, { term: 3 }));
    expect(kind.verify(leaderAddress('lab'), headOf(ben))).toEqual({
      writer: ben.peerId,
      type: LEADER_TYPE,
      time: '2026-01-01T12:00:00.000Z',
      expires: '2026-01-02T12:00:00.000Z',
    });
  });

  test("accepts a head only at its own cluster's address", async () => {
    expect(kind.matches(leaderAddress('lab'))).toBe(true);
    expect(kind.matches(leaderAddress('other'))).toBe(false);
    const error = await errorOf(() => kind.verify(leaderAddress('other'), headOf()));
    expect(error.message).toMatch(/is not the address of the leader record/);
    const elsewhere = 'ucxl://leader:slurp@other:election/current';
    const at = seriesId(elsewhere);
    const value = encodeOne(elsewhere, headOf());
    expect((await errorOf(() => heads.validate(at, value))).message).toMatch(/wrong format/);
    expect((await errorOf(() => heads.validate(at, stored(headOf())))).message).toMatch(
      /does not match the record key/,
    );
    const immutable = namespaceOf('i', rules);
    const wrong = await errorOf(() => immutable.validate(suffix, stored(headOf())));
    expect(wrong.message).toMatch(/has the wrong format/);
  });

  const foreign = chainWith(
    [admit(ben), promote(ben), admit(cyd), promote(cyd)],
    genesisOf('another'),
  );
  const certificate = certificateOf();
  test.each<[string, Uint8Array, RegExp]>([
    ['too few votes', around(rawCertificate(votesBy([ada]))), /only 1 of 2 required votes/],
    ['a vote from a non-voter', around(rawCertificate(votesBy([ada, dov]))), /was not a voter/],
    [
      'votes for another candidate',
      around(rawCertificate(votesBy([ada, ben], { candidate: cyd }))),
      /a vote from \S+ for /,
    ],
    ['votes of an older term', around(rawCertificate(votesBy([ada, ben], { term: 6 }))), /term 6/],
    ["another's certificate under its own seal", headOf(ada, { by: ben }), /signed by/],
    ['a signature for another cluster', headOf(ada, { chain: foreign }), /signature/],
    [
      'votes of another cluster',
      around(rawCertificate(votesBy([ada, ben], {}, foreign.genesis.clusterId))),
      /signature/,
    ],
    ['a bare certificate and no envelope', certificate, /envelope/],
    ['no certificate', around(utf8Bytes('x')), /invalid DAG-CBOR/],
    ['seq 0', encrypted({ v: 1, certificate, seq: 0, time: NOON }), /seq/],
    ['an out-of-range time', encrypted({ v: 1, certificate, seq: 1, time: 8.64e15 }), /time/],
    ['another version', encrypted({ v: 2, certificate, seq: 1, time: NOON }), /v:/],
    [
      'an unknown critical field',
      encrypted({ v: 1, certificate, seq: 1, time: NOON, x: 1, must: ['x'] }),
      /x/,
    ],
    ['too many bytes', new Uint8Array(LIMITS.headBytes + 1), /limit 4096/],
  ])('rejects a head with %s', async (_what, body, reason) => {
    const error = await errorOf(() => validate(body));
    expect(error.code).toBe('BAD_MESSAGE');
    expect(error.message).toMatch(reason);
    expect(ahead).toEqual([]);
  });

  test('accepts a head from a newer epoch only once the local roster has reached that epoch', () => {
    let chain = chainWith([admit(ben)]);
    const behind = namespaceOf(
      'h',
      rulesOf(() => chain),
    );
    const value = stored(headOf());
    expect(violationOf(() => behind.validate(suffix, value))).toBe('epoch-unknown');
    expect(ahead).toEqual([4]);
    chain = CHAIN;
    behind.validate(suffix, value);
    expect(ahead).toEqual([4]);
  });

  test('accepts a head with a certificate of the maximum size', () => {
    const most = new Uint8Array(LIMITS.leaderCertificateBytes);
    const seq = Number.MAX_SAFE_INTEGER;
    const head = signLeaderHead(CLUSTER_ID, ada, { certificate: most, seq, time: NOON });
    expect(head.length).toBeLessThanOrEqual(LIMITS.headBytes);
  });

  test('accepts heads that anyone can verify offline', () => {
    const { verified, seq } = openLeaderHead(headOf(cyd, { seq: 9, term: 12 }), CHAIN);
    expect({ leader: verified.leader, term: verified.term, seq }).toEqual({
      leader: cyd.peerId,
      term: 12,
      seq: 9,
    });
  });
});

describe('merging two heads keeps', () => {
  const merge = (a: Uint8Array, b: Uint8Array) => heads.merge(suffix, stored(a), stored(b));
  const late = NOON + 100 * HOUR;

  test.each([
    ['a higher term', headOf(ben, { term: 8 }), headOf(ada, { term: 7, seq: 99, time: late })],
    ['a higher term of an older epoch', headOf(ben, { term: 9, epoch: 2 }), headOf(ada)],
    ['a later seq in the same term', headOf(ada, { seq: 2, time: NOON - HOUR }), headOf(ada)],
  ])('%s, regardless of timestamps', (_what, high, low) => {
    expect(merge(high, low)).toEqual(stored(high));
    expect(merge(low, high)).toEqual(stored(high));
    expect(merge(high, high)).toEqual(stored(high));
  });

  test('the larger CID if term and seq are equal', () => {
    const two = [headOf(ada, { time: NOON }), headOf(ada, { time: NOON + 1 })];
    const [first, second] = two.sort((a, b) => comparePins(pinOf(a), pinOf(b)));
    expect(merge(first!, second!)).toEqual(stored(second!));
    expect(merge(second!, first!)).toEqual(stored(second!));
  });

  test('the same head in any merge order', async () => {
    const pool = [3, 4, 5].flatMap((term) =>
      [1, 2].flatMap((seq) => [
        headOf(ada, { term, seq }),
        headOf(ada, { term, seq, time: NOON + HOUR, voters: [ada, cyd] }),
      ]),
    );
    const values = pool.map(stored);
    const some = fc.array(fc.constantFrom(...values), { minLength: 1, maxLength: 6 });
    const all = (list: readonly Uint8Array[]) =>
      toHex(list.reduce((a, b) => heads.merge(suffix, a, b)));
    await fc.assert(
      fc.property(some, fc.array(fc.nat(), { minLength: 6, maxLength: 6 }), (list, keys) => {
        const order = list.map((value, i) => ({ value, key: keys[i]! }));
        const shuffled = order.sort((a, b) => a.key - b.key).map(({ value }) => value);
        expect(all(shuffled)).toBe(all(list));
        expect(all([...list, ...list])).toBe(all(list));
        const [head = values[0]!, ...rest] = list;
        if (rest.length > 0)
          expect(toHex(heads.merge(suffix, head, unhex(all(rest))))).toBe(all(list));
      }),
      { numRuns: 40 },
    );
  });
});

describe('the validating datastore', () => {
  const disks: { remove(): Promise<void> }[] = [];
  afterAll(() => Promise.all(disks.map((disk) => disk.remove())));

  test('never replaces a head with an invalid one or one from a lower term', async () => {
    const disk = await openDisk();
    disks.push(disk);
    const counters = new Counters();
    const dhtRules = createRules(recordNamespaces(rules));
    const guard = new ValidatingDatastore(
      disk.store.db,
      {},
      { rules: dhtRules, clock: testClock(), log: quietLogger, counters },
    );
    const key = dhtRules.key('h', suffix);
    const high = stored(headOf(ben, { term: 8 }));
    const low = stored(headOf(ada, { term: 7, seq: 50 }));
    expect(await guard.store(key, low)).toEqual(low);
    expect(await guard.store(key, high)).toEqual(high);
    expect(await guard.store(key, low)).toEqual(high);
    expect(counters.get('absorbed')).toBe(1);
    const forged = around(rawCertificate(votesBy([ada], { term: 9 }), { term: 9 }));
    await expect(guard.store(key, stored(forged))).rejects.toThrow(/of 2 required votes/);
    expect(counters.get('refused.invalid')).toBe(1);
    expect(await guard.load(key)).toEqual(high);
    expect((await guard.index()).size).toBe(1);
  });
});

describe("resolving the leader's address", () => {
  interface Reader extends ReturnType<typeof world> {
    readonly clock: TestClock;
  }
  const at = (body: Uint8Array, options = {}): Reader => {
    const store = new MemoryStore(rules);
    store.values.set(`h/${suffix}`, stored(body));
    const created = world(options, store, rules);
    created.clock.advance(NOON - created.clock.wallMs());
    return created;
  };

  test('returns the leader and the signed proof', async () => {
    const body = headOf(ben, { term: 8 });
    const found = await at(body).resolver.resolve(ADDRESS);
    expect(found).toMatchObject({
      address: ADDRESS,
      version: null,
      type: LEADER_TYPE,
      writer: ben.peerId,
      time: '2026-01-01T12:00:00.000Z',
      stale: false,
      source: 'dht',
      pin: pinOf(body),
    });
    expect(openLeaderHead(found.bytes, CHAIN).verified.term).toBe(8);
  });

  test('always queries several replicas and never uses the cache', async () => {
    const { resolver, store } = at(headOf());
    await resolver.resolve(ADDRESS);
    store.values.set(`h/${suffix}`, stored(headOf(cyd, { term: 8 })));
    expect((await resolver.resolve(ADDRESS)).writer).toBe(cyd.peerId);
    expect(store.gets.map(({ options }) => options)).toEqual([{ merge: true }, { merge: true }]);
    store.values.clear();
    expect((await errorOf(() => resolver.resolve(ADDRESS))).code).toBe('NOT_FOUND');
    store.values.set(`h/${suffix}`, stored(headOf()));
    expect((await resolver.resolve(ADDRESS)).writer).toBe(ada.peerId);
  });

  test('returns the same head after a lower term was published', async () => {
    const { resolver, store } = at(headOf(ben, { term: 8 }));
    const outcome = await resolver.publish(ADDRESS, headOf(ada, { term: 7, seq: 99 }));
    expect(outcome).toMatchObject({ address: ADDRESS, version: null });
    expect(store.values.get(`h/${suffix}`)).toEqual(stored(headOf(ben, { term: 8 })));
    expect((await resolver.resolve(ADDRESS)).writer).toBe(ben.peerId);
    const forged = around(rawCertificate(votesBy([ada])));
    expect((await errorOf(() => resolver.publish(ADDRESS, forged))).code).toBe('BAD_MESSAGE');
  });

  test('marks the head as stale if no majority of its replicas responded', async () => {
    const { resolver, store } = at(headOf(ben));
    store.majority = false;
    expect(await resolver.resolve(ADDRESS)).toMatchObject({ stale: true, writer: ben.peerId });
    // A caller that asks for the first valid replica has accepted that it may be old.
    expect(await resolver.resolve(ADDRESS, { merge: false })).toMatchObject({ stale: false });
    store.majority = true;
    expect(await resolver.resolve(ADDRESS)).toMatchObject({ stale: false });
  });

  test('returns an expired head only with `?stale`', async () => {
    const { resolver, clock } = at(headOf(ben));
    clock.advance(24 * HOUR - 1);
    expect(await resolver.resolve(`${ADDRESS}?stale`)).toMatchObject({ stale: false });
    expect((await resolver.resolve(ADDRESS)).stale).toBe(false);
    clock.advance(1);
    const error = await errorOf(() => resolver.resolve(ADDRESS));
    expect(error.code).toBe('NOT_FOUND');
    expect(error.why).toContain(
      `${ben.peerId} did not renew the record before 2026-01-02T12:00:00.000Z`,
    );
    expect(error.hint).toContain(`${ADDRESS}?stale`);
    const stale = await resolver.resolve(`${ADDRESS}?stale`);
    expect(stale).toMatchObject({ stale: true, writer: ben.peerId });
  });

  test('ignores an invalid head from the store', async () => {
    const { resolver, store, warnings } = at(headOf());
    store.respond = () => stored(around(rawCertificate(votesBy([ada]))));
    const error = await errorOf(() => resolver.resolve(ADDRESS));
    expect(error.why).toMatch(
      /rejected: the leader certificate of \S+ has only 1 of 2 required votes/,
    );
    expect(warnings).toHaveLength(1);
  });

  test("rejects version selectors, and accepts only the current head's CID", async () => {
    const body = headOf();
    const { resolver } = at(body);
    for (const temporal of ['*~', '*~1', '~~1', '^^1', '*@20270101T000000Z']) {
      const text = ADDRESS.replace('/current', `/${temporal}/current`);
      const error = await errorOf(() => resolver.resolve(text));
      expect(error.code).toBe('TEMPORAL_OUT_OF_RANGE');
      expect(error.why).toMatch(/only the latest version/);
    }
    for (const temporal of ['*^', '~~0', `*=${pinOf(body)}`]) {
      const text = ADDRESS.replace('/current', `/${temporal}/current`);
      expect((await resolver.resolve(text)).pin).toBe(pinOf(body));
    }
    const gone = ADDRESS.replace('/current', `/*=${pinOf(headOf(cyd))}/current`);
    expect((await errorOf(() => resolver.resolve(gone))).code).toBe('NOT_FOUND');
    const put = await errorOf(() => resolver.putContent(ADDRESS, utf8Bytes('me')));
    expect(put.code).toBe('REFUSED_BY_POLICY');
  });
});

const unhex = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'));
