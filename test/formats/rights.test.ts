/**
 * Tests that a key's rules grant only the rights that they list: X.509 purposes and extensions,
 * token subjects, SSH options, and OpenPGP key properties.
 */
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { SshWriter } from '../../src/base/ssh-wire.ts';
import { der, derOid, TAG } from '../../src/formats/der.ts';
import { openPgpKey } from '../../src/formats/files/openpgp-write.ts';
import { encodeJws } from '../../src/formats/jws.ts';
import {
  encodeOpenPgpKey,
  encodeOpenPgpPreimage,
  encodeOpenPgpUserId,
  OPENPGP_TYPE,
} from '../../src/formats/openpgp.ts';
import { parseMessage } from '../../src/formats/parse-message.ts';
import { ed25519PublicKey, encodeCertificate } from '../../src/formats/x509-cert.ts';
import { EXTENSION } from '../../src/formats/x509-ids.ts';
import type { Extension } from '../../src/formats/x509-parts.ts';
import { parseRule, parseRules } from '../../src/mpc/policy/formats/rule-text.ts';
import { whyNotAllowed } from '../../src/mpc/policy/formats/rules.ts';
import { encodeName } from '../support/x509-bytes.ts';
import { signed } from './vectors/vectors.ts';

const groupKey = new Uint8Array(32).fill(1);
const why = (rule: string, message: Uint8Array): string | undefined =>
  whyNotAllowed(parseRules([rule]), parseMessage({ message, groupKey }), 0);

