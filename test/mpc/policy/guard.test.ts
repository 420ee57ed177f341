/** The decision whether a user may use a key, one rule at a time. */
import { describe, expect, it } from 'vitest';
import type { RequestedSignature, Subject } from '../../../src/access/statements.ts';
import type { User } from '../../../src/access/types.ts';
import { StatementVerifier } from '../../../src/access/verifier.ts';
import type { KeyId, PeerId } from '../../../src/base/brands.ts';
import { sha256, utf8Bytes } from '../../../src/base/bytes.ts';
import { RANDOM_BYTES, sshMessage } from '../../../src/ca/ssh/template.ts';
import { leafExtensions } from '../../../src/ca/x509/fields.ts';
import { ageIdentity } from '../../../src/formats/age-key.ts';
import { sshKeyBlob } from '../../../src/formats/ssh-key.ts';
import { authorize, type KeyRequest, type Operation } from '../../../src/mpc/policy/guard.ts';
import { hashRequest } from '../../../src/mpc/policy/request.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { admin, CLUSTER, firstList, keyOf, user } from '../../access/support.ts';
import { testKey } from '../../ca/support.ts';
import { key as wallet } from '../../formats/ethereum-requests.ts';
import { SIGNED } from '../../formats/vectors/vectors.ts';
import { testSigner } from '../../support/world.ts';
import {
  altNames,
  encodeName,
  encodeRevocationList,
  leafCertificate,
} from '../../support/x509-bytes.ts';
import { type EvidenceOptions, evidenceFor } from './evidence.ts';

const MINUTE = 60_000;
const DAY = 1_440 * MINUTE;
const now = Date.now();
const via = (await testSigner('attic')).peerId;
const elsewhere: PeerId = (await testSigner('cellar')).peerId;
const [keyId, otherId] = ['11', '22'].map((byte) => byte.repeat(32)) as [KeyId, KeyId];
const [one, two] = [sha256('one'), sha256('two')];
const open = {
  keyId,
  name: 'release',
  suite: 'ed25519',
  purpose: '',
  groupKey: keyOf('release').publicKey,
} as KeyInfo;
const guarded = { ...open, guard: { approvals: 0 } };
const message = utf8Bytes('v1.0');
const subject = { action: 'sign', key: 'release', messageHash: sha256(message) } as const;
const approvers = Array.from({ length: 8 }, (_, i) => `lead${i}`);

const listWith = (dev: Partial<User>) =>
  firstList(
    [
      admin('root', { may: ['sign:other', 'approve:other'] }),
      user('dev', dev),
      user('ops', { may: ['sign:release'] }),
      user('former', { may: ['approve:release'], expires: now }),
      ...approvers.map((name) => user(name, { may: ['approve:release'] })),
    ],
    {
      keys: [
        ['other', otherId],
        ['release', keyId],
      ],
    },
  ).list;
const list = listWith({ may: ['sign:release', 'decrypt:release', 'approve:release'] });

const signing = (bytes: Uint8Array, key = open): Operation => ({
  action: 'sign',
  content: hashRequest(key, { message: bytes }, CLUSTER),
});
const plain: KeyRequest = {
  key: open,
  operation: signing(message),
  via,
  by: 'login dev',
  evidence: undefined,
};

