/**
 * The limit `path`, which every format has, as in `raw:path=m/0/*`. A `*` matches one index.
 *
 * A new rule without the limit allows only the key itself. A stored rule of an ECDSA key without it
 * allows every path, so new ones are stored with `path=m` (new-rules.ts).
 * @module
 */
import { formatList } from '../../../formats/display-text.ts';
import { type DerivationPath, formatPath } from '../../../threshold/derivation/path.ts';
import { isDerivationSuite, isEcdsaSuite, type SuiteName } from '../../../threshold/suite-names.ts';
import { MAX_PATH_INDEX, MAX_PATH_STEPS } from '../../../threshold/suite-sizes.ts';
import type { FormatRule } from '../../types.ts';
import { ANY, type Limit, orAny, valuesOf } from './limit.ts';

const isStep = (step: string): boolean =>
  step === '*' || (/^(0|[1-9]\d*)$/.test(step) && Number(step) <= MAX_PATH_INDEX);

function isPattern(value: string): boolean {
  const [root, ...steps] = value.split('/');
  return root === 'm' && steps.length <= MAX_PATH_STEPS && steps.every(isStep);
}

function matches(pattern: string, path: DerivationPath): boolean {
  const [root, ...steps] = pattern.split('/');
  if (root !== 'm' || steps.length !== path.length) return false;
  return steps.every((step, i) => step === '*' || step === String(path[i]));
}

const allows = (patterns: readonly string[], suite: SuiteName, path: DerivationPath): boolean =>
  patterns.length === 0
    ? path.length === 0 || isEcdsaSuite(suite)
    : patterns.some((pattern) => pattern === ANY || matches(pattern, path));

export const allowsPath = (rule: FormatRule, suite: SuiteName, path: DerivationPath): boolean =>
  allows(valuesOf(rule, 'path'), suite, path);

export const PATH_LIMIT: Limit = orAny({
  isValid: isPattern,
  expects: 'a non-hardened path such as m/0/7 or m/0/*',
  hasDefault: true,
  violation({ signer: { suite, path }, values }) {
    if (allows(values, suite, path)) return undefined;
    const problem = `the rule does not allow path ${formatPath(path)}`;
    if (values.length > 0) return `${problem} (allowed: ${formatList(values)})`;
    return `${problem} (add path=${formatPath(path)} or path=${ANY} to the rule)`;
  },
});

export const limitsPath = (rule: FormatRule): boolean => valuesOf(rule, 'path').length > 0;

export const impliesEveryPath = (rule: FormatRule, suite: SuiteName): boolean =>
  isEcdsaSuite(suite) && isDerivationSuite(suite) && !limitsPath(rule);
