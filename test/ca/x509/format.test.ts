/** The checks that holders and hosts apply to a managed CA's certificates and lists. */

import { generateKeyPairSync } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { sha256, toHex } from '../../../src/base/bytes.ts';
import { entrySchema } from '../../../src/ca/state/rows.ts';
import {
  CA_LIMITS,
  DAY_MS,
  HOUR_MS,
  type ListContent,
  MAX_ROOT_DAYS,
  MINUTE_MS,
} from '../../../src/ca/types.ts';
import {
  authorityKeyId,
  CA_EXTENSIONS,
  crlDistributionPoint,
  keyUsage,
  subjectKeyId,
  validityFrom,
} from '../../../src/ca/x509/fields.ts';
import { x509Format } from '../../../src/ca/x509/format.ts';
import { draftLeaf } from '../../../src/ca/x509/issuance.ts';
import { commonName, hostAltName } from '../../../src/ca/x509/names.ts';
import { verifiedPath } from '../../../src/ca/x509/profile.ts';
import { renewalRequest } from '../../../src/ca/x509/renewal.ts';
import {
  listenerMessage,
  listenerValidity,
  requestMessage,
  rootMessage,
} from '../../../src/ca/x509/templates.ts';
import { contextConstructed, der, derInteger, TAG } from '../../../src/formats/der.ts';
import { encodeCertificate, readCertificate } from '../../../src/formats/x509-cert.ts';
import { encodeRevocationList, readRevocationList } from '../../../src/formats/x509-crl.ts';
import { EXTENSION } from '../../../src/formats/x509-ids.ts';
import { signatureAlgorithm } from '../../../src/formats/x509-key.ts';
import {
  type Certificate,
  type Extension,
  encodeTime,
  type RevocationList,
} from '../../../src/formats/x509-parts.ts';
import { type TestKey, testCa, testKey } from '../support.ts';

const NOW = Math.floor(Date.now() / 1_000) * 1_000;
const ca = testCa({ url: 'https://ca.lab:4750' });
const { key, format } = ca;
const other = testKey();
const ALGORITHM = signatureAlgorithm(ca);
const days = (count: number, start = NOW) => validityFrom(start, count * DAY_MS);
const ROOT = rootMessage(key, days(365));
const OTHER_ID = new Uint8Array(20);

/** A change to a certificate. `set` adds or replaces an extension, and `drop` removes one. */
type Edit = Partial<Certificate> & { set?: Extension; drop?: string };

function edited(message: Uint8Array, { set, drop = set?.id, ...fields }: Edit): Uint8Array {
  const old = readCertificate(message)!;
  const extensions = [...old.extensions.filter(({ id }) => id !== drop), ...(set ? [set] : [])];
  return encodeCertificate({ ...old, extensions, ...fields }, ALGORITHM);
}

const sequenceExtension = (id: string, ...parts: Uint8Array[]): Extension => ({
  id,
  critical: true,
  value: der(TAG.sequence, ...parts),
});
const ANY_DEPTH = sequenceExtension(
  EXTENSION.basicConstraints,
  der(TAG.boolean, Uint8Array.of(255)),
);
const ONLY_LAB = sequenceExtension(
  EXTENSION.nameConstraints,
  der(contextConstructed(0), der(TAG.sequence, hostAltName('lab'))),
);
const WEAK_KEY = generateKeyPairSync('rsa', { modulusLength: 512 }).publicKey.export({
  type: 'spki',
  format: 'der',
});

