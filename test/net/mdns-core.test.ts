/**
 * Tests the timing of mDNS queries and responses in virtual time, on one host and on simulated
 * LANs.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  emptyMdns,
  MAX_INTERVAL_MS,
  type MdnsEffect,
  type MdnsEvent,
  stepMdns,
} from '../../src/net/mdns/core.ts';
import { createRng } from '../sim/random.ts';
import { VirtualTime } from '../sim/time.ts';
import { MdnsLan } from '../support/mdns-lan.ts';

type SentPacket = { readonly at: number; readonly type: MdnsEffect['type']; readonly link: string };

const HOUR = 3_600_000;
const MINUTE = 60_000;

/** A single host with no neighbours on its links. */
function host(jitter: () => number = () => 0.5) {
  const time = new VirtualTime(100_000);
  const sent: SentPacket[] = [];
  let state = emptyMdns;
  let cancel = (): void => undefined;
  const step = (event: MdnsEvent): void => {
    const next = stepMdns(state, { ...event, now: time.now }, { jitter });
    state = next.state;
    cancel();
    for (const effect of next.effects) {
      if (effect.type === 'wake') {
        cancel = time.at(effect.at - time.now, () => step({ type: 'tick' }));
      } else {
        sent.push({ at: time.now, ...effect });
      }
    }
  };
  const links = (...names: string[]) =>
    step({ type: 'links', links: new Map(names.map((name) => [name, 0])) });
  const misses = (...peers: string[]) => step({ type: 'missing', peers });
  const asked = (more: Partial<Extract<MdnsEvent, { type: 'query' }>> = {}) =>
    step({
      type: 'query',
      link: 'a',
      from: 'ben',
      listsSelf: false,
      isDuplicate: false,
      truncated: false,
      ...more,
    });
  const times = (type: 'query' | 'respond', link = 'a') =>
    sent.filter((s) => s.type === type && s.link === link).map((s) => s.at);
  return { time, step, links, misses, asked, times, spoken: sent };
}

/** A host that has sent its unsolicited responses and is missing no member. */
function settled(jitter?: () => number) {
  const h = host(jitter);
  h.links('a');
  h.time.run(10_000);
  h.spoken.length = 0;
  return h;
}

describe('queries', () => {
  it('start after 20 to 120 ms, repeat after 1 s, and then at least double the interval', async () => {
    await fc.assert(
      fc.property(fc.integer(), (seed) => {
        const h = host(createRng(seed).next);
        h.misses('ben');
        h.links('a');
        h.time.run(24 * HOUR);
        const asked = h.times('query');
        const waits = asked.slice(1).map((at, i) => Math.round(at - (asked[i] ?? 0)));
        expect(asked[0]).toBeGreaterThanOrEqual(20);
        expect(asked[0]).toBeLessThanOrEqual(120);
        expect(waits[0]).toBeGreaterThanOrEqual(1_000);
        for (const [i, wait] of waits.entries()) {
          if (i > 0)
            expect(wait).toBeGreaterThanOrEqual(
              Math.min(MAX_INTERVAL_MS, 2 * (waits[i - 1] ?? 0) - 1) - 0.001,
            );
          expect(wait).toBeLessThanOrEqual(MAX_INTERVAL_MS);
        }
      }),
      { seed: 1, numRuns: 200 },
    );
  });

  it('are sent only while a member is missing', () => {
    const h = host();
    h.links('a');
    h.time.run(HOUR);
    expect(h.times('query')).toEqual([]);
    h.misses('ben', 'cyd');
    h.time.run(5_000);
    const count = h.times('query').length;
    expect(count).toBeGreaterThan(1);
    h.misses();
    h.time.run(24 * HOUR);
    expect(h.times('query')).toHaveLength(count);
  });

  it('restart when another member goes missing, but not when one of several returns', () => {
    const h = host();
    h.links('a');
    h.misses('ben', 'cyd');
    h.time.run(HOUR);
    const before = h.times('query').length;
    h.misses('ben');
    h.time.run(MINUTE);
    expect(h.times('query')).toHaveLength(before);
    h.misses('ben', 'dan');
    h.time.run(MINUTE);
    expect(h.times('query').length).toBeGreaterThan(before + 3);
  });

  it('are limited to one per second, however often members come and go', () => {
    const h = host(() => 0);
    h.links('a');
    for (let i = 0; i < 1_000; i++) {
      h.misses(...(i % 2 === 0 ? ['ben'] : []));
      h.time.run(37);
    }
    const asked = h.times('query');
    expect(asked.length).toBeGreaterThan(5);
    for (const [i, at] of asked.entries()) {
      if (i > 0) expect(at - (asked[i - 1] ?? 0)).toBeGreaterThanOrEqual(1_000);
    }
  });

  it('restart only on the new link when an interface appears', () => {
    const h = host();
    h.links('a');
    h.misses('ben');
    h.time.run(HOUR);
    const before = h.times('query', 'a').length;
    h.links('a', 'b');
    h.time.run(MINUTE);
    expect(h.times('query', 'a')).toHaveLength(before);
    expect(h.times('query', 'b').length).toBeGreaterThan(4);
    h.links('a');
    const last = h.times('query', 'b').length;
    h.time.run(24 * HOUR);
    expect(h.times('query', 'b')).toHaveLength(last);
  });

  it("respect a link's initial delay", () => {
    const h = host();
    h.misses('ben');
    h.step({
      type: 'links',
      links: new Map([
        ['a', 0],
        ['b', 1_000],
      ]),
    });
    h.time.run(1_000);
    h.misses();
    h.time.run(MINUTE);
    expect(h.times('query', 'a')).toHaveLength(1);
    expect(h.times('query', 'b')).toHaveLength(0);
  });

  it("are suppressed by another host's duplicate with probability 3/4 when nearly due", () => {
    const second = (jitter: number, same: boolean, afterMs: number): number | undefined => {
      const h = host(() => jitter);
      h.misses('ben');
      h.links('a');
      h.time.run(200 + afterMs);
      h.asked({ isDuplicate: same });
      h.time.run(10_000);
      return h.times('query')[1];
    };
    const own = second(0.5, false, 700) ?? 0;
    expect(second(0.5, true, 700)).toBeGreaterThan(own + 500);
    // A duplicate right after our own query does not suppress the next one.
    expect(second(0.5, true, 0)).toBe(own);
    expect(second(0.8, true, 700)).toBeLessThan(1_200);
  });
});

