/** Tests that the X.509 and OpenPGP encoders agree with common tools and with our own parsers. */
import { generateKeyPairSync, sign, X509Certificate } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { der, TAG } from '../../src/formats/der.ts';
import {
  encodeOpenPgpKey,
  encodeOpenPgpPreimage,
  encodeOpenPgpUserId,
  OPENPGP_TYPE,
} from '../../src/formats/openpgp.ts';
import { parseMessage } from '../../src/formats/parse-message.ts';
import { EXTENSION, ed25519PublicKey, encodeCertificate } from '../../src/formats/x509-cert.ts';
import { ED25519 } from '../../src/formats/x509-parts.ts';
import { encodeName, encodeRevocationList } from '../support/x509-bytes.ts';
import { signed } from './vectors/vectors.ts';

const { publicKey, privateKey } = generateKeyPairSync('ed25519');
const groupKey = publicKey.export({ format: 'der', type: 'spki' }).subarray(-32);
const day = 86_400_000;
const from = Date.UTC(2049, 11, 31);
const issuer = encodeName([
  ['C', 'DE'],
  ['CN', 'Lab CA'],
]);

describe('the X.509 certificate encoder', () => {
  const names = der(TAG.sequence, der(0x82, Buffer.from('shelf.lab')));
  const message = encodeCertificate({
    issuer,
    subject: encodeName([['CN', 'shelf.lab']]),
    serial: Uint8Array.of(0, 0x80, 1),
    from,
    until: from + 30 * day,
    publicKey: ed25519PublicKey(groupKey),
    extensions: [{ id: EXTENSION.subjectAltName, critical: true, value: names }],
  });

  it('produces a certificate that Node verifies, with years before and after 2050', () => {
    const signature = der(TAG.bitString, Uint8Array.of(0), sign(null, message, privateKey));
    const certificate = new X509Certificate(der(TAG.sequence, message, ED25519, signature));
    expect(certificate.verify(publicKey)).toBe(true);
    expect(certificate.checkHost('shelf.lab')).toBe('shelf.lab');
    expect(certificate.issuer).toBe('C=DE\nCN=Lab CA');
    expect(certificate.serialNumber).toBe('8001');
    expect(certificate.validToDate.getTime()).toBe(from + 30 * day);
  });

  it('produces a certificate that our parser accepts', () => {
    const { form, fields } = parseMessage({ message, groupKey });
    const expected = { names: ['shelf.lab'], serial: '8001', authority: 'none' };
    expect([form, fields]).toEqual(['x509', expect.objectContaining(expected)]);
  });

  it('cannot produce a CA certificate for another key that the parser fails to flag', () => {
    const authority = (id: string, value: Uint8Array): unknown =>
      parseMessage({
        groupKey: new Uint8Array(32),
        message: encodeCertificate({
          issuer,
          subject: issuer,
          serial: Uint8Array.of(1),
          from,
          until: from + day,

          publicKey: ed25519PublicKey(groupKey),
          extensions: [{ id, critical: false, value }],
        }),
      }).fields.authority;
    const isAuthority = der(TAG.sequence, der(TAG.boolean, Uint8Array.of(0xff)));
    expect(authority(EXTENSION.basicConstraints, isAuthority)).toBe('other');
    expect(authority(EXTENSION.basicConstraints, der(TAG.sequence))).toBe('none');
    expect(authority(EXTENSION.keyUsage, der(TAG.bitString, Uint8Array.of(2, 4)))).toBe('other');
    expect(authority(EXTENSION.keyUsage, der(TAG.bitString, Uint8Array.of(7, 0x80)))).toBe('none');
  });
});

describe('a revocation list', () => {
  it('is parsed whether it is short or long', () => {
    const read = (count: number) => {
      const serials = Array.from({ length: count }, (_, i) => Uint8Array.of(1, i >> 8, i));
      const message = encodeRevocationList(issuer, from, from + 7 * day, serials);
      return parseMessage({ message, groupKey }).text;
    };
    expect(read(0)).toMatch(/^revocation list from "Lab CA", 0 certificates, 7 days/);
    expect(read(20_000)).toMatch(/^revocation list from "Lab CA", 20000 certificates, 7 days/);
  });
});

describe('the OpenPGP encoders', () => {
  it('reproduce the bytes that gpg hashed for a user id', () => {
    const { preimage = new Uint8Array(0), groupKey: key } = signed('own user id');
    const created = Buffer.from(preimage).readUInt32BE(4);
    const content = encodeOpenPgpUserId(encodeOpenPgpKey(key, created), 'Lab <lab@lab>');
    const length = Buffer.from(preimage).readUInt16BE(content.length + 4);
    const subpackets = preimage.subarray(content.length + 6, content.length + 6 + length);
    const signature = { type: OPENPGP_TYPE.userId, subpackets };
    expect(encodeOpenPgpPreimage(content, signature)).toEqual(preimage);
  });
});
