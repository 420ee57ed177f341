/** Packs of signing results, on real record stores that are connected over loopback. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import type { Signer } from '../../../src/base/ports.ts';
import { tagSupport } from '../../../src/base/tags.ts';
import { createRules } from '../../../src/dht/rules.ts';
import {
  type DatastoreOptions,
  ValidatingDatastore,
} from '../../../src/dht/storage/validating-datastore.ts';
import { PACKS } from '../../../src/dht/store.ts';
import {
  compareResults,
  openResult,
  signResult,
} from '../../../src/mpc/protocols/sign/machine/result.ts';
import type { ResultToPublish } from '../../../src/mpc/runtime/ports.ts';
import { LocalResults } from '../../../src/node/records/local-results.ts';
import { packNamespace, signPack } from '../../../src/node/records/pack-format.ts';
import { ResultPacks } from '../../../src/node/records/result-packs.ts';
import { seriesId } from '../../../src/ucxl/address.ts';
import { recordNamespaces } from '../../../src/ucxl/namespaces.ts';
import { decodeCandidates, openCandidates } from '../../../src/ucxl/records.ts';
import { mesh, type Node, plant, stopAll, storeNode, until } from '../../dht/support.ts';
import { clusterId } from '../../mpc/service/cluster.ts';
import { recordRules, resultOf, storable } from '../../support/results.ts';
import { steadyClock } from '../../support/steady-clock.ts';
import { quietLogger, testSigner } from '../../support/world.ts';

const REPLICATION = 3;
const cluster = { clusterId, clusterName: 'lab' };
const stranger = await testSigner('stranger');
const kinds = { ...recordRules(stranger.peerId), isKnown: (id: PeerId) => id !== stranger.peerId };
const singles = recordNamespaces(kinds);
const namespaces = [...singles, packNamespace(cluster, kinds)];
const rules = createRules(namespaces);
const forever = new AbortController().signal;

interface Host extends Node {
  readonly packs: ResultPacks;
  readonly local: LocalResults;
}

let hosts: Host[] = [];
/** The members that do not know packs, like those of release 0.7, and those that are offline. */
const [old, offline] = [new Set<PeerId>(), new Set<PeerId>()];
afterEach(async () => {
  await Promise.all(hosts.splice(0).map((host) => host.stop()));
  await stopAll();
});

async function join({ isOld = false, datastore = {} as DatastoreOptions } = {}): Promise<Host> {
  const members = () => hosts.map(({ id }) => id);
  const node = await storeNode(members, {
    datastore,
    namespaces: isOld ? singles : namespaces,
    storesPacks: (peer) => !old.has(peer),
    replication: REPLICATION,
    repairAfterMs: 100,
    repairRankMs: 100,
    republishSoonMs: 3_600_000,
  });
  if (isOld) old.add(node.id);
  const tags = tagSupport({
    self: node.id,
    announced: (peer) => (old.has(peer) || offline.has(peer) ? [] : ['packs/1']),
    isCurrent: (peer) => !offline.has(peer),
  });
  const reachesAllMembers = () => hosts.length <= REPLICATION;
  const packs = new ResultPacks({
    ...node,
    cluster,
    clock: steadyClock,
    rules,
    members,
    tags,
    reachesAllMembers,
  });
  const host = { ...node, packs, local: new LocalResults({ ...node, rules, recordRules: kinds }) };
  hosts.push(host);
  await mesh(hosts.filter(({ id }) => !offline.has(id)));
  return host;
}

const three = async (options?: Parameters<typeof join>[0]) =>
  [await join(options), await join(options), await join(options)] as const;

async function remove(host: Host): Promise<void> {
  await host.stop();
  hosts = hosts.filter((other) => other !== host);
}

function result(author: Signer, text: string): ResultToPublish {
  const { address, value } = resultOf(kinds, author, text);
  const record = decodeCandidates(value).candidates[0]!.body;
  return { address, id: seriesId(address), author: author.peerId, record };
}

const batch = ({ signer }: Pick<Node, 'signer'>, name: string, length = 8) =>
  Array.from({ length }, (_, i) => result(signer, `${name} ${i}`));

/** Another result of the same request, with some of its fields changed. */
function variant(of: ResultToPublish, author: Signer, fields: object): ResultToPublish {
  const record = signResult({ ...openResult(of.record, clusterId).record, ...fields }, author);
  return { ...of, author: author.peerId, record };
}

const keyOf = ({ id }: ResultToPublish) => rules.key('c', id);
const recordsIn = (id: string, value: Uint8Array | undefined) =>
  value === undefined ? [] : openCandidates(kinds, id, value).map(({ bytes }) => bytes);
const resolve = async ({ store }: Host, { id }: ResultToPublish) =>
  recordsIn(id, (await store.get('c', id, { merge: true }))?.value);
const has = async ({ local }: Host, { address }: ResultToPublish) =>
  (await local.read(address)).length > 0;

async function expectEverywhere(results: readonly ResultToPublish[], on = hosts): Promise<void> {
  for (const host of on)
    for (const one of results) expect(await resolve(host, one)).toEqual([one.record]);
}

