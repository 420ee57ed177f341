/**
 * The limits of `jws` rules.
 * @module
 */
import { allowList, limits, max } from './limit.ts';

export const JWS_LIMITS = limits({
  iss: allowList({ field: 'iss', label: 'issuer', required: 'an iss claim' }),
  aud: allowList({ field: 'aud', label: 'audience', required: 'an aud claim' }),
  max,
  sub: allowList({ field: 'sub', label: 'subject', required: 'a sub claim' }),
});
