/** Tests the replication of small evictable records in batches, and its fallback to kad-dht. */
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { TOPIC_BUDGETS } from '../../src/base/budgets.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { DirectHandler } from '../../src/base/ports.ts';
import { BATCH_RECORDS, BATCH_VALUE_BYTES, storeRpc } from '../../src/dht/kad/replica-batches.ts';
import { MAX_KEY_BYTES } from '../../src/dht/rules.ts';
import { excessOf, measureMessage } from '../../src/system/limits/measure.ts';
import { content, internals, mesh, type Node, RULES, stopAll, storeNode } from './support.ts';

const nodes: Node[] = [];
let [writer, other, third] = nodes as [Node, Node, Node];
const handlers = new Map<PeerId, DirectHandler>();
/** The receiver of each batch, and of each kad-dht request. */
let batches: PeerId[];
let kadRequests: PeerId[];
let reported: PeerId[];
/** Replaces the response of `third`. */
let respond: (() => Uint8Array) | undefined;

/** While it is set, `third` counts as slow, and its batches wait for it. */
let stall: Promise<void> | undefined;
const speed = { isSlow: (peer: PeerId) => stall !== undefined && peer === third.id };

const direct = (self: PeerId) => ({
  handle(topic: string, handler: DirectHandler) {
    if (topic === storeRpc.topic) handlers.set(self, handler);
  },
  async request(to: PeerId, _topic: string, body: Uint8Array) {
    batches.push(to);
    if (to === third.id) await stall;
    if (to === third.id && respond !== undefined) return respond();
    return (await handlers.get(to)?.(self, body)) as Uint8Array;
  },
});

beforeAll(async () => {
  const members = () => nodes.map(({ id }) => id);
  const refused = (by: PeerId) => void reported.push(by);
  for (let i = 0; i < 3; i++) nodes.push(await storeNode(members, { direct, refused, speed }));
  [writer, other, third] = nodes as [Node, Node, Node];
  await mesh(nodes);
  for (const { id, dht } of nodes) {
    const { GET_VALUE: reads } = internals(dht).rpc.handlers;
    const handle = reads!.handle.bind(reads);
    reads!.handle = (peer, message) => {
      kadRequests.push(id);
      return handle(peer, message);
    };
  }
});
beforeEach(() => {
  [batches, kadRequests, reported, respond, stall] = [[], [], [], undefined, undefined];
});
afterAll(stopAll);

const ONE = Uint8Array.of(1);
const publish = (suffix: string, value = ONE) =>
  writer.store.put('r', suffix, value, { shared: true });
const storedOn = (node: Node, suffix: string) => node.datastore.stored(RULES.key('r', suffix));

describe('a slow member', () => {
  it('delays no write, and gets no second copy of a record that it stores late', async () => {
    const { promise, resolve } = Promise.withResolvers<void>();
    stall = promise;
    const { backlog } = writer.store;
    expect(await publish('late')).toMatchObject({ ack: 'quorum', pending: 1 });
    resolve();
    await expect.poll(() => storedOn(third, 'late')).toBeDefined();
    expect(writer.store.backlog).toBe(backlog);
  });

  it('leaves a record in the backlog if it fails after the write has returned', async () => {
    const { promise, resolve } = Promise.withResolvers<void>();
    stall = promise;
    const { backlog } = writer.store;
    await publish('lost');
    respond = () => new Uint8Array();
    const store = vi.spyOn(third.datastore, 'put').mockRejectedValue(new Error('disk error'));
    resolve();
    await expect.poll(() => writer.store.backlog).toBe(backlog + 1);
    store.mockRestore();
  });
});

