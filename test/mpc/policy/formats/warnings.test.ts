/** Tests the warnings about risky signing rules, and what approvers are told. */
import { expect, it } from 'vitest';
import { encodeJws } from '../../../../src/formats/jws.ts';
import { parseMessage } from '../../../../src/formats/parse-message.ts';
import { changeSession } from '../../../../src/mpc/changes/view.ts';
import { newRuleTexts } from '../../../../src/mpc/policy/formats/new-rules.ts';
import { parseRules } from '../../../../src/mpc/policy/formats/rule-text.ts';
import { whyNotAllowed } from '../../../../src/mpc/policy/formats/rules.ts';
import { ruleWarnings, warningsField } from '../../../../src/mpc/policy/formats/warnings.ts';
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
  ['x509:dns=a.lab,max=1d,max=90d,purpose=server', 'repeats max'],
  ['ssh-cert:principal=a', 'allows certificates that never expire'],
  ['x509:dns=a.lab,purpose=server', 'allows certificates and CRLs that never expire'],
  ['x509:dns=a.lab,max=1d', 'allows certificates without a purpose'],
  ['x509:max=1d,purpose=server', 'allows every name'],
  ['ssh-cert:max=8h', 'allows every principal'],
  ['ssh-cert:principal=a,name=any,max=8h', 'name=any has no effect'],
  ['ssh-cert:principal=a,command=ls,principal=b,command=sh,max=1h', 'its principal and command'],
  ['jws:iss=a,aud=x,iss=b,aud=y,max=1h,claim=none', 'every combination of its iss and aud'],
  ['ssh ssh-login:user=deploy', 'has no effect, because rule ssh allows more'],
  ['eth-message eth-message:path=m/0/1', 'has no effect, because rule eth-message allows more'],
  ['eth-tx:chain=1', 'spend the whole balance on fees'],
  ['eth-tx:fee=any', 'applies to every chain'],
  ['eth-tx:chain=1,fee=any,value=9ether eth-tx:chain=1,fee=1gwei,value=1ether', 'has no effect'],
])('refuses %s if it is new, and warns if it is stored', (rules, warning) => {
  expect(ruleWarnings(rulesOf(rules))).toEqual([expect.stringContaining(warning)]);
  const texts = rules.split(' ');
  const stored = texts.slice(0, -1);
  expect(() => newRuleTexts(texts, 'ed25519', { stored })).toThrow(warning);
  expect(newRuleTexts(texts, 'ecdsa-secp256k1', { stored: texts })).toEqual(texts);
});

it('allows every principal with name=any, and takes principal=any literally', () => {
  const fields = { kind: 'user', principals: ['root'] };
  const parsed = { ...token({}), form: 'ssh-cert', fields } as const;
  expect(whyNotAllowed(rulesOf('ssh-cert:name=any'), parsed, 0)).toBeUndefined();
  expect(whyNotAllowed(rulesOf('ssh-cert:principal=any'), parsed, 0)).toContain('principal root');
});

it('accepts raw beside another format, with a warning', () => {
  expect(newRuleTexts(['ssh', 'raw'], 'ed25519')).toEqual(['ssh', 'raw']);
  expect(ruleWarnings(rulesOf('ssh raw'))).toEqual([expect.stringContaining('combine raw')]);
});

it.each(['ed25519', 'secp256k1-tr', 'ecdsa-secp256k1'] as const)(
  'a new rule of an %s key without a path allows only the key itself',
  (suite) => {
    const texts = newRuleTexts(['raw'], suite);
    const note = parseMessage({ message: Uint8Array.of(1), groupKey: new Uint8Array(32) });
    const why = (...path: number[]) =>
      whyNotAllowed(parseRules(texts), note, 0, undefined, { suite, path });
    expect([why(), why(0, 8)]).toEqual([undefined, expect.stringContaining('path m/0/8')]);
    expect(newRuleTexts(texts, suite)).toEqual(texts);
    expect(warningsField({ allow: parseRules(texts), suite })).toEqual({});
  },
);

it('warns about a stored ECDSA rule without a path', () => {
  expect(warningsField({ allow: rulesOf('raw'), suite: 'ecdsa-secp256k1' })).toEqual({
    ruleWarnings: [expect.stringContaining('allows every path')],
  });
});

it.each([
  'jws:max=any,claim=any',
  'jws:max=1h,max=1h,claim=none',
  'ssh-cert:principal=a,principal=b,command=ls,command=sh,max=any',
  'ssh-cert',
  'eth-tx:chain=1,fee=any,value=1ether eth-tx:chain=1,fee=1gwei,value=9ether',
  'raw raw:path=m/0/*',
  'ssh-cert:principal=a,max=1h,principal=b',
  'ssh-cert:principal=a,max=1h ssh-cert:principal=b,max=8h',
  'x509 x509:name=any,purpose=code,max=any',
  'ssh-cert:name=any,max=8h',
  'x509:dns=*.lab,max=7d,acme=any',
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
  expect(changeDetails({ before, after, suite: 'ed25519' }, String).at(-1)).toEqual({
    name: 'warning',
    values: [expect.stringContaining('any other claim')],
  });
});

it('tells the approvers of a change that a rule allows every path', () => {
  const before = { threshold: 2, parties: [], requesters: [], policy: 'auto' } as const;
  const terms = { ...before, allow: rulesOf('raw') };
  const pending = { change: { terms }, before, consents: new Map(), sinceMs: 0 } as never;
  const key = { name: 'wallet', suite: 'ecdsa-secp256k1' } as const;
  const { change } = changeSession(pending, { state: 'agreed' } as never, key, '' as never, 0);
  expect(changeDetails(change, String).at(-1)).toEqual({
    name: 'warning',
    values: [expect.stringContaining('allows every path')],
  });
});

it('shows approvers both dates of a period that ends before it starts', () => {
  const parsed = token({ iat: 1_800_000_000, exp: 0 });
  expect(parsed.text).toBe('token, 2027-01-15 08:00 to 1970-01-01 00:00 UTC');
});
