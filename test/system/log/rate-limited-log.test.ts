/** Tests the per-sender rate limits of the root logger. */
import { describe, expect, it } from 'vitest';
import { OWNER, runAs } from '../../../src/system/limits/sender.ts';
import { LOG_LINES, rateLimitedLog } from '../../../src/system/log/rate-limited-log.ts';
import { recordingLog } from '../../net/support.ts';
import { testClock } from '../../support/world.ts';

function world() {
  const lines: { level: string; message: string; fields: object }[] = [];
  const clock = testClock();
  return { lines, clock, ...rateLimitedLog(recordingLog(lines), clock) };
}

describe('the root logger', () => {
  it.each(['error', 'warn', 'info', 'debug'] as const)(
    'limits the %s lines of each sender, and reports how many it suppressed',
    (level) => {
      const { lines, clock, log } = world();
      const child = log.child({ component: 'mpc' });
      runAs('mallory', () => {
        for (let i = 0; i < LOG_LINES[level] + 500; i++) child[level]({}, `refused ${i}`);
      });
      expect(lines).toHaveLength(LOG_LINES[level]);
      runAs('ben', () => child[level]({}, 'another sender'));
      child[level]({}, 'the daemon');
      clock.advance(60_000);
      expect(lines.slice(LOG_LINES[level])).toMatchObject([
        { message: 'another sender' },
        { message: 'the daemon' },
        { level, fields: { sender: 'mallory', leftOut: 500 } },
      ]);
    },
  );

  it('limits background work too, charging the peer that a line names', () => {
    const { lines, log } = world();
    for (let i = 0; i < 5_000; i++) log.warn({ from: 'mallory' }, `bad certificate ${i}`);
    expect(lines).toHaveLength(LOG_LINES.warn);
    for (let i = 0; i < 5_000; i++) log.warn({}, 'no sender');
    expect(lines).toHaveLength(11 * LOG_LINES.warn);
  });

  it("does not limit the owner's requests", async () => {
    const { lines, log } = world();
    await runAs(OWNER, async () => {
      for (let i = 0; i < 1_000; i++) log.warn({}, 'failed');
    });
    expect(lines).toHaveLength(1_000);
  });

  it('writes identical warnings about a peer once a minute, however many ids are invented', () => {
    const { lines, clock, log, flush } = world();
    for (let i = 0; i < 1_000; i++) log.warn({ peer: 'ben', reason: `${i}` }, 'refused');
    log.warn({ peer: 'cyd' }, 'refused');
    clock.advance(60_000);
    expect(lines.map(({ fields }) => fields)).toEqual([
      { peer: 'ben', reason: '0' },
      { peer: 'cyd' },
      { peer: 'ben', leftOut: 999 },
    ]);
    for (let i = 0; i < 10_000; i++) log.warn({ peer: `stranger${i}` }, 'refused');
    flush();
    expect(lines.length).toBeLessThan(300);
    expect(lines.at(-1)?.fields).toEqual({ peer: 'others', leftOut: 9_743 });
  });
});