function storePack({ datastore }: Node, results: readonly ResultToPublish[], signer: Signer) {
  const { suffix, value } = signPack(results, cluster, signer, 0);
  return datastore.store(rules.key(PACKS, suffix), value);
}

const putSingle = ({ store }: Host, { address, id, record }: ResultToPublish) =>
  store.put('c', id, storable(kinds, address, record).value, { shared: true });

describe('packed results', () => {
  it('are one record on each host, and resolve at their addresses, also after a restart', async () => {
    const [ada, ben] = await three();
    const results = batch(ada, 'a');
    const changed: string[] = [];
    ben.store.subscribe(({ namespace, suffix }) => changed.push(`${namespace}/${suffix}`));
    expect(await ben.packs.missing(results)).toEqual(results);
    expect(await ada.packs.publish(results)).toEqual([]);
    expect(await ben.packs.missing(results)).toEqual([]);
    expect(changed).toEqual(results.map(({ id }) => `c/${id}`));
    await expectEverywhere(results);
    for (const host of hosts) {
      expect((await host.datastore.index()).size).toBe(1);
      const deps = { rules, clock: steadyClock, log: quietLogger, counters: host.counters };
      const restarted = new ValidatingDatastore(host.level.db, {}, deps);
      for (const one of results)
        expect(recordsIn(one.id, await restarted.load(keyOf(one)))).toEqual([one.record]);
      expect(await restarted.records()).toBe(results.length);
    }
  });

  it('are split if they are too large for one pack', async () => {
    const ada = await join();
    const signers = new Array(LIMITS.parties).fill(ada.id);
    const results = batch(ada, 'a', LIMITS.packedResults).map((one) =>
      variant(one, ada.signer, { signers }),
    );
    expect(await ada.packs.publish(results)).toEqual([]);
    expect((await ada.datastore.index()).size).toBeGreaterThan(1);
    await expectEverywhere(results);
  });

  it('reach every member of a cluster that outgrows the replication factor', async () => {
    const founders = await three();
    const results = founders.flatMap((host) => batch(host, host.id, 4));
    for (const [i, { packs, store }] of founders.entries()) {
      await packs.publish(results.slice(4 * i, 4 * i + 4));
      await store.start();
    }
    const added = await three();
    expect(founders[0].packs.isAvailable()).toBe(false);
    for (const host of added) for (const one of results) await until(() => has(host, one));
    for (const host of founders) await remove(host);
    await expectEverywhere(results);
  });

  it('are handed over to every member when their author leaves', async () => {
    const ada = await join();
    const results = batch(ada, 'a');
    await ada.packs.publish(results);
    const remaining = [...(await three()), await join()];
    const ids = remaining.map(({ id }) => id);
    for (const id of ids) await ada.store.handOver(id, ids, forever, () => {});
    await remove(ada);
    for (const host of remaining) expect(await host.packs.missing(results)).toEqual([]);
    await expectEverywhere(results);
  });

  it('resolve on a host whose pack is corrupt, which a peer then replaces', async () => {
    const [ada, ben] = await three();
    const results = batch(ada, 'a');
    await ada.packs.publish(results);
    const key = (await Array.fromAsync(ada.journal.keys()))[0]!;
    await plant(ben, key, utf8Bytes('damaged'));
    expect(await has(ben, results[0]!)).toBe(false);
    await expectEverywhere(results.slice(0, 1), [ben]);
    expect(await ben.datastore.verify(key)).toBe(false);
    await ada.store.handOver(ben.id, [ben.id], forever, () => {});
    expect(await ben.packs.missing(results)).toEqual([]);
  });

  it('S6: merge with other results at their address, to one for each author', async () => {
    const [ada, ben] = await three();
    const results = batch(ada, 'a');
    const first = results[0]!;
    const again = [1, 2].map((n) => variant(first, ada.signer, { sid: `${n}`.repeat(64) }));
    const other = variant(first, ben.signer, {});
    expect(await ada.packs.publish([...results, again[0]!])).toEqual([again[0]]);
    expect(await ada.packs.publish([...batch(ada, 'b'), again[1]!])).toEqual([again[1]]);
    expect(await ben.packs.missing([first, again[0]!, other])).toEqual([again[0], other]);
    expect(await ben.local.keep(other.address, other.record)).toEqual([first.record]);
    for (const one of [...again, other]) await putSingle(hosts[2]!, one);
    const sorted = (all: ResultToPublish[]) =>
      all.toSorted((a, b) =>
        compareResults(openResult(a.record, clusterId), openResult(b.record, clusterId)),
      );
    const expected = sorted([sorted([first, ...again])[0]!, other]).map(({ record }) => record);
    for (const host of hosts) expect(await host.local.read(first.address)).toEqual(expected);
  });
});

