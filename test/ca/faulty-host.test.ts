/** What one faulty host or user can make the honest holders of a managed CA do. */
import { describe, expect, it } from 'vitest';
import type { KeyId } from '../../src/base/brands.ts';
import { Authorities } from '../../src/ca/service/authorities.ts';
import {
  caSync,
  claimCodec,
  type SyncRequest,
  type SyncResponse,
} from '../../src/ca/service/messages.ts';
import { mergeLists, nextList, readList } from '../../src/ca/state/revocations.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../src/ca/types.ts';
import { serialFrom, validityFrom } from '../../src/ca/x509/fields.ts';
import {
  certificateMessage,
  listenerMessage,
  listenerValidity,
  rootFields,
} from '../../src/ca/x509/templates.ts';
import { type Host, Lab, withhold } from './lab.ts';
import { testCa, testKey } from './support.ts';
import { TOY_FORMAT, toySigned } from './toy-format.ts';

/** Makes a host do nothing by itself, and change its responses. */
async function corrupt(host: Host, change: (request: SyncRequest) => SyncResponse | false) {
  await host.authorities.stop();
  caSync.handle(host.deps.direct, async (_, one) => change(one) || host.ca.respond(one));
}

it('cannot hide a certificate by disrupting the search of its honest signer', async () => {
  const lab = await Lab.open();
  const [a, b, c] = lab.hosts;
  await corrupt(c, (one) => one.op === 'search' && { entries: [] });
  lab.partition(a);
  const { message, serial } = lab.leaf({ role: 'client' });
  await lab.sign(c, { message, requestedBy: 'login bob' }, 'signer');
  const lists: Uint8Array[] = [];
  for (let ago = 9; ago > 0; ago--)
    lists.push((await withhold(lab, c, ['aa'], lab.now - ago * 1_000)).encoded);
  lab.partition();
  await lab.advance(MINUTE_MS);
  // One of the withheld lists arrives before each request, and replaces the one that `a` asks for.
  caSync.handle(b.deps.direct, async (_, request) => {
    const list = lists.shift();
    if (list) await b.ca.state.lists.add(list);
    return b.ca.respond(request);
  });
  const search = () => lab.run(a.ca.search({ filter: { user: 'bob' }, after: '', limit: 10 }));
  expect(await search()).toMatchObject({ entries: [], silent: [b.id], isComplete: false });
  lists.length = 0;
  expect(await search()).toMatchObject({ entries: [{ serial }], isComplete: true });
});

describe('withheld lists', () => {
  it('cannot leave two holders unable to agree', async () => {
    const lab = await Lab.open();
    const [a, b, c] = lab.hosts;
    await lab.run(lab.revoke(a, ['aa']));
    const lists = [];
    for (let i = 0; i < 70; i++) lists.push(await withhold(lab, c, [`${100 + i}`]));
    lab.crash(c);
    for (const { encoded } of lists.slice(0, 64)) await a.ca.state.lists.add(encoded);
    for (const { encoded } of lists.slice(-64)) await b.ca.state.lists.add(encoded);
    const { list } = await lab.run(lab.revoke(a, ['bb']));
    expect([list.entries.has('aa'), list.entries.size]).toEqual([true, 66]);
  });

  it('displace a confirmed revocation only until they are merged', async () => {
    const lab = await Lab.open();
    const [a, b, c] = lab.hosts;
    lab.partition(a);
    const lists = [];
    for (let i = 0; i < 64; i++) lists.push(await withhold(lab, c, [`${100 + i}`]));
    lab.partition(b);
    await lab.run(lab.revoke(a, ['aa']));
    lab.crash(c);
    for (const { encoded } of lists) await a.ca.state.lists.add(encoded);
    lab.partition();
    await lab.advance(MINUTE_MS);
    expect(b.lists.newest!.entries.has('aa')).toBe(true);
  });

  const ca = testCa();
  const empty = mergeLists([], ca.key, 0);
  const signedList = (serials: readonly string[]) =>
    readList(TOY_FORMAT, toySigned(TOY_FORMAT.listMessage(nextList(empty, ca.key, 0, serials))))!;

  it('never merge into a list that is too large to sign', () => {
    const lists = Array.from({ length: 27 }, (_, i) =>
      signedList(Array.from({ length: 1_000 }, (_, j) => `${i * 1_000 + j}`.padStart(40, 'f'))),
    );
    const next = nextList(mergeLists(lists, ca.key, 0), ca.key, 1_000, []);
    expect(ca.format.listMessage(next).length).toBeLessThan(2 ** 20);
  });

  it('take at most 4 MiB', () => {
    const encoded = new Uint8Array(1_000_000);
    const lists = [...'123456'].map((serial) => ({ ...signedList([serial]), encoded }));
    expect(mergeLists(lists, ca.key, 0).lists).toHaveLength(4);
  });

  it.each(['0', '9'.repeat(32)])('are outranked despite the false floor %s', async (floor) => {
    const lab = await Lab.open();
    const [a, , c] = lab.hosts;
    lab.partition(a);
    const withheld = await withhold(lab, c, ['aa']);
    lab.partition();
    await corrupt(c, ({ op }) => op === 'add-list' && { floor });
    expect((await lab.run(lab.revoke(a, ['bb']))).list.number).toBeGreaterThan(withheld.number);
    await lab.run(lab.revoke(a, []));
  });
});