describe('a reported user', () => {
  const attempt =
    (dev: Partial<User>, operation = plain.operation) =>
    () =>
      authorize(listWith(dev), { ...plain, operation }, now);

  it('needs an unexpired permission for this key', () => {
    expect(attempt({ may: ['sign:release'] })()).toEqual({ login: 'dev', attribution: 'reported' });
    expect(attempt({ may: ['sign:other', 'decrypt:release'] })).toThrow('may not sign with');
    expect(attempt({ may: ['sign:release'], expires: now })).toThrow('expired');
    expect(() => authorize(list, { ...plain, by: 'login gone' }, now)).toThrow('not in the access');
  });

  it('is accepted by a host without a list, and tokens are not affected', () => {
    expect(authorize(undefined, plain, now)).toMatchObject({ attribution: 'reported' });
    expect(authorize(list, { ...plain, by: 'token gone' }, now)).toBeUndefined();
  });

  it('decrypts only the permitted label', () => {
    const dev = { may: ['decrypt:release/prod/db'] };
    const labeled = (label: string): Operation => ({ action: 'decrypt', label, point: one });
    expect(attempt(dev, labeled('prod/db'))).not.toThrow();
    for (const operation of [
      labeled('prod/db2'),
      labeled(''),
      { action: 'decrypt-age', recipient: one, shares: [two] } as const,
    ])
      expect(attempt(dev, operation)).toThrow('may not decrypt');
  });

  it('signs only within a limited permission', () => {
    const dev = { allow: [['release', 'x509:dns=wiki.lab']] } as const;
    const certificate = (name: string) =>
      signing(
        leafCertificate({
          subject: encodeName([['CN', name]]),
          extensions: [altNames([0x82, name])],
        }),
      );
    expect(attempt(dev, certificate('wiki.lab'))).not.toThrow();
    expect(attempt(dev, certificate('bank.lab'))).toThrow('does not allow name');
    expect(attempt(dev)).toThrow('do not allow format raw');
    expect(attempt({ allow: [['release', 'raw']] }, { action: 'sign' })).toThrow('too large');
    expect(attempt({ allow: [['release', 'raw:future=1']] })).toThrow('unknown limit');
  });

  it('gets no client certificate from a managed CA that outlasts the user', () => {
    const key = { ...open, ca: { kind: 'ssh' } } as KeyInfo;
    const request = (bytes: Uint8Array, expires: number) => () => {
      const users = listWith({ may: ['sign:release'], expires });
      return authorize(users, { ...plain, key, operation: signing(bytes) }, now);
    };
    const content = {
      subject: encodeName([['CN', 'wiki.lab']]),
      publicKey: testKey().publicKey,
      names: [],
    };
    const forPurposes = (...purposes: string[]) =>
      leafCertificate({ extensions: [...leafExtensions({ ...content, purposes })] });
    const ssh = (kind: 'user' | 'host') =>
      sshMessage(open.groupKey, {
        ...{ kind, identity: 'dev', wallMs: now, random: new Uint8Array(RANDOM_BYTES) },
        publicKey: sshKeyBlob(keyOf('dev').publicKey),
      });
    for (const bytes of [ssh('user'), leafCertificate(), forPurposes('server', 'client')]) {
      expect(request(bytes, now + MINUTE)).toThrow('before this client certificate');
      expect(request(bytes, now + 100 * DAY)).not.toThrow();
    }
    for (const bytes of [ssh('host'), forPurposes('server')])
      expect(request(bytes, now + MINUTE)).not.toThrow();
  });

  it("is bound by its own rules and labels, even as the key's owner", () => {
    const key = { ...open, owner: { prefix: 'rel', user: 'dev' } } as KeyInfo;
    const asOwner = (operation: Operation, more: readonly string[], allow: User['allow']) => () =>
      authorize(listWith({ may: ['keys:rel', ...more], allow }), { ...plain, key, operation }, now);
    const labeled = (label: string): Operation => ({ action: 'decrypt', label, point: one });
    expect(asOwner(plain.operation, [], [['other', 'ssh']])).not.toThrow();
    expect(asOwner(plain.operation, [], [['release', 'raw']])).not.toThrow();
    expect(asOwner(plain.operation, [], [['release', 'ssh']])).toThrow('do not allow format raw');
    expect(asOwner(labeled('b'), ['decrypt:other/a'], [])).not.toThrow();
    expect(asOwner(labeled('a'), ['decrypt:release/a'], [])).not.toThrow();
    expect(asOwner(labeled('b'), ['decrypt:release/a'], [])).toThrow('may not decrypt');
  });

  it('signs only leaf certificates with a limited X.509 permission', () => {
    const revocations = encodeRevocationList(encodeName([['CN', 'Lab CA']]), now, now + DAY, []);
    const content = SIGNED.map(({ message, groupKey }) =>
      hashRequest({ ...open, groupKey }, { message }, CLUSTER),
    ).find(({ parsed }) => parsed().fields.authority === 'own')!;
    for (const operation of [signing(revocations), { action: 'sign', content } as const])
      expect(attempt({ allow: [['release', 'x509']] }, operation)).toThrow(
        'only leaf certificates',
      );
  });
});

const verifier = new StatementVerifier(CLUSTER, () => Promise.reject(new Error('no ID tokens')));

async function decide(options: Partial<EvidenceOptions> = {}, request: Partial<KeyRequest> = {}) {
  const { requestedBy: by, evidence: encoded } = evidenceFor({
    key: open,
    subject,
    via,
    user: 'dev',
    wallMs: now,
    ...options,
  });
  const evidence = {
    encoded,
    request: await verifier.verify('request', encoded.request),
    approvals: await Promise.all(
      encoded.approvals.map((bytes) => verifier.verify('approval', bytes)),
    ),
  };
  return authorize(list, { ...plain, key: guarded, by, evidence, ...request }, now);
}

