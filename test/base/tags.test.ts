/** Tests feature negotiation through announced tags. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { TAGS, tagSupport } from '../../src/base/tags.ts';

const [ada, bob, cyd] = ['ada', 'bob', 'cyd'] as PeerId[] as [PeerId, PeerId, PeerId];

function cluster(announcements: Record<string, readonly string[]>) {
  const announced = new Map(Object.entries(announcements));
  const tags = tagSupport({
    self: ada,
    members: () => [ada, bob, cyd],
    announced: (peer) => announced.get(peer),
  });
  return { tags, announced };
}

it('uses the latest announcement of a host, and assumes no tags without one', () => {
  const { tags, announced } = cluster({ bob: ['mpc/1', 'wire/2'] });
  expect(TAGS.filter((tag) => tags.supports(bob, tag))).toEqual(['wire/2']);
  expect(tags.supports(cyd, 'wire/2')).toBe(false);
  announced.set('bob', ['mpc/1']);
  expect(tags.supports(bob, 'wire/2')).toBe(false);
});

it('reports that this host supports every tag', () => {
  const { tags } = cluster({});
  expect(TAGS.every((tag) => tags.supports(ada, tag))).toBe(true);
});

it('reports support by all only if every member announced the tag', () => {
  const { tags, announced } = cluster({ bob: ['wire/2'] });
  expect(tags.allSupport('wire/2')).toBe(false);
  announced.set('cyd', ['wire/2', 'news/9']);
  expect(tags.allSupport('wire/2')).toBe(true);
  expect(tags.allSupport('keys/2')).toBe(false);
});