it('is not suspended by a member that only claims to have a list', async () => {
  const lab = new Lab({ hosts: 3, holders: 2 });
  const [a, b, c] = lab.hosts;
  const id = '0'.repeat(64);
  await lab.start(c);
  const summary = { chain: '', lists: [id], inventory: id, isWaiting: true };
  await corrupt(c, () => ({ summary, list: new Uint8Array(40) }));
  for (const host of [a, b]) await lab.start(host);
  await lab.advance(MINUTE_MS);
  expect([a.ca.state.isWaiting, a.lists.lists.length]).toEqual([false, 1]);
});

it.each(['same', 'other'])("disputes a false role under the %s certificate's id", async (kind) => {
  const lab = await Lab.open();
  const [a, b, c] = lab.hosts;
  lab.partition(c);
  await lab.sign(a, { ...lab.leaf({ role: 'client' }), requestedBy: 'login bob' }, 'signer');
  lab.partition();
  const real = b.ca.state.inventory.entries()[0]!;
  const lie = { ...real, role: 'server', id: kind === 'same' ? real.id : 'f'.repeat(64) } as const;
  await corrupt(a, (one) => one.op === 'search' && { entries: one.after ? [] : [lie] });
  for (const host of [b, c]) {
    const search = host.ca.search({ filter: { user: 'bob' }, after: '', limit: 10 });
    const trusted = (await lab.run(search)).entries.filter(({ isDisputed }) => !isDisputed);
    expect(trusted.map(({ role }) => role)).toEqual(host === b ? ['client'] : []);
  }
});

it('gives a user no more client certificates than a list can revoke', async () => {
  const lab = await Lab.open();
  const [a] = lab.hosts;
  const from = { source: 'manual', via: a.id, by: 'login bob' } as const;
  const reserve = (role: 'client' | 'server') =>
    a.ca.state.inventory.reserve(lab.leaf({ role, until: lab.now + HOUR_MS }, 0).message, from);
  for (let i = 0; i < 2_000; i++) await reserve('client');
  await expect(reserve('client')).rejects.toThrow('bob already has 2000');
  await reserve('server');
  await lab.run(lab.revoke(a, ['1000']));
  await reserve('client');
  await lab.advance(HOUR_MS);
  await reserve('client');
});

