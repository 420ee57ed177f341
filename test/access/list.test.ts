import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { formatLink, parseLink } from '../../src/access/link.ts';
import {
  createList,
  decodeSignedList,
  encodeSignedList,
  nextList,
  type SignedList,
  whyNotSuccessor,
} from '../../src/access/list.ts';
import { mayUseKey } from '../../src/access/permissions.ts';
import { sshSign } from '../../src/access/ssh-signature.ts';
import type { OidcCredential } from '../../src/access/types.ts';
import type { ClusterId, KeyId, PeerId } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import { admin, CLUSTER, firstList, keyOf, signedBy, user } from './support.ts';

const [KEY, OTHER_KEY] = ['a1', 'b2'].map((byte) => byte.repeat(32)) as [KeyId, KeyId];
const keys = [['tls', KEY]] as const;
const [lead1, lead2] = [admin('lead1'), admin('lead2')];
const [dev1, dev2] = [user('dev1', { may: ['sign:tls'] }), user('dev2')];
const oidc = (fields: Partial<OidcCredential>) =>
  user('ci', {
    credentials: [{ type: 'oidc', issuer: 'https://id.lab', claims: [['sub', '1']], ...fields }],
  });

describe('an access list', () => {
  it('has equal bytes for equal input', () => {
    expect(firstList([lead1, dev2], { keys }).content).toEqual(firstList([dev2, lead1]).content);
  });

  it('opens only in its own cluster', () => {
    const list = signedBy(firstList([lead1]), 'lead1');
    const bytes = encodeSignedList(list);
    expect(decodeSignedList(bytes, CLUSTER)).toEqual(list);
    expect(() => decodeSignedList(bytes, 'ff'.repeat(32) as ClusterId)).toThrow('another cluster');
  });

  it.each(['owner', 'replace', 'approve', 'sign', 'decrypt:*', 'sign:tls/label', 'read:a\nb'])(
    'cannot grant %j',
    (permission) => {
      expect(() => firstList([admin('lead1', { may: [permission] })], { keys })).toThrow(
        'invalid permission',
      );
    },
  );

  it.each([
    ['a shared credential', { ...dev2, credentials: lead1.credentials }, 'already belongs to'],
    ['a repeated name', { ...dev2, name: 'lead1' }, 'listed twice'],
    ['an uppercase name', user('Dev'), 'invalid user name "Dev"'],
    ['an unknown key', user('dev', { may: ['sign:other'] }), 'unknown key "other"'],
    ['a limit without effect', { ...dev1, allow: [['tls', 'x509']] as const }, 'both a limited'],
    ['an issuer without TLS', oidc({ issuer: 'http://id.lab' }), 'invalid issuer'],
    ['a workload without a claim', oidc({ claims: [['aud', 'x']] }), 'would match every token'],
    [
      'a person without sub or email',
      oidc({ client: 'bzzz', claims: [['name', 'x']] }),
      'sub or email',
    ],
  ])('refuses %s', (_, added, message) => {
    expect(() => firstList([lead1, added], { keys })).toThrow(message);
  });

  it('keeps a quorum of administrators who can sign', () => {
    for (const second of [dev2, { ...lead2, expires: 1 }, { ...oidc({}), admin: true }])
      expect(() => firstList([lead1, second], { quorum: 2 })).toThrow('at least 2 administrators');
    expect(() => firstList([lead1], { quorum: 0 })).toThrow('invalid number of required signers');
  });

  it('has room for 400 users, and refuses 600', () => {
    const users = Array.from({ length: 600 }, (_, i) =>
      user(`user${i}`, { may: ['sign:tls', 'read'] }),
    );
    expect(firstList([lead1, ...users.slice(0, 400)], { keys }).list.users).toHaveLength(401);
    expect(() => firstList([lead1, ...users], { keys })).toThrow('exceeds the limit of 65536');
  });

  it('grants a key by its ID, and a label exactly', () => {
    const app = user('app', { may: ['decrypt:tls/prod/db'] });
    const { list } = firstList([lead1, app], { keys });
    const use = { scope: 'decrypt', keyId: KEY, label: 'prod/db' } as const;
    expect(mayUseKey(list, app, use)).toBe(true);
    for (const change of [{ keyId: OTHER_KEY }, { label: 'prod' }, { label: null }])
      expect(mayUseKey(list, app, { ...use, ...change })).toBe(false);
    expect(mayUseKey(list, lead1, use)).toBe(false);
  });
});

