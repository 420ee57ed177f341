/** Tests what a key with rules requires of every certificate and CRL, whatever the rules allow. */
import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { ED448_TORSION_SUBGROUP } from '@noble/curves/ed448.js';
import { ED25519_TORSION_SUBGROUP } from '@noble/curves/ed25519.js';
import { describe, expect, it } from 'vitest';
import { der, derInteger, derOid, TAG } from '../../../../src/formats/der.ts';
import { parseMessage } from '../../../../src/formats/parse-message.ts';
import {
  type Certificate,
  EXTENSION,
  ed25519PublicKey,
} from '../../../../src/formats/x509-cert.ts';
import { encodeRevocationList, type RevocationList } from '../../../../src/formats/x509-crl.ts';
import { NAME_TAGS } from '../../../../src/formats/x509-names.ts';
import {
  ED25519,
  type Extension,
  encodeExtensions,
  encodeTime,
} from '../../../../src/formats/x509-parts.ts';
import { parseRules } from '../../../../src/mpc/policy/formats/rule-text.ts';
import { whyNotAllowed } from '../../../../src/mpc/policy/formats/rules.ts';
import { messageDetails } from '../../../../src/mpc/review/message.ts';
import { type CertificateOptions, userCertificate } from '../../../support/ssh-bytes.ts';
import { altNames, encodeName, extension, leafCertificate } from '../../../support/x509-bytes.ts';

const groupKey = new Uint8Array(32).fill(1);
const why = (message: Uint8Array): string | undefined =>
  whyNotAllowed(parseRules(['x509', 'ssh-cert']), parseMessage({ message, groupKey }), Date.now());
const whyLeaf = (changes: Partial<Certificate>) => why(leafCertificate(changes));

const hex = (text: string): Buffer => Buffer.from(text, 'hex');
const sequence = (...parts: readonly Uint8Array[]): Uint8Array => der(TAG.sequence, ...parts);
const spki = ({ publicKey }: { readonly publicKey: KeyObject }): Buffer =>
  publicKey.export({ type: 'spki', format: 'der' });
const keyInfo = (id: string, key: Uint8Array, ...parameters: readonly Uint8Array[]): Uint8Array =>
  sequence(sequence(derOid(id), ...parameters), der(TAG.bitString, hex('00'), key));
const ec = (namedCurve: string): Buffer => spki(generateKeyPairSync('ec', { namedCurve }));
/** The largest odd number of this size, as the content of a DER integer or an SSH mpint. */
const modulus = (bits: number): Buffer =>
  Buffer.concat([Uint8Array.of(2 ** (bits % 8) - 1), Buffer.alloc(bits >> 3, 0xff)]);
const rsa = (n: Uint8Array, e = '010001', id = '1.2.840.113549.1.1.1'): Uint8Array =>
  keyInfo(id, sequence(der(TAG.integer, n), der(TAG.integer, hex(e))));
const dh = (bits: number): Uint8Array => {
  const [prime, two] = [derInteger(modulus(bits)), derInteger(hex('02'))];
  return keyInfo('1.2.840.113549.1.3.1', two, sequence(prime, two));
};
const withLastBitFlipped = (bytes: Uint8Array): Uint8Array =>
  Uint8Array.from(bytes).with(-1, (bytes.at(-1) ?? 0) ^ 1);

