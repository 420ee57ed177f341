/** What keeps a host from doing its part, and what does not. */
import { describe, expect, it } from 'vitest';
import { type Findings, troublesOf } from '../../../src/node/readiness/troubles.ts';

const HOUR_MS = 3_600_000;

const findings = ({
  disk = {},
  links = {},
  clockErrorMs = 0,
}: {
  readonly disk?: Partial<Findings['disk']>;
  readonly links?: Partial<Findings['links']>;
  readonly clockErrorMs?: number;
}): Findings => ({
  disk: { refusal: undefined, freeBytes: 1e9, waitingMs: 0, lastMs: [1, 1], ...disk },
  links: { parties: 4, connected: 4, isLinked: true, heard: 4, cutOffMs: 0, ...links },
  clockErrorMs,
});

describe('a host that can do its part', () => {
  it.each<[string, Parameters<typeof findings>[0]]>([
    ['with everything in order', {}],
    ['after one slow write', { disk: { lastMs: [8_000, 2] } }],
    ['before its first write', { disk: { lastMs: [] } }],
    ['during a write', { disk: { waitingMs: 9_000 } }],
    ['alone in its cluster', { links: { parties: 0, connected: 0, heard: 0, cutOffMs: HOUR_MS } }],
    ['with an observer alone', { links: { connected: 0, heard: 0, cutOffMs: HOUR_MS } }],
    [
      'without others for a moment',
      { links: { connected: 0, isLinked: false, heard: 0, cutOffMs: 40_000 } },
    ],
    ['while most others are down', { links: { connected: 1, heard: 1, cutOffMs: HOUR_MS } }],
    ['without a link to half of the others', { links: { connected: 2, cutOffMs: HOUR_MS } }],
  ])('%s', (_name, what) => {
    expect(troublesOf(findings(what))).toEqual([]);
  });
});

describe('a host that cannot', () => {
  it.each<[Parameters<typeof findings>[0], string, RegExp]>([
    [{ disk: { refusal: 'no space left' } }, 'disk', /nothing can be written.*no space left/],
    [{ disk: { freeBytes: 3_500_000 } }, 'disk', /full: 3 MiB are free, 16 are needed/],
    [{ disk: { waitingMs: 12_000 } }, 'disk', /not answered for 12s/],
    [{ disk: { lastMs: [4_000, 5_000] } }, 'slow', /too slow: a write takes 4s/],
    [
      { links: { connected: 0, isLinked: false, heard: 0, cutOffMs: 60_000 } },
      'network',
      /any of the 4 .* for 1m/,
    ],
    [{ links: { connected: 1, cutOffMs: 60_000 } }, 'network', /to 1 of 4 .* up for 1m/],
    [{ clockErrorMs: 3 * HOUR_MS }, 'clock', /this host is 3h ahead of those of most members/],
    [{ clockErrorMs: -25 * HOUR_MS }, 'clock', /1d 1h behind those/],
  ])('%j', (what, kind, reason) => {
    expect(troublesOf(findings(what))).toEqual([
      { with: kind, reason: expect.stringMatching(reason) },
    ]);
  });
});
