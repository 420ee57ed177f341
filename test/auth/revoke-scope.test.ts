import { expect, it } from 'vitest';
import type { User } from '../../src/access/types.ts';
import { checkScope, checkTarget, type Rights } from '../../src/auth/scope.ts';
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