it('a member that was offline gets a pack, and the retries do not resend it to others', async () => {
  const [ada, ben, cyd] = await three();
  const results = batch(ada, 'a');
  old.add(cyd.id);
  offline.add(cyd.id);
  const received = vi.spyOn(ben.datastore, 'sentBy');
  await ada.store.start();
  await ada.packs.publish(results);
  expect(await cyd.packs.missing(results)).toEqual(results);
  old.delete(cyd.id);
  await until(() => ada.store.backlog === 0);
  expect(await cyd.packs.missing(results)).toEqual([]);
  expect(received).toHaveBeenCalledOnce();
});

describe('a full store', () => {
  const datastore = { maxRecords: 100 };

  it('evicts the oldest results first, whether they are packed or single', async () => {
    const [ada] = await three({ datastore });
    const oldest = batch(ada, 'single', 20);
    await Promise.all(oldest.map((one) => putSingle(ada, one)));
    const batches = Array.from({ length: 14 }, (_, i) => batch(ada, `pack ${i}`));
    for (const results of batches) expect(await ada.packs.publish(results)).toEqual([]);
    for (const host of hosts) {
      expect(await host.datastore.records()).toBeLessThanOrEqual(datastore.maxRecords);
      for (const one of [...oldest, ...batches[0]!]) expect(await has(host, one)).toBe(false);
    }
    const journalled = await Array.fromAsync(ada.journal.keys());
    expect(journalled).toHaveLength((await ada.datastore.index()).size);
    await expectEverywhere(batches.slice(-9).map((results) => results[0]!));
  });

  it('evicts the packs of the author with the most results, however few its packs are', async () => {
    const [ada, ben] = [await join({ datastore }), await join({ datastore })];
    const own = Array.from({ length: 5 }, (_, i) => batch(ada, `own ${i}`, 4));
    for (const results of own) await ada.packs.publish(results);
    for (let i = 0; i < 5; i++) await ben.packs.publish(batch(ben, `many ${i}`, 30));
    expect(await ada.datastore.records()).toBeLessThanOrEqual(datastore.maxRecords);
    await expectEverywhere(own.flat());
  });
});

describe('a member that does not know packs', () => {
  it('prevents them while it is online', async () => {
    const [ada] = [await join(), await join(), await join({ isOld: true })];
    const results = batch(ada, 'a');
    expect(await ada.packs.publish(results)).toEqual(results);
  });

  it('is sent none, and reads the results that were packed while it was offline', async () => {
    const [ada, ben, cyd] = [await join(), await join(), await join({ isOld: true })];
    offline.add(cyd.id).add(ben.id);
    expect(ada.packs.isAvailable()).toBe(false);
    offline.delete(ben.id);
    const results = batch(ada, 'a');
    expect(await ada.packs.publish(results)).toEqual([]);
    await ben.store.handOver(cyd.id, [ada.id, cyd.id], forever, () => {});
    expect(cyd.counters.get('refused.namespace')).toBe(0);
    expect(ada.counters.get('peerError')).toBe(0);
    await expectEverywhere(results);
  });
});

describe("a faulty member's pack", () => {
  it("does not hide another author's result, and its invalid entries are skipped", async () => {
    const [ada, ben] = [await join(), await join()];
    const results = batch(ada, 'a', 4);
    const [valid, foreign, misplaced] = [...batch(ben, 'b', 1), ...batch(ada, 'c', 2)];
    const entries = [
      ...results.map((one) => ({ ...one, record: utf8Bytes('junk') })),
      valid!,
      foreign!,
      { ...misplaced!, record: valid!.record },
    ];
    await storePack(ada, entries, ben.signer);
    await storePack(ada, results, ada.signer);
    for (const one of [...results, valid!])
      expect(await ada.local.read(one.address)).toEqual([one.record]);
    for (const one of [foreign!, misplaced!])
      expect(await ada.datastore.load(keyOf(one))).toBeUndefined();
  });

  it('adds at most two entries to a read, which are the same on all hosts', async () => {
    const [ada, ben] = [await join(), await join()];
    const [first, ...filler] = batch(ben, 'b', 4);
    const all = [...'0123456789'].map((n) => variant(first!, ben.signer, { sid: n.repeat(64) }));
    for (const one of all) await storePack(ada, [one, ...filler], ben.signer);
    for (const one of all.toReversed()) await storePack(ben, [one, ...filler], ben.signer);
    expect(await (await ada.datastore.packs()).entries(first!.id)).toHaveLength(2);
    expect(await ada.local.read(first!.address)).toEqual(await ben.local.read(first!.address));
  });

  it('is rejected if its key misstates it, it is too small, or a stranger signed it', async () => {
    const ada = await join();
    const results = batch(ada, 'a');
    const { suffix, value } = signPack(results, cluster, ada.signer, 0);
    const storeAs = (other: string) => ada.datastore.store(rules.key(PACKS, other), value);
    for (const attempt of [
      () => storeAs(suffix.replace('.8.', '.4.')),
      () => storeAs(suffix.replace(ada.id, stranger.peerId)),
      () => storePack(ada, results.slice(0, 3), ada.signer),
      () => storePack(ada, results, stranger),
    ])
      await expect(attempt()).rejects.toMatchObject({ details: { refusal: 'invalid' } });
  });
});
