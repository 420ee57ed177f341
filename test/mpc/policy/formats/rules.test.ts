/** Tests which messages a key's rules allow, and the syntax of rules. */
import { describe, expect, it } from 'vitest';
import { der, TAG } from '../../../../src/mpc/formats/der.ts';
import { parseMessage } from '../../../../src/mpc/formats/parse-message.ts';
import type { ParsedMessage } from '../../../../src/mpc/formats/types.ts';
import {
  EXTENSION,
  ed25519PublicKey,
  encodeCertificate,
} from '../../../../src/mpc/formats/x509-cert.ts';
import { parseRule, parseRules, ruleText } from '../../../../src/mpc/policy/formats/rule-text.ts';
import { whyNotAllowed } from '../../../../src/mpc/policy/formats/rules.ts';
import { encodeName } from '../../../support/x509-bytes.ts';
import { signed } from '../../formats/vectors/vectors.ts';

const MINUTE = 60_000;
/** The time at which the test vectors were generated. */
const now = Date.parse(String(parseMessage(signed('certificate for 8 h')).fields.from)) + MINUTE;

/** Returns why a holder with these rules refuses the named vector, or undefined if it signs. */
const why = (name: string, rules: readonly string[], at = now): string | undefined =>
  whyNotAllowed(parseRules(rules), parseMessage(signed(name)), at);

