/** A managed CA's inventory and its replication, on hosts in virtual time. */

import { describe, expect, it } from 'vitest';
import type { KeyId, PeerId } from '../../src/base/brands.ts';
import { taggedHashHex } from '../../src/base/bytes.ts';
import { Authorities } from '../../src/ca/service/authorities.ts';
import { caSync, type Filter, MAX_KNOWN_IDS, PAGE } from '../../src/ca/service/messages.ts';
import { INVENTORY_TAG, type Issued } from '../../src/ca/state/inventory.ts';
import { nextList } from '../../src/ca/state/revocations.ts';
import { type Attribution, DAY_MS, HOUR_MS, MINUTE_MS } from '../../src/ca/types.ts';
import { reserveWith } from '../support/small-disk.ts';
import { type Host, Lab } from './lab.ts';
import { TOY_FORMAT, toySigned } from './toy-format.ts';

const search = (lab: Lab, host: Host, filter: Filter = {}, after = '', limit = 1_000) =>
  lab.run(host.ca.search({ filter, after, limit }));

function inOneRange(lab: Lab, count: number, padding: number): Issued[] {
  const found: Issued[] = [];
  while (found.length < count) {
    const { message } = lab.leaf({}, padding);
    if (taggedHashHex(INVENTORY_TAG, message).startsWith('00'))
      found.push({
        certificate: toySigned(message),
        source: 'manual',
        via: lab.hosts[0].id,
        by: '',
      });
  }
  return found;
}

describe('issuing', () => {
  it('lists a certificate whose requester withheld the signature', async () => {
    const lab = await Lab.open();
    const [a, b, c] = lab.hosts;
    const leaf = lab.leaf();
    lab.crash(c);
    await lab.sign(a, leaf, 'signer');
    lab.crash(a);
    for (const host of [b, c]) await lab.start(host);
    expect(await search(lab, c)).toMatchObject({
      entries: [{ serial: leaf.serial, isSigned: false, via: a.id }],
      silent: [a.id],
      isComplete: true,
    });
    lab.crash(b);
    expect(await search(lab, c)).toMatchObject({ entries: [], isComplete: false });
  });

  it('refuses a serial that is in use or revoked', async () => {
    const lab = await Lab.open();
    const [a] = lab.hosts;
    const leaf = await lab.issue(a);
    await lab.issue(a, leaf);
    await lab.run(lab.revoke(a, ['aa']));
    const forge = (serial: string) => lab.sign(a, lab.leaf({ serial }), 'signer');
    await expect(forge(leaf.serial)).rejects.toThrow('belongs to another certificate');
    await expect(forge('aa')).rejects.toThrow('is revoked');
    await expect(lab.issue(a, leaf, 'login bob')).rejects.toThrow('another caller');
  });

  it('refuses what is outside the profile', async () => {
    const lab = await Lab.open();
    const [a] = lab.hosts;
    const list = { message: TOY_FORMAT.listMessage(a.lists.newest!) };
    await expect(lab.sign(a, lab.leaf({ subject: 'bad' }), 'signer')).rejects.toThrow(
      'bad subject',
    );
    await expect(lab.sign(a, list, 'signer')).rejects.toThrow('cannot sign this message');
    await expect(lab.sign(a, lab.leaf({}, 70_000), 'signer')).rejects.toThrow('at most 64 KiB');
  });

  it('gives one requester half of the space, and evicts nothing', async () => {
    const lab = await Lab.open();
    const [a, b, c] = lab.hosts;
    const { inventory } = a.ca.state;
    const fill = async (attribution: Attribution) => {
      for (let i = 0; i < 600; i++)
        await inventory.reserve(lab.leaf({}, 60_000).message, attribution);
    };
    const manual = (host: Host, by: string) => fill({ source: 'manual', via: host.id, by });
    await expect(manual(a, 'login bob')).rejects.toThrow('user bob has used its 16 MiB');
    await expect(manual(b, 'login bob')).rejects.toThrow('user bob has used its 16 MiB');
    await expect(manual(a, 'owner')).rejects.toThrow(`host ${a.id} has used its 32 MiB`);
    expect(inventory.usage.fraction).toBeGreaterThan(0.99);
    await expect(fill({ source: 'acme', via: a.id, by: 'x' })).rejects.toThrow(/ACME|64 MiB/);
    await expect(manual(c, 'owner')).rejects.toThrow('limit of 64 MiB');
    await expect(manual(c, 'owner')).rejects.toMatchObject({ details: { waitMs: 14 * DAY_MS } });
    expect(inventory.bySerial('1000')).toHaveLength(1);
    await inventory.reserve(lab.leaf({}, 60_000).message, {
      source: 'listener',
      via: a.id,
      by: '',
    });
  });

  it('keeps issuing after a host has used its quota with each holder, and blamed another', async () => {
    const lab = await Lab.open();
    const [a, b, c] = lab.hosts;
    const large = () => lab.leaf({}, 60_000);
    const withheld: Uint8Array[] = [];
    lab.onSigned = (message) => withheld.push(toySigned(message));
    const exhaust = async () => {
      for (let i = 0; i < 1_200; i++) await lab.sign(c, large(), 'signer');
    };
    await expect(exhaust()).rejects.toThrow(`host ${c.id} has used its`);
    lab.crash(c);
    const forged = { source: 'manual', via: a.id, by: 'login bob' } as const;
    for (const host of [a, b])
      await host.ca.state.inventory.add(
        withheld.map((certificate) => ({ ...forged, certificate })),
      );
    await lab.start(a);
    for (let i = 0; i < 5; i++) await lab.issue(a, large(), 'login bob');
    // Receiving the signatures has not freed the quota.
    const next = a.ca.state.inventory.reserve(large().message, { ...forged, via: c.id });
    await expect(next).rejects.toThrow(`host ${c.id} has used its`);
  });

  it('uses at most twice as much memory as quota, whatever source a replica claims', async () => {
    const lab = await Lab.open();
    const [a, b, c] = lab.hosts;
    const { message } = lab.leaf({ names: Array.from({ length: 256 }, (_, i) => `${i}`) }, 0);
    await a.ca.state.inventory.reserve(message, { source: 'manual', via: c.id, by: '' });
    const certificate = toySigned(message);
    await b.ca.state.inventory.add([{ certificate, source: 'acme', via: c.id, by: '' }]);
    const charged = a.ca.state.inventory.usage.fraction * 32 * 2 ** 20;
    expect(b.ca.state.inventory.memoryBytes).toBeLessThan(2 * charged);
  });

  it('slows down ACME for a name after 50 certificates, and tells the true wait', async () => {
    const lab = await Lab.open();
    const [a] = lab.hosts;
    const order = (by: string, from = lab.now) => {
      const { message } = lab.leaf({ names: ['wiki.lab'], from, until: from + 100 * HOUR_MS });
      return a.ca.state.inventory.reserve(message, { source: 'acme', via: a.id, by });
    };
    const waits = (waitMs: number) => ({ details: { rule: 'ca-quota', waitMs } });
    for (let i = 0; i < 50; i++) await order('loop');
    expect(a.ca.state.inventory.pacedAt).toBeUndefined();
    await expect(order('loop')).rejects.toMatchObject(waits(HOUR_MS));
    expect(a.ca.state.inventory.pacedAt).toBe(lab.now);
    await lab.advance(HOUR_MS);
    await order('loop');
    await expect(order('loop', lab.now - HOUR_MS)).rejects.toThrow('wiki.lab already has 51');
    await order('another');
    await lab.advance(HOUR_MS - 1_000);
    await expect(order('a third')).rejects.toMatchObject(waits(1_000));
    await lab.advance(1_000);
    await order('a third');
  });
});

