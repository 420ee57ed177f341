/**
 * Anti-entropy between real stores that exchange their requests in memory. Its traffic and its work
 * must depend on the difference between the stores, and not on their size.
 */
import { Libp2pRecord } from '@libp2p/record';
import { afterEach, describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { TOPIC_BUDGETS, type Topic } from '../../src/base/budgets.ts';
import { sha256, toHex } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { Clock, DirectHandler } from '../../src/base/ports.ts';
import { slowestMs } from '../../src/base/progress-deadline.ts';
import { repairRank } from '../../src/dht/anti-entropy/repair-core.ts';
import { ReplicaSync } from '../../src/dht/anti-entropy/replica-sync.ts';
import {
  digestsRpc,
  PUSH_BYTES,
  PUSH_RECORDS,
  pushRpc,
  recordOfferRpc,
} from '../../src/dht/anti-entropy/wire.ts';
import { Counters } from '../../src/dht/counters.ts';
import type { OutgoingRecord, PeerRequests } from '../../src/dht/kad/peer-requests.ts';
import { Replicas } from '../../src/dht/kad/replicas.ts';
import { holderTest, nearest } from '../../src/dht/replica-set.ts';
import { createRules, datastoreKey } from '../../src/dht/rules.ts';
import { Journal } from '../../src/dht/storage/journal.ts';
import { LocalReplicas } from '../../src/dht/storage/local-replicas.ts';
import { entryOf, ID_BYTES, keyOf, positionOf } from '../../src/dht/storage/record-index.ts';
import {
  type DatastoreOptions,
  KAD_PREFIX,
  ValidatingDatastore,
} from '../../src/dht/storage/validating-datastore.ts';
import { excessOf, measureMessage } from '../../src/system/limits/measure.ts';
import { STORED_BYTES } from '../../src/ucxl/records.ts';
import {
  memoryKeyValue,
  NONE_SLOW,
  quietLogger,
  testClock,
  testRandom,
  testSigner,
} from '../support/world.ts';
import { CONTENT, contentKey, EVICTABLE, openDisk, UNION } from './support.ts';

const REPLICAS = 5;
const VALUE_BYTES = 1_000;
const HOUR_MS = 3_600_000;
const { signal } = new AbortController();

let validations = 0;
const rules = createRules([
  {
    ...CONTENT,
    validate(suffix, value) {
      validations++;
      CONTENT.validate(suffix, value);
    },
  },
  EVICTABLE,
  UNION,
]);

function recordsOf(count: number, seed = 'records', bytes = VALUE_BYTES) {
  const random = testRandom(seed);
  return Array.from({ length: count }, () => {
    const value = new Uint8Array(bytes);
    value.set(random.bytes(32));
    return { key: rules.key('c', contentKey(value)), value };
  });
}

type Host = Awaited<ReturnType<World['add']>>;

/** A cluster whose time stands still: pauses end at once, and timeouts never. */
class World {
  readonly time = testClock();
  readonly hosts = new Map<PeerId, { readonly datastore: ValidatingDatastore }>();
  readonly offline = new Set<PeerId>();
  readonly handlers = new Map<string, DirectHandler>();
  readonly cleanups: (() => Promise<void>)[] = [];
  /** All requests. Their bytes include the response. */
  sent: { to: PeerId; topic: string; bytes: number; records: number }[] = [];
  readonly clock: Clock = {
    ...this.time,
    after(ms, callback) {
      const immediate = ms <= 100 ? setImmediate(callback) : undefined;
      return () => clearImmediate(immediate);
    },
  };

  get members(): readonly PeerId[] {
    return [...this.hosts.keys()];
  }

  async add(capacity: DatastoreOptions = {}) {
    const self = (await testSigner(`sync ${this.hosts.size}`)).peerId;
    const disk = await openDisk();
    this.cleanups.push(disk.remove);
    const base = { self, rules, clock: this.clock, log: quietLogger, counters: new Counters() };
    const datastore = new ValidatingDatastore(disk.store.db, capacity, base);
    const journalDisk = memoryKeyValue();
    const random = testRandom(self);
    const journal = new Journal({ ...base, disk: journalDisk, random });
    const present = () => this.members.filter((id) => id !== self && !this.offline.has(id));
    const deps = {
      ...base,
      datastore,
      journal,
      random,
      present,
      members: () => this.members,
      storesPacks: () => true,
    };
    const options = { replication: REPLICAS, graceMs: 10_000 };
    const sync = new ReplicaSync({
      ...deps,
      own: new LocalReplicas(deps),
      replicas: new Replicas(options, {
        speed: NONE_SLOW,
        ...deps,
        requests: this.#kad(present),
        batches: { offer: async () => undefined },
      }),
      network: {
        direct: {
          handle: (topic, handler) => void this.handlers.set(`${self} ${topic}`, handler),
          request: (to, topic, body) => this.#request(self, to, topic, body),
        },
        refused: () => {},
      },
      timeoutMs: 10_000,
      onUnderReplicated: () => {},
    });
    const host = { id: self, db: disk.store.db, datastore, journal, journalDisk, sync, present };
    this.hosts.set(self, host);
    return host;
  }

  async #request(from: PeerId, to: PeerId, topic: Topic, body: Uint8Array): Promise<Uint8Array> {
    const response = (await this.handlers.get(`${to} ${topic}`)!(from, body))!;
    const budget = TOPIC_BUDGETS[topic];
    expect(excessOf(measureMessage(body, budget.request), budget.request)).toBeUndefined();
    expect(excessOf(measureMessage(response, budget.response), budget.response)).toBeUndefined();
    const records = topic === pushRpc.topic ? pushRpc.request.decode(body).records.length : 0;
    this.sent.push({ to, topic, bytes: body.length + response.length, records });
    return response;
  }

  #kad(present: () => readonly PeerId[]): PeerRequests {
    const at = (to: PeerId): ValidatingDatastore => {
      this.sent.push({ to, topic: 'kad', bytes: VALUE_BYTES, records: 0 });
      return this.hosts.get(to)!.datastore;
    };
    return {
      closest: (key: Uint8Array) => nearest(key, present()),
      store: (to: PeerId, { key, value }: OutgoingRecord) => at(to).store(key, value),
      async fetch(to: PeerId, key: Uint8Array) {
        const value = await at(to).stored(key);
        return value === undefined ? { kind: 'none' } : { kind: 'value', value };
      },
    } as unknown as PeerRequests;
  }

  /** Runs `work`, and returns the requests that it caused. */
  async measure(work: () => Promise<unknown>) {
    this.sent = [];
    validations = 0;
    await work();
    const { sent } = this;
    return {
      sent,
      validations,
      topics: sent.map(({ topic }) => topic),
      bytes: sent.reduce((sum, { bytes }) => sum + bytes, 0),
      pushed: sent.reduce((sum, { records }) => sum + records, 0),
    };
  }

  pass(...hosts: readonly { readonly sync: ReplicaSync }[]) {
    return this.measure(async () => {
      for (const { sync } of hosts) await sync.republish(signal);
    });
  }

  /** Returns how many replicas are missing on the reachable members that should hold them. */
  async missing(records: readonly { readonly key: Uint8Array }[]): Promise<number> {
    const online = this.members.filter((id) => !this.offline.has(id));
    const stored = records.flatMap(({ key }) =>
      nearest(key, online, REPLICAS).map((id) => this.hosts.get(id)!.datastore.isStored(key)),
    );
    return (await Promise.all(stored)).filter((isStored) => !isStored).length;
  }
}

