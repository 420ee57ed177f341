/** Tests feature negotiation through announced tags. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { BASELINE_TAGS } from '../../src/base/previous-release.ts';
import { TAGS, tagSupport } from '../../src/base/tags.ts';

const [ada, bob, cyd] = ['ada', 'bob', 'cyd'] as PeerId[] as [PeerId, PeerId, PeerId];

function cluster(announcements: Record<string, readonly string[]>) {
  const announced = new Map(Object.entries(announcements));
  const current = new Set(announced.keys());
  const tags = tagSupport({
    self: ada,
    isCurrent: (peer) => current.has(peer),
    announced: (peer) => announced.get(peer),
  });
  return { tags, announced, current };
}

it('uses the latest announcement of a host, and assumes no tags without one', () => {
  const { tags, announced } = cluster({ bob: ['mpc/1', 'rest/1'] });
  expect(TAGS.filter((tag) => tags.supports(bob, tag))).toEqual(['rest/1']);
  expect(tags.supports(cyd, 'rest/1')).toBe(false);
  announced.set('bob', ['mpc/1']);
  expect(tags.supports(bob, 'rest/1')).toBe(false);
});

it('reports that this host supports every tag', () => {
  const { tags } = cluster({});
  expect(TAGS.every((tag) => tags.supports(ada, tag))).toBe(true);
});

it('knows whether a peer supports a tag only from a current announcement', () => {
  const { tags, announced, current } = cluster({ bob: [] });
  const answers = () => [ada, bob, cyd].map((peer) => tags.support(peer, 'rest/1'));
  expect(answers()).toEqual(['yes', 'no', 'unknown']);
  current.delete(bob);
  expect(answers()).toEqual(['yes', 'unknown', 'unknown']);
  announced.set(bob, ['rest/1']);
  current.add(bob);
  expect(answers()).toEqual(['yes', 'yes', 'unknown']);
});

it('announces the tags that daemons of 0.7 check', () => {
  expect([...BASELINE_TAGS, ...TAGS]).toEqual(
    expect.arrayContaining(['handover/1', 'paths/1', 'rest/1', 'transfer/1']),
  );
});
