/** Tests in virtual time when three announcers stay quiet, and when they repeat themselves. */
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import type { PeerId, Term } from '../../src/base/brands.ts';
import { Listeners } from '../../src/base/listeners.ts';
import type { DirectHandler, Signer } from '../../src/base/ports.ts';
import { ageOf } from '../../src/net/announcement.ts';
import { Announcer } from '../../src/net/announcer.ts';
import { ada, admit, ben, chainWith, cyd, dov, eve, fay } from '../roster/support.ts';
import { overloadedClock } from '../support/overloaded-clock.ts';
import { testSettings } from '../support/settings.ts';
import { quietLogger, testClock } from '../support/world.ts';

const { view } = chainWith([admit(ben), admit(cyd)]);
const MINUTE = 60_000;

interface Host {
  readonly id: PeerId;
  readonly announcer: Announcer;
  readonly settings: ReturnType<typeof testSettings>;
  readonly handlers: Map<string, DirectHandler>;
  readonly links: Set<PeerId>;
  readonly linkListeners: Listeners<PeerId, [live: boolean]>;
  hear: (from: PeerId, body: Uint8Array) => void;
  addrs: readonly string[];
  gossiped: number;
  sentDirectly: number;
}

/**
 * Three connected hosts that have settled, with their counters at zero. Gossip reaches every host
 * that has a link.
 */
async function cluster(clock = testClock()) {
  const faults = { gossip: false, direct: false };
  const roster = { view };
  const hosts = new Map<PeerId, Host>();
  const create = (signer: Signer, boot = 1): Host => {
    const id = signer.peerId;
    const state = { partyReady: true, draining: false, suites: [], load: 0 };
    const host = {
      id,
      settings: testSettings(),
      handlers: new Map<string, DirectHandler>(),
      links: new Set<PeerId>(),
      linkListeners: new Listeners<PeerId, [live: boolean]>(),
      hear: (_from: PeerId, _body: Uint8Array) => {},
      addrs: [] as readonly string[],
      gossiped: 0,
      sentDirectly: 0,
    };
    const announcer: Announcer = new Announcer(
      {
        boot,
        run: new Uint8Array(8).fill(boot),
        version: '0',
        name: undefined,
        state: { ...state, protocols: [] },
      },
      {
        signer,
        clock,
        log: quietLogger,
        settings: host.settings,
        roster: () => roster.view,
        addrs: () => host.addrs,
        direct: {
          async send(to, topic, body) {
            if (faults.direct) throw new Error('the queue is full');
            if (topic === 'announce/sync') host.sentDirectly++;
            await hosts.get(to)?.handlers.get(topic)?.(id, body);
          },
          request: async () => new Uint8Array(),
          note: () => true,
          handle: (topic, handler) => void host.handlers.set(topic, handler),
          onNote: () => {},
          connected: () => [...host.links],
          onPeer: (listener) => host.linkListeners.add(listener),
        },
        gossip: {
          async publish(_topic, body) {
            host.gossiped++;
            if (faults.gossip || host.links.size === 0) return;
            for (const other of hosts.values()) {
              if (other.id !== id && other.links.size > 0) other.hear(id, body);
            }
          },
          subscribe: (_topic, _accept, hear) => {
            host.hear = hear;
          },
        },
        onAnnouncement: () => {},
        onDuplicateIdentity: () => {},
      },
    );
    const complete = Object.assign(host, { announcer });
    hosts.set(id, complete);
    return complete;
  };
  const [a, b, c] = [create(ada), create(ben), create(cyd)];
  const link = (one: Host, other: Host, live: boolean): void => {
    const ends = [[one, other] as const, [other, one] as const];
    for (const [host, { id }] of ends) host.links[live ? 'add' : 'delete'](id);
    for (const [host, { id }] of ends) host.linkListeners.emit(id, live);
  };
  /** @param check runs after every second. */
  const advance = async (ms: number, check = () => {}): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 1_000) {
      clock.advance(1_000);
      await setImmediate();
      check();
    }
  };
  for (const host of hosts.values()) await host.announcer.start();
  link(a, b, true);
  link(a, c, true);
  link(b, c, true);
  await advance(MINUTE);
  for (const host of hosts.values()) Object.assign(host, { gossiped: 0, sentDirectly: 0 });
  const areAllFresh = (): void => {
    expect([a, b, c].map(({ announcer }) => announcer.fresh().length)).toEqual([2, 2, 2]);
  };
  return { a, b, c, create, clock, faults, roster, link, advance, areAllFresh };
}

