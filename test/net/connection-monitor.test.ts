/** Tests the connection monitor with a fake clock and a simulated link. */

import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import type { NoteHandler } from '../../src/base/ports.ts';
import { ConnectionMonitor, type Piggyback } from '../../src/net/connection-monitor.ts';
import { overloadedClock } from '../support/overloaded-clock.ts';
import { testSettings } from '../support/settings.ts';
import { quietLogger, testClock } from '../support/world.ts';

const OPTIONS = { everyMs: 1_000, deadMs: 5_000, noStreamMs: 10_000, measureMs: 10_000 };
const A = 'a' as PeerId;
const B = 'b' as PeerId;

/** Two monitors joined by a link that has a one-way delay of `travelMs` and can be cut. */
function pair(travelMs = 4, clock = testClock(), piggyback?: Piggyback) {
  const state = { cut: false, streams: true, isReceiving: false, travelMs };
  const cuts: string[] = [];
  const sent: PeerId[] = [];
  const handlers = new Map<PeerId, NoteHandler>();
  const lastFrames = new Map<PeerId, number>();
  const deliver = (to: PeerId, from: PeerId, body: Uint8Array): void => {
    lastFrames.set(to, clock.now());
    handlers.get(to)?.(from, body);
  };
  const side = (self: PeerId, other: PeerId): ConnectionMonitor =>
    new ConnectionMonitor(OPTIONS, {
      self,
      ...(piggyback && { piggyback }),
      clock,
      log: quietLogger,
      settings: testSettings(),
      connectedMembers: () => [other],
      disconnect: (peer, reason) => void cuts.push(`${self} cuts ${peer}: ${reason.message}`),
      direct: {
        connected: () => (state.streams ? [other] : []),
        lastFrameAt: () => lastFrames.get(self) ?? Number.NEGATIVE_INFINITY,
        lastProgressAt: () => (state.isReceiving ? clock.now() : Number.NEGATIVE_INFINITY),
        onPeer: () => () => undefined,
        onNote: (_topic, handler) => void handlers.set(self, handler),
        note(to, _topic, body) {
          sent.push(self);
          if (!state.cut) clock.after(state.travelMs, () => deliver(to, self, body));
          return true;
        },
      },
    });
  const [a, b] = [side(A, B), side(B, A)];
  a.start();
  // Real hosts never start at the same instant.
  clock.advance(300);
  b.start();
  /** Advances the clock by a second in which both hosts receive other frames. */
  const busySecond = (): void => {
    for (const host of [A, B]) lastFrames.set(host, clock.now());
    clock.advance(1_000);
  };
  return { clock, state, cuts, sent, busySecond, a, b };
}

