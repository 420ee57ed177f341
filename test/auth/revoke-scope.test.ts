/** The permissions of users and host tokens, and the scopes that they give. */
import { expect, it } from 'vitest';
import { parsePermission } from '../../src/access/permissions.ts';
import type { User } from '../../src/access/types.ts';
import { parsePermissions } from '../../src/auth/permissions.ts';
import { checkScope, checkTarget, permissionText, type Rights } from '../../src/auth/scope.ts';
import { rightsOf } from '../../src/auth/user-rights.ts';
import type { KeyId } from '../../src/base/brands.ts';
import { admin, firstList, user } from '../access/support.ts';

const [tls, staff] = ['a'.repeat(64) as KeyId, 'b'.repeat(64) as KeyId];
const { list } = firstList([admin('ada')]);

const login = (one: User) =>
  rightsOf(
    {
      ...list,
      keys: [
        ['tls', tls],
        ['staff', staff],
      ],
    },
    one,
    (pattern) => pattern,
  );
const bob = (...may: string[]) => login(user('bob', { may }));
const signer = (key: KeyId | null): Rights => ({
  token: 'ci',
  may: [{ scope: 'sign', key, name: 'staff' }],
});

const revokeAs = (rights: Rights) => () => {
  const grant = { ...rights, actor: rights.token, ended: new AbortController().signal };
  checkScope('revoke', grant, 'revoking');
  checkTarget(grant, { key: tls, name: 'tls', scope: 'revoke' });
};

it('lets only administrators and users with revoke:KEY revoke', () => {
  expect(revokeAs(login(admin('ada')))).not.toThrow();
  expect(revokeAs(bob('revoke:tls', 'sign:staff'))).not.toThrow();
  expect(revokeAs(bob('sign:tls', 'operate'))).toThrow('no permission for revoking');
  expect(revokeAs(bob('sign:tls', 'revoke:staff'))).toThrow('revoking with key tls');
});

it('lets a host token revoke only if it may sign with the key', () => {
  expect(revokeAs(signer(tls))).not.toThrow();
  expect(revokeAs(signer(null))).not.toThrow();
  expect(revokeAs(signer(staff))).toThrow('revoking with key tls');
  expect(revokeAs({ token: 'ci', may: [{ scope: 'operate' }] })).toThrow('does not allow');
});

const scopes = (text: string) =>
  parsePermissions([text], { resolveKey: () => tls, expand: (one) => one });

it.each([
  ['read', 'both'],
  ['write', 'both'],
  ['write:ucxl://shared:notes@lab:any/**', 'both'],
  ['sign:tls', 'both'],
  ['decrypt:tls', 'both'],
  ['operate', 'both'],
  ['sign', 'token'],
  ['decrypt:*', 'token'],
  ['replace', 'token'],
  ['read:docs/', 'user'],
  ['unseal:docs/', 'user'],
  ['decrypt:tls/db', 'user'],
  ['approve:tls', 'user'],
  ['revoke:tls', 'user'],
  ['keys:shop-', 'user'],
  ['audit', 'user'],
  ...['owner', 'decrypt', 'revoke', 'unseal', 'sign:', 'sign:*', 'sign:tls/db', 'write:'].map(
    (text) => [text, 'neither'],
  ),
])('the permission %s is for: %s', (text, who) => {
  expect(parsePermission(text, 'user') !== undefined).toBe(who === 'both' || who === 'user');
  if (who === 'both' || who === 'token') expect(scopes(text).map(permissionText)).toEqual([text]);
  else expect(() => scopes(text)).toThrow(`invalid scope "${text}"`);
});

it.each([
  ['read:docs/', 'read'],
  ['write', 'read'],
  ['audit', 'operate'],
] as const)("a user's %s does not give the scope %s", (permission, scope) => {
  const grant = { ...bob(permission), actor: 'bob', ended: new AbortController().signal };
  expect(() => checkScope(scope, grant, 'this')).toThrow(/no permission|not available to users/);
});