describe('an X.509 certificate', () => {
  const extension = (id: string, value: Uint8Array): Extension => ({ id, critical: false, value });
  const purposes = (...ids: readonly string[]): Extension =>
    extension(EXTENSION.extendedKeyUsage, der(TAG.sequence, ...ids.map(derOid)));
  const usage = (bits: number): Extension =>
    extension(EXTENSION.keyUsage, der(TAG.bitString, Uint8Array.of(0, bits)));
  const certificate = (
    one: Extension,
    subject = 'a.lab',
    key = new Uint8Array(32).fill(2),
  ): Uint8Array =>
    encodeCertificate({
      serial: Uint8Array.of(1),
      issuer: encodeName([['CN', 'Lab CA']]),
      subject: encodeName([['CN', subject]]),
      from: 0,
      until: 60_000,
      publicKey: ed25519PublicKey(key),
      extensions: [one],
    });
  const SERVER = '1.3.6.1.5.5.7.3.1';

  it.each([
    ['1.3.6.1.5.5.7.3.9', 'ocsp'],
    ['1.3.6.1.5.5.7.3.3', 'code'],
    ['1.3.6.1.5.5.7.3.8', 'timestamps'],
    ['2.5.29.37.0', 'any'],
    ['1.3.6.1.4.1.311.20.2.2', '1.3.6.1.4.1.311.20.2.2'],
  ])('may have the purpose %s only if a rule lists it', (id, name) => {
    const message = certificate(purposes(SERVER, id));
    for (const rule of ['x509', 'x509:dns=*.lab,max=8h']) {
      expect(why(rule, message)).toContain(`(add purpose=${name} to the rule)`);
    }
    expect(why(`x509:purpose=${name},purpose=server`, message)).toBeUndefined();
    expect(why(`x509:purpose=${id},purpose=${SERVER}`, message)).toBeUndefined();
    expect(why(`x509:purpose=${name}`, message)).toMatch(
      /^the rule does not allow purpose server \(/,
    );
  });

  it('may be for servers and clients by default, and must state a purpose if the rule lists one', () => {
    expect(why('x509', certificate(purposes(SERVER, '1.3.6.1.5.5.7.3.2')))).toBeUndefined();
    expect(why('x509', certificate(usage(0xa0)))).toBeUndefined();
    expect(why('x509:purpose=server', certificate(usage(0xa0)))).toMatch(
      /^the rule requires an extended key usage/,
    );
  });

  it('is treated as raw if parsers could disagree on the encoding of a purpose', () => {
    const value = Buffer.from('300b06092b0601050507030189', 'hex');
    const message = certificate(extension(EXTENSION.extendedKeyUsage, value));
    expect(why('x509', message)).toMatch(/^the signing rules do not allow format raw/);
  });

  it('may not let another key sign revocation lists', () => {
    expect(why('x509', certificate(usage(0x82)))).toMatch(
      /^issuing a CA certificate for another key/,
    );
  });

  it.each([
    ['certificate policies', '2.5.29.32'],
    ['a proxy certificate', '1.3.6.1.5.5.7.1.14'],
    ["Microsoft's application policies", '1.3.6.1.4.1.311.21.10'],
  ])('may have the extension for %s only if a rule lists it', (_, id) => {
    const message = certificate(extension(id, der(TAG.sequence)));
    expect(why('x509', message)).toContain(`(add extension=${id} to the rule)`);
    expect(why(`x509:extension=${id}`, message)).toBeUndefined();
    expect(why(`x509:extension=${id}`, certificate(usage(0x80)))).toBeUndefined();
  });

  it("is exempt from limits as the key's own CA certificate only if it is self-issued", () => {
    const own = (subject: string) => certificate(usage(0x06), subject, groupKey);
    expect(why('x509:dns=*.lab', own('Lab CA'))).toBeUndefined();
    expect(why('x509:dns=*.lab', own('bank.example'))).toMatch(
      /^the rule does not allow name bank.example \(/,
    );
  });

  it.each(['x509:purpose=web', 'x509:extension=policies', 'x509:extension=2.5.029'])(
    'cannot be limited by the invalid rule %s',
    (rule) => expect(() => parseRule(rule)).toThrow(/^invalid limit "/),
  );
});

describe('a token', () => {
  it('must have a subject that the rule lists', () => {
    const token = (claims: object) => encodeJws('{"alg":"EdDSA"}', JSON.stringify(claims));
    const rule = 'jws:sub=ci,sub=guest';
    expect(why(rule, token({ sub: 'guest' }))).toBeUndefined();
    expect(why(rule, token({ sub: 'admin' }))).toBe(
      'the rule does not allow subject admin (allowed: ci, guest)',
    );
    expect(why(rule, token({}))).toMatch(/^the rule requires a sub claim \(/);
    expect(why(rule, token({ sub: ['guest'] }))).toMatch(/^the rule requires a sub claim \(/);
  });
});

describe('an SSH certificate', () => {
  const forced = signed('certificate with a command').message;
  const usual = signed('certificate for 8 h').message;

  it('must have the critical options that the rule lists', () => {
    expect(why('ssh-cert:command=ls -l,source=10.0.0.0/8', forced)).toBeUndefined();
    expect(why('ssh-cert:command=ls', forced)).toMatch(
      /^the rule does not allow command "ls -l" \(/,
    );
    expect(why('ssh-cert:source=10.1.0.0/16', forced)).toMatch(
      /^the rule does not allow source address 10.0.0.0\/8 \(/,
    );
    expect(why('ssh-cert:command=ls', usual)).toMatch(
      /^the rule requires the force-command option \(/,
    );
    expect(why('ssh-cert:source=10.0.0.0/8', usual)).toMatch(
      /^the rule requires the source-address option \(/,
    );
  });

  it('may have only the listed extensions, if the rule lists any', () => {
    expect(why('ssh-cert:extension=permit-pty', forced)).toBeUndefined();
    expect(why('ssh-cert:extension=permit-pty', usual)).toMatch(
      /^the rule does not allow extension permit-X11/,
    );
  });

  it('cannot satisfy a limit with an option whose name imitates the required one', () => {
    const pair = (name: string, data: Uint8Array) =>
      Buffer.from(new SshWriter().string(name).string(data).bytes()).toString('latin1');
    const real = pair('force-command', new SshWriter().string('ls -l').bytes());
    const fake = pair('force-command=ls -l -a', new Uint8Array());
    const message = Buffer.from(
      Buffer.from(forced).toString('latin1').replace(real, fake),
      'latin1',
    );
    expect(why('ssh-cert:command=ls -l -a', message)).toMatch(
      /^the rule requires the force-command option \(/,
    );
  });
});

describe('an OpenPGP self-signature', () => {
  const USER_ID = 'release <release@lab>';
  function whyRefused(preimage: Uint8Array): string | undefined {
    const message = createHash('sha512').update(preimage).digest();
    const parsed = parseMessage({ message, preimage, groupKey });
    return whyNotAllowed(parseRules(['openpgp']), parsed, 0, USER_ID);
  }
  const withSubpackets = (hex: string): Uint8Array =>
    encodeOpenPgpPreimage(encodeOpenPgpUserId(encodeOpenPgpKey(groupKey, 1), USER_ID), {
      type: OPENPGP_TYPE.userId,
      subpackets: Buffer.from(hex.replaceAll(' ', ''), 'hex'),
    });
  const PLAIN = '050200000001 021b03';

  it("is allowed as `key export` builds it, and only for the key's own user id", () => {
    expect(whyRefused(openPgpKey(groupKey, USER_ID).preimage)).toBeUndefined();
    expect(whyRefused(withSubpackets(PLAIN))).toBeUndefined();
    expect(whyRefused(openPgpKey(groupKey, 'Ada <ada@bank.example>').preimage)).toBe(
      `the user ID must be ${USER_ID}`,
    );
  });

  it.each([
    ['makes the key expire', `${PLAIN} 050900000001`],
    ['makes the key expire, with a long length', `${PLAIN} ff000000058900000001`],
    ['expires itself', `${PLAIN} 050300000001`],
    ['appoints a revoker', `${PLAIN} 170c8016${'ab'.repeat(20)}`],
    ['stops the key from signing', '050200000001 021b01'],
    ['has a second set of flags', `${PLAIN} 021b01`],
    ['has a malformed subpacket', `${PLAIN} 0909`],
    ['has no flags', '050200000001'],
    ['is newer than the exported one', '050200000002 021b03'],
  ])('is refused if it %s', (_, subpackets) => {
    expect(whyRefused(withSubpackets(subpackets))).toMatch(/^changing OpenPGP key properties/);
  });
});
