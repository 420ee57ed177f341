/** Tests the metrics for the time that sessions spend in each phase (S4). */
import { describe, expect, it } from 'vitest';
import { type Millis, millis, type SessionId } from '../../../src/base/brands.ts';
import type { Clock } from '../../../src/base/ports.ts';
import { SessionMeter } from '../../../src/mpc/runtime/meter.ts';
import type { Failure } from '../../../src/mpc/types.ts';

const sid = 'a1'.repeat(32) as SessionId;

function meterAt(): { readonly meter: SessionMeter; readonly pass: (ms: number) => void } {
  let now: Millis = millis(1_000);
  const clock: Clock = { now: () => now, wallMs: () => 0, after: () => () => {} };
  const pass = (ms: number): void => {
    now = millis(now + ms);
  };
  return { meter: new SessionMeter(clock), pass };
}

const failure: Failure = {
  state: 'failed',
  culprits: [],
  silent: [],
  error: { code: 'SESSION_FAILED', message: 'a test' },
};

describe('the session meter', () => {
  it('attributes the time between events to the current phase', () => {
    const { meter, pass } = meterAt();
    for (let i = 0; i < 2; i++) {
      meter.begin(sid);
      pass(1);
      meter.enterPhase(sid, 'sign', 'driving');
      pass(2);
      meter.enterPhase(sid, 'sign', 'signing');
      pass(3);
      meter.enterPhase(sid, 'sign', 'gathering');
      meter.enterPhase(sid, 'sign', 'gathering');
      pass(4);
      meter.end(sid, 'sign', { state: 'completed' });
    }
    expect(meter.stats()).toEqual({
      ended: [{ kind: 'sign', name: 'completed', count: 2, ms: 20 }],
      phases: [
        { kind: 'sign', name: 'opening', count: 2, ms: 2 },
        { kind: 'sign', name: 'driving', count: 2, ms: 4 },
        { kind: 'sign', name: 'signing', count: 2, ms: 6 },
        { kind: 'sign', name: 'gathering', count: 2, ms: 8 },
      ],
    });
  });

  it('takes the phases of a key generation from its events', () => {
    const { meter, pass } = meterAt();
    meter.begin(sid);
    meter.enterPhase(sid, 'keygen', 'commitments');
    pass(5);
    meter.enterPhase(sid, 'keygen', 'commitments');
    pass(5);
    meter.end(sid, 'keygen', failure);
    expect(meter.stats().phases).toContainEqual({
      kind: 'keygen',
      name: 'commitments',
      count: 1,
      ms: 10,
    });
    expect(meter.stats().ended).toEqual([{ kind: 'keygen', name: 'failed', count: 1, ms: 10 }]);
  });

  it("counts only a session's first ending and ignores unknown sessions", () => {
    const { meter } = meterAt();
    meter.begin(sid);
    meter.end(sid, 'sign', { state: 'completed' });
    meter.end(sid, 'sign', { state: 'completed' });
    meter.enterPhase('b2'.repeat(32) as SessionId, 'sign', 'driving');
    expect(meter.stats().ended).toMatchObject([{ count: 1 }]);
  });

  it('does not count a session that failed to start', () => {
    const { meter } = meterAt();
    meter.begin(sid);
    meter.forget(sid);
    meter.end(sid, 'sign', { state: 'completed' });
    expect(meter.stats()).toEqual({ ended: [], phases: [] });
  });
});