describe('a key with rules', () => {
  it.each([
    ['ssh login', ['ssh']],
    ['ssh login', ['ssh-login:user=ada,user=root']],
    ['file signed by ssh', ['ssh']],
    ['certificate for 8 h', ['ssh']],
    ['certificate for 8 h', ['ssh-cert:principal=root,max=8h,kind=user']],
    ['certificate for 8 h', ['ssh-cert:principal=deploy', 'ssh-cert:principal=root']],
    ['certificate with a command', ['ssh-cert:principal=backup,principal=deploy']],
    ['host certificate', ['ssh-cert:kind=host,max=30d']],
    ['git commit', ['ssh-sig:namespace=git']],
    ['server certificate', ['x509:dns=shelf.lab,dns=10.0.0.7,dns=fd00::7,max=30d']],
    ['server certificate', ['x509:dns=*.lab,dns=10.0.0.7,dns=fd00::7']],
    ['own CA certificate', ['x509:dns=shelf.lab,max=30d']],
    ['revocation list', ['x509:dns=shelf.lab,max=1d']],
    ['token', ['jws:iss=https://lab,aud=ci,max=1h']],
    ['file signed by gpg', ['openpgp']],
    ['own user id', ['openpgp']],
    ['file signed by minisign', ['minisign', 'ssh']],
    ['comment of minisign', ['minisign']],
  ])('signs %s under %j', (name, rules) => {
    expect(why(name, rules)).toBeUndefined();
  });

  it.each([
    [
      'certificate for 8 h',
      ['ssh-cert:principal=deploy'],
      'for root; the key signs for deploy only',
    ],
    [
      'certificate with a command',
      ['ssh-cert:principal=deploy'],
      'for backup; the key signs for deploy',
    ],
    [
      'certificate with a command',
      ['ssh-cert:max=8h'],
      'valid for ever; the key signs for 8h from now',
    ],
    ['certificate for 8 h', ['ssh-cert:max=7h'], 'valid until 2026-12-24T'],
    ['certificate for 8 h', ['ssh-cert:kind=host'], 'for a user; the key signs for a host only'],
    ['certificate of a P-256 token', ['ssh-cert:principal=ops'], 'it names no principal'],
    ['certificate of a P-256 token', ['ssh'], 'it names no principal'],
    ['ssh login', ['ssh-login:user=ada'], 'as root; the key signs as ada only'],
    ['ssh login', ['ssh-sig', 'x509'], 'its form is ssh-login; the key signs ssh-sig, x509 only'],
    ['file signed by ssh', ['ssh-sig:namespace=git'], 'for file; the key signs for git only'],
    [
      'server certificate',
      ['x509:dns=shelf.lab'],
      'for 10.0.0.7, fd00::7; the key signs for shelf',
    ],
    ['server certificate', ['x509:max=7d'], 'valid until'],
    ['token', ['jws:aud=cd'], 'for ci; the key signs for cd only'],
    ['token', ['jws:iss=https://other'], 'from https://lab; the key signs from https://other only'],
    ['file signed by gpg', ['minisign'], 'its form is openpgp; the key signs minisign only'],
    ['file signed by minisign', ['ssh'], 'its form is minisign; the key signs ssh only'],
  ])('refuses %s under %j', (name, rules, reason) => {
    expect(why(name, rules)).toContain(reason);
  });

  it("reports the violated limit of each rule for the message's format", () => {
    const rules = ['ssh-cert:principal=ops', 'ssh-cert:max=1h', 'x509'];
    expect(why('certificate for 8 h', rules)).toMatch(/^for root; .* ops only; or valid until/);
  });

  it("measures the maximum validity from the holder's clock, which prevents postdating", () => {
    const rules = ['ssh-cert:max=8h'];
    expect(why('certificate for 8 h', rules, now - 8 * MINUTE)).toBeUndefined();
    expect(why('certificate for 8 h', rules, now - 12 * MINUTE)).toMatch(/^valid until/);
  });

  it("can restrict logins to one server's host key", () => {
    const { host } = parseMessage(signed('ssh login')).fields;
    expect(why('ssh login', [`ssh-login:host=${host}`])).toBeUndefined();
    expect(why('ssh login', [`ssh-login:host=SHA256:${'A'.repeat(43)}`])).toMatch(
      /^at host SHA256/,
    );
    const unnamed = why('ssh login without a host', [`ssh-login:host=${host}`]);
    expect(unnamed).toMatch(/^at a host that the client does not name; /);
  });

  it.each([
    ['an email address in it', 'CN', 'a.lab', 0x81, 'root@shelf.lab'],
    ['a URI in it', 'CN', 'a.lab', 0x86, 'spiffe://shelf.lab'],
    ['a group', 'O', 'system:masters', 0x82, 'a.lab'],
  ])('signs for the hosts of a domain, but not for %s', (_, type, value, tag, other) => {
    const id = encodeName([[type, value]]);
    const message = encodeCertificate({
      serial: Uint8Array.of(1),
      issuer: id,
      subject: id,
      from: now,
      until: now + MINUTE,
      publicKey: ed25519PublicKey(new Uint8Array(32).fill(2)),
      extensions: [
        {
          id: EXTENSION.subjectAltName,
          critical: false,
          value: der(TAG.sequence, der(tag, Buffer.from(other))),
        },
      ],
    });
    const reading = parseMessage({ message, groupKey: new Uint8Array(32).fill(1) });
    expect(reading.form).toBe('x509');
    expect(whyNotAllowed([parseRule('x509:dns=*.lab')], reading, now)).toMatch(
      / for \*\.lab only$/,
    );
  });

  it('refuses a CA certificate for another key', () => {
    const { message } = signed('own CA certificate');
    const reading = parseMessage({ message, groupKey: new Uint8Array(32) });
    expect(whyNotAllowed([parseRule('x509')], reading, now)).toMatch(/^it would make another key/);
    const userId = parseMessage({ ...signed('own user id'), groupKey: new Uint8Array(32) });
    expect(whyNotAllowed([parseRule('openpgp')], userId, now)).toMatch(/^it is about another key/);
  });

  it.each([
    ['basic constraints with a long length', EXTENSION.basicConstraints, '3081030101ff'],
    ['basic constraints of indefinite length', EXTENSION.basicConstraints, '30800101ff0000'],
    ['basic constraints with an explicit false', EXTENSION.basicConstraints, '3003010100'],
    ['a key usage with a long length', EXTENSION.keyUsage, '0381020204'],
    ['a constructed key usage', EXTENSION.keyUsage, '230403020204'],
    ['a Netscape certificate type', '2.16.840.1.113730.1.1', '03020001'],
  ])('treats %s as granting CA rights', (_, id, value) => {
    const name = encodeName([['CN', 'a.lab']]);
    const message = encodeCertificate({
      serial: Uint8Array.of(1),
      issuer: name,
      subject: name,
      from: now,
      until: now + MINUTE,
      publicKey: ed25519PublicKey(new Uint8Array(32).fill(2)),
      extensions: [{ id, critical: true, value: Buffer.from(value, 'hex') }],
    });
    const reading = parseMessage({ message, groupKey: new Uint8Array(32).fill(1) });
    expect(whyNotAllowed([parseRule('x509:dns=a.lab')], reading, now)).toMatch(
      /^it would make another key an authority/,
    );
  });

  it('refuses to sign as raw a message that resembles another format', () => {
    const { message, groupKey } = signed('certificate for 8 h');
    const cut = parseMessage({ message: message.subarray(0, -1), groupKey });
    expect(whyNotAllowed([parseRule('raw')], cut, now)).toMatch(/^it resembles ssh-cert/);
    const plain = parseMessage({ message: Buffer.from('hello'), groupKey });
    expect(whyNotAllowed([parseRule('raw')], plain, now)).toBeUndefined();
  });

  it('allows nothing under an unknown format or limit', () => {
    const reading = parseMessage(signed('certificate for 8 h'));
    const by = (form: string, name: string, value: string): string | undefined =>
      whyNotAllowed([{ form, limits: [[name, value]] }], reading, now);
    expect(by('ssh-cert', 'colour', 'red')).toMatch(/does not know the limit colour$/);
    expect(by('ssh-cert', 'max', '8 moons')).toMatch(/^valid until/);
    expect(by('ssh', 'principal', 'root')).toMatch(/does not know/);
    expect(by('ssh-cert2', 'max', '8h')).toMatch(/^its form is ssh-cert/);
    const both = ['minisign', 'raw'].map((form) => ({ form, limits: [] }));
    const hash: ParsedMessage = parseMessage(signed('file signed by minisign'));
    expect(whyNotAllowed(both, hash, now)).toMatch(/cannot be told apart$/);
  });
});

