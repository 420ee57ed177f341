/** Compares the size-limited cache with a list of its keys in the order in which they were written. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { BoundedMap } from '../../src/base/bounded-map.ts';

it('evicts the least recently written entry, whatever was rewritten or deleted before', async () => {
  const step = fc.tuple(fc.nat(12), fc.nat(4));
  await fc.assert(
    fc.property(fc.nat(4), fc.array(step, { minLength: 60 }), (limit, steps) => {
      const map = new BoundedMap<number, number>(limit);
      let model: number[] = [];
      for (const [key, action] of steps) {
        model = model.filter((other) => other !== key);
        if (action === 0) map.delete(key);
        else {
          map.set(key, key);
          model.push(key);
        }
        if (model.length > limit) model.shift();
        expect([...map.values()]).toEqual(model);
      }
    }),
    { seed: 1, numRuns: 50 },
  );
});
