/**
 * The limits of `jws` rules.
 * @module
 */
import { formatList } from '../../formats/display-text.ts';
import {
  ANY,
  allowList,
  isName,
  type Limit,
  limits,
  max,
  orAny,
  type RuleWarnings,
  textsOf,
} from './limit.ts';

/** The registered claims of RFC 7519 §4.1, which grant no rights beyond what other limits cover. */
const REGISTERED_CLAIMS = ['iss', 'sub', 'aud', 'exp', 'nbf', 'iat', 'jti'];

/** The value that allows only the registered claims. */
const NONE = 'none';

const CLAIM: Limit = {
  isValid: isName,
  expects: `the name of a claim, ${NONE}`,
  isNew: true,
  violation({ fields, values }) {
    if (!Array.isArray(fields.claims)) return 'the rule requires a JSON object of claims';
    const allowed = [...REGISTERED_CLAIMS, ...values.filter((value) => value !== NONE)];
    const others = textsOf(fields.claims).filter((name) => !allowed.includes(name));
    if (others.length === 0) return undefined;
    return `the rule does not allow claim ${formatList(others)} (allowed: ${formatList(allowed)})`;
  },
};

export const JWS_LIMITS = limits({
  iss: allowList({ field: 'iss', label: 'issuer', required: 'an iss claim' }),
  aud: allowList({ field: 'aud', label: 'audience', required: 'an aud claim' }),
  max,
  sub: allowList({ field: 'sub', label: 'subject', required: 'a sub claim' }),
  claim: orAny(CLAIM),
});

export const jwsWarnings: RuleWarnings = (valuesOf) =>
  valuesOf('claim').length > 0
    ? []
    : [
        'allows any other claim, such as "groups":["admin"]; ' +
          `add claim=NAME for each claim that tokens need, claim=${NONE} or claim=${ANY}`,
      ];
