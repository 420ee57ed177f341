/** The streaming purge rule, on histories in memory. */
import { expect, it } from 'vitest';
import type { VersionId } from '../../../src/base/brands.ts';
import { applyMarkers, type PurgeInput } from '../../../src/ucxl/versions/erase/purge-rule.ts';
import { byRank, type Version } from '../../../src/ucxl/versions/store/version.ts';
import { createRng } from '../../sim/random.ts';
import { purgedAmong } from '../../sim/versions/model.ts';

async function* stream<T>(items: Iterable<T>): AsyncGenerator<T> {
  yield* items;
}

async function apply(versions: readonly PurgeInput[], covered: readonly string[] = []) {
  const descending = versions.toSorted(byRank);
  const notes = new Map<VersionId, readonly [PurgeInput, number]>();
  const purged: string[] = [];
  const { cleanFrom } = await applyMarkers<PurgeInput>({
    descending: () => stream(descending),
    ascending: (from) => stream(descending.filter(({ seq }) => seq >= from).reverse()),
    withContent: (pin) => stream(versions.filter((version) => version.pin === pin)),
    seqOf: async (id) => versions.find((version) => version.id === id)?.seq,
    isCovered: ({ id }) => covered.includes(id),
    concurrent: {
      get: async (id) => notes.get(id)?.[1] ?? 0,
      set: async (version, mask) => void notes.set(version.id, [version, mask]),
      entries: () => stream(notes.values()),
    },
    purge: async ({ id }) => void purged.push(id),
  });
  return { purged: [...new Set(purged)].sort(), calls: purged.length, cleanFrom };
}

/** @param pin null for a marker. */
const version = (id: string, seq: number, parents: string[], pin: string | null, timeMs: number) =>
  ({ id, seq, parents, pin, timeMs, ...(pin === null && { isPurge: true }) }) as unknown as Version;

it('agrees with the definition on random graphs', async () => {
  for (let seed = 1; seed <= 500; seed++) {
    const rng = createRng(seed);
    const versions: Version[] = [];
    for (let i = 0; i < 16; i++) {
      const parents = rng
        .shuffled(versions.slice(-5))
        .slice(0, 1 + rng.below(2))
        .sort(byRank);
      const [id, seq] = [`${rng.below(100)} ${i}`, (parents[0]?.seq ?? 0) + 1];
      const pin = rng.chance(0.2) ? null : `${rng.below(6)}`;
      versions.push(
        version(
          id,
          seq,
          parents.map((parent) => parent.id),
          pin,
          i + rng.below(6),
        ),
      );
    }
    const expected = [...purgedAmong(versions)];
    const { purged, cleanFrom } = await apply(versions);
    expect(purged, `seed ${seed}`).toEqual(expected.map(({ id }) => id).sort());
    expect(expected.filter(({ seq }) => seq >= cleanFrom)).toEqual([]);
  }
});

it('does linear work for many concurrent markers, and purges all their ancestors', async () => {
  const count = 300;
  const versions = Array.from({ length: count }, (_, i) => [
    version(`file ${i}`, 1, [], `${i}`, i % 2 ? 1 : 3),
    version(`marker ${i}`, 2, [`file ${i}`], null, 2),
  ]).flat();
  const { purged, calls } = await apply(versions);
  expect(purged).toHaveLength(count);
  expect(calls).toBeLessThanOrEqual(2 * count);
});

it('purges covered versions below a gap, and spares versions above one', async () => {
  const versions = [
    version('covered', 1, [], 'a', 9),
    version('offline', 2, ['covered'], 'b', 9),
    version('marker', 5, ['dropped 4'], null, 5),
    version('later', 8, ['dropped 7'], 'a', 1),
  ];
  expect((await apply(versions, ['covered'])).purged).toEqual(['covered']);
});