describe('the subject key of an X.509 certificate', () => {
  it.each<readonly [string, Uint8Array]>([
    ['RSA', spki(generateKeyPairSync('rsa', { modulusLength: 2_048 }))],
    ['RSA with the exponent 3', rsa(modulus(4_096), '03')],
    ['RSA-PSS', rsa(modulus(2_048), '010001', '1.2.840.113549.1.1.10')],
    ...['P-256', 'P-384', 'P-521', 'secp256k1'].map((name) => [name, ec(name)] as const),
    ...[256, 384, 512].map((bits) => [`brainpool ${bits}`, ec(`brainpoolP${bits}r1`)] as const),
    ['Ed25519', spki(generateKeyPairSync('ed25519'))],
    ['Ed448', spki(generateKeyPairSync('ed448'))],
    ['X25519', spki(generateKeyPairSync('x25519'))],
    ['ML-DSA', spki(generateKeyPairSync('ml-dsa-44'))],
    ['ML-KEM', spki(generateKeyPairSync('ml-kem-1024'))],
    ...['SM2', 'brainpoolP320r1', 'sect283k1'].map((name) => [name, ec(name)] as const),
    ['GOST R 34.10-2012', keyInfo('1.2.643.7.1.1.1.1', der(TAG.octetString, Buffer.alloc(64, 7)))],
    ['RSA under its old OID', rsa(modulus(2_048), '03', '2.5.8.1.1')],
    ['Diffie-Hellman', dh(2_048)],
  ])('may be %s', (_, publicKey) => expect(whyLeaf({ publicKey })).toBeUndefined());

  const explicit = generateKeyPairSync('ec', { namedCurve: 'P-256', paramEncoding: 'explicit' });
  const p256 = derOid('1.2.840.10045.3.1.7');
  it.each([
    ['a short RSA key', rsa(modulus(2_047)), 'is too short: 2047 bits'],
    ['a short RSA-PSS key', rsa(modulus(512), '03', '1.2.840.113549.1.1.10'), 'is too short'],
    ['a short RSA key under its old OID', rsa(modulus(512), '03', '2.5.8.1.1'), 'too short'],
    [
      'a short RSA key under a signature OID',
      rsa(modulus(512), '03', '1.2.840.113549.1.1.11'),
      'too short',
    ],
    ['a short Diffie-Hellman key', dh(1_024), 'too short: 1024 bits'],
    ['DSA under its old OID', keyInfo('1.3.14.3.2.12', derInteger(hex('05'))), 'obsolete'],
    ['a curve of 239 bits', ec('prime239v1'), 'weak or unusual curve: prime239v1'],
    ['a padded short RSA key', rsa(Buffer.concat([Buffer.alloc(256), modulus(512)])), 'malformed'],
    ['an even RSA modulus', rsa(withLastBitFlipped(modulus(2_048))), 'even RSA modulus'],
    ['the RSA exponent 1', rsa(modulus(2_048), '01'), 'exponent'],
    ['the RSA exponent 1 with padding', rsa(modulus(2_048), '0001'), 'malformed'],
    ['an even RSA exponent', rsa(modulus(2_048), '02'), 'exponent'],
    ['DSA', keyInfo('1.2.840.10040.4.1', derInteger(hex('05'))), 'DSA'],
    ['P-224', ec('P-224'), 'weak or unusual curve: secp224r1'],
    ['explicit curve parameters', spki(explicit), 'explicit curve parameters'],
    ['a point off the curve', withLastBitFlipped(ec('P-256')), 'not a point'],
    ['the point at infinity', keyInfo('1.2.840.10045.2.1', hex('00'), p256), 'malformed'],
    [
      'infinity on P-224',
      keyInfo('1.2.840.10045.2.1', hex('00'), derOid('1.3.132.0.33')),
      'malformed',
    ],
    ['a truncated Ed25519 key', ed25519PublicKey(groupKey.subarray(1)), 'malformed'],
    ['empty', sequence(), 'malformed'],
  ])('may not be %s', (_, publicKey, reason) => {
    expect(whyLeaf({ publicKey })).toMatch(new RegExp(`^the subject key .*${reason}`));
  });

  it('may not be an Edwards point of small order, in any encoding', () => {
    const aboveThePrime = `ee${'ff'.repeat(30)}7f`;
    for (const publicKey of [
      ...[...ED25519_TORSION_SUBGROUP, aboveThePrime].map((one) => ed25519PublicKey(hex(one))),
      ...ED448_TORSION_SUBGROUP.map((one) => keyInfo('1.3.101.113', hex(one))),
    ]) {
      expect(whyLeaf({ publicKey })).toContain('small order');
    }
  });

  it('is pointed out to approvers if it is weak', () => {
    const input = { groupKey, message: leafCertificate({ publicKey: rsa(modulus(512)) }) };
    expect(messageDetails(input, parseMessage(input)).at(-1)).toEqual({
      name: 'warning',
      values: [expect.stringContaining('512 bits')],
    });
  });
});

