/** Tests clock skew detection: a clock is blamed only if a majority agrees on a different time. */

import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import type { Clock, NoteHandler } from '../../src/base/ports.ts';
import { ClockSkew, majorityOffset } from '../../src/net/clock-skew.ts';
import { testSettings } from '../support/settings.ts';
import { quietLogger, testClock } from '../support/world.ts';

const MINUTE_MS = 60_000;
const DAY_MS = 1_440 * MINUTE_MS;

describe('majorityOffset', () => {
  it.each<[string, number[], number | undefined]>([
    ['is 0 for a single host', [0], 0],
    ['is the median of clocks ten minutes apart', [0, 10, 5], 5],
    ['ignores one clock that is far ahead', [0, 0, 1_440], 0],
    ['follows the others if this host is far behind', [0, 1_440, 1_441, 1_439], 1_440],
    ['is undefined for two clocks that disagree', [0, 1_440], undefined],
    ['is undefined for a tie', [0, 1, 1_440, 1_441], undefined],
    ['is undefined if all clocks differ, as after a power cut', [0, 100, 200], undefined],
    ['ignores two liars among five', [0, 1, 2, 9_999, -9_999], 1],
  ])('%s', (_name, minutes, common) => {
    const result = majorityOffset(minutes.map((n) => n * MINUTE_MS));
    expect(result).toBe(common === undefined ? undefined : common * MINUTE_MS);
  });
});

/** Creates connected hosts, each with its own wall clock. */
function hosts(names: readonly string[]) {
  const time = testClock();
  const ahead = new Map(names.map((name) => [name, 0]));
  const handlers = new Map<string, NoteHandler>();
  const links = new Map<string, (peer: PeerId, live: boolean) => void>();
  const all = new Map(
    names.map((name) => {
      const others = names.filter((other) => other !== name) as PeerId[];
      const clock: Clock = { ...time, wallMs: () => time.wallMs() + (ahead.get(name) ?? 0) };
      const clocks = new ClockSkew({
        log: quietLogger,
        settings: testSettings(),
        clock,
        direct: {
          connected: () => others,
          onNote: (_topic, handler) => void handlers.set(name, handler),
          onPeer(listener) {
            links.set(name, listener);
            return () => void links.delete(name);
          },
          note(to, _topic, body) {
            handlers.get(to)?.(name as PeerId, body);
            return true;
          },
        },
      });
      return [name, clocks] as const;
    }),
  );
  for (const clocks of all.values()) clocks.start();
  const of = (name: string): ClockSkew => all.get(name) ?? expect.unreachable(name);
  return { ahead, handlers, links, of, time };
}

describe('ClockSkew', () => {
  it("gives a fast host the others' time, also after they have disconnected", () => {
    const { ahead, links, of, time } = hosts(['ada', 'ben', 'cyd']);
    ahead.set('ben', -DAY_MS).set('cyd', DAY_MS);
    time.advance(MINUTE_MS);
    for (const peer of ['ada', 'ben']) links.get('cyd')?.(peer as PeerId, false);
    time.advance(5_000);
    const errors = ['ada', 'ben', 'cyd'].map((name) => of(name).cautiousWallMs() - time.wallMs());
    expect(errors).toEqual([0, -DAY_MS, 0]);
    const pair = hosts(['ada', 'ben']);
    pair.ahead.set('ada', MINUTE_MS);
    expect(pair.of('ada').cautiousWallMs()).toBe(pair.time.wallMs());
  });

  it('reports a wrong clock on its own host and on the others until it is corrected', () => {
    const { ahead, of, time } = hosts(['ada', 'ben', 'cyd']);
    ahead.set('cyd', DAY_MS);
    time.advance(MINUTE_MS);
    expect(of('cyd').ownErrorMs()).toBe(DAY_MS);
    expect(of('ada').ownErrorMs()).toBe(0);
    expect([...of('ada').errorsMs()]).toEqual([
      ['ben', 0],
      ['cyd', DAY_MS],
    ]);
    ahead.set('cyd', 0);
    // The host itself notices at once, and the others after its next report.
    expect(of('cyd').ownErrorMs()).toBe(0);
    time.advance(MINUTE_MS);
    expect(
      of('ada')
        .errorsMs()
        .get('cyd' as PeerId),
    ).toBe(0);
  });

  it('does not mistake delayed messages for a clock that is behind', () => {
    const { ahead, of, time } = hosts(['ada', 'ben']);
    const offsetAfter = (apparentMs: number) => {
      ahead.set('ben', apparentMs);
      time.advance(MINUTE_MS);
      return of('ada')
        .offsetsMs()
        .get('ben' as PeerId);
    };
    // The two messages that queue up during a stall of 100 seconds, and a prompt one.
    expect([-100_000, -40_000, 0].map(offsetAfter)).toEqual([0, 0, 0]);
    // A clock that was set back, and then forward.
    expect([-40_000, -40_100, 5_000].map(offsetAfter)).toEqual([0, -40_100, 5_000]);
  });

  it('blames neither of two hosts that disagree, but both report the difference', () => {
    const { ahead, of, time, links } = hosts(['ada', 'ben']);
    ahead.set('ben', -DAY_MS);
    time.advance(MINUTE_MS);
    expect([of('ada').ownErrorMs(), of('ben').ownErrorMs()]).toEqual([0, 0]);
    expect([...of('ada').disputed()]).toEqual([['ben', -DAY_MS]]);
    expect([...of('ben').disputed()]).toEqual([['ada', DAY_MS]]);
    links.get('ada')?.('ben' as PeerId, false);
    expect(of('ada').disputed().size).toBe(0);
  });

  it.each([[new Uint8Array(7)], [new Uint8Array(8).fill(0xff)]])(
    'rejects the invalid time %j',
    (body) => {
      const { handlers } = hosts(['ada']);
      expect(() => handlers.get('ada')?.('ben' as PeerId, body)).toThrow(
        'ben sent an invalid timestamp',
      );
    },
  );
});