describe('idle hosts', () => {
  it('announce once in two minutes, and their announcements never expire', async () => {
    const { a, b, c, clock, advance, areAllFresh } = await cluster();
    await advance(10 * MINUTE, () => {
      areAllFresh();
      expect(ageOf(a.announcer.entry(a.id)!, clock.now())).toBeLessThanOrEqual(10_000);
    });
    expect([a, b, c].map((host) => [host.gossiped, host.sentDirectly])).toEqual(
      Array(3).fill([5, 0]),
    );
  });

  it('still report each announcement every 10 s to listeners, which use it to retry', async () => {
    const { a, b, advance } = await cluster();
    let reports = 0;
    a.announcer.onChange(({ peerId }) => (reports += Number(peerId === b.id)));
    await advance(MINUTE / 2);
    expect(reports).toBe(3);
  });

  it.each([
    [1_000, 116],
    [29_000, 4],
  ])('renew every 10 s even if they announce every %d ms', async (announceInterval, repeats) => {
    const { a, b, clock, advance } = await cluster();
    a.settings.replace({ ...a.settings.current, announceInterval });
    a.gossiped = 0;
    let reports = 0;
    a.announcer.onChange(({ peerId }) => (reports += Number(peerId === b.id)));
    await advance(116_000, () => {
      expect(ageOf(a.announcer.entry(b.id)!, clock.now())).toBeLessThanOrEqual(10_000);
    });
    expect([a.gossiped, reports - b.gossiped]).toEqual([repeats, 11]);
    await a.announcer.stop();
    await advance(MINUTE);
    expect(a.gossiped).toBe(repeats);
  });

  it('let the announcement of an offline host expire, and then are quiet again', async () => {
    const { a, b, c, link, advance } = await cluster();
    link(a, c, false);
    link(b, c, false);
    await advance(30_000);
    expect(a.announcer.latest(c.id)?.fresh).toBe(false);
    a.gossiped = 0;
    await advance(4 * MINUTE);
    expect(a.gossiped).toBe(2);
    link(a, c, true);
    expect(a.announcer.latest(c.id)?.fresh).toBe(true);
  });
});

describe('a restarted host', () => {
  it('gets the announcements of hosts that never saw it disconnect', async () => {
    const { a, b, c, create, advance } = await cluster();
    await c.announcer.stop();
    // The new streams replace the old ones before those time out, so only one side sees a change.
    const restarted = create(cyd, 2);
    await restarted.announcer.start();
    for (const { id } of [a, b]) {
      restarted.links.add(id);
      restarted.linkListeners.emit(id, true);
    }
    await advance(1_000);
    expect(restarted.announcer.fresh()).toHaveLength(2);
  });
});

it('two hosts that connect to a third at the same time learn of each other', async () => {
  const { a, b, c, create, link, advance } = await cluster();
  link(a, b, false);
  link(a, c, false);
  link(b, c, false);
  for (const { announcer } of [b, c]) await announcer.stop();
  await advance(MINUTE);
  const [first, second] = [create(ben, 2), create(cyd, 2)];
  // The third host sends its announcements to both before it receives any.
  for (const { id, announcer } of [first, second]) {
    await announcer.start();
    a.links.add(id);
    a.linkListeners.emit(id, true);
  }
  for (const host of [first, second]) {
    host.links.add(a.id);
    host.linkListeners.emit(a.id, true);
  }
  await advance(1_000);
  expect(second.announcer.latest(first.id)?.fresh).toBe(true);
  await advance(30_000);
  expect(first.announcer.latest(second.id)?.fresh).toBe(true);
});

it('an announcement counts even if it arrives before the roster entry of its host', async () => {
  const { a, create, link, roster, advance } = await cluster();
  const newcomer = create(dov);
  await newcomer.announcer.start();
  link(a, newcomer, true);
  await advance(1_000);
  expect(a.announcer.latest(newcomer.id)).toBeUndefined();
  roster.view = chainWith([admit(ben), admit(cyd), admit(dov)]).view;
  a.announcer.membersChanged();
  expect(a.announcer.latest(newcomer.id)?.fresh).toBe(true);
});

it('a host introduces the hosts that connected to it while it was starting', async () => {
  const { a, b, c, create, faults, link, advance } = await cluster();
  for (const { announcer } of [a, b, c]) await announcer.stop();
  faults.gossip = true;
  const restart = (signer: Signer): Host => create(signer, 2);
  const [starting, first, second] = [restart(ada), restart(ben), restart(cyd)];
  for (const host of [first, second]) {
    await host.announcer.start();
    link(starting, host, true);
  }
  await starting.announcer.start();
  await advance(1_000);
  expect(second.announcer.latest(first.id)?.fresh).toBe(true);
});

