/** Tests the statistics of the soak test in bench/soak.ts. */
import { describe, expect, it } from 'vitest';
import { causeOf, Latencies, Tally } from '../../../bench/soak/tally.ts';
import { trendOf } from '../../../bench/soak/trend.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { createRng } from '../../sim/random.ts';

describe('soak statistics', () => {
  it('estimates quantiles within 5 % without storing the latencies', () => {
    const latencies = new Latencies();
    for (let ms = 1; ms <= 10_000; ms++) latencies.add(ms);
    for (const q of [0.5, 0.95, 0.99]) {
      const error = latencies.quantile(q) / (10_000 * q) - 1;
      expect(Math.abs(error)).toBeLessThan(0.051);
    }
    expect(latencies.quantile(1)).toBe(10_000);
    expect(new Latencies().quantile(0.5)).toBeNaN();
  });

  it('counts successes and failovers, and groups failures by cause', () => {
    const tally = new Tally();
    tally.addSuccess('sign', 10, false);
    tally.addSuccess('sign', 20, true);
    for (const peer of ['12D3KooWabc', '12D3KooWdef']) {
      const cause = causeOf(new BzzzError('TIMEOUT', `party ${peer} silent for 10 s`));
      tally.addFailure({ at: '', kind: 'sign', cause, ms: 1, tried: [] });
    }
    expect(tally.ratio).toBe(0.5);
    expect(tally.report().sign).toMatchObject({
      requests: 4,
      succeeded: 2,
      failovers: 1,
      failed: { 'TIMEOUT: party ID silent for N s': 2 },
    });
  });
});

describe('trend detection', () => {
  const samples = (of: (minute: number) => number) =>
    Array.from({ length: 60 }, (_, minute) => ({ minute, value: of(minute) }));

  it('reports flat if a value grows only during warm-up', () => {
    const rng = createRng(1);
    const noisy = (minute: number) => 100 + 3 * Math.min(minute, 14) + rng.between(-4, 4);
    expect(trendOf(samples(noisy))).toMatchObject({ flat: true });
  });

  it('reports growth that exceeds the noise', () => {
    const rng = createRng(1);
    const leaking = (minute: number) => 100 + 0.5 * minute + rng.between(-4, 4);
    const trend = trendOf(samples(leaking));
    expect(trend?.flat).toBe(false);
    expect(trend?.perHour).toBeGreaterThan(20);
  });

  it('reports large growth even if the noise is larger', () => {
    const sawtooth = (minute: number) => 100 + minute / 2 + 20 * (minute % 5);
    const trend = trendOf(samples(sawtooth));
    expect(trend?.noise).toBeGreaterThan(trend?.perHour ?? 0);
    expect(trend?.flat).toBe(false);
  });

  it('draws no conclusion from too few samples', () => {
    expect(trendOf([])).toBeUndefined();
    expect(trendOf([{ minute: 0, value: 5 }])).toMatchObject({ first: 5, perHour: 0 });
    expect(trendOf([{ minute: 0, value: 5 }])?.flat).toBeUndefined();
  });
});
