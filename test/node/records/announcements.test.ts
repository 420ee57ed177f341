/** Reading a member's latest announcement at its registry address. */
import { describe, expect, it } from 'vitest';
import type { Signer } from '../../../src/base/ports.ts';
import type { Backend } from '../../../src/base/switch.ts';
import {
  type Announcement,
  AnnouncementTable,
  signAnnouncement,
  verifyAnnouncement,
} from '../../../src/net/announcement.ts';
import { AnnouncementLookup } from '../../../src/net/announcement-lookup.ts';
import { Announcements, announcementKind } from '../../../src/node/records/announcements.ts';
import { parseConcrete } from '../../../src/ucxl/parse.ts';
import { registryAddress } from '../../../src/ucxl/protocol-addresses.ts';
import { ada, admit, ben, chainWith, cyd, dov, eve, fay } from '../../roster/support.ts';
import { MemoryNet } from '../../support/memory-net.ts';
import { testSettings } from '../../support/settings.ts';
import { quietLogger, testClock } from '../../support/world.ts';

const { view } = chainWith([ben, cyd, dov, eve].map((who) => admit(who)));
const { clusterId } = view;
const kind = announcementKind(clusterId, 'lab');

function announcementOf(who: Signer, seq = 1, boot = 1): Uint8Array {
  const announcement: Announcement = {
    v: 1,
    peerId: who.peerId,
    boot,
    seq,
    run: new Uint8Array(8),
    addrs: [],
    role: null,
    partyReady: true,
    draining: false,
    capabilities: { suites: [], protocols: [] },
    load: 0,
    rosterEpoch: view.epoch,
    version: '0.0.0',
  };
  return signAnnouncement(clusterId, who, announcement);
}

const at = (who: Signer) => parseConcrete(`${formatOf(who)}`);
const formatOf = (who: Signer): string => {
  const { agent, role, project, task, path } = registryAddress('lab', who.peerId);
  return `ucxl://${agent}:${role}@${project}:${task}/${path}`;
};

/**
 * Creates the hosts of one cluster, each with its own announcement cache.
 */
function setup() {
  const net = new MemoryNet();
  const clock = testClock();
  const host = (who: Signer) => {
    const cache = new AnnouncementTable();
    const receive = (signed: Uint8Array, ageMs = 0) =>
      cache.add(
        { announcement: verifyAnnouncement(clusterId, signed), signed, ageMs },
        clock.now(),
      );
    receive(announcementOf(who));
    const words = new AnnouncementLookup({
      settings: testSettings(),
      self: who.peerId,
      clock,
      log: quietLogger,
      roster: () => view,
      direct: net.join(who.peerId).direct,
      announcer: { entry: (peer) => cache.get(peer) },
    });
    const roster = { view, self: who.peerId };
    const places = new Announcements({ kind, lookup: words, roster, clock });
    const open = (whose: Signer, backend: Backend = 'hybrid') => places.open(at(whose), backend);
    return { hear: receive, words, places, open, leave: () => net.leave(who.peerId) };
  };
  return { host, clock, net };
}

describe('the announcement record kind', () => {
  it("accepts a member's signed announcement only at that member's address", () => {
    expect(kind.verify(at(ben), announcementOf(ben))).toEqual({
      writer: ben.peerId,
      type: 'application/vnd.bzzz.announcement+cbor',
    });
    expect(() => kind.verify(at(ben), announcementOf(cyd))).toThrow(
      /is not the announcement address of/,
    );
    const elsewhere = parseConcrete(formatOf(ben).replace('lab', 'den'));
    expect(kind.matches(elsewhere)).toBe(false);
    expect(() => kind.verify(elsewhere, announcementOf(ben))).toThrow(
      /is not the announcement address of/,
    );
  });

  it('rejects an announcement that has any byte changed or is too long', () => {
    const good = announcementOf(ben);
    for (let i = 0; i < good.length; i++) {
      const bad = Uint8Array.from(good, (byte, j) => (i === j ? byte ^ 1 : byte));
      expect(() => kind.verify(at(ben), bad), `byte ${i}`).toThrow();
    }
    expect(() => kind.verify(at(ben), new Uint8Array(4_097))).toThrow('announcement is too large');
  });
});

describe('the latest announcement', () => {
  it('is returned with its age, and is stale if the member is silent', async () => {
    const { host, clock } = setup();
    const { hear: receive, open } = host(ada);
    receive(announcementOf(ben, 7), 2_000);
    clock.advance(10_000);
    expect(await open(ben)).toMatchObject({
      address: formatOf(ben),
      writer: ben.peerId,
      source: 'cache',
      stale: false,
      version: null,
      holders: [ada.peerId],
      time: '2025-12-31T23:59:58.000Z',
    });
    clock.advance(20_000);
    expect(await open(ben)).toMatchObject({ stale: true, source: 'cache' });
    expect(await open(ada)).toMatchObject({ stale: false, source: 'local' });
  });

  it('is fetched from the member itself if none was received recently', async () => {
    const { host, clock } = setup();
    const { open, hear: receive } = host(ada);
    receive(announcementOf(ben, 7));
    const itself = host(ben);
    itself.hear(announcementOf(ben, 8));
    expect(await open(ben)).toMatchObject({ source: 'cache' });
    clock.advance(40_000);
    itself.hear(announcementOf(ben, 9));
    expect(await open(ben)).toMatchObject({
      source: 'sync',
      stale: false,
      holders: [ben.peerId],
    });
  });

  it('is fetched from another host if the member is offline', async () => {
    const { host, clock } = setup();
    const { open } = host(ada);
    await expect(open(ben)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    host(cyd).hear(announcementOf(ben, 3), 60_000);
    host(dov).hear(announcementOf(ben, 2), 1);
    clock.advance(1);
    const found = await open(ben);
    expect(found).toMatchObject({ stale: true, source: 'sync', holders: [cyd.peerId] });
    await expect(open(ben, 'mock')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('needs a majority on the backend dht, unless the member itself responds', async () => {
    const { host } = setup();
    const { open, hear: receive } = host(ada);
    receive(announcementOf(ben, 5));
    host(cyd);
    await expect(open(ben, 'real')).rejects.toMatchObject({ code: 'NO_QUORUM' });
    host(ben).hear(announcementOf(ben, 6));
    expect(await open(ben, 'real')).toMatchObject({ holders: [ben.peerId], source: 'sync' });
  });

  it('is not found for a non-member', async () => {
    const { open } = setup().host(ada);
    await expect(open(fay)).rejects.toThrow(/no record found/);
  });

  it('of every known member is found by a pattern', () => {
    const { hear: receive, places } = setup().host(ada);
    receive(announcementOf(ben));
    const wanted = { agent: 'any', role: 'node', project: 'lab', task: 'registry', path: '**' };
    expect(places.find(wanted).map(({ address }) => address)).toEqual([ada, ben].map(formatOf));
    expect(places.find({ ...wanted, task: 'notes' })).toEqual([]);
  });
});
