/** Tests that a subscriber learns of every lost channel message, in virtual time. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import type { DirectHandler } from '../../src/base/ports.ts';
import { Channels, type ChannelsDeps } from '../../src/net/channels.ts';
import { createRng } from '../sim/random.ts';
import { testClock } from '../support/world.ts';
import { loneChannelDeps } from './channel-deps.ts';

const ADA = 'ada' as PeerId;
const BEN = 'ben' as PeerId;

/** Ada publishes and Ben subscribes. Gossip is independent of their connection, as with a relay. */
class Pair {
  readonly clock = testClock();
  readonly ben: Channels;
  /** The delay of the next gossip message, or undefined to lose it. */
  delayMs: () => number | undefined = () => 0;
  /** Decides for each report, and for each response. */
  isReportLost = (): boolean => false;
  aheadMs = 0;
  /** The number of timers that the hosts have set. */
  timers = 0;
  reports = 0;
  #ada: Channels;
  #boot = 0;
  #isConnected = false;
  #onGossip: ((body: Uint8Array) => void) | undefined;
  #onReport: DirectHandler | undefined;

  constructor() {
    const deps = this.#deps(BEN);
    this.ben = new Channels({
      ...deps,
      direct: {
        ...deps.direct,
        request: async () => Uint8Array.of(0xa0),
        handle: (_, handler) => {
          this.#onReport = handler;
        },
      },
      gossip: {
        ...deps.gossip,
        subscribe: (_topic, _accept, handler, low) => {
          this.#onGossip = (body) => {
            if (!low?.isStale(ADA, body)) handler(ADA, body);
          };
        },
      },
    });
    this.#ada = this.#startAda();
  }

  connect(isConnected = true): void {
    this.#isConnected = isConnected;
    this.#ada.peerChanged(BEN);
    this.ben.peerChanged(ADA);
  }

  restart(): void {
    this.#ada.stop();
    this.#ada = this.#startAda();
    this.connect(this.#isConnected);
  }

  async publish(text: string, channel = 'a'): Promise<void> {
    await this.#ada.publish(channel, text);
    await this.advance(50);
  }

  async lose(): Promise<void> {
    this.delayMs = () => undefined;
    await this.publish('lost');
    this.delayMs = () => 0;
  }

  async advance(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 500) {
      this.clock.advance(Math.min(left, 500));
      await new Promise(setImmediate);
    }
  }

  /** Returns a function that takes the queued events: each message's text, or `lagged`. */
  subscribe(channel = 'a'): () => string[] {
    const queue = this.ben.subscribe(channel, new AbortController().signal);
    return () => {
      const seen: string[] = [];
      for (let one = queue.take(); one !== undefined; one = queue.take()) {
        if (one.kind === 'lagged') seen.push(`missed ${one.missed}`);
        else seen.push(one.value.kind === 'message' ? one.value.message : one.value.kind);
      }
      return seen;
    };
  }

  #deps(self: PeerId): ChannelsDeps {
    const deps = loneChannelDeps(self);
    return {
      ...deps,
      clock: {
        now: this.clock.now,
        wallMs: () => this.clock.wallMs() + (self === ADA ? this.aheadMs : 0),
        after: (ms, callback) => {
          this.timers++;
          return this.clock.after(ms, callback);
        },
      },
      direct: { ...deps.direct, bootOf: () => (this.#isConnected ? this.#boot : undefined) },
    };
  }

  #startAda(): Channels {
    const deps = this.#deps(ADA);
    const request = async (_to: PeerId, _topic: string, body: Uint8Array) => {
      this.reports++;
      const response = this.isReportLost() ? undefined : await this.#onReport?.(ADA, body);
      if (response === undefined || this.isReportLost()) throw new Error('timeout');
      return response;
    };
    const broadcast = async (_topic: string, body: Uint8Array) => {
      const delayMs = this.delayMs();
      if (delayMs !== undefined) this.clock.after(delayMs, () => this.#onGossip?.(body));
      return [BEN];
    };
    return new Channels({
      ...deps,
      boot: ++this.#boot,
      direct: { ...deps.direct, request },
      gossip: { ...deps.gossip, broadcast },
    });
  }
}

function connected() {
  const pair = new Pair();
  pair.connect();
  return { pair, take: pair.subscribe() };
}