describe('an X.509 certificate', () => {
  const keyUsage = extension(EXTENSION.keyUsage, hex('03020780'));
  const uri = der(NAME_TAGS.uri, Buffer.from('http://pki.lab/tls.crl'));
  const directoryName = der(0xa4, encodeName([['CN', 'x.lab']]));
  const fullName = (...names: readonly Uint8Array[]) => der(0xa0, der(0xa0, ...names));
  const points = (...all: readonly (readonly Uint8Array[])[]): Partial<Certificate> => ({
    extensions: [
      extension(EXTENSION.crlDistributionPoints, sequence(...all.map((one) => sequence(...one)))),
    ],
  });
  const named = (tag: number, name: string): Partial<Certificate> => ({
    extensions: [altNames([tag, name])],
  });
  const subject = (name: string) => ({ subject: encodeName([['CN', name]]) });

  it.each<[string, Partial<Certificate>]>([
    ['no extension at all', {}],
    ['a serial number of 160 bits', { serial: Buffer.alloc(20, 0xff) }],
    ['several CRL URIs', points([fullName(uri, uri)], [fullName(uri)])],
    ["its issuer's name and a key usage", { ...subject('Lab CA'), extensions: [keyUsage] }],
    ['only alternative names', { subject: sequence(), ...named(NAME_TAGS.dns, '_sip.a-b.lab') }],
    ['an IP address as a DNS name, for old clients', named(NAME_TAGS.dns, '10.0.0.7')],
    ['an alternative name of another kind', named(0xa0, 'anything')],
    ['a subject that is not ASCII', subject('Zoë 🙂')],
  ])('may have %s', (_, changes) => expect(whyLeaf(changes)).toBeUndefined());

  it.each([hex('00'), hex(`40${'00'.repeat(20)}`)])('may not have the serial %o', (serial) => {
    expect(whyLeaf({ serial })).toMatch(/^the serial number must be positive/);
  });

  it.each([
    ['a CRL issuer', points([der(0xa2, directoryName)])],
    [
      'a CRL issuer after a URI',
      points([fullName(uri)], [fullName(uri), der(0xa2, directoryName)]),
    ],
    ['reasons', points([fullName(uri), hex('81020520')])],
    ['a directory name', points([fullName(uri, directoryName)])],
    ['a relative name', points([der(0xa0, der(0xa1, uri))])],
    ['nothing', points([])],
  ])('may not have a distribution point with %s', (_, changes) => {
    expect(whyLeaf(changes)).toMatch(/^a CRL distribution point may contain only URIs/);
  });

  const inUtf32 = Buffer.from([...'Lab CA'].flatMap((one) => [0, 0, 0, one.charCodeAt(0)]));
  it.each([
    ...['Lab CA', ' LAB  ca', 'Ｌab\u00a0C\u00adA'].map((name) => subject(name).subject),
    sequence(der(TAG.set, sequence(derOid('2.5.4.3'), der(0x1c, inUtf32)))),
  ])("needs a key usage if its subject could be its issuer's name: %#", (name) => {
    expect(whyLeaf({ subject: name })).toMatch(/needs a key usage, or its key could sign CRLs$/);
  });

  it.each<readonly [number, string]>([
    ...['', '-x.lab', 'x-.lab', 'a..lab', 'a.lab.', 'a.*.lab', 'w*.lab', '*', 'a b.lab']
      .concat(
        'bank.example\0.lab',
        `${'a'.repeat(64)}.lab`,
        '10.0.7',
        '*.0.0.7',
        'email:root@a.lab',
      )
      .map((name) => [NAME_TAGS.dns, name] as const),
    [NAME_TAGS.email, 'root@bank.example@a.lab'],
    [NAME_TAGS.uri, 'no-scheme'],
    [NAME_TAGS.ip, '12345'],
    [0xa2, '\x16\x05a.lab'],
  ])('may not have an alternative name with the tag %i and the content %j', (tag, name) => {
    expect(whyLeaf(named(tag, name))).toMatch(/^the alternative name .* is not a valid/);
  });

  it.each<[string, Partial<Certificate>]>([
    ['the validity ends before it starts', { from: Date.UTC(2100, 0) }],
    ['the issuer name is empty', { issuer: sequence() }],
    ['the certificate has no subject and no other name', { subject: sequence() }],
    ['the list of alternative names is empty or malformed', { extensions: [altNames()] }],
    ['the subject attribute CN contains a control character', subject('bank.example\0.lab')],
  ])('is refused if %s', (reason, changes) => expect(whyLeaf(changes)).toBe(reason));

  const serial = (content: string): Uint8Array =>
    hex(
      Buffer.from(leafCertificate({ serial: hex('4001') }))
        .toString('hex')
        .replace('02024001', `0202${content}`),
    );
  it.each([
    ['a duplicate extension', leafCertificate({ extensions: [keyUsage, keyUsage] })],
    ['a negative serial number', serial('8001')],
    ['a padded serial number', serial('0001')],
  ])('is refused as malformed if it has %s', (_, message) => {
    expect(why(message)).toMatch(/; as x509, the message is malformed or unsupported$/);
  });
});

