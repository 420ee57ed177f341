/**
 * Tests signing and validation of announcements, and the table that keeps each peer's latest one.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ClusterId, Epoch, PeerId } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import { LIMITS } from '../../src/base/limits.ts';
import {
  type Announcement,
  AnnouncementTable,
  boundedResources,
  signAnnouncement,
  verifyAnnouncement,
} from '../../src/net/announcement.ts';
import { testSigner } from '../support/world.ts';

const CLUSTER = 'a1'.repeat(32) as ClusterId;
const OTHER = 'b2'.repeat(32) as ClusterId;
const ada = await testSigner('ada');
const ben = await testSigner('ben');

const announcement = (extra: Partial<Announcement> = {}): Announcement => ({
  v: 1,
  peerId: ada.peerId,
  boot: 1,
  seq: 1,
  run: new Uint8Array(8).fill(1),
  addrs: ['/ip4/192.168.1.7/tcp/4750'],
  role: 'persistent',
  partyReady: true,
  draining: false,
  capabilities: { suites: ['ed25519'], protocols: [] },
  load: 0,
  rosterEpoch: 3 as Epoch,
  version: '0.1.0',
  ...extra,
});

describe('an announcement', () => {
  it('round-trips through signing and verification', () => {
    const signed = signAnnouncement(CLUSTER, ada, announcement({ name: 'host-a' }));
    expect(verifyAnnouncement(CLUSTER, signed)).toEqual(announcement({ name: 'host-a' }));
  });

  it('is valid with or without resource usage', () => {
    const resources = { freeMemory: 0.25, cpus: 4, load1: 1.5 };
    const open = (value: Announcement) =>
      verifyAnnouncement(CLUSTER, signAnnouncement(CLUSTER, ada, value));
    expect(open(announcement({ resources })).resources).toEqual(resources);
    expect(open(announcement({ resources: { freeMemory: 1, cpus: 1, load1: 0 } })).load).toBe(0);
    expect(open(announcement()).resources).toBeUndefined();
  });

  it('stays valid whatever resource values the operating system reports', async () => {
    const reading = fc.oneof(fc.double(), fc.constantFrom(-1, 0, Number.NaN, Infinity, -Infinity));
    await fc.assert(
      fc.property(reading, reading, reading, (freeMemory, cpus, load1) => {
        const resources = boundedResources({ freeMemory, cpus, load1 });
        const signed = signAnnouncement(CLUSTER, ada, announcement({ resources }));
        expect(verifyAnnouncement(CLUSTER, signed).resources).toEqual(resources);
      }),
      { numRuns: 200 },
    );
    const plain = { freeMemory: 0.5, cpus: 8, load1: 0.75 };
    expect(boundedResources(plain)).toEqual(plain);
  });

  it('is rejected if it has the wrong signer, the wrong cluster or a flipped bit', async () => {
    const forged = signAnnouncement(CLUSTER, ben, announcement());
    expect(() => verifyAnnouncement(CLUSTER, forged)).toThrow(
      /the announcement for \S+ is signed by/,
    );
    const foreign = signAnnouncement(OTHER, ada, announcement());
    expect(() => verifyAnnouncement(CLUSTER, foreign)).toThrow(/signature/);
    const signed = signAnnouncement(CLUSTER, ada, announcement());
    await fc.assert(
      fc.property(fc.nat(signed.length * 8 - 1), (bit) => {
        const altered = new Uint8Array(signed);
        altered[bit >> 3] = (altered[bit >> 3] ?? 0) ^ (1 << (bit & 7));
        expect(() => verifyAnnouncement(CLUSTER, altered)).toThrow();
      }),
      { numRuns: 300 },
    );
  });

  it('is rejected if it violates the schema, even with a valid signature', () => {
    const seal = (value: object) => ada.seal(`bzzz/${CLUSTER}/announce/1`, encode(value));
    const bad = [
      { ...announcement(), seq: -1 },
      { ...announcement(), extra: 1, must: ['extra'] },
      { ...announcement(), addrs: Array(LIMITS.addressesPerPeer + 1).fill('/ip4/1.2.3.4/tcp/1') },
      { ...announcement(), role: 'king' },
      { ...announcement(), resources: { freeMemory: 1.1, cpus: 1, load1: 0 } },
      { ...announcement(), resources: { freeMemory: -0.1, cpus: 1, load1: 0 } },
      { ...announcement(), resources: { freeMemory: 0.5, cpus: 0, load1: 0 } },
      { ...announcement(), resources: { freeMemory: 0.5, cpus: 1.5, load1: 0 } },
      { ...announcement(), resources: { freeMemory: 0.5, cpus: 1, load1: -1 } },
      { ...announcement(), resources: { freeMemory: 0.5, cpus: 1 } },
      { ...announcement(), resources: { freeMemory: 0.5, cpus: 1, load1: 0, must: ['x'] } },
      { ...announcement(), name: 'x'.repeat(LIMITS.nameBytes + 1) },
    ];
    for (const value of bad) expect(() => verifyAnnouncement(CLUSTER, seal(value))).toThrow();
  });

  it('may list 128 protocols and tags, so that later releases can add some', () => {
    const listing = (count: number) => {
      const protocols = Array.from({ length: count }, (_, i) => `tag/${i}`);
      const value = announcement({ capabilities: { suites: [], protocols } });
      return verifyAnnouncement(CLUSTER, signAnnouncement(CLUSTER, ada, value));
    };
    expect(listing(128).capabilities.protocols).toHaveLength(128);
    expect(() => listing(129)).toThrow();
  });

  it('is rejected by both sender and receiver if it is too large', () => {
    const words = Array(32).fill('x'.repeat(64));
    const large = announcement({
      capabilities: { suites: words, protocols: words },
      addrs: Array(16).fill(`/dns/${'a'.repeat(60)}/tcp/4750`),
    });
    expect(() => signAnnouncement(CLUSTER, ada, large)).toThrow(
      /this host's announcement is too large/,
    );
    const signed = ada.seal(`bzzz/${CLUSTER}/announce/1`, encode(large));
    expect(() => verifyAnnouncement(CLUSTER, signed)).toThrow(/bytes/);
  });
});

describe('AnnouncementTable', () => {
  const MAX = LIMITS.announceAgeMs;
  type Overrides = Partial<Announcement> & { readonly ageMs?: number; readonly own?: boolean };

  function tableOf() {
    const table = new AnnouncementTable();
    const result = ({ ageMs = 0, own = false, ...fields }: Overrides, now = 0) => {
      const received = {
        announcement: announcement(fields),
        signed: new Uint8Array([1]),
        ageMs,
        own,
      };
      return table.add(received, now);
    };
    const add = (fields: Overrides, now = 0): boolean => result(fields, now).isNew;
    return {
      book: table,
      take: add,
      verdict: result,
      held: () => table.get(ada.peerId)?.announcement,
    };
  }
  const runOf = (id: number): Uint8Array => new Uint8Array(8).fill(id);

  it("measures age on the receiver's clock, from the last new announcement", () => {
    const { book: table, take: add } = tableOf();
    expect(add({ seq: 5 })).toBe(true);
    expect(table.isFresh(ada.peerId, MAX - 1)).toBe(true);
    expect(table.isFresh(ada.peerId, MAX)).toBe(false);
    expect(add({ seq: 6 }, MAX)).toBe(true);
    expect(table.isFresh(ada.peerId, 2 * MAX - 1)).toBe(true);
  });

  it('is not refreshed by a replayed or older announcement', () => {
    const { book: table, take: add, held: stored } = tableOf();
    add({ boot: 2, seq: 5, run: runOf(2) });
    expect(add({ boot: 2, seq: 5, run: runOf(2) }, 1_000)).toBe(false);
    expect(add({ boot: 2, seq: 4, run: runOf(2) }, 1_000)).toBe(false);
    expect(add({ boot: 1, seq: 99, run: runOf(1) }, 1_000)).toBe(false);
    expect(table.isFresh(ada.peerId, MAX)).toBe(false);
    expect(stored()?.seq).toBe(5);
  });

  it('treats a higher boot counter as a restart, regardless of the sequence number', () => {
    const { verdict: result } = tableOf();
    result({ boot: 1, seq: 900, run: runOf(1) });
    expect(result({ boot: 2, seq: 1, run: runOf(2) }, 1)).toEqual({
      isNew: true,
      isDuplicate: false,
    });
    const late = result({ boot: 1, seq: 901, run: runOf(1) }, 1);
    expect(late).toEqual({ isNew: false, isDuplicate: false });
  });

  it('lets a forwarder make an announcement older, but never younger', () => {
    const { book: table, take: add } = tableOf();
    add({ ageMs: MAX - 5_000 }, 10_000);
    expect(table.isFresh(ada.peerId, 14_999)).toBe(true);
    expect(table.isFresh(ada.peerId, 15_000)).toBe(false);
    const other = tableOf();
    other.take({ ageMs: -1e9 }, 10_000);
    expect(other.book.isFresh(ada.peerId, 10_000 + MAX)).toBe(false);
  });

  it('accepts two runs with the same boot counter, and follows the survivor at once', () => {
    const { book: table, verdict: result, held: stored } = tableOf();
    result({ boot: 3, seq: 1, run: runOf(1) });
    const both = { isNew: true, isDuplicate: true };
    expect(result({ boot: 3, seq: 40, run: runOf(2), draining: true }, 1)).toEqual(both);
    expect(result({ boot: 3, seq: 2, run: runOf(1) }, 2)).toEqual(both);
    expect(stored()).toMatchObject({ seq: 2, draining: false });
    expect(result({ boot: 3, seq: 40, run: runOf(2) }, MAX)).toEqual({ ...both, isNew: false });
    expect(table.isFresh(ada.peerId, MAX + 2)).toBe(false);
  });

  it('accepts a lower boot counter only from the peer itself, and after that by gossip', () => {
    const { take: add, verdict: result, held: stored } = tableOf();
    add({ boot: 9, seq: 7, run: runOf(9) });
    const back = { boot: 4, run: runOf(4) };
    expect(result({ ...back, seq: 1 })).toEqual({ isNew: false, isDuplicate: false });
    expect(result({ ...back, seq: 1, own: true })).toEqual({ isNew: true, isDuplicate: true });
    expect(add({ ...back, seq: 2 })).toBe(true);
    expect(add({ boot: 9, seq: 7, run: runOf(9) })).toBe(false);
    expect(stored()).toMatchObject({ boot: 4, seq: 2 });
  });

  it('tracks a bounded number of runs per peer', () => {
    const { take: add } = tableOf();
    for (let id = 1; id <= 5; id++) add({ boot: 1, seq: 10, run: runOf(id) });
    expect(add({ boot: 1, seq: 10, run: runOf(2) })).toBe(false);
    expect(add({ boot: 1, seq: 10, run: runOf(1) })).toBe(true);
  });

  it('keeps the latest announcement in any arrival order', async () => {
    const received = fc.record({ boot: fc.nat(3), seq: fc.nat(20) });
    await fc.assert(
      fc.property(fc.array(received, { minLength: 1, maxLength: 30 }), (words) => {
        const { take: add, held: stored } = tableOf();
        for (const w of words) add({ ...w, run: runOf(w.boot) });
        const rank = (w: { boot: number; seq: number }): number => w.boot * 1_000 + w.seq;
        const last = stored();
        expect(last && rank(last)).toBe(Math.max(...words.map(rank)));
      }),
    );
  });

  it('drops peers that left the roster', () => {
    const { book: table, take: add } = tableOf();
    add({});
    table.retain((peer: PeerId) => peer !== ada.peerId);
    expect(table.get(ada.peerId)).toBeUndefined();
  });
});