describe('rule syntax', () => {
  it.each(['ssh', 'raw', 'ssh-cert:principal=deploy,max=8h', 'jws:iss=https://lab/?a=b,max=1h30m'])(
    'round-trips %s',
    (text) => expect(ruleText(parseRule(text))).toBe(text),
  );

  it.each([
    ['git', 'ssh-sig:namespace=git'],
    ['ssh-sig,ssh-login', 'an --allow of its own'],
  ])('gives a hint for a common mistake: %s', (text, hint) => {
    expect(() => parseRule(text)).toThrow(
      expect.objectContaining({ hint: expect.stringContaining(hint) }),
    );
  });

  it.each([
    ['ssh-key', '"ssh-key" is no form', 'the forms are ssh, ssh-login'],
    ['', '"" is no form', 'the forms are'],
    ['ssh-cert:principle=root', 'ssh-cert has no limit "principle"', 'kind, principal, max'],
    ['ssh-cert:max=8', '"max=8" cannot be a limit', 'a duration such as 8h or 30d'],
    ['ssh-cert:max=0h', '"max=0h" cannot be a limit', 'a duration'],
    ['ssh-cert:max', '"max" is no limit', 'a name, = and a value'],
    ['ssh-cert:', '"" is no limit', 'a name, = and a value'],
    ['ssh-cert:kind=root', '"kind=root" cannot be a limit', 'user or host'],
    ['ssh-cert:principal=', '"principal=" cannot be a limit', 'a name without commas'],
    ['ssh-login:host=shelf', '"host=shelf" cannot be a limit', 'the fingerprint of a host key'],
    ['ssh:user=root', 'ssh takes no limits such as "user=root"', 'each of its three forms'],
    ['raw:max=1h', 'raw has no limit "max"', 'raw has no limits'],
  ])('rejects %s with a reason', (text, message, reason) => {
    const wrong = { code: 'BAD_REQUEST', why: expect.stringContaining(reason) };
    expect(() => parseRule(text)).toThrow(expect.objectContaining(wrong));
    expect(() => parseRule(text)).toThrow(message);
    expect(() => parseRule(text)).toThrow(
      expect.objectContaining({ hint: expect.stringContaining('write for instance ssh-') }),
    );
  });

  it('allows at most one of the formats that cannot be told apart', () => {
    expect(() => parseRules(['minisign', 'raw'])).toThrow(
      'one key cannot sign both minisign and raw',
    );
    expect(parseRules(['minisign', 'ssh', 'jws'])).toHaveLength(3);
  });
});