let world: World;
afterEach(async () => {
  await Promise.all(world.cleanups.splice(0).map((remove) => remove()));
});

/** Creates a cluster in which every record has all of its replicas. */
async function filled(size: number, count: number) {
  world = new World();
  const hosts: Host[] = [];
  while (hosts.length < size) hosts.push(await world.add());
  const records = recordsOf(count);
  await Promise.all(
    records.flatMap(({ key, value }) =>
      nearest(key, world.members, REPLICAS).map((id) =>
        world.hosts.get(id)!.datastore.store(key, value),
      ),
    ),
  );
  return { hosts, records, a: hosts[0]!, b: hosts[1]! };
}

describe('a pass', () => {
  it.each([3, 8])('over equal stores sends one request to each of %i hosts', async (size) => {
    const { a, records } = await filled(size, 400);
    const { topics, bytes, validations } = await world.pass(a);
    expect(topics).toEqual(Array(size - 1).fill('records/digests'));
    expect(bytes).toBeLessThan(0.005 * records.length * VALUE_BYTES);
    expect(validations).toBeLessThan(80);
  });

  it('sends only the missing records, also if the hosts hold different subsets', async () => {
    const { hosts, b, records } = await filled(7, 300);
    const held = records.filter(({ key }) => nearest(key, world.members, REPLICAS).includes(b.id));
    for (const { key } of held.slice(0, 10)) await b.datastore.drop(key);
    const { pushed, topics } = await world.pass(...hosts);
    expect([pushed, await world.missing(records)]).toEqual([10, 0]);
    expect(topics).not.toContain('kad');
    expect(new Set((await world.pass(...hosts)).topics)).toEqual(new Set(['records/digests']));
  });

  it('merges different values in both directions', async () => {
    const { a, b } = await filled(2, 0);
    const key = rules.key('u', 'set');
    await a.datastore.store(key, Uint8Array.of(1));
    await b.datastore.store(key, Uint8Array.of(2));
    await world.pass(a);
    for (const host of [a, b])
      expect(await host.datastore.stored(key)).toEqual(Uint8Array.of(1, 2));
    expect((await world.pass(a, b)).topics).toEqual(['records/digests', 'records/digests']);
  });

  it('hands off the records in the journal, and then stops offering them', async () => {
    const { a } = await filled(8, 600);
    const own = recordsOf(400, 'own');
    // Half of them were written before the start.
    for (const { key, value } of own.slice(200)) await a.journal.write(key, value);
    for (const { value } of own.slice(0, 200))
      await a.journalDisk.put(`c/${contentKey(value)}`, value);
    const first = await world.pass(a);
    expect(await world.missing(own)).toBe(0);
    expect(first.pushed).toBeLessThanOrEqual(own.length * REPLICAS);
    expect(a.journal.unserved.size).toBeGreaterThan(10);
    // Only the slice that is scrubbed is offered again.
    const second = await world.pass(a);
    expect(second.pushed).toBe(0);
    expect(second.bytes).toBeLessThan(a.journal.unserved.size * REPLICAS * (ID_BYTES / 2));
  });

  it('gives the replicas of an offline member to the next nearest hosts, once', async () => {
    const { hosts, b, records } = await filled(7, 100);
    world.offline.add(b.id);
    const online = hosts.filter((host) => host !== b);
    const missing = await world.missing(records);
    expect(missing).toBeGreaterThan(10);
    expect((await world.pass(...online)).pushed).toBe(missing);
    expect([(await world.pass(...online)).pushed, await world.missing(records)]).toEqual([0, 0]);
  });

  it('finds and replaces every corrupt or lost replica within a cycle of slices', async () => {
    const { a, records } = await filled(2, 200);
    const damaged = records.slice(0, 20);
    for (const [i, { key }] of damaged.entries()) {
      const path = datastoreKey(KAD_PREFIX, key);
      if (i % 2 === 0) await a.db.del(path);
      else await a.db.put(path, new Libp2pRecord(key, Uint8Array.of(i), new Date()).serialize());
    }
    const { topics } = await world.pass(a, a, a, a);
    expect(topics.filter((topic) => topic === 'kad')).toHaveLength(damaged.length);
    for (const { key, value } of damaged) expect(await a.datastore.stored(key)).toEqual(value);
  });

  it('does not resend records that a full host has evicted, until a day has passed', async () => {
    const { a } = await filled(1, 0);
    const full = await world.add({ maxRecords: 20 });
    const store = ({ datastore }: Host, name: string, hours: number) =>
      datastore.sentBy(
        a.id,
        () => datastore.store(rules.key('a', name), Uint8Array.of(1)),
        hours * HOUR_MS,
      );
    for (let i = 0; i < 18; i++) for (const host of [a, full]) await store(host, `new-${i}`, 1);
    for (let i = 0; i < 30; i++) await store(a, `evicted-${i}`, 5);
    expect((await world.pass(a)).pushed).toBe(30);
    await store(a, 'newest', 0);
    expect((await world.pass(a, a)).pushed).toBe(1);
    world.time.advance(25 * HOUR_MS);
    expect((await world.pass(a)).pushed).toBe(30);
  });

  it('gives a permanent record that a full host declines to the next nearest', async () => {
    const { a } = await filled(5, 0);
    await world.add({ maxRecords: 0 });
    const records = recordsOf(12);
    for (const { key, value } of records) await a.datastore.store(key, value);
    await world.pass(a);
    const sizes = [...world.hosts.values()].map(({ datastore }) => datastore.records());
    expect(await Promise.all(sizes)).toEqual([12, 12, 12, 12, 12, 0]);
    const again = await world.pass(a);
    expect([again.pushed, again.topics.includes('kad')]).toEqual([0, false]);
  });

  it.each([
    ['fails', () => Promise.reject(new BzzzError('TIMEOUT', 'operation timed out'))],
    ['skips ids', async () => recordOfferRpc.response.encode({ v: 1, wanted: new Uint8Array() })],
  ])('serves the other hosts if one %s, and asks for a retry', async (_name, handler) => {
    const { a, b } = await filled(3, 0);
    const records = recordsOf(5);
    for (const { key, value } of records) await a.datastore.store(key, value);
    world.handlers.set(`${b.id} records/offer`, handler);
    expect(await a.sync.republish(signal)).toEqual({ hasQuorum: true, needsRetry: true });
    expect(await world.missing(records)).toBe(records.length);
  });

  it.each([
    ['keeps sending to a host at the minimum rate', 120, false],
    ['leaves such a host to the next pass after about 20 minutes', 400, true],
  ])('%s', async (_name, count, needsRetry) => {
    const { a, b } = await filled(2, 0);
    for (const { key, value } of recordsOf(count, 'large', 32_000))
      await a.datastore.store(key, value);
    const handler = world.handlers.get(`${b.id} records/push`)!;
    world.handlers.set(`${b.id} records/push`, (from, body) => {
      world.time.advance(slowestMs(body.length));
      return handler(from, body);
    });
    expect(await a.sync.republish(signal)).toMatchObject({ needsRetry });
  });

  it('gives up on a host that delays every response, and continues in the next pass', async () => {
    const { a, b } = await filled(2, 0);
    const records = recordsOf(15 * PUSH_RECORDS);
    for (const { key, value } of records) await a.datastore.store(key, value);
    const handler = world.handlers.get(`${b.id} records/push`)!;
    world.handlers.set(`${b.id} records/push`, (from, body) => {
      world.time.advance(29_000);
      return handler(from, body);
    });
    expect(await a.sync.republish(signal)).toMatchObject({ needsRetry: true });
    expect(await world.missing(records)).toBe(PUSH_RECORDS);
    expect(await a.sync.republish(signal)).toMatchObject({ needsRetry: false });
    expect(await world.missing(records)).toBe(0);
  });
});