describe('a new certificate', () => {
  it('is accepted, and fits the inventory', () => {
    expect(format.leafProblem(ca.leaf(), undefined)).toBeUndefined();
    const names = [der(contextConstructed(0), new Uint8Array(40_000))];
    const leaf = format.readLeaf(
      ca.leaf('a\nb', { names, from: -1_000, serial: Uint8Array.of(128) }),
    );
    const row = {
      ...leaf,
      id: key.keyId,
      isSigned: true,
      source: 'manual',
      via: key.creator,
      by: '',
    };
    expect(entrySchema.parse(row)).toMatchObject({ serial: '80', subject: 'CN=a\ufffdb' });
  });

  it('has the role client only if no server can use it', () => {
    const roles = [['client'], ['client', 'server'], ['any'], []].map(
      (purposes) => format.readLeaf(ca.leaf('a', { purposes }))?.role,
    );
    expect(roles).toEqual(['client', 'server', 'server', 'server']);
  });

  it.each<[string, Edit, string]>([
    ['an equivalent issuer', { issuer: commonName('lab ca') }, 'issuer must be'],
    ['another authority key', { set: authorityKeyId(OTHER_ID) }, 'authority key identifier'],
    ['the serial zero', { serial: Uint8Array.of(0) }, 'must be positive'],
    ['a long serial', { serial: new Uint8Array(21).fill(1) }, 'well-formed'],
    ['no key usage', { drop: EXTENSION.keyUsage }, 'no key usage'],
    [
      'no CRL URL',
      { drop: EXTENSION.crlDistributionPoints },
      `http://ca.lab:4750/ca/${key.keyId}/crl`,
    ],
    ['another CRL URL', { set: crlDistributionPoint('http://x.lab/') }, 'CRL URL must be'],
    ['CA rights', { set: ANY_DEPTH }, 'end-entity'],
    ['the right to sign lists', { set: keyUsage('cRLSign') }, 'end-entity'],
    ['a weak key', { publicKey: WEAK_KEY }, 'too short'],
  ])('is refused with %s', (_, edit, problem) => {
    expect(format.leafProblem(edited(ca.leaf(), edit), undefined)).toContain(problem);
  });

  it.each([
    ['ca.lab', ['CA.Lab', '*.lab'], ['ca.lab.', ' ca.lab', 'c*.lab', 'ｃａ.lab']],
    ['10.0.0.5', ['10.0.0.5', '::ffff:10.0.0.5'], ['10.5']],
    ['[fd00::1]', ['FD00:0::1'], []],
  ])('cannot have the name of the URL %s', (host, valid, commonOnly) => {
    const one = testCa({ url: `https://${host}` });
    const problem = (common: string, alternative: string) =>
      one.format.leafProblem(one.leaf(common, { names: [hostAltName(alternative)] }), undefined);
    for (const name of valid) expect(problem('a.lab', name), name).toContain('reserved');
    for (const name of [...valid, ...commonOnly])
      expect(problem(name, 'a.lab'), name).toContain('reserved');
    expect(problem('ada@ca.lab', '*.ca.lab')).toBeUndefined();
  });
});

describe('a chain', () => {
  const verify = (...chain: Uint8Array[]) => format.x509.verifyChain(chain, NOW);

  it('can be the root, once', () => {
    expect(verify(ca.signed(ROOT)).until).toBe(days(365).until);
    expect(() => verify(ca.signed(ROOT), ca.signed(ROOT))).toThrow('continues after');
    expect(() => verify()).toThrow('empty');
  });

  it.each<[string, Edit, TestKey?]>([
    ['a different key', { publicKey: other.publicKey }, other],
    ['subject is not', { subject: commonName('lab ca') }],
    ['subject key identifier', { set: subjectKeyId(OTHER_ID) }],
    ['not self-signed', {}, other],
    ['expired', days(-1)],
    ['not valid before', days(1, NOW + HOUR_MS)],
    ['CA:TRUE', { drop: EXTENSION.basicConstraints }],
    ['lacks cRLSign', { set: keyUsage('keyCertSign') }],
    ['lacks keyCertSign', { set: keyUsage('cRLSign') }],
  ])('is refused: %s', (problem, edit, signer = ca) => {
    expect(() => verify(signer.signed(edited(ROOT, edit)))).toThrow(problem);
  });

  it('of an intermediate leads to the configured root', () => {
    const { x509 } = x509Format({ ...key, ca: { ...key.ca, root: sha256(other.publicKey) } });
    const issuer = commonName('Top');
    const own = (signer: TestKey) => signer.signed(edited(ROOT, { issuer }));
    const top = ({ signed, publicKey }: TestKey, edit: Edit = {}) =>
      signed(
        edited(ROOT, {
          issuer,
          subject: issuer,
          publicKey,
          extensions: [ANY_DEPTH],
          ...days(9),
          ...edit,
        }),
      );
    const check =
      (...chain: Uint8Array[]) =>
      () =>
        x509.verifyChain(chain, NOW);
    const forger = testKey();
    expect(check(own(other), top(other))().until).toBe(days(9).until);
    expect(check(own(forger), top(forger))).toThrow('does not end with');
    expect(check(own(forger), top(other))).toThrow('signed by the next');
    expect(check(own(other), top(forger, { publicKey: other.publicKey }))).toThrow('by itself');
    expect(check(own(other), top(other, days(-1)))).toThrow('expired');
    expect(check(own(other), top(other, { extensions: CA_EXTENSIONS }))).toThrow('path length');
    expect(check(ca.signed(ROOT))).toThrow('self-signed');
    expect(x509.ownMessage(ROOT, undefined, NOW)).toBeUndefined();
  });
});

