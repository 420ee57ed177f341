/** Tests how the limits `dns` and `wildcard` compare each kind of name in a certificate. */
import { describe, expect, it } from 'vitest';
import { der, derOid, TAG } from '../../../../src/formats/der.ts';
import { parseMessage } from '../../../../src/formats/parse-message.ts';
import { EXTENSION } from '../../../../src/formats/x509-ids.ts';
import { NAME_TAGS } from '../../../../src/formats/x509-names.ts';
import { parseRules } from '../../../../src/mpc/policy/formats/rule-text.ts';
import { whyNotAllowed } from '../../../../src/mpc/policy/formats/rules.ts';
import { ruleWarnings } from '../../../../src/mpc/policy/formats/warnings.ts';
import { altNames, encodeName, extension, leafCertificate } from '../../../support/x509-bytes.ts';

const why = (limits: string, message: Uint8Array): string | undefined => {
  const parsed = parseMessage({ message, groupKey: new Uint8Array(32).fill(1) });
  return whyNotAllowed(parseRules([`x509:${limits}`]), parsed, Date.now());
};

const alt = (kind: keyof typeof NAME_TAGS, name: string | Uint8Array): Uint8Array =>
  leafCertificate({ subject: encodeName([]), extensions: [altNames([NAME_TAGS[kind], name])] });
const [SERVER, CLIENT] = ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2'];
const subject = (type: string, value: string, ...purposes: readonly string[]): Uint8Array =>
  leafCertificate({
    subject: encodeName([[type, value]]),
    extensions:
      purposes.length === 0
        ? []
        : [extension(EXTENSION.extendedKeyUsage, der(TAG.sequence, ...purposes.map(derOid)))],
  });
const IP = Uint8Array.of(10, 0, 0, 7);

describe('the limit dns', () => {
  it.each([
    ['Wiki.lab', 'a DNS name in another case', alt('dns', 'wiki.LAB')],
    ['*.Lab', 'a host', alt('dns', 'WIKI.lab')],
    ['*.lab', 'the wildcard name itself', alt('dns', '*.lab')],
    ['*.lab', "a host as a client's common name", subject('CN', 'Web1.lab', CLIENT)],
    ['wiki.lab', 'a host as a common name in another case', subject('CN', 'WIKI.lab')],
    ['nas', "a server's common name in another case", subject('CN', 'NAS', SERVER)],
    ['Ada Lovelace', 'a user name', subject('CN', 'Ada Lovelace', CLIENT)],
    ['10.0.0.7', 'an IP address', alt('ip', IP)],
    ['FD00::7', 'an IPv6 address', alt('ip', Buffer.from('fd00'.padEnd(31, '0') + 7, 'hex'))],
    ['10.0.0.7', 'an IP address as a common name', subject('CN', '10.0.0.7')],
    ['EMAIL:Ada@Lab', 'a mail domain in another case', alt('email', 'Ada@LAB')],
    ['URI:spiffe://lab/Wiki', 'a scheme and host in another case', alt('uri', 'SPIFFE://LAB/Wiki')],
    ['uri:https://Ada@lab', 'a host after a user', alt('uri', 'https://Ada@LAB')],
    ['o=Lab', 'an organization', subject('O', 'Lab')],
    ['DC=lab', 'a domain component in another case', subject('DC', 'LAB')],
    ['emailAddress=ada@lab', 'an email attribute', subject('emailAddress', 'ada@LAB')],
    ['2.5.4.12=Chief', 'an attribute without a short name', subject('2.5.4.12', 'Chief')],
  ])('with the value %s allows %s', (value, _, message) => {
    expect(why(`dns=${value}`, message)).toBeUndefined();
  });

  it.each([
    ['*.lab', 'a deeper host', alt('dns', 'a.b.lab')],
    ['*.lab', 'a deeper wildcard', alt('dns', '*.b.lab')],
    ['*.lab', 'the domain itself', alt('dns', 'lab')],
    ['*.lab', 'an invalid host as a common name', subject('CN', '-x.lab')],
    ['*.0.0.7', 'an IP address', alt('ip', IP)],
    ['key.lab', 'a Kelvin sign', subject('CN', '\u212aey.lab')],
    ['admin', 'a user name in another case', subject('CN', 'Admin')],
    ['admin', 'such a name in a dual-purpose certificate', subject('CN', 'Admin', SERVER, CLIENT)],
    ['ada.king', 'a dotted user name in another case', subject('CN', 'Ada.King', CLIENT)],
    ['email:ada@lab', 'a local part in another case', alt('email', 'Ada@lab')],
    ['email:ada@lab', 'a common name that imitates it', subject('CN', 'email:ada@lab')],
    ['uri:spiffe://lab/wiki', 'a path in another case', alt('uri', 'spiffe://lab/Wiki')],
    ['uri:https://ada@lab', 'a user in another case', alt('uri', 'https://Ada@lab')],
    ['uri:urn:lab:wiki', 'a URN in another case', alt('uri', 'urn:lab:Wiki')],
    ['O=admins', 'a group in another case', subject('O', 'Admins')],
    ['O=Lab', 'another attribute', subject('OU', 'Lab')],
    ['O=Lab', 'a common name that imitates it', subject('CN', 'O=Lab')],
  ])('with the value %s refuses %s', (value, _, message) => {
    expect(why(`dns=${value}`, message)).toMatch(/^the rule does not allow name /);
  });

  it('checks a common name that differs from an alternative name only in case', () => {
    const extensions = [altNames([NAME_TAGS.dns, 'admin'])];
    const message = leafCertificate({ subject: encodeName([['CN', 'Admin']]), extensions });
    expect(why('dns=admin', message)).toBe('the rule does not allow name Admin (allowed: admin)');
  });

  it.each(['DNS:wiki.lab', 'IP:10.0.0.7', 'CN=ada'])('warns about the prefix in %s', (value) => {
    expect(ruleWarnings(parseRules([`x509:dns=${value},max=1d,purpose=server`]))).toEqual([
      expect.stringMatching(/literally; write dns=[\w.]+$/),
    ]);
  });
});

describe('the limit wildcard', () => {
  it.each([alt('dns', '*.lab'), subject('CN', '*.lab'), subject('CN', '*.lab', CLIENT)])(
    'decides whether a certificate may have a wildcard name: %#',
    (message) => {
      for (const limits of ['wildcard=no', 'dns=*.lab,wildcard=no']) {
        expect(why(limits, message)).toBe('the rule does not allow the wildcard name *.lab');
      }
      expect(why('dns=*.lab,wildcard=yes', message)).toBeUndefined();
      expect(why('dns=wiki.lab,wildcard=yes', message)).toMatch(/does not allow name \*\.lab/);
    },
  );

  it('leaves a pattern in force for single hosts', () => {
    expect(why('dns=*.lab,wildcard=no', alt('dns', 'wiki.lab'))).toBeUndefined();
  });

  it('is recommended for a rule with a pattern', () => {
    const warnings = (limits: string) =>
      ruleWarnings(parseRules([`x509:${limits},max=1d,purpose=server`]));
    expect(warnings('dns=*.lab')).toEqual([expect.stringContaining('add wildcard=no')]);
    expect(['dns=wiki.lab', 'dns=*.lab,wildcard=yes'].flatMap(warnings)).toEqual([]);
  });
});
