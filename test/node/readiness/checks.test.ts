/** Tests which disk, clock and network conditions make a host unready. */
import { describe, expect, it } from 'vitest';
import { failedChecks, type Measurements } from '../../../src/node/readiness/checks.ts';

const HOUR_MS = 3_600_000;

const measurements = ({
  disk = {},
  links = {},
  clockErrorMs = 0,
}: {
  readonly disk?: Partial<Measurements['disk']>;
  readonly links?: Partial<Measurements['links']>;
  readonly clockErrorMs?: number;
}): Measurements => ({
  disk: {
    refusal: undefined,
    freeBytes: 1e9,
    freeInodes: 1e6,
    waitingMs: 0,
    lastMs: [1, 1],
    ...disk,
  },
  links: { parties: 4, connected: 4, isLinked: true, live: 4, isolatedMs: 0, ...links },
  clockErrorMs,
});

describe('a host is ready', () => {
  it.each<[string, Parameters<typeof measurements>[0]]>([
    ['when all checks pass', {}],
    ['after one slow write', { disk: { lastMs: [8_000, 2] } }],
    ['before its first write', { disk: { lastMs: [] } }],
    ['during a write', { disk: { waitingMs: 9_000 } }],
    ['alone in its cluster', { links: { parties: 0, connected: 0, live: 0, isolatedMs: HOUR_MS } }],
    [
      'when connected only to an observer',
      { links: { connected: 0, live: 0, isolatedMs: HOUR_MS } },
    ],
    [
      'after a brief loss of all connections',
      { links: { connected: 0, isLinked: false, live: 0, isolatedMs: 40_000 } },
    ],
    ['while most others are down', { links: { connected: 1, live: 1, isolatedMs: HOUR_MS } }],
    ['without a link to half of the others', { links: { connected: 2, isolatedMs: HOUR_MS } }],
  ])('%s', (_name, what) => {
    expect(failedChecks(measurements(what))).toEqual([]);
  });
});

describe('a host is not ready', () => {
  it.each<[Parameters<typeof measurements>[0], string, RegExp]>([
    [
      { disk: { refusal: 'no space left' } },
      'disk',
      /cannot write to the data directory.*no space left/,
    ],
    [{ disk: { freeInodes: 0 } }, 'disk', /full \(0 inodes free, 8 required\)/],
    [{ disk: { freeBytes: 3_500_000 } }, 'disk', /full \(3 MiB free, 32 MiB required\)/],
    [{ disk: { waitingMs: 12_000 } }, 'disk', /not responded for 12s/],
    [{ disk: { lastMs: [4_000, 5_000] } }, 'slow', /too slow: a write takes 4s/],
    [
      { links: { connected: 0, isLinked: false, live: 0, isolatedMs: 60_000 } },
      'network',
      /no other host has been reachable for 1m \(4 expected\)/,
    ],
    [
      { links: { connected: 1, isolatedMs: 60_000 } },
      'network',
      /to only 1 of 4 other online hosts for 1m/,
    ],
    [{ clockErrorMs: 3 * HOUR_MS }, 'clock', /this host is 3h ahead of most other hosts/],
    [{ clockErrorMs: -25 * HOUR_MS }, 'clock', /1d 1h behind most other hosts/],
  ])('with %j', (what, kind, reason) => {
    expect(failedChecks(measurements(what))).toEqual([
      { with: kind, reason: expect.stringMatching(reason) },
    ]);
  });
});
