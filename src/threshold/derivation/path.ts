/**
 * Derivation paths, such as `m/0/7`. Importing this file loads no curve library.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { DERIVATION_SUITES, isDerivationSuite, type SuiteName } from '../suite-names.ts';
import { MAX_PATH_INDEX, MAX_PATH_STEPS } from '../suite-sizes.ts';

/** The child indices of a non-hardened path. The empty path names the key itself. */
export type DerivationPath = readonly number[];

/**
 * Parses a path such as `m/0/7`.
 * @throws BAD_REQUEST for an invalid or hardened path; NOT_SUPPORTED if the suite has no
 * derivation.
 */
export function parsePath(suite: SuiteName, text: string): DerivationPath {
  if (!isDerivationSuite(suite)) {
    throw new BzzzError('NOT_SUPPORTED', `${suite} keys do not support derivation paths`, {
      why: `only these suites do: ${DERIVATION_SUITES.join(', ')}`,
      hint: 'omit the path, or use a key of one of those suites',
    });
  }
  const invalid = (problem: string, hint: string): BzzzError =>
    new BzzzError(
      'BAD_REQUEST',
      `invalid derivation path ${JSON.stringify(text.slice(0, 100))}: ${problem}`,
      { hint },
    );
  const [root, ...steps] = text.split('/');
  if (root !== 'm' || !steps.every((step) => /^(0|[1-9]\d*)['hH]?$/.test(step)))
    throw invalid('expected m followed by decimal indices', 'specify a path such as m/0/7');
  if (steps.length > MAX_PATH_STEPS)
    throw invalid(`it has ${steps.length} steps`, `use at most ${MAX_PATH_STEPS} steps`);
  const path = steps.map(Number);
  if (path.every((index) => index <= MAX_PATH_INDEX)) return path;
  const subject = path.some(Number.isNaN)
    ? 'hardened steps'
    : 'indices this large are hardened, and';
  throw invalid(
    `${subject} need the full private key, which no host has`,
    `use indices from 0 to ${MAX_PATH_INDEX} without ' or h, such as m/0/7`,
  );
}

export const formatPath = (path: DerivationPath): string => ['m', ...path].join('/');