describe('G1: a guarded key', () => {
  it.each<Partial<EvidenceOptions>>([
    {},
    { subject: { ...subject, key: keyId, publicKey: open.groupKey, note: '' } },
    { expires: now - 9 * MINUTE },
    { expires: now + DAY + 9 * MINUTE },
  ])('accepts valid request %#', async (options) => {
    expect(await decide(options)).toEqual({ login: 'dev', attribution: 'verified' });
  });

  it.each(['owner', 'token dev', 'login dev', undefined])('requires evidence from %s', (by) => {
    expect(() => authorize(list, { ...plain, key: guarded, by }, now)).toThrow('no user signed');
  });

  it.each<[string, Partial<EvidenceOptions>, Partial<KeyRequest>?]>([
    ['no user of this cluster', { signer: 'stranger' }],
    ['cannot act as', { signer: 'ops' }],
    ['may not sign', { user: 'root' }],
    ['was presented by', {}, { by: 'login ops' }],
    ['another host', { via: elsewhere }],
    ['dev has expired', { expires: now - 10 * MINUTE }],
    ['valid for too long', { expires: now + DAY + 11 * MINUTE }],
    ['is for another key', { subject: { ...subject, key: otherId } }],
    [
      'is for another key',
      { subject: { ...subject, key: 'other' } },
      { key: { ...guarded, name: 'other' } },
    ],
    ['another public key', { subject: { ...subject, publicKey: one } }],
    ['another message', { subject: { ...subject, messageHash: one } }],
    ['another note', { subject: { ...subject, note: 'urgent' } }],
    ['another operation', { subject: { action: 'decrypt', label: '', point: one } }],
  ])('refuses a request: %s', (text, options, request) =>
    expect(decide(options, request)).rejects.toThrow(text),
  );

  it('binds the ECDSA options', async () => {
    const key = { ...guarded, suite: wallet.suite, groupKey: wallet.groupKey };
    const content = hashRequest(
      key,
      { message, options: { hash: 'keccak256', path: [7] } },
      CLUSTER,
    );
    const ask = (options: object) =>
      decide(
        { subject: { ...subject, ...options } },
        { key, operation: { action: 'sign', content } },
      );
    await ask({ hash: 'keccak256', path: 'm/7' });
    await expect(ask({ path: 'm/7' })).rejects.toThrow('another hash function');
    await expect(ask({ hash: 'keccak256' })).rejects.toThrow('another derivation path');
  });

  it('accepts a signed list only if one of its items matches in every field', async () => {
    const { messageHash } = subject;
    const ask = (...items: RequestedSignature[]) =>
      decide({ subject: { action: 'sign-list', key: 'release', items } });
    await ask({ messageHash: one }, { messageHash, path: 'invalid' }, { messageHash });
    await expect(ask({ messageHash: one }, { messageHash: two })).rejects.toThrow(
      'another message',
    );
    await expect(ask({ messageHash: one }, { messageHash, path: 'm/1' })).rejects.toThrow('path');
    await expect(ask({ messageHash: one }, { messageHash, note: 'a' })).rejects.toThrow('note');
    await expect(ask({ messageHash, publicKey: one })).rejects.toThrow('another public key');
    const other = { action: 'sign-list', key: 'other', items: [{ messageHash }] } as const;
    await expect(decide({ subject: other })).rejects.toThrow('another key');
  });

  it('binds the ciphertext', async () => {
    const operation = { action: 'decrypt', label: 'db', point: one } as const;
    const ask = (change: object) => decide({ subject: { ...operation, ...change } }, { operation });
    await ask({});
    await expect(ask({ label: 'test' })).rejects.toThrow('another label');
    await expect(ask({ point: two })).rejects.toThrow('another ciphertext');
    await expect(ask({ key: 'other' })).rejects.toThrow('another key');
  });

  it('binds the age identity and every stanza', async () => {
    const asked: Subject = {
      action: 'decrypt-age',
      identity: ageIdentity(one),
      shares: [one, two],
    };
    const ask = (recipient: Uint8Array, ...shares: Uint8Array[]) =>
      decide({ subject: asked }, { operation: { action: 'decrypt-age', recipient, shares } });
    await ask(one, two);
    await expect(ask(two, two)).rejects.toThrow('another age identity');
    await expect(ask(one, two, sha256('three'))).rejects.toThrow('another age file');
  });
});

describe('G2: a key with two approvals', () => {
  const key = { ...open, guard: { approvals: 2 } };

  it('accepts any two of eight approvers', async () => {
    for (const [i, first] of approvers.entries()) {
      for (const second of approvers.slice(i + 1)) {
        const { approvedBy } = (await decide({ approvers: [first, 'former', second] }, { key }))!;
        expect(approvedBy).toEqual([`login ${first}`, `login ${second}`]);
      }
    }
  });

  it.each<[string, Partial<EvidenceOptions>, string]>([
    ['one approver twice', { approvers: ['lead0', 'lead0'] }, 'the request has 1'],
    ['the requester', { approvers: ['lead0', 'dev'] }, 'their own request'],
    ['an administrator', { approvers: ['lead0', 'root'] }, 'may not approve'],
    ['an expired user', { approvers: ['lead0', 'former'] }, 'expired'],
    ['a removed user', { approvers: ['lead0', 'gone'] }, 'no user of this cluster'],
    [
      'a list of messages',
      {
        subject: { action: 'sign-list', key: 'release', items: [{ messageHash: sha256(message) }] },
      },
      'cannot approve a list',
    ],
    ['other requests', { approval: { request: '00'.repeat(32) } }, 'another request'],
    ['other key names', { approval: { key: 'other' } }, 'another key'],
    ['other key IDs', { approval: { keyId: otherId } }, 'another key'],
    ['other suites', { approval: { suite: 'p256' } }, 'another key'],
    ['other public keys', { approval: { groupKey: one } }, 'another key'],
  ])('does not count %s', (_, options, text) =>
    expect(decide({ approvers, ...options }, { key })).rejects.toThrow(text),
  );
});
