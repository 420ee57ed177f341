/**
 * Tests what the announcer publishes about its own host, and how it handles announcements from
 * newer releases. gossip.test.ts covers the rest over real streams.
 */

import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import { verifyAnnouncement } from '../../src/net/announcement.ts';
import { Announcer, type AnnouncerDeps } from '../../src/net/announcer.ts';
import { ada, admit, ben, chainWith, cyd } from '../roster/support.ts';
import { testSettings } from '../support/settings.ts';
import { quietLogger, testClock } from '../support/world.ts';

const { view } = chainWith([admit(ben), admit(cyd)]);

function announcerWith(deps: Partial<AnnouncerDeps>) {
  const published: Uint8Array[] = [];
  /** Fake transports that capture outgoing frames and inject incoming ones. */
  const sent: Uint8Array[] = [];
  let gossip: (from: PeerId, body: Uint8Array) => boolean = () => false;
  let connect: (peer: PeerId) => void = () => {};
  const announcer = new Announcer(
    {
      boot: 1,
      run: new Uint8Array(8),
      version: '0.0.0',
      name: undefined,
      state: {
        partyReady: true,
        draining: false,
        suites: [],
        protocols: [],
        load: 0,
      },
    },
    {
      signer: ada,
      clock: testClock(),
      log: quietLogger,
      settings: testSettings(),
      roster: () => view,
      direct: {
        send: async (_peer, _topic, body) => void sent.push(body),
        request: async () => new Uint8Array(),
        note: () => true,
        handle: () => {},
        onNote: () => {},
        connected: () => [],
        onPeer: (listener) => {
          connect = (peer) => listener(peer, true);
          return () => {};
        },
      },
      gossip: {
        publish: async (_topic, body) => void published.push(body),
        subscribe: (_topic, accept, hear) => {
          gossip = (from, body) => {
            const accepted = accept(from, body);
            if (accepted) hear(from, body);
            return accepted;
          };
        },
      },
      addrs: () => [],
      onAnnouncement: () => {},
      onDuplicateIdentity: () => {},
      ...deps,
    },
  );
  return {
    announcer,
    published,
    sent,
    hear: (from: PeerId, body: Uint8Array) => gossip(from, body),
    meet: (peer: PeerId) => connect(peer),
  };
}

it('samples and clamps resource usage for each announcement', async () => {
  let load1 = 0.5;
  const resources = () => ({ freeMemory: 7, cpus: 4, load1 });
  const { announcer, published } = announcerWith({ resources });
  await announcer.start();
  load1 = Number.NaN;
  await announcer.flush();
  await announcer.stop();
  const fields = published.map((body) => verifyAnnouncement(view.clusterId, body).resources);
  expect(fields).toEqual([
    { freeMemory: 1, cpus: 4, load1: 0.5 },
    { freeMemory: 1, cpus: 4, load1: 0 },
  ]);
});

it('announces at once when the interval changes, and then at the new interval', async () => {
  const clock = testClock();
  const settings = testSettings();
  const { announcer, published } = announcerWith({ clock, settings });
  await announcer.start();
  settings.replace({ ...settings.current, logLevel: 'debug' });
  expect(published).toHaveLength(1);
  settings.replace({ ...settings.current, announceInterval: 3_000 });
  expect(published).toHaveLength(2);
  clock.advance(10_000);
  expect(published).toHaveLength(5);
  await announcer.stop();
});

it('omits resource usage if there is no sampler', () => {
  expect(announcerWith({}).announcer.self()).not.toHaveProperty('resources');
});

it('announces that the host was restored', async () => {
  const { announcer, published } = announcerWith({});
  await announcer.flush({ restored: 'voter' });
  await announcer.stop();
  expect(verifyAnnouncement(view.clusterId, published[0]!)).toMatchObject({ restored: 'voter' });
});

it.each([
  ['0.6.0', 0],
  ['0.7.0', 1],
])('of a host that runs %s, keeps %i forwarded announcements', (version, count) => {
  const { announcer, hear } = announcerWith({});
  const fields = { ...announcer.self(), peerId: ben.peerId, version };
  hear(ben.peerId, ben.seal(`bzzz/${view.clusterId}/announce/1`, encode(fields)));
  expect(announcer.fresh()).toHaveLength(count);
});

describe('an announcement from a newer release', () => {
  const newer = (more: object): Uint8Array => {
    const fields = { ...announcerWith({}).announcer.self(), peerId: ben.peerId, ...more };
    return ben.seal(`bzzz/${view.clusterId}/announce/1`, encode(fields));
  };

  it('is parsed without its unknown fields and forwarded unchanged', async () => {
    const host = announcerWith({});
    const received = newer({
      mood: 'good',
      resources: { freeMemory: 1, cpus: 2, load1: 0, gpus: 1 },
    });
    await host.announcer.start();
    expect(host.hear(ben.peerId, received)).toBe(true);
    expect(host.announcer.fresh()).toMatchObject([
      { peerId: ben.peerId, resources: { freeMemory: 1, cpus: 2, load1: 0 } },
    ]);
    expect(host.announcer.fresh()[0]).not.toHaveProperty('mood');
    host.meet(cyd.peerId);
    await host.announcer.stop();
    expect(host.sent.some((frame) => Buffer.from(frame).includes(Buffer.from(received)))).toBe(
      true,
    );
  });

  it('is rejected if it marks an unknown field as required', async () => {
    const host = announcerWith({});
    expect(host.hear(ben.peerId, newer({ mood: 'good', must: ['mood'] }))).toBe(false);
    expect(host.announcer.fresh()).toEqual([]);
    expect(host.announcer.counters.forged).toBe(1);
  });
});