describe('the inventory', () => {
  it('catches up after an outage, and lists in pages', async () => {
    const lab = await Lab.open();
    const [a, , c] = lab.hosts;
    lab.crash(c);
    for (let i = 0; i < 300; i++) await lab.issue(a, lab.leaf(), 'login bob');
    await lab.start(c);
    await lab.advance(MINUTE_MS);
    expect(c.ca.state.inventory.usage.rows).toBe(300);
    const first = await search(lab, c, { user: 'bob' }, '', 280);
    const rest = await search(lab, c, { user: 'bob' }, first.next, 280);
    expect([first.entries.length, rest.entries.length, rest.next]).toEqual([280, 20, undefined]);
    expect((await search(lab, c, { name: 'H1001.lab' })).entries).toHaveLength(1);
  });

  it('catches up although a requester put all its certificates in one range', async () => {
    const lab = await Lab.open();
    const [a, , c] = lab.hosts;
    lab.crash(c);
    const certificates = inOneRange(lab, MAX_KNOWN_IDS + PAGE.items + 20, 0);
    await a.ca.state.inventory.add(certificates);
    await lab.start(c);
    await lab.advance(MINUTE_MS);
    expect(c.ca.state.inventory.usage.rows).toBe(certificates.length);
  });

  it('fetches a whole range although another peer delivers each page first', async () => {
    const lab = await Lab.open();
    const [a, , c] = lab.hosts;
    await a.ca.state.inventory.add(inOneRange(lab, 7, 60_000));
    caSync.handle(a.deps.direct, async (_, request) => {
      const response = await a.ca.respond(request);
      await c.ca.state.inventory.add(response.certificates ?? []);
      return response;
    });
    expect((await search(lab, c)).entries).toHaveLength(7);
  });

  it('rejects a certificate that the CA did not sign', async () => {
    const lab = await Lab.open();
    const forged = Buffer.concat([lab.leaf().message, new Uint8Array(32)]);
    await expect(lab.hosts[0].ca.importCertificate(forged)).rejects.toThrow('not issued by CA tls');
  });

  it("reports a signer's attribution if a faulty host spread another", async () => {
    const lab = await Lab.open();
    const [a, b, c] = lab.hosts;
    const { message } = lab.leaf();
    lab.partition(c);
    await lab.sign(a, { message, requestedBy: 'login bob' }, 'signer');
    lab.partition();
    await a.ca.importCertificate(toySigned(message));
    expect((await search(lab, b, { user: 'bob' })).entries).toMatchObject([{ isDisputed: false }]);
    expect((await search(lab, c, { user: 'bob' })).entries).toMatchObject([{ isDisputed: true }]);
  });

  it('deletes a row a week after it expires, even if the clock jumps', async () => {
    const lab = await Lab.open();
    const [a] = lab.hosts;
    await lab.issue(a, lab.leaf({ until: lab.now + HOUR_MS }));
    a.skewMs = 400 * DAY_MS;
    await a.ca.state.prune();
    expect(a.ca.state.inventory.usage.rows).toBe(1);
    a.skewMs = 0;
    await lab.advance(7 * DAY_MS);
    expect(a.ca.state.inventory.usage.rows).toBe(1);
    await lab.advance(3 * HOUR_MS);
    expect(a.ca.state.inventory.usage).toEqual({ rows: 0, bytes: 0, fraction: 0 });
  });
});

