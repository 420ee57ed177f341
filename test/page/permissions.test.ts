/** What the web UI offers to each kind of caller. */
import { expect, it } from 'vitest';
import { type Ability, may, mayOpen } from '../../src/page/permissions.ts';

type Viewer = Parameters<typeof mayOpen>[0];

const ABILITIES: Ability[] = ['read', 'keys', 'files', 'audit', 'users', 'tokens', 'replace'];
const keys = { rows: [{ name: 'release', keyId: 'ab' }] } as Viewer['keys'];

const user = (permissions: string[], admin = false): Viewer => ({
  keys,
  caller: { name: 'login ada', isOwner: false },
  user: { name: 'ada', admin, may: permissions, allow: [], expiresAt: null },
});
const other = (caller: NonNullable<Viewer['caller']>): Viewer => ({ keys, caller, user: null });
const token = (...scopes: ('read' | 'replace' | 'operate')[]): Viewer =>
  other({ name: 'token ci', isOwner: false, scopes });

it.each([
  ['the owner', ABILITIES.join(' '), other({ name: 'user root', isOwner: true })],
  ['the group', 'read keys files audit users', other({ name: 'group', isOwner: false })],
  ['a token with read', 'read keys files', token('read')],
  ['a token with replace', 'read keys files replace', token('read', 'replace')],
  ['a token with operate', 'read keys files audit users', token('read', 'operate')],
  ['an administrator', 'read keys files audit users', user([], true)],
  ['a user with read', 'read keys files', user(['read'])],
  ['an auditor', 'audit', user(['audit'])],
  ['a signer', 'keys', user(['sign:release'])],
  ['a reader of a directory', 'files', user(['read:handbook/'])],
])('offers to %s: %s', (_who, expected, viewer) => {
  expect(ABILITIES.filter((one) => may(viewer, one)).join(' ')).toBe(expected);
});

it.each([
  ['keys', 'release', true],
  ['keys', 'ab', true],
  ['keys', 'other', false],
  ['files', 'handbook/a.md', true],
  ['files', 'notes.md', true],
  ['files', 'notes.md.old', false],
  ['hosts', 'n1', true],
])('lets a limited user open %s/%s: %s', (view, id, expected) => {
  const viewer = user(['sign:release', 'read:handbook/', 'write:notes.md']);
  expect(mayOpen(viewer, view, id)).toBe(expected);
});