describe('on random schedules', () => {
  it('each message arrives once, or `lagged` follows its publish and precedes the next', async () => {
    let losses = 0;
    for (let seed = 1; seed <= 300; seed++) {
      const rng = createRng(seed);
      const pair = new Pair();
      pair.delayMs = () => (rng.chance(0.15) ? undefined : rng.pick([0, 0, 0, 200, 3_000]));
      pair.isReportLost = () => rng.chance(0.3);
      const subscribe = (channel: string) => ({
        channel,
        take: pair.subscribe(channel),
        seen: [] as string[],
        /** For each message, the number of events that the subscriber had at its publish. */
        owed: new Map<number, number>(),
      });
      const subscribers = [subscribe('a')];
      for (let n = 0; n < 1 + (seed % 25); n++) {
        if (rng.chance(0.3)) pair.connect(rng.chance(0.6));
        if (rng.chance(0.1)) subscribers.push(subscribe(rng.pick(['a', 'b'])));
        pair.aheadMs = rng.chance(0.05) ? rng.pick([-60_000, 60_000]) : 0;
        const channel = rng.pick(['a', 'a', 'b']);
        for (const one of subscribers) {
          one.seen.push(...one.take());
          if (one.channel === channel) one.owed.set(n, one.seen.length);
        }
        await pair.publish(`${n}`, channel);
        if (rng.chance(0.07)) pair.restart();
        await pair.advance(rng.pick([0, 0, 500, 2_500]));
      }
      pair.isReportLost = () => false;
      pair.connect();
      // The slowest message takes 3 seconds, and restarts the 2 seconds of waiting for the next.
      await pair.advance(5_000);
      for (const { seen, take, owed } of subscribers) {
        seen.push(...take());
        for (const [n, since] of owed) {
          const context = `seed ${seed}, message ${n}: ${seen}`;
          const first = seen.slice(since).find((one) => one === 'lagged' || Number(one) >= n);
          expect([`${n}`, 'lagged'], context).toContain(first);
          expect(seen.indexOf(`${n}`), context).toBe(seen.lastIndexOf(`${n}`));
          if (!seen.includes(`${n}`)) losses++;
        }
      }
    }
    expect(losses).toBeGreaterThan(300);
  });

  it('reordering and reconnecting cause no warning, and idle hosts do nothing', async () => {
    for (let seed = 1; seed <= 30; seed++) {
      const rng = createRng(seed);
      const { pair, take } = connected();
      pair.delayMs = () => rng.pick([0, 100, 1_900]);
      const texts = Array.from({ length: 60 }, (_, n) => `${n}`);
      for (const text of texts) {
        pair.connect(rng.chance(0.9));
        await pair.publish(text);
      }
      await pair.advance(4_000);
      const { timers, reports } = pair;
      await pair.advance(10_000);
      expect(take(), `seed ${seed}`).toEqual(texts);
      expect(pair).toMatchObject({ timers, reports });
    }
  });
});

describe("a subscriber's host", () => {
  it('does not warn of a new member, but of a removed one', async () => {
    const pair = new Pair();
    const take = pair.subscribe();
    pair.connect();
    await pair.publish('one');
    pair.ben.retain(() => true);
    expect(take()).toEqual(['one']);
    pair.ben.retain(() => false);
    expect(take()).toEqual(['lagged']);
  });

  it('merges consecutive gaps, and bounds the held messages', async () => {
    const { pair, take } = connected();
    for (let n = 0; n < 300; n++) pair.restart();
    expect(take()).toEqual(['lagged']);
    await pair.lose();
    // All arrive at the same moment, before the timeout can end the wait.
    pair.connect(false);
    const arrival = pair.clock.now() + 129 * 50;
    pair.delayMs = () => arrival - pair.clock.now();
    for (let n = 0; n < 129; n++) await pair.publish('x');
    expect(take()).toEqual(['lagged', ...Array(129).fill('x')]);
  });

  it('gives a slow subscriber no count if the overflow included a gap', async () => {
    const { pair, take } = connected();
    await pair.lose();
    for (const expected of ['lagged', 'missed 4']) {
      for (let n = 0; n < 260; n++) await pair.publish('x');
      expect(take().slice(0, 2)).toEqual([expected, 'x']);
    }
  });
});
