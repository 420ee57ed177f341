/** Maps the claims of a verified ID token to a user. */
import { expect, it } from 'vitest';
import { oidcCredential, ownerlessCredentials } from '../../../src/access/claims.ts';
import { type Claims, userOf } from '../../../src/access/identity.ts';
import { credentialText } from '../../../src/access/list-rules.ts';
import { tokenBinding } from '../../../src/access/statements.ts';
import type { ClusterId } from '../../../src/base/brands.ts';
import { admin, CLUSTER, firstList, keyOf, user } from '../../access/support.ts';

const issuer = 'https://sso.test';
const [NOW, HOUR] = [Date.UTC(2026, 5, 1), 3_600_000];
const binding = tokenBinding(CLUSTER, keyOf('login').publicKey);
const otherKey = tokenBinding(CLUSTER, keyOf('other').publicKey);
const otherCluster = tokenBinding('c2'.repeat(32) as ClusterId, keyOf('login').publicKey);

const oidcUser = (name: string, claims: Record<string, string>, client?: string) =>
  user(name, {
    credentials: [oidcCredential(issuer, client, Object.entries(claims))],
  });

const { list } = firstList([
  admin('lead'),
  oidcUser('ada', { email: 'ada@example.org' }, 'bzzz'),
  oidcUser('bob', { sub: 'bob' }, 'bzzz'),
  oidcUser('eva', { oid: '5f' }, 'bzzz'),
  oidcUser('ci', { repository_id: '42', ref: 'main' }),
]);
const common = { iss: issuer, iat: NOW / 1_000 };
const person = {
  ...common,
  aud: 'bzzz',
  nonce: binding,
  email: 'ada@example.org',
  email_verified: true,
};
const job = { ...common, aud: binding, repository_id: '42', ref: 'main' };
const nameOf = (claims: Claims, at = NOW): string =>
  userOf(list, { type: 'oidc', claims, binding }, at).name;

it('accepts claims in the forms that providers send', () => {
  const forms = [
    person,
    { ...person, aud: ['bzzz'], email_verified: 'true' },
    { ...person, aud: ['project', 'bzzz'], azp: 'bzzz' },
    { ...person, email: undefined, sub: 'pairwise', oid: '5f' },
    job,
    { ...job, repository_id: 42 },
  ];
  expect(forms.map((claims) => nameOf(claims))).toEqual(['ada', 'ada', 'ada', 'eva', 'ci', 'ci']);
});

it.each([
  ['lacks the nonce', { ...person, nonce: undefined }],
  ['lacks the nonce', { ...person, nonce: otherKey }],
  ['lacks the nonce', { ...person, nonce: otherCluster }],
  ['lacks the nonce', { ...person, nonce: otherKey, aud: ['bzzz', binding], azp: 'bzzz' }],
  ["wiki, which is not its user's client ID", { ...person, aud: 'wiki', azp: 'bzzz' }],
  ['several audiences', { ...person, aud: ['bzzz', 'wiki'] }],
  ['several audiences', { ...person, aud: ['bzzz', 'wiki'], azp: 'wiki' }],
  ['is from a token command', { ...person, aud: binding }],
  ["has this ID token's claims", { ...person, iss: `${issuer}/` }],
  ['but not email_verified=true', { ...person, email_verified: false }],
  ['email=Ada@example.org, but its user requires', { ...person, email: 'Ada@example.org' }],
  ['email is missing', { ...person, email: ['ada@example.org'] }],
  ['oid=60', { ...person, email: undefined, oid: '60' }],
  ['is from a browser', { ...job, aud: otherKey, nonce: binding }],
  ['not only that of this login', { ...job, aud: otherKey }],
  ['not only that of this login', { ...job, aud: [binding, 'cloud'], azp: binding }],
  ['ref=main2, but its user requires another value', { ...job, ref: 'main2' }],
  ['lacks the claim ref', { ...job, ref: undefined }],
  ['ref that is not a single value', { ...job, ref: ['main'] }],
])('refuses a token, and says why: %s', (why, claims) => {
  expect(() => nameOf(claims)).toThrow('no user');
  expect(() => nameOf(claims)).toThrow(why);
});

it("tells a stranger only the token's own values", () => {
  expect(() => nameOf({ ...job, repository_id: '7', ref: 'other' })).toThrow(
    /^no user of this cluster has this ID token's claims \(repository_id=7\)$/,
  );
});

it('gives a person with only oid a placeholder as subject, and does not show it', () => {
  const credential = oidcCredential(issuer, 'bzzz', [['oid', '5f']]);
  expect(new Map(credential.claims).get('sub')).toMatch(/[^ -~]/);
  expect(credentialText(credential)).toBe(`${issuer} (bzzz) oid=5f`);
  const both = firstList([admin('lead'), oidcUser('eva', { oid: '5f', sub: '1' }, 'bzzz')]).list;
  const claims = { ...person, oid: '5f', sub: '2' };
  expect(() => userOf(both, { type: 'oidc', claims, binding }, NOW)).toThrow('sub=2, but');
});

it.each([
  [1, { ref: 'refs/heads/main', event_name: 'push' }],
  [1, { actor: 'ada', job_workflow_ref: 'lab/shared/.github/workflows/a.yml@refs/heads/main' }],
  [0, { ref: 'refs/heads/main', repository_owner_id: '7' }],
  [0, { sub: 'system:serviceaccount:lab:wiki' }],
])('finds %d credential that anyone can match in %j', (count, claims) => {
  expect(ownerlessCredentials(oidcUser('ci', claims))).toHaveLength(count);
});

it('refuses a token that matches two users', () => {
  expect(() => nameOf({ ...person, sub: 'bob' })).toThrow('both user ada and user bob');
});

it.each([
  ['ada', 12, person],
  ['ci', 1, job],
])('limits the lifetime for %s to %d h', (name, hours, claims) => {
  expect(nameOf(claims, NOW + hours * HOUR - 1)).toBe(name);
  expect(() => nameOf(claims, NOW + hours * HOUR)).toThrow('has expired');
  expect(() => nameOf({ ...claims, iat: undefined })).toThrow('lacks the claim iat');
  expect(() => nameOf(claims, NOW - HOUR)).toThrow('in the future');
});

it('requires a claim that identifies the user', () => {
  expect(() => firstList([admin('lead'), oidcUser('a', { name: 'Ada' }, 'bzzz')])).toThrow(
    'sub or email',
  );
  expect(() => firstList([admin('lead'), oidcUser('a', {})])).toThrow('every token');
});
