/** The transaction of a migration, and the steps for the election, tokens, the DHT and purges. */
import { CID } from 'multiformats/cid';
import { describe, expect, it } from 'vitest';
import { TokenStore } from '../../../src/auth/token-store.ts';
import { sha256, toBase32, utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin, encode } from '../../../src/base/codec.ts';
import { EvictionOrder } from '../../../src/base/eviction-order.ts';
import type { KeyValue } from '../../../src/base/ports.ts';
import { TermHistory } from '../../../src/election/history.ts';
import { loadHardState } from '../../../src/election/store.ts';
import { migrate } from '../../../src/storage/migrations/migrate.ts';
import { Transaction } from '../../../src/storage/migrations/transaction.ts';
import { memoryKeyValue, quietLogger, testClock, testRandom } from '../../support/world.ts';

const PEER = '12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA';
const EMPTY = new Uint8Array();
const DAMAGED = Uint8Array.of(255);

async function migrated(rows: Record<string, Uint8Array>): Promise<KeyValue> {
  const root = memoryKeyValue(new Map(Object.entries(rows)));
  await migrate(root);
  return root;
}

const keysOf = (kv: KeyValue, prefix?: string): Promise<string[]> =>
  Array.fromAsync(kv.entries(prefix), ([key]) => key);

it('a transaction reads like a store with the same writes, and writes only at its commit', async () => {
  const random = testRandom('transaction');
  const keyOf = (n = 0): string => `${'ab'[n & 1]}!${'xy'[(n >> 1) & 1]}/${(n >> 2) % 8}`;
  const initial = [...random.bytes(20)].map((n) => [keyOf(n), Uint8Array.of(n)] as const);
  const [stored, expected] = [new Map(initial), new Map(initial)];
  const transaction = new Transaction(memoryKeyValue(stored));
  const both = [transaction.view(), memoryKeyValue(expected)];
  for (let i = 0; i < 300; i++) {
    const [key, action = 0, from] = random.bytes(3);
    const [seen, wanted] = await Promise.all(
      both.map(async (kv) => {
        await (action % 2 ? kv.put(keyOf(key), Uint8Array.of(i)) : kv.del(keyOf(key)));
        const part = kv.sub('a').entries('x/', keyOf(from).slice(2));
        return [await kv.get(keyOf(from)), await Array.fromAsync(part), await keysOf(kv)];
      }),
    );
    expect(seen).toEqual(wanted);
  }
  expect(stored).toEqual(new Map(initial));
  await transaction.commit();
  expect(stored).toEqual(expected);
});

describe('the election', () => {
  const hard = { term: 4, votedFor: PEER, accepted: null };
  const rows = {
    'election!hard': encode({ v: 1, ...hard }),
    'election!ahead': encode({ v: 1, epoch: 7 }),
    'election!branch': encode(0),
  };

  it('keeps its vote, with the epoch and the branch', async () => {
    const election = (await migrated(rows)).sub('election');
    expect(await loadHardState(election)).toEqual({ ...hard, ahead: 7, branch: 0 });
    expect(await keysOf(election)).toEqual(['hard']);
  });

  it.each(Object.keys(rows))('keeps all rows, and does not vote, if %s is damaged', async (key) => {
    const root = await migrated({ ...rows, [key]: DAMAGED });
    await expect(loadHardState(root.sub('election'))).rejects.toThrow('is corrupt');
    expect(Object.fromEntries(await Array.fromAsync(root.entries('election!')))).toEqual({
      ...rows,
      [key]: DAMAGED,
    });
  });

  it('keeps the reasons that leaders reported', async () => {
    const record = { term: 3, leader: PEER, since: 1, until: 2, trigger: 'start' };
    const root = await migrated({
      'election!history!0000000003': encode(record),
      'election!triggers!0000000003': utf8Bytes('closed'),
      'election!triggers!0000000002': utf8Bytes('manual'),
    });
    const store = root.sub('election').sub('history');
    const { records } = await TermHistory.open({ store, clock: testClock(), log: quietLogger });
    expect(records).toEqual([{ ...record, reported: 'closed' }]);
    expect(await keysOf(root, 'election!triggers!')).toEqual([]);
  });
});

it('tokens that may decrypt with every key still may, also if suspended or rotated', async () => {
  const clock = testClock();
  const token = (name: string): Uint8Array =>
    encode({
      ...{ v: 1, hash: sha256(EMPTY), name, createdMs: 0, usedMs: null },
      expiresMs: clock.wallMs() + 60_000,
      // The scope `approve` must be dropped.
      may: [{ scope: 'approve' }, { scope: 'decrypt', key: '0'.repeat(64), name: '*' }],
    });
  const root = await migrated({
    'decrypt-tokens!1': token('active'),
    'rotated-tokens!2': encode({ v: 1, successor: '1', token: token('active') }),
    'suspended-tokens!3': token('suspended'),
  });
  const tokens = await TokenStore.open({
    kv: root.sub('tokens'),
    suspendedKv: root.sub('suspended-tokens'),
    rotatedKv: root.sub('rotated-tokens'),
    ...{ clock, random: testRandom('tokens'), log: quietLogger },
  });
  const may = [{ scope: 'decrypt', key: null, name: '*' }];
  expect(tokens.listAll()).toMatchObject([
    { id: '1', may, isSuspended: false },
    { id: '2', may, successor: '1' },
    { id: '3', may, isSuspended: true },
  ]);
  expect(await keysOf(root, 'decrypt-tokens!')).toEqual([]);
  await tokens.stop();
});

describe('the DHT', () => {
  it('evicts the results of a journal that had no order, but never its content', async () => {
    const root = await migrated({
      'records!c/a': EMPTY,
      'records!m/b': EMPTY,
      'records!t/c': EMPTY,
    });
    const order = await EvictionOrder.open(root.sub('records-order'), 2);
    expect(await order.add(['c/d', 'c/e'])).toEqual(['c/a', 't/c']);
  });

  it("drops the provider records of this host's large content, unless that was done", async () => {
    const [held, other] = [contentPin(EMPTY), contentPin(DAMAGED)];
    const provider = (cid: string): string =>
      `/dht/provider/${toBase32(CID.parse(cid).multihash.bytes)}/${PEER}`;
    const keys = [`blocks!p/${held}`, 'blocks!p/damaged', provider(held), provider(other)];
    const rows = Object.fromEntries(keys.map((key) => [key, EMPTY]));
    expect(await keysOf(await migrated(rows), '/')).toEqual([provider(other)]);
    const done = await migrated({ ...rows, 'blocks!m/withdrawn': EMPTY });
    expect(await keysOf(done, '/')).toHaveLength(2);
  });
});

it.each([
  [7, []],
  [6, ['z/t/pin']],
])('purged content that run %i of 7 refused leaves %j to erase again', async (run, todo) => {
  const rows = { 'node!boot': encode(7), 'versions!z/b': encode(run), 'versions!z/p/pin': EMPTY };
  expect(await keysOf((await migrated(rows)).sub('versions'))).toEqual(['z/p/pin', ...todo]);
});
