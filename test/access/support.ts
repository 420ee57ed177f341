/** Users, lists and login keys for tests. Every key is derived from the user's name. */
import { signingKeyOf } from '../../src/access/ed25519.ts';
import { createList, type SignedList } from '../../src/access/list.ts';
import { fingerprintOfKey, sshSign } from '../../src/access/ssh-signature.ts';
import { encodeDelegation, type LoginKey } from '../../src/access/statements.ts';
import { ACCESS_LIMITS, type AccessList, type User } from '../../src/access/types.ts';
import type { ClusterId } from '../../src/base/brands.ts';
import { sha256 } from '../../src/base/bytes.ts';
import { memoize } from '../../src/base/memoize.ts';

export const CLUSTER = 'c1'.repeat(32) as ClusterId;

/** The user's SSH key. */
export const keyOf = memoize((name: string) => signingKeyOf(sha256(`user ${name}`)));

export const user = (name: string, fields: Partial<User> = {}): User => ({
  name,
  admin: false,
  credentials: [{ type: 'ssh', fingerprint: fingerprintOfKey(keyOf(name)) }],
  may: [],
  allow: [],
  ...fields,
});

export const admin = (name: string, fields: Partial<User> = {}) =>
  user(name, { admin: true, ...fields });

export const firstList = (users: readonly User[], fields: Partial<AccessList> = {}) =>
  createList({ clusterId: CLUSTER, serial: 1, parents: [], quorum: 1, keys: [], users, ...fields });

export const signedBy = (list: SignedList, ...names: string[]): SignedList => ({
  ...list,
  signatures: names.map((name) => sshSign('list@bzzz', list.content, keyOf(name))),
});

/** A login key to which the user's SSH key delegated at `wallMs`. */
export function loginKeyOf(name: string, wallMs: number, clusterId = CLUSTER): LoginKey {
  const key = keyOf(`${name}'s login`);
  const fields = { loginKey: key.publicKey, expires: wallMs + ACCESS_LIMITS.delegationMs };
  const signature = sshSign('delegation@bzzz', encodeDelegation(clusterId, fields), keyOf(name));
  return { clusterId, key, proof: { type: 'ssh', ...fields, signature } };
}