describe('ConnectionMonitor', () => {
  it('measures the round-trip time and keeps a responsive peer', () => {
    const { clock, cuts, a, b } = pair();
    clock.advance(60_000);
    expect([a.rtt(B), b.rtt(A)]).toEqual([8, 8]);
    expect(cuts).toEqual([]);
  });

  it('keeps and pings a peer whose pongs wait behind a large frame', () => {
    const { clock, state, cuts, sent } = pair();
    Object.assign(state, { cut: true, isReceiving: true });
    clock.advance(30_000);
    expect(cuts).toEqual([]);
    expect(sent.length).toBeGreaterThan(30);
  });

  it.each([
    [20, 25],
    [600, 61],
  ])('disconnects a peer that sends only block data for %i s after %i s', (sending, expected) => {
    const { clock, state, cuts, a } = pair();
    state.cut = true;
    let seconds = 0;
    for (; !cuts.some((cut) => cut.startsWith('a cuts')); seconds++) {
      if (seconds < sending) a.onBlockData(B);
      clock.advance(1_000);
    }
    expect(Math.abs(seconds - expected)).toBeLessThanOrEqual(1);
  });

  it('reports how long a peer has been silent before it disconnects it', () => {
    const { clock, state, cuts, a } = pair();
    clock.advance(60_000);
    expect(a.silentMs(B)).toBeLessThan(2_100);
    state.cut = true;
    clock.advance(2_600);
    expect([a.silentMs(B) ?? 0, cuts.length]).toEqual([expect.any(Number), 0]);
    expect(a.silentMs(B)).toBeGreaterThan(2_500);
  });

  it('sends about one message per second, and measures on both sides', () => {
    const { clock, sent, a, b } = pair();
    clock.advance(60_000);
    sent.length = 0;
    clock.advance(60_000);
    // One ping and pong in every second round, plus the other side's own ping every ten seconds.
    expect(sent.length).toBeGreaterThan(55);
    expect(sent.length).toBeLessThan(75);
    expect([a.rtt(B), b.rtt(A)]).toEqual([8, 8]);
  });

  it('pings only to measure while other frames arrive', () => {
    const { clock, cuts, sent, busySecond } = pair();
    clock.advance(60_000);
    sent.length = 0;
    for (let second = 0; second < 60; second++) busySecond();
    expect(sent.length).toBeLessThanOrEqual(2 * 2 * 6);
    expect(cuts).toEqual([]);
  });

  it.each([
    ['quiet', 0],
    ['busy', 4],
  ])('delivers a new payload on a %s stream within 4 s', (kind, moreMessages) => {
    const run = (next: Uint8Array | undefined) => {
      let payload: Uint8Array = Uint8Array.of(1);
      const received = new Map<PeerId, number | undefined>();
      const { clock, sent, busySecond } = pair(4, testClock(), {
        payload: () => payload,
        receive: (peer, bytes) => void received.set(peer, bytes[0]),
      });
      for (let second = 0; second < 22; second++) {
        if (second === 18) payload = next ?? payload;
        if (kind === 'busy') busySecond();
        else clock.advance(1_000);
      }
      return { messages: sent.length, received: [...received.values()] };
    };
    const changed = run(Uint8Array.of(2));
    expect(changed.received).toEqual([2, 2]);
    expect(changed.messages - run(undefined).messages).toBeLessThanOrEqual(moreMessages);
  });

  it('measures round trips that are longer than the ping interval', () => {
    const { clock, cuts, a, b } = pair(900);
    clock.advance(5_000);
    expect(a.minRttMs(B)).toBe(null);
    clock.advance(55_000);
    expect([a.rtt(B), b.rtt(A), a.minRttMs(B)]).toEqual([1_800, 1_800, 1_800]);
    expect(cuts).toEqual([]);
  });

  it('has a minimum after one pong, and keeps it when a pong is late', () => {
    const { clock, state, a } = pair();
    clock.advance(1_000);
    expect([a.minRttMs(B, 1), a.minRttMs(B)]).toEqual([8, null]);
    clock.advance(60_000);
    state.travelMs = 400;
    clock.advance(3_000);
    expect([a.rtt(B), a.minRttMs(B, 1)]).toEqual([800, 8]);
  });

  it('raises the minimum within 16 s if a busy path becomes slower', () => {
    const { clock, state, busySecond, a } = pair();
    clock.advance(60_000);
    state.travelMs = 150;
    for (let second = 0; second < 16; second++) busySecond();
    expect(a.minRttMs(B)).toBe(300);
  });

  it('disconnects an unplugged peer after the timeout, and not before', () => {
    const { clock, state, cuts, a, b } = pair();
    clock.advance(10_000);
    state.cut = true;
    clock.advance(4_900 - Math.max(a.silentMs(B) ?? 0, b.silentMs(A) ?? 0));
    expect(cuts).toEqual([]);
    clock.advance(2_000);
    expect(cuts.slice(0, 2).sort()).toEqual([
      'a cuts b: b is not responding',
      'b cuts a: a is not responding',
    ]);
  });

  it('closes a connection on which no direct stream opens', () => {
    const { clock, state, cuts } = pair();
    state.streams = false;
    clock.advance(9_000);
    expect(cuts).toEqual([]);
    clock.advance(4_000);
    expect(cuts).toContain('a cuts b: b did not open a direct stream');
  });

  it.each([
    ['is not responding', { cut: true }, OPTIONS.deadMs],
    ['did not open a direct stream', { streams: false }, OPTIONS.noStreamMs],
  ])('adds the grace period before it finds that a peer %s', (reason, fault, timeoutMs) => {
    const { clock, state, cuts } = pair(4, overloadedClock(350));
    Object.assign(state, fault);
    clock.advance(timeoutMs + 6_000);
    expect(cuts).toEqual([]);
    clock.advance(4_000);
    expect(cuts).toContain(`a cuts b: b ${reason}`);
  });

  it.each([4_900, 60_000])('keeps its peers after its own process stalls for %d ms', (ms) => {
    const { clock, cuts, a } = pair();
    clock.advance(20_000);
    while ((a.silentMs(B) ?? 0) < 900 || clock.now() % 1_000 !== 0) clock.advance(100);
    const stop = clock.now.bind(clock);
    let ahead = 0;
    clock.now = () => (stop() + ahead) as ReturnType<typeof stop>;
    ahead = ms;
    a.tick();
    expect(cuts).toEqual([]);
  });
});