describe('a writer', () => {
  it('sends concurrent records in batches, without kad-dht', async () => {
    const names = Array.from({ length: BATCH_RECORDS + 8 }, (_, i) => `many-${i}`);
    for (const outcome of await Promise.all(names.map((name) => publish(name))))
      expect(outcome).toMatchObject({ ack: 'quorum', pending: 0 });
    expect(kadRequests).toEqual([]);
    // Two to each host, unless a timer fires between two records.
    expect(batches.length).toBeLessThanOrEqual(6);
    for (const node of nodes)
      for (const name of names) expect(await storedOn(node, name)).toEqual(ONE);
  });

  it('uses kad-dht for records that are not evictable', async () => {
    const { suffix, value } = content('permanent');
    await writer.store.put('c', suffix, value, { shared: true });
    expect(batches).toEqual([]);
  });

  const returning = (values: (Uint8Array | null)[]) => () =>
    storeRpc.response.encode({ v: 1, values });
  it.each([
    ['no-value', returning([])],
    ['a-rejection', returning([null])],
    ['an-invalid-value', returning([Uint8Array.of(1, 1)])],
    ['another-value', returning([Uint8Array.of(2)])],
    ['garbage', () => ONE],
    [
      'an-error',
      () => {
        throw new BzzzError('TIMEOUT', 'operation timed out');
      },
    ],
  ])('falls back to kad-dht if a batch returns %s', async (name, response) => {
    respond = response;
    expect(await publish(name)).toMatchObject({ pending: 0 });
    expect(await storedOn(third, name)).toContain(1);
    expect(new Set(kadRequests)).toEqual(new Set([third.id]));
  });

  it('A5: learns what another host already had at the address', async () => {
    await third.datastore.store(RULES.key('r', 'both'), Uint8Array.of(2));
    expect(await publish('both')).toMatchObject({ pending: 0 });
    expect(await storedOn(third, 'both')).toEqual(Uint8Array.of(1, 2));
    expect(await storedOn(writer, 'both')).toEqual(Uint8Array.of(1, 2));
    expect(kadRequests).toEqual([]);
  });
});

describe('a receiver', () => {
  const send = (records: Parameters<typeof storeRpc.request.encode>[0]['records']) =>
    storeRpc.call(direct(writer.id), other.id, { v: 1, records });
  const record = (suffix: string, value: Uint8Array, ageMs = 0) => ({
    key: RULES.key('r', suffix),
    value,
    ageMs,
  });

  it('rejects invalid records one by one, and reports their sender', async () => {
    const badKey = { ...record('x', ONE), key: ONE };
    const { values } = await send([record('bad', Uint8Array.of(2, 1)), badKey, record('ok', ONE)]);
    expect(values).toEqual([null, null, ONE]);
    expect(await storedOn(other, 'bad')).toBeUndefined();
    expect(reported).toEqual([writer.id]);
  });

  it('does not validate or store records that are not evictable', async () => {
    const { suffix, value } = content('only over kad-dht');
    const key = RULES.key('c', suffix);
    const { values } = await send([value, ONE].map((value) => ({ key, value, ageMs: 0 })));
    expect(values).toEqual([null, null]);
    expect(await other.datastore.stored(key)).toBeUndefined();
    expect(reported).toEqual([]);
  });

  it('keeps the age of a record, so that all replicas are evicted together', async () => {
    await send([record('aged', ONE, 3_600_000)]);
    expect(await other.datastore.ageOf(RULES.key('r', 'aged'))).toBeGreaterThanOrEqual(3_599_000);
  });

  it('P3: refuses a batch with too many records', async () => {
    const records = Array.from({ length: BATCH_RECORDS + 1 }, () => record('excess', ONE));
    await expect(send(records)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
  });
});

it('the largest batch and its response fit their budget', () => {
  const [key, value] = [new Uint8Array(MAX_KEY_BYTES), new Uint8Array(BATCH_VALUE_BYTES)];
  const records = Array.from({ length: BATCH_RECORDS }, () => ({ key, value, ageMs: 2 ** 40 }));
  const { request, response } = TOPIC_BUDGETS['records/store'];
  const sent = storeRpc.request.encode({ v: 1, records });
  const returned = storeRpc.response.encode({ v: 1, values: records.map(() => value) });
  expect(excessOf(measureMessage(sent, request), request)).toBeUndefined();
  expect(excessOf(measureMessage(returned, response), response)).toBeUndefined();
});