const x509 = {
  isRootSerial: () => false,
  subjectKey: () => undefined,
  ownMessage: () => undefined,
  listenerProblem: () => undefined,
  verifyChain: (all: readonly Uint8Array[]) => ({ certificates: all, until: all[0]![0]! }),
};

it('signs no list for an adopted CA until its earlier lists and its chain are uploaded', async () => {
  const key = { isAdopted: true, longestLifetimeMs: undefined };
  const lab = await Lab.open({ key, formatOf: () => ({ ...TOY_FORMAT, x509 }) });
  const [a, b] = lab.hosts;
  await expect(lab.run(lab.revoke(b, ['1b']))).rejects.toThrow('is unfinished');
  expect(lab.hosts.flatMap(({ lists }) => lists.lists)).toEqual([]);
  const earlier = nextList(a.lists, lab.key, lab.now - 2 * DAY_MS, ['1a']);
  await a.ca.importList(toySigned(TOY_FORMAT.listMessage(earlier)));
  await a.ca.importChain([Uint8Array.of(1)]);
  await lab.advance(MINUTE_MS);
  expect(b.lists.newest?.from).toBeGreaterThan(earlier.from);
  expect([...b.lists.newest!.entries.keys()]).toEqual(['1a']);
});

it('keeps and replicates the CA certificate that expires last', async () => {
  const lab = await Lab.open({ formatOf: () => ({ ...TOY_FORMAT, x509 }) });
  const [a, , c] = lab.hosts;
  lab.crash(c);
  for (const until of [2, 3, 1]) await a.ca.importChain([Uint8Array.of(until)]);
  for (const host of [a, c]) await lab.start(host);
  await lab.advance(MINUTE_MS);
  expect(lab.hosts.map(({ ca }) => ca.state.chain?.until)).toEqual([3, 3, 3]);
});

it('copies certificates to a nearly full disk only once it has room', async () => {
  const lab = await Lab.open();
  const [a, , c] = lab.hosts;
  let mebibytes = 50;
  const reserve = reserveWith(async () => mebibytes * 2 ** 20);
  await reserve.maintain();
  Object.assign(c.deps, { reserve });
  await lab.run(a.ca.importCertificate(toySigned(lab.leaf().message)));
  await lab.advance(HOUR_MS);
  expect(lab.hosts.map(({ ca }) => ca.state.inventory.usage.rows)).toEqual([1, 1, 0]);
  mebibytes = 100;
  await reserve.maintain();
  await lab.advance(15 * MINUTE_MS);
  expect(c.ca.state.inventory.usage.rows).toBe(1);
});

it('serves 64 CAs, however many creators they have', async () => {
  const lab = await Lab.open();
  const keys = Array.from({ length: 70 }, (_, i) => ({
    ...lab.key,
    keyId: `${i}` as KeyId,
    creator: `${i}` as PeerId,
  }));
  const all = await Authorities.open({ ...lab.hosts[0].deps, keys: () => keys });
  expect(all.list()).toHaveLength(64);
});

it('serves 16 CAs of one creator, and keeps those that it had', async () => {
  const lab = await Lab.open();
  const others = Array.from({ length: 20 }, (_, i) => ({ ...lab.key, keyId: `${i}` as KeyId }));
  const all = await Authorities.open({ ...lab.hosts[0].deps, keys: () => [...others, lab.key] });
  expect(all.list()).toHaveLength(16);
  expect((await all.get(lab.key.keyId)).state.key).toBe(lab.key);
});