it("bounds the memory of one creator's CAs, and leaves each a minimum", async () => {
  const lab = await Lab.open();
  const [a] = lab.hosts;
  const keys = [0, 1, 2].map((i) => ({ ...lab.key, keyId: `${i}` as KeyId }));
  const all = (await Authorities.open({ ...a.deps, keys: () => keys })).list();
  const from = { source: 'acme', via: a.id, by: '' } as const;
  const message = () => lab.leaf({ names: Array(512).fill('a') }, 0).message;
  const add = async (ca: number, count: number) => {
    for (let i = 0; i < count; i++)
      await all[ca]!.state.inventory.add([{ ...from, certificate: toySigned(message()) }]);
  };
  await add(0, 7_000);
  await expect(add(1, 7_000)).rejects.toThrow('is full');
  await expect(all[1]!.state.inventory.reserve(message(), from)).rejects.toThrow('memory');
  await add(2, 10);
});

describe('an X.509 CA', () => {
  const ca = testCa({ url: 'https://ca.lab' });
  const { publicKey } = testKey();
  const listener = (serial: Uint8Array, wallMs: number) =>
    listenerMessage(ca.key, { ...listenerValidity(wallMs), serial, publicKey });

  it("limits the rate of each host's listener certificates", async () => {
    const lab = await Lab.open({ key: ca.key, formatOf: () => ca.format, sign: ca.sign });
    const [a, b, c] = lab.hosts;
    lab.crash(c);
    const claim = claimCodec.encode({ kind: 'listener' });
    const request = (host: Host, i: number) => {
      const message = listener(serialFrom(Uint8Array.of(0, i)), lab.now);
      return lab.sign(host, { message, claim }, 'requester');
    };
    for (let i = 0; i < 32; i++) await request(a, i);
    await expect(request(a, 32)).rejects.toThrow('too many');
    await request(a, 31);
    await request(b, 33);
    await lab.advance(HOUR_MS);
    await request(a, 34);
  });

  it("gives no other certificate a root's serial, and disputes a report of one", async () => {
    const lab = await Lab.open({ key: ca.key, formatOf: () => ca.format, sign: ca.sign });
    const [a, , c] = lab.hosts;
    const root = rootFields(ca.key, validityFrom(lab.now, DAY_MS));
    const adopted = { ...root, serial: Uint8Array.of(7) };
    await a.ca.importChain([ca.signed(certificateMessage(ca.key, adopted))]);
    for (const { serial } of [root, adopted]) {
      const message = ca.leaf('wiki.lab', { serial });
      await expect(lab.sign(c, { message }, 'signer')).rejects.toThrow('reserved for a root');
      const revocation = withhold(lab, c, [ca.format.readLeaf(message)!.serial]);
      await expect(revocation).rejects.toThrow("the CA's own root");
      const row = {
        id: 'f'.repeat(64),
        isSigned: false,
        source: 'manual',
        via: c.id,
        by: '',
      } as const;
      const lie = { ...ca.format.readLeaf(message)!, ...row };
      await corrupt(c, (one) => one.op === 'search' && { entries: one.after ? [] : [lie] });
      const { entries } = await lab.run(a.ca.search({ filter: {}, after: '', limit: 10 }));
      expect(entries).toMatchObject([{ isDisputed: true }]);
    }
  });

  it('cannot revoke or reuse the serial of an adopted root after its renewal', async () => {
    const lab = await Lab.open({ key: ca.key, formatOf: () => ca.format, sign: ca.sign });
    const [a, b, c] = lab.hosts;
    const rootFor = (days: number) => rootFields(ca.key, validityFrom(lab.now, days * DAY_MS));
    const serial = Uint8Array.of(7);
    for (const root of [{ ...rootFor(1), serial }, rootFor(2), rootFor(3)])
      await lab.run(a.ca.importChain([ca.signed(certificateMessage(ca.key, root))]));
    for (const host of [a, b]) {
      lab.crash(host);
      await lab.start(host);
    }
    const message = ca.leaf('wiki.lab', { serial });
    await expect(lab.sign(c, { message }, 'signer')).rejects.toThrow('reserved for a root');
    await expect(withhold(lab, c, ['07'])).rejects.toThrow("the CA's own root");
  });
});
