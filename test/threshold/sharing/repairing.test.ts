/** Tests the arithmetic of share repair for all suites. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { fromHex, toHex } from '../../../src/base/bytes.ts';
import { reveal, Secret } from '../../../src/threshold/secret.ts';
import { FROST_SUITES } from '../../../src/threshold/suite-names.ts';
import { frostSuiteOf } from '../../../src/threshold/suites/index.ts';
import type { FrostSuite } from '../../../src/threshold/types.ts';
import { equalSecrets } from '../../support/secret.ts';
import { lacksVectors, VECTORS } from '../../support/vectors.ts';
import { type MadeKey, makeKey, systemRandom } from '../keys.ts';

expect.addEqualityTesters([equalSecrets]);

const folder = resolve(VECTORS, 'zf-frost');
const missing = lacksVectors();

type Parts = ReadonlyMap<number, ReadonlyMap<number, Secret>>;

/** Computes every helper's deltas. */
const deltasOf = (
  suite: FrostSuite,
  { shares }: MadeKey,
  helpers: readonly number[],
  lost: number,
) =>
  new Map(helpers.map((i) => [i, suite.repairDeltas(shares[i - 1]!, helpers, lost, systemRandom)]));

/** Computes each helper's sigma from the deltas that it received. */
const sigmasOf = (suite: FrostSuite, deltas: Parts): Map<number, Secret> =>
  new Map(
    [...deltas.keys()].map((to) => {
      const received = [...deltas].map(([from, parts]) => [from, parts.get(to)!] as const);
      return [to, suite.repairSigma(new Map(received))];
    }),
  );

describe.each(FROST_SUITES.map((name) => [name, frostSuiteOf(name)] as const))(
  '%s',
  (name, suite) => {
    const made = makeKey(suite, 3, 5);

    it.each([
      [2, [1, 3, 5]],
      [5, [1, 2, 3]],
    ])("reconstructs party %i's share with helpers %j", (lost, helpers) => {
      const sigmas = sigmasOf(suite, deltasOf(suite, made, helpers, lost));
      const share = suite.repairFinish(made.key, lost, sigmas);
      expect(share).toEqual(made.shares[lost - 1]);
    });

    it('uses fresh random deltas in each run, none of which equals a share', () => {
      const helpers = [1, 3, 5];
      const seen = [1, 2].flatMap(() => {
        const deltas = deltasOf(suite, made, helpers, 2);
        return [...deltas.values()].flatMap((parts) => [...parts.values()].map(reveal).map(toHex));
      });
      expect(new Set(seen).size).toBe(seen.length);
      for (const { signingShare } of made.shares)
        expect(seen).not.toContain(toHex(reveal(signingShare)));
    });

    it('rejects wrong or missing parts and too few helpers', () => {
      const helpers = [1, 3, 5];
      const sigmas = sigmasOf(suite, deltasOf(suite, made, helpers, 2));
      const refused = expect.objectContaining({ code: 'BAD_MESSAGE' });
      const finish = (parts: Map<number, Secret>) => () => suite.repairFinish(made.key, 2, parts);
      expect(finish(new Map(sigmas).set(3, sigmas.get(5)!))).toThrow(refused);
      expect(finish(new Map([...sigmas].slice(1)))).toThrow(refused);
      expect(finish(new Map(sigmas).set(3, new Secret(new Uint8Array(32).fill(255))))).toThrow(
        refused,
      );
      expect(finish(sigmasOf(suite, deltasOf(suite, made, [1, 3], 2)))).toThrow(refused);
    });

    it.skipIf(missing)('matches the test vectors of the Zcash Foundation', () => {
      const file = resolve(folder, `frost-${name}/repair-share.json`);
      const { scalar_generation: deltas, sigma_generation: sigmas } = JSON.parse(
        readFileSync(file, 'utf8'),
      );
      for (const [rows, prefix, total] of [
        [deltas, 'random_scalar_', 'random_scalar_sum'],
        [sigmas, 'sigma_', 'sigma_sum'],
      ] as const) {
        const parts = Object.keys(rows)
          .filter((row) => row !== total && row.startsWith(prefix))
          .map((row, i): [number, Secret] => [i + 1, new Secret(fromHex(rows[row])!)]);
        expect(parts.length).toBeGreaterThan(2);
        expect(toHex(reveal(suite.repairSigma(new Map(parts))))).toBe(rows[total]);
      }
    });
  },
);