describe('a repair', () => {
  it.each([3, 7])('sends a host that joins %i others each record once', async (size) => {
    const { hosts, records } = await filled(size, 300);
    const before = world.members;
    const changed = new Set([(await world.add()).id]);
    const needed = await world.missing(records);
    const { pushed, bytes } = await world.measure(async () => {
      for (const rank of [0, 1, 2]) {
        for (const { id, sync, present } of hosts) {
          const others = new Set(before.filter((peer) => peer !== id));
          const pass = { rank, since: world.time.now(), changed, before: others };
          const view = { self: id, present: new Set(present()), replicas: REPLICAS };
          await sync.repair(
            (one) => repairRank(keyOf(one), pass, view) === rank,
            pass.since,
            signal,
          );
        }
      }
    });
    expect([pushed, await world.missing(records)]).toEqual([needed, 0]);
    expect(bytes).toBeLessThan(1.6 * needed * VALUE_BYTES);
  });

  it('skips the records that arrived after the change', async () => {
    const { a } = await filled(2, 0);
    const since = world.time.now();
    for (const { key, value } of recordsOf(3)) {
      await a.datastore.store(key, value);
      world.time.advance(1);
    }
    expect((await world.measure(() => a.sync.repair(() => true, since, signal))).pushed).toBe(1);
  });
});

