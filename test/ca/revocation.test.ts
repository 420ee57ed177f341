/** The rules of a managed CA's revocation lists, on hosts in virtual time. */
import { describe, expect, it } from 'vitest';
import { claimCodec } from '../../src/ca/service/messages.ts';
import { nextList, nextListTime } from '../../src/ca/state/revocations.ts';
import { CA_LIMITS, DAY_MS, HOUR_MS, MINUTE_MS } from '../../src/ca/types.ts';
import { type Host, Lab } from './lab.ts';
import { TOY_FORMAT, toySigned } from './toy-format.ts';

/** A request for a list, as a host with these revocations would build it. */
function listRequest(
  lab: Lab,
  state: Host['lists'],
  serials: readonly string[],
  from = nextListTime(state, lab.now),
) {
  const content = nextList(state, lab.key, from, serials);
  const message = TOY_FORMAT.listMessage(content);
  const claim = claimCodec.encode({ kind: 'list', from, serials });
  return { ...content, message, claim, encoded: toySigned(message) };
}

const served = (host: Host) => [...host.lists.newest!.entries.keys()];
const serialsFrom = (first: number, length: number) =>
  Array.from({ length }, (_, i) => (first + i).toString(16));

describe('revocation lists', () => {
  it('merges concurrent revocations, with few lists', async () => {
    const lab = await Lab.open({ delayMs: 5 });
    let signed = 0;
    lab.onSigned = () => signed++;
    const serials = serialsFrom(0x100, 60);
    await lab.run(Promise.all(serials.map((one, i) => lab.revoke(lab.hosts[i % 3]!, [one]))));
    for (const host of lab.hosts) expect(served(host)).toEqual(serials);
    expect(signed).toBeLessThan(15);
  });

  it('merges a withheld list when it appears', async () => {
    const lab = await Lab.open();
    const [a, b] = lab.hosts;
    const withheld = listRequest(lab, a.lists, ['aa']);
    await lab.run(lab.revoke(a, ['bb']));
    await b.ca.state.lists.add(withheld.encoded);
    await lab.advance(MINUTE_MS);
    for (const host of lab.hosts) expect(served(host)).toEqual(['aa', 'bb']);
    expect([...a.disk.keys()].filter((row) => row.includes('/list/'))).toHaveLength(1);
  });

  it('refuses a list that omits a revocation, even if only a peer knows it', async () => {
    const lab = await Lab.open({ hosts: 4, holders: 3 });
    const [a, , , d] = lab.hosts;
    const request = listRequest(lab, a.lists, ['bb'], lab.now);
    await d!.ca.state.lists.add(listRequest(lab, a.lists, ['aa']).encoded);
    await expect(lab.run(lab.sign(a, request, 'signer'))).rejects.toThrow('differs from');
  });

  it('repeats the check when it records its contribution', async () => {
    const lab = await Lab.open();
    const [a] = lab.hosts;
    const request = { ...listRequest(lab, a.lists, ['bb'], lab.now), key: lab.key };
    const clearance = await a.ca.review({ ...request, via: a.id, by: 'owner' });
    expect(clearance.basis).toEqual({ kind: 'revocation', serials: ['bb'] });
    await lab.run(lab.revoke(a, ['aa']));
    await expect(clearance.record()).rejects.toThrow('differs from');
  });

  it('rejects a list that the CA did not sign', async () => {
    const lab = await Lab.open();
    const [a] = lab.hosts;
    const { encoded } = listRequest(lab, a.lists, ['aa']);
    await expect(a.ca.importList(encoded.with(3, 0))).rejects.toThrow('not a revocation list');
  });

  it.each([
    ['in the future', 1_000],
    ['over an hour ago', -HOUR_MS - 1_000],
    ['a newer revocation list exists', -20 * MINUTE_MS],
  ])('refuses a wrong time: %s', async (reason, offset) => {
    const lab = await Lab.open();
    const request = listRequest(lab, lab.hosts[0].lists, ['aa'], lab.now + offset);
    await expect(lab.run(lab.sign(lab.hosts[0], request, 'signer'))).rejects.toThrow(reason);
  });

  it('gives different lists of the same second different numbers', async () => {
    const lab = await Lab.open();
    const [one, other] = ['aa', 'bb'].map((serial) =>
      listRequest(lab, lab.hosts[0].lists, [serial]),
    );
    expect([one!.from, other!.from]).toEqual(Array(2).fill(lab.now - 10 * MINUTE_MS));
    expect(one!.number).not.toBe(other!.number);
  });

  it('is not blocked by a list from the future', async () => {
    const lab = await Lab.open();
    const [a] = lab.hosts;
    await a.ca.importList(listRequest(lab, a.lists, ['aa'], lab.now + 300 * DAY_MS).encoded);
    await lab.run(lab.revoke(a, ['bb']));
    expect(served(a)).toEqual(['aa', 'bb']);
  });

  it('renews a day-old list once, and no sooner', async () => {
    const lab = await Lab.open();
    const [a, b] = lab.hosts;
    const early = lab.sign(a, listRequest(lab, a.lists, []), 'signer');
    await expect(lab.run(early)).rejects.toThrow('not due');
    let signed = 0;
    lab.onSigned = () => signed++;
    lab.crash(a);
    await lab.advance(DAY_MS + HOUR_MS);
    expect(signed).toBe(1);
    expect(b.lists.newest!.until).toBeGreaterThan(lab.now + 6.9 * DAY_MS);
  });

  it('refuses new entries when the list is full', async () => {
    const lab = await Lab.open();
    const [a] = lab.hosts;
    const full = listRequest(lab, a.lists, serialsFrom(0x100, CA_LIMITS.listEntries));
    await a.ca.state.lists.add(full.encoded);
    await expect(lab.run(lab.revoke(a, ['aa']))).rejects.toThrow('at most 20000 entries');
  });
});

