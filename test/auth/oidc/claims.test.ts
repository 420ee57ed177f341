/** Maps the claims of a verified ID token to a user. */
import { expect, it } from 'vitest';
import { type Claims, userOf } from '../../../src/access/identity.ts';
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
    credentials: [
      { type: 'oidc', issuer, claims: Object.entries(claims), ...(client && { client }) },
    ],
  });

const { list } = firstList([
  admin('lead'),
  oidcUser('ada', { email: 'ada@example.org' }, 'bzzz'),
  oidcUser('bob', { sub: 'bob' }, 'bzzz'),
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
    job,
    { ...job, repository_id: 42 },
  ];
  expect(forms.map((claims) => nameOf(claims))).toEqual(['ada', 'ada', 'ci', 'ci']);
});

it.each([
  ['no nonce', { ...person, nonce: undefined }],
  ['the nonce of another key', { ...person, nonce: otherKey }],
  ['the nonce of another cluster', { ...person, nonce: otherCluster }],
  ['another client', { ...person, aud: 'wiki' }],
  ['a second audience', { ...person, aud: ['bzzz', 'wiki'] }],
  ['another issuer', { ...person, iss: `${issuer}/` }],
  ['an unverified address', { ...person, email_verified: false }],
  ['a list of addresses', { ...person, email: ['ada@example.org'] }],
  ['the audience of another key', { ...job, aud: otherKey, nonce: binding }],
  ['one wrong claim', { ...job, ref: 'main2' }],
])('refuses a token with %s', (_, claims) => {
  expect(() => nameOf(claims)).toThrow('no user');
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
  expect(() => nameOf({ ...claims, iat: undefined })).toThrow('has expired');
  expect(() => nameOf(claims, NOW - HOUR)).toThrow('in the future');
});

it('requires a claim that identifies the user', () => {
  expect(() => firstList([admin('lead'), oidcUser('a', { name: 'Ada' }, 'bzzz')])).toThrow(
    'sub or email',
  );
  expect(() => firstList([admin('lead'), oidcUser('a', {})])).toThrow('every token');
});
