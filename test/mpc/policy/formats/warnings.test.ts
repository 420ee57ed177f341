/** Tests the warnings about risky signing rules, and what approvers are told. */
import { expect, it } from 'vitest';
import { encodeJws } from '../../../../src/formats/jws.ts';
import { parseMessage } from '../../../../src/formats/parse-message.ts';
import { parseRules } from '../../../../src/mpc/policy/formats/rule-text.ts';
import { whyNotAllowed } from '../../../../src/mpc/policy/formats/rules.ts';
import { ruleWarnings } from '../../../../src/mpc/policy/formats/warnings.ts';
import { stableSummary } from '../../../../src/mpc/policy/stable-summary.ts';
import { changeDetails } from '../../../../src/mpc/review/change.ts';

const rulesOf = (text: string) => parseRules(text.split(' '));
const token = (claims: object) =>
  parseMessage({
    message: encodeJws('{"alg":"EdDSA","jku":"https://lab"}', JSON.stringify(claims)),
    groupKey: new Uint8Array(32),
  });

it.each([
  ['jws:max=1h', 'rule jws:max=1h allows any other claim'],
  ['jws:claim=none', 'allows tokens that never expire'],
  ['jws:max=1h,max=8h,claim=none', 'repeats max'],
  ['jws:max=1h,claim=scope,claim=any', 'its other claim values have no effect'],
  ['ssh-cert:principal=a,max=1h,max=8h', 'repeats max'],
  ['x509:dns=a.lab,max=1d,max=90d', 'repeats max'],
  ['ssh-cert:principal=a', 'allows certificates that never expire'],
  ['x509:dns=a.lab', 'allows certificates and CRLs that never expire'],
  ['ssh-cert:principal=a,command=ls,principal=b,command=sh,max=1h', 'its principal and command'],
  ['jws:iss=a,aud=x,iss=b,aud=y,max=1h,claim=none', 'every combination of its iss and aud'],
  ['ssh ssh-login:user=deploy', 'has no effect, because rule ssh allows more'],
  ['eth-message eth-message:path=m/0/1', 'has no effect, because rule eth-message allows more'],
  ['ssh raw', 'combine raw with ssh'],
])('warns about %s', (rules, warning) => {
  expect(ruleWarnings(rulesOf(rules))).toEqual([expect.stringContaining(warning)]);
});

it.each([
  'jws:max=any,claim=any',
  'jws:max=1h,max=1h,claim=none',
  'ssh-cert:principal=a,principal=b,command=ls,command=sh,max=any',
  'ssh-cert',
  'raw raw:path=m/0/*',
  'ssh-cert:principal=a,max=1h,principal=b',
  'ssh-cert:principal=a,max=1h ssh-cert:principal=b,max=8h',
  'x509 x509:purpose=code,max=any',
])('does not warn about %s', (rules) => expect(ruleWarnings(rulesOf(rules))).toEqual([]));

it.each(['jws', 'jws:max=any,claim=any'])('%s allows any claim, header and lifetime', (rule) => {
  expect(whyNotAllowed(rulesOf(rule), token({ groups: ['admin'], exp: 0 }), 0)).toBeUndefined();
});

it('does not take a claim for the header parameter that a rule lists', () => {
  const rules = rulesOf('jws:claim=header:jku');
  expect(whyNotAllowed(rules, token({}), 0)).toBeUndefined();
  expect(whyNotAllowed(rules, token({ 'header:jku': 1 }), 0)).toContain('does not allow claim');
});

it('refuses exp 0 even on a host whose clock says 1970', () => {
  expect(whyNotAllowed(rulesOf('jws:max=1h'), token({ exp: 0 }), 0)).toContain('in the future');
});

it('shows the warnings to the approvers of a change', () => {
  const before = { threshold: 2, parties: [], requesters: [], policy: 'auto' } as const;
  const after = { ...before, allow: rulesOf('jws:max=1h') };
  expect(changeDetails({ before, after }, String).at(-1)).toEqual({
    name: 'warning',
    values: [expect.stringContaining('any other claim')],
  });
});

it('shows approvers both dates of a period that ends before it starts', () => {
  const parsed = token({ iat: 1_800_000_000, exp: 0 });
  expect(parsed.text).toBe('token, 2027-01-15 08:00 to 1970-01-01 00:00 UTC');
  expect(stableSummary(parsed)).toBe('token, never valid');
});