describe('a CRL', () => {
  const now = Math.floor(Date.now() / 1_000) * 1_000;
  const whyList = (changes: Partial<RevocationList>): string | undefined => {
    const issuer = encodeName([['CN', 'Lab CA']]);
    const list = { issuer, from: now, until: now + 60_000, revoked: undefined, extensions: [] };
    return why(encodeRevocationList({ ...list, ...changes }, ED25519));
  };
  const entry = (...extensions: readonly Extension[]): Partial<RevocationList> => ({
    revoked: sequence(
      sequence(derInteger(hex('01')), encodeTime(now)),
      sequence(derInteger(hex('02')), encodeTime(now), encodeExtensions(extensions)),
    ),
  });
  const reason = (value: string): Extension => extension('2.5.29.21', hex(value));
  const scope = (value: string) => ({ extensions: [extension('2.5.29.28', hex(value))] });

  it.each([
    ['the reason keyCompromise', entry(reason('0a0101'))],
    ['a scope of only leaf certificates', scope('30038101ff')],
    ['a delta CRL indicator', { extensions: [extension('2.5.29.27', hex('020101'))] }],
  ])('may have %s', (_, changes) => expect(whyList(changes)).toBeUndefined());

  it.each([
    ['cancels a revocation', entry(reason('0a0108')), 'removeFromCRL'],
    ['pads a reason', entry(reason('0a020008')), 'malformed reason'],
    ['gives two reasons', entry(reason('0a0101'), reason('0a0108')), 'duplicate'],
    ['has an entry for another issuer', entry(extension('2.5.29.29', sequence())), 'indirect'],
    ['is indirect', scope('30038401ff'), 'indirect'],
    ['hides that it is indirect', scope('3081038401ff'), 'malformed'],
    ['ends before it starts', { from: now + 120_000 }, 'ends before'],
  ])('is refused if it %s', (_, changes, text) => expect(whyList(changes)).toContain(text));
});

describe('an SSH certificate', () => {
  const now = Math.floor(Date.now() / 1_000);
  const whySsh = (changes: Partial<CertificateOptions>): string | undefined =>
    why(
      userCertificate({
        ca: groupKey,
        principals: ['ada'],
        from: now,
        until: now + 60,
        ...changes,
      }),
    );
  const key = (type: string, ...parts: readonly (string | Uint8Array)[]) => ({
    key: [`${type}-cert-v01@openssh.com`, ...parts] as const,
  });
  const point = ec('P-256').subarray(-65);
  const exponent = hex('010001');

  it.each([
    key('ssh-rsa', exponent, modulus(2_048)),
    key('ecdsa-sha2-nistp384', 'nistp384', ec('P-384').subarray(-97)),
    key('sk-ecdsa-sha2-nistp256', 'nistp256', point, 'ssh:'),
    key('ssh-mldsa44-ed25519', new Uint8Array(1_344).fill(3)),
  ])('may be of the type $key.0', (changes) => expect(whySsh(changes)).toBeUndefined());

  it.each([
    ['is too short: 1024 bits', key('ssh-rsa', exponent, modulus(1_024))],
    ['has an RSA exponent', key('ssh-rsa', hex('01'), modulus(2_048))],
    ['is malformed', key('ssh-rsa', hex('00010001'), modulus(2_048))],
    ['uses the obsolete algorithm DSA', key('ssh-dss', 'p', 'q', 'g', 'y')],
    ['is not a point', key('ecdsa-sha2-nistp256', 'nistp256', withLastBitFlipped(point))],
    ['is malformed', key('ecdsa-sha2-nistp256', 'nistp384', point)],
    ['is a point of small order', key('ssh-ed25519', new Uint8Array(32))],
    ['is a point of small order', key('sk-ssh-ed25519', new Uint8Array(32), 'ssh:')],
  ])('is refused if its key %s', (reason, changes) => {
    expect(whySsh(changes)).toContain(`the certified key ${reason}`);
  });

  it('is refused if its validity ends before it starts', () => {
    expect(whySsh({ from: now + 120 })).toBe('the validity ends before it starts');
  });
});