describe("the CA's own message", () => {
  const kindOf = (message: Uint8Array) => format.x509.ownMessage(message, undefined, NOW);

  it('is exactly its root or request', () => {
    expect([ROOT, requestMessage(key)].map(kindOf)).toEqual(['root', 'request']);
    for (const edit of [
      { set: ANY_DEPTH },
      { serial: Uint8Array.of(1) },
      { publicKey: other.publicKey },
    ])
      expect(kindOf(edited(ROOT, edit))).toBeUndefined();
    expect(
      kindOf(requestMessage({ ...key, ca: { ...key.ca, subject: commonName('x') } })),
    ).toBeUndefined();
  });

  it('is valid from now, for a bounded time', () => {
    for (const start of [NOW - DAY_MS, NOW + HOUR_MS])
      expect(kindOf(rootMessage(key, days(9, start)))).toBeUndefined();
    expect(kindOf(rootMessage(key, days(MAX_ROOT_DAYS)))).toBe('root');
    expect(() => rootMessage(key, days(MAX_ROOT_DAYS + 1))).toThrow('at most');
    expect(kindOf(edited(ROOT, days(MAX_ROOT_DAYS + 1)))).toBeUndefined();
  });

  it('keeps the constraints of an adopted root', () => {
    const { x509 } = x509Format({ ...key, isAdopted: true });
    const stored = x509.verifyChain([ca.signed(edited(ROOT, { set: ONLY_LAB }))], NOW);
    const renewed = rootMessage(key, days(999), stored);
    expect(readCertificate(renewed)?.extensions).toContainEqual(ONLY_LAB);
    expect(x509.ownMessage(renewed, stored, NOW)).toBe('root');
    expect(x509.ownMessage(ROOT, stored, NOW)).toBeUndefined();
    expect(x509.ownMessage(ROOT, undefined, NOW)).toBeUndefined();
    const path = verifiedPath(key, stored.certificates, NOW);
    const request = renewalRequest(readCertificate(ca.leaf('a.example'))!);
    expect(() => draftLeaf(key, path, request, Uint8Array.of(1), NOW)).toThrow('name constraints');
  });
});

it("a listener's certificate has only the URL's name, for a week", () => {
  const message = listenerMessage(key, {
    serial: Uint8Array.of(1),
    publicKey: other.publicKey,
    ...listenerValidity(NOW),
  });
  const problem = (edit: Edit, skewMs = 0) =>
    format.x509.listenerProblem(edited(message, edit), NOW + skewMs);
  expect(format.readLeaf(message)?.names).toEqual(['ca.lab']);
  for (const minutes of [-10, 10]) expect(problem({}, minutes * MINUTE_MS)).toBeUndefined();
  expect(problem({ subject: commonName('db.lab') })).toContain('not a listener');
  expect(problem({ until: days(7).until + 1_000 })).toContain('seven days');
  const weak = listenerMessage(key, { ...readCertificate(message)!, publicKey: WEAK_KEY });
  expect(format.x509.listenerProblem(weak, NOW)).toContain('too short');
  expect(testCa().format.x509.listenerProblem(message, NOW)).toContain('no URL');
});

const listOf = (count: number): ListContent => ({
  number: 1n << 90n,
  ...days(7),
  entries: new Map(
    Array.from({ length: count }, (_, i) => [
      toHex(sha256(`${i}`)).replace(/.{26}/, 'ff'),
      NOW - i * 1_000,
    ]),
  ),
});

describe('a list', () => {
  it('holds the most entries that a CA can have', () => {
    const list = listOf(CA_LIMITS.listEntries);
    const encoded = ca.signed(format.listMessage(list));
    expect(encoded.length).toBeLessThan(CA_LIMITS.listBytes);
    expect(String([...format.verifyList(encoded)!.entries]) === String([...list.entries])).toBe(
      true,
    );
  });

  it.each<[string, Partial<RevocationList>]>([
    [
      'is a delta',
      { extensions: [{ id: '2.5.29.27', critical: true, value: derInteger(OTHER_ID) }] },
    ],
    ['is indirect', { extensions: [sequenceExtension('2.5.29.28', Uint8Array.of(0x84, 1, 255))] }],
    ['has another issuer', { issuer: commonName('Old CA') }],
    [
      'has a negative serial',
      {
        revoked: der(
          TAG.sequence,
          der(TAG.sequence, der(TAG.integer, Uint8Array.of(128)), encodeTime(NOW)),
        ),
      },
    ],
  ])('is refused if it %s', (_, fields) => {
    const list = readRevocationList(format.listMessage(listOf(1)))!;
    const read = (one: RevocationList) =>
      format.verifyList(ca.signed(encodeRevocationList(one, ALGORITHM)));
    expect(read(list)).toBeDefined();
    expect(read({ ...list, ...fields })).toBeUndefined();
  });
});

/** Yields a copy for each byte, with one bit of that byte flipped. */
const corruptions = (bytes: Uint8Array): Uint8Array[] =>
  Array.from(bytes, (byte, i) => bytes.with(i, byte ^ (1 << (i % 8))));

it('rejects a certificate or list with any changed byte', () => {
  const [certificate, list] = [ca.signed(ca.leaf()), ca.signed(format.listMessage(listOf(1)))];
  expect(format.verifyCertificate(certificate)).toBeDefined();
  expect([...corruptions(certificate), list].filter(format.verifyCertificate)).toEqual([]);
  expect([...corruptions(list), certificate].filter(format.verifyList)).toEqual([]);
});

it('reviews corrupt messages without throwing', () => {
  for (const message of [ca.leaf(), ROOT].flatMap(corruptions)) {
    format.leafProblem(message, undefined);
    expect(format.x509.ownMessage(message, undefined, NOW)).toBeUndefined();
    expect(format.x509.listenerProblem(message, NOW)).toBeDefined();
  }
});