describe('a host repeats its announcement every 10 s', () => {
  it('while a member is online but not connected to it', async () => {
    const { a, b, c, link, advance, areAllFresh } = await cluster();
    link(a, c, false);
    await advance(4 * MINUTE, areAllFresh);
    expect([a.gossiped, b.gossiped, c.gossiped]).toEqual([24, 2, 24]);
  });

  it('if the operator has set that interval', async () => {
    const { a, b, advance } = await cluster();
    a.settings.replace({ ...a.settings.current, announceInterval: 10_000 });
    await advance(2 * MINUTE);
    expect([a.gossiped, b.gossiped]).toEqual([13, 1]);
  });

  it('but not if the operator has set an interval above the expiry time', async () => {
    const { a, advance, areAllFresh } = await cluster();
    a.settings.replace({ ...a.settings.current, announceInterval: MINUTE });
    await advance(4 * MINUTE + 20_000, areAllFresh);
    expect(a.gossiped).toBe(5);
  });

  it('after a gossip probe has failed, until one passes', async () => {
    const { a, faults, advance } = await cluster();
    faults.gossip = true;
    await advance(2 * MINUTE + 20_000);
    expect(a.announcer.probe.state.silent.length).toBeGreaterThanOrEqual(2);
    faults.gossip = false;
    await advance(10_000);
    expect(a.announcer.probe.state.silent).toEqual([]);
  });
});

describe('an overloaded host', () => {
  it('repeats its announcement for a member that is not connected only every 20 s', async () => {
    const { a, c, link, advance, areAllFresh } = await cluster(overloadedClock(350));
    link(a, c, false);
    await advance(5 * MINUTE, areAllFresh);
    expect(a.gossiped).toBe(15);
  });

  it('does not repeat its announcement after a failed gossip probe', async () => {
    const { a, faults, advance } = await cluster(overloadedClock(350));
    faults.gossip = true;
    await advance(4 * MINUTE);
    expect(a.gossiped).toBe(2);
  });
});

describe('a change', () => {
  it('is announced at once, and an update that changes nothing is not', async () => {
    const { a, b, advance } = await cluster();
    a.announcer.update({ partyReady: true });
    await advance(1_000);
    expect([a.gossiped, a.sentDirectly]).toEqual([0, 0]);
    a.announcer.update({ partyReady: false });
    await advance(1_000);
    expect([a.gossiped, a.sentDirectly, b.announcer.isReady(a.id)]).toEqual([1, 2, false]);
  });

  it('of the term is sent directly, and again if that fails', async () => {
    const { a, b, faults, advance } = await cluster();
    const termAtB = () => b.announcer.latest(a.id)?.announcement.term;
    faults.direct = true;
    a.announcer.update({ term: 7 as Term });
    await advance(1_000);
    expect(termAtB()).toBeUndefined();
    faults.direct = false;
    await advance(10_000);
    expect([termAtB(), a.gossiped]).toEqual([7, 0]);
  });

  it('that a join causes on all hosts of a large cluster is not gossiped', async () => {
    const { a, b, roster, advance } = await cluster();
    const atB = () => b.announcer.latest(a.id)?.announcement.restored === 'voter';
    a.announcer.update({ restored: 'voter' });
    await advance(1_000);
    expect([atB(), a.gossiped]).toEqual([true, 1]);
    roster.view = chainWith([ben, cyd, dov, eve, fay].map((host) => admit(host))).view;
    a.announcer.membersChanged();
    await advance(10_000);
    expect([atB(), a.gossiped]).toEqual([true, 1]);
  });

  it('of the position in a large cluster is not sent, because hosts read it from pings', async () => {
    const { a, b, c, roster, advance } = await cluster();
    const epochAt = ({ announcer }: Host) => announcer.latest(a.id)?.announcement.rosterEpoch;
    await advance(2_000);
    a.sentDirectly = 0;
    a.gossiped = 0;
    roster.view = chainWith([ben, cyd, dov, eve, fay].map((host) => admit(host))).view;
    a.announcer.membersChanged();
    await advance(12_000);
    expect([a.sentDirectly, a.gossiped, epochAt(b), epochAt(c)]).toEqual([0, 0, 2, 2]);
  });

  it('that no event reports is announced within 10 s', async () => {
    const { a, b, advance } = await cluster();
    a.addrs = ['/ip4/192.0.2.1/tcp/4750'];
    await advance(10_000);
    expect(b.announcer.latest(a.id)?.announcement.addrs).toEqual(a.addrs);
  });
});