describe('a receiver', () => {
  it('hashes only the ranges that changed since the last comparison', async () => {
    const { a, b } = await filled(2, 300);
    await world.pass(a);
    const index = await b.datastore.index();
    const range = index.range.bind(index);
    const read = new Set<number>();
    const { key, value } = recordsOf(1, 'new')[0]!;
    for (const host of [a, b]) await host.datastore.store(key, value);
    index.range = (n) => {
      read.add(n);
      return range(n);
    };
    await world.pass(a, a);
    expect([...read]).toEqual([sha256(key)[0]]);
  });

  it('rejects invalid records one by one, and an offer with a partial id', async () => {
    const { a, b } = await filled(2, 0);
    const [good, bad] = recordsOf(2).map((record) => ({ ...record, ageMs: 0 }));
    const records = [
      { ...bad!, value: good!.value },
      { ...good!, key: good!.value.slice(0, 9) },
      good!,
    ];
    const call = (topic: Topic, body: Uint8Array) =>
      world.handlers.get(`${b.id} ${topic}`)!(a.id, body);
    const response = await call(pushRpc.topic, pushRpc.request.encode({ v: 1, records }));
    expect(pushRpc.response.decode(response!).outcomes).toEqual(['invalid', 'declined', 'stored']);
    const offer = recordOfferRpc.request.encode({ v: 1, ids: new Uint8Array(21) });
    await expect(call(recordOfferRpc.topic, offer)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
  });

  it('accepts the largest record in one push', () => {
    expect(Math.max(...Object.values(STORED_BYTES))).toBeLessThanOrEqual(PUSH_BYTES);
  });
});

it('the fingerprints and digests are part of the wire format, and do not change', async () => {
  const { a, b } = await filled(2, 3);
  let root = '';
  const handler = world.handlers.get(`${b.id} records/digests`)!;
  world.handlers.set(`${b.id} records/digests`, (from, body) => {
    root = toHex(digestsRpc.request.decode(body).root);
    return handler(from, body);
  });
  await world.pass(a);
  expect(root).toMatchInlineSnapshot(
    `"bf23757444bd5d47adeb4ff66a4f99f586d667245845c8cf8d151dad0f2b5e95"`,
  );
});

it('the position in an index entry gives the same holders as the whole key', async () => {
  const { records } = await filled(0, 200);
  const signers = await Promise.all(Array.from({ length: 12 }, (_, i) => testSigner(`${i}`)));
  const peers = signers.map(({ peerId }) => peerId);
  for (const { key, value } of records) {
    const position = positionOf(entryOf(key, value));
    const holders = peers.filter((peer) => holderTest(peer, peers, REPLICAS)(position));
    expect(holders.toSorted()).toEqual(nearest(key, peers, REPLICAS).toSorted());
  }
});