describe('a successor', () => {
  const twoKeys = { ...lead1, credentials: [...lead1.credentials, ...user('spare').credentials] };
  const admins = [twoKeys, lead2, admin('lead3'), admin('temp', { expires: 2e12 })];
  const base = firstList([...admins, dev1, dev2], { keys, quorum: 2 });
  const addition = nextList([base], { users: [...base.list.users, admin('new')] });
  const verdict = (list: SignedList, ...signers: string[]) =>
    whyNotSuccessor(base, signedBy(list, ...signers))?.code ?? 'accepted';

  it('needs a quorum of distinct, current and permanent administrators', () => {
    expect(verdict(addition, 'lead1', 'lead2')).toBe('accepted');
    for (const second of ['lead1', 'spare', 'dev1', 'new', 'temp'])
      expect(verdict(addition, 'lead1', second), second).toBe('UNAUTHORISED');
  });

  it('needs signatures of its own content, in its own namespace', () => {
    const misused = ['lead1', 'lead2'].map((name) =>
      sshSign('delegation@bzzz', addition.content, keyOf(name)),
    );
    for (const signatures of [misused, signedBy(base, 'lead1', 'lead2').signatures])
      expect(whyNotSuccessor(base, { ...addition, signatures })?.code).toBe('UNAUTHORISED');
  });

  it('names the current list and the next serial number', () => {
    const endless = { parents: [base.hash, addition.hash], serial: Number.MAX_SAFE_INTEGER };
    for (const change of [{ parents: [addition.hash] }, { serial: 1 }, { serial: 3 }, endless])
      expect(verdict(createList({ ...addition.list, ...change }), 'lead1', 'lead2')).toBe(
        'CONFLICT',
      );
  });

  it('needs one signature if it only removes ordinary users', () => {
    const users = [...admins, dev1];
    expect(verdict(nextList([base], { users }), 'lead1')).toBe('accepted');
    expect(verdict(nextList([base], { users: admins }), 'lead1')).toBe('accepted');
    const disguised = [
      nextList([base], { users, quorum: 1 }),
      nextList([base], { users, keys: [['tls', OTHER_KEY]] }),
      nextList([base], { users: users.filter((one) => one !== lead2) }),
      nextList([base], { users: [...admins, { ...dev1, admin: true }] }),
      nextList([base, addition], { users }),
    ];
    for (const list of disguised) expect(verdict(list, 'lead1')).toBe('UNAUTHORISED');
  });
});

describe('a link', () => {
  const peerId = `12D3KooW${'a'.repeat(44)}` as PeerId;
  const link = {
    clusterId: CLUSTER,
    clusterName: 'lab',
    hosts: [{ peerId, name: 'attic', pin: `${'A'.repeat(43)}=`, endpoints: ['192.0.2.1:4001'] }],
    providers: [{ issuer: 'https://id.lab', client: 'bzzz' }],
  };
  const text = formatLink(link);

  it('may be wrapped over several lines', () => {
    expect(parseLink(` ${text.replaceAll(/.{60}/g, '$&\r\n  ')}\n`)).toEqual(link);
  });

  it('is refused if it is truncated', () => {
    for (const part of [text.slice(0, -5), text.slice(1), ''])
      expect(() => parseLink(part)).toThrow('invalid or incomplete link');
  });
});

const junk = Array(1_000).fill({});

it.each([
  { users: junk },
  { keys: junk },
  ...['credentials', 'may', 'allow'].map((name) => ({ users: [{ ...lead1, [name]: junk }] })),
  { users: [oidc({ claims: junk })] },
])('stops validating a list at its first invalid element (%#)', (fields) => {
  let issues = 0;
  z.config({ customError: () => `issue ${++issues}` });
  onTestFinished(() => void z.config({ customError: undefined }));
  const content = encode({ ...firstList([lead1]).list, ...fields });
  expect(() => decodeSignedList(encode({ content, signatures: [] }), CLUSTER)).toThrow(/\.0\b/);
  expect(issues).toBeLessThan(20);
});