describe('the expiry of entries', () => {
  it('drops an entry eight days after the longest lifetime', async () => {
    const lab = await Lab.open();
    await lab.run(lab.revoke(lab.hosts[0], ['aa']));
    await lab.advance(15 * DAY_MS);
    expect(served(lab.hosts[1])).toEqual(['aa']);
    await lab.advance(3 * DAY_MS);
    expect(served(lab.hosts[1])).toEqual([]);
  });

  it('keeps the entries of an adopted CA, with their first date', async () => {
    const lab = await Lab.open({ key: { longestLifetimeMs: undefined } });
    const [a] = lab.hosts;
    const old = listRequest(lab, a.lists, ['aa'], lab.now - 3_000 * DAY_MS);
    await lab.run(lab.revoke(a, ['aa']));
    await a.ca.importList(old.encoded);
    await lab.advance(2 * DAY_MS);
    expect([...a.lists.newest!.entries]).toEqual([['aa', old.from]]);
  });

  it.each(['before', 'after'])('outlasts an old entry that appears %s it', async (order) => {
    const lab = await Lab.open();
    const [a] = lab.hosts;
    const { encoded } = listRequest(lab, a.lists, ['aa'], lab.now - 14 * DAY_MS);
    await lab.issue(a, lab.leaf({ serial: 'aa' }));
    if (order === 'before') await a.ca.importList(encoded);
    await lab.run(lab.revoke(a, ['aa']));
    // The restart forgets the pinned list, which would otherwise bring the entry back.
    await lab.start(a);
    await a.ca.importList(encoded);
    await lab.advance(7 * DAY_MS);
    expect(served(a)).toEqual(['aa']);
  });
});

describe('confirming a revocation', () => {
  it('needs a holder from every possible set of signers', async () => {
    const lab = await Lab.open({ hosts: 5, holders: 4 });
    const [a, b, c, d, e] = lab.hosts;
    lab.partition(c, d!);
    await expect(lab.run(lab.revoke(a, ['aa']))).rejects.toThrow('only 2 of 3 required holders');
    lab.partition(d!);
    const { storedOn } = await lab.run(lab.revoke(a, ['aa']));
    expect(storedOn.toSorted()).toEqual([a.id, b.id, c.id, e!.id]);
  });

  it.each(['restart', 'restore'])('outranks a withheld list after a %s', async (event) => {
    const lab = await Lab.open();
    const backups = lab.hosts.map(({ disk }) => new Map(disk));
    const withheld = listRequest(lab, lab.hosts[0].lists, ['aa'], lab.now);
    await lab.run(lab.sign(lab.hosts[0], withheld, 'requester'));
    for (const [i, host] of lab.hosts.entries()) {
      await (event === 'restart' ? lab.start(host) : lab.restore(host, backups[i]!));
      await lab.advance(1_000);
    }
    const { list } = await lab.run(lab.revoke(lab.hosts[1], ['bb']));
    expect(list.number).toBeGreaterThan(withheld.number);
  });

  it('accepts 100 unknown serials from a host each day', async () => {
    const lab = await Lab.open();
    const [a, b, c] = lab.hosts;
    lab.crash(c);
    await lab.run(lab.revoke(a, serialsFrom(0x100, 100)));
    const request = { ...listRequest(lab, a.lists, ['aa']), requestedBy: 'login another' };
    await expect(lab.run(lab.sign(a, request, 'signer'))).rejects.toThrow('only 100 serial');
    await lab.run(lab.revoke(a, [(await lab.issue(a)).serial]));
    await lab.run(lab.revoke(b, ['bb']));
    await lab.advance(DAY_MS);
    await lab.run(lab.revoke(a, ['aa']));
    expect(served(b)).toHaveLength(103);
  });
});

describe('a restored holder', () => {
  it('waits for a threshold of other holders', async () => {
    const lab = await Lab.open();
    const [a, b, c] = lab.hosts;
    const backup = new Map(a.disk);
    lab.crash(c);
    await lab.run(lab.revoke(a, ['aa']));
    lab.crash(b);
    await lab.restore(a, backup);
    await lab.start(c);
    await lab.advance(MINUTE_MS);
    await expect(lab.run(lab.revoke(c, ['bb']))).rejects.toThrow('was restored');
    await lab.start(b);
    await lab.advance(MINUTE_MS);
    await lab.run(lab.revoke(a, ['bb']));
    expect(served(a)).toEqual(['aa', 'bb']);
  });

  it('does not count holders that were restored too', async () => {
    const lab = await Lab.open();
    const [a, b, c] = lab.hosts;
    const backup = new Map(a.disk);
    const { list } = await lab.run(lab.revoke(a, ['aa']));
    for (const host of lab.hosts) lab.crash(host);
    for (const host of lab.hosts) await lab.restore(host, backup);
    await lab.advance(1.2 * DAY_MS);
    expect(a.lists.newest!.number).toBeLessThan(list.number);
    await a.ca.importList(list.encoded);
    for (const host of [a, b]) await host.ca.state.resume();
    await lab.advance(HOUR_MS);
    expect(c.lists.newest!.number).toBeGreaterThan(list.number);
    expect([served(c), c.ca.state.isWaiting]).toEqual([['aa'], false]);
  });

  it('is also a holder whose stored list is corrupt', async () => {
    const lab = await Lab.open();
    const [a] = lab.hosts;
    for (const row of a.disk.keys())
      if (row.includes('/list/')) a.disk.set(row, new Uint8Array(40));
    lab.partition(a);
    await lab.start(a);
    expect(a.ca.state.isWaiting).toBe(true);
  });
});