describe('responses', () => {
  it('are sent twice unsolicited on a new link, one second apart', () => {
    const h = host();
    h.links('a');
    h.time.run(HOUR);
    const [first = 0, second, ...more] = h.times('respond');
    expect(first).toBeLessThanOrEqual(120);
    expect(second).toBe(first + 1_000);
    expect(more).toEqual([]);
  });

  it('are delayed by 20 to 120 ms and shared by all queriers', () => {
    const h = settled();
    h.asked({ from: 'ben' });
    h.asked({ from: 'cyd' });
    h.time.run(MINUTE);
    expect(h.times('respond')).toEqual([10_070]);
  });

  it('are suppressed if the query lists this host as a known answer', () => {
    const h = settled();
    h.asked({ listsSelf: true });
    h.time.run(MINUTE);
    expect(h.spoken).toEqual([]);
  });

  it('wait for the rest of a truncated query, and are suppressed if it lists this host', () => {
    const h = settled();
    h.asked({ truncated: true });
    h.time.run(300);
    h.step({ type: 'known-answer', link: 'a', from: 'ben' });
    h.time.run(MINUTE);
    expect(h.times('respond')).toEqual([]);
    const asked = h.time.now;
    h.asked({ truncated: true });
    h.asked({ truncated: true, from: 'cyd' });
    h.step({ type: 'known-answer', link: 'a', from: 'ben' });
    h.time.run(MINUTE);
    expect(h.times('respond')).toEqual([asked + 450]);
  });

  it('are limited to one per second, even with a thousand queriers', () => {
    const h = settled();
    for (let i = 0; i < 1_000; i++) {
      h.asked({ from: `10.0.0.${i}` });
      h.time.run(10);
    }
    const answers = h.times('respond');
    expect(answers.length).toBeGreaterThan(8);
    expect(answers.length).toBeLessThanOrEqual(11);
  });
});

describe('a LAN of ten hosts', () => {
  const TEN = Array.from({ length: 10 }, (_, i) => i);
  const lan = (seed: number) => {
    const time = new VirtualTime(1_000_000);
    return { time, hosts: new MdnsLan(10, time, createRng(seed).next) };
  };

  it('connects within two seconds of a simultaneous start, with few packets, and then goes quiet', () => {
    let first = 0;
    for (let seed = 0; seed < 30; seed++) {
      const { time, hosts } = lan(seed);
      for (const i of TEN) hosts.start(i);
      time.run(2_000);
      expect(hosts.isMeshed(), `seed ${seed}`).toBe(true);
      time.run(HOUR);
      expect(hosts.packets(0, MINUTE), `seed ${seed}`).toBeLessThanOrEqual(40);
      expect(hosts.packets(5_000, HOUR), `seed ${seed}`).toBe(0);
      first += hosts.packets(0, MINUTE);
    }
    console.log(JSON.stringify({ bench: 'mdns-ten-hosts', first_minute_per_s: first / 30 / 60 }));
  });

  it('backs off while one host is offline, and finds it when it returns', () => {
    let late = 0;
    for (let seed = 0; seed < 30; seed++) {
      const { time, hosts } = lan(seed);
      for (const i of TEN) hosts.start(i);
      time.run(MINUTE);
      hosts.kill(9);
      time.run(2 * HOUR);
      const [first, second] = [
        hosts.packets(MINUTE, MINUTE + HOUR),
        hosts.packets(MINUTE + HOUR, 1e9),
      ];
      expect(first, `seed ${seed}`).toBeLessThan(110);
      expect(second, `seed ${seed}`).toBeLessThan(20);
      expect(hosts.sent.filter((p) => p.at > MINUTE && p.type === 'respond')).toEqual([]);
      hosts.start(9);
      time.run(2_000);
      expect(hosts.isMeshed(), `seed ${seed}`).toBe(true);
      late += second;
    }
    console.log(JSON.stringify({ bench: 'mdns-one-away', second_hour_packets: late / 30 }));
  });
});
