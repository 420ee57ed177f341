/** The configuration of new and adopted CAs. */
import { describe, expect, it } from 'vitest';
import { adoptChain, checkEarlierLists, readEarlierList } from '../../src/ca/key/adoption.ts';
import { kindOf, type NewCa, planCa } from '../../src/ca/key/setup.ts';
import type { SignedList } from '../../src/ca/state/revocations.ts';
import { DAY_MS } from '../../src/ca/types.ts';
import { validityFrom } from '../../src/ca/x509/fields.ts';
import { commonName } from '../../src/ca/x509/names.ts';
import { decodeCertificates } from '../../src/ca/x509/pem.ts';
import { rootMessage } from '../../src/ca/x509/templates.ts';
import { testCa } from './support.ts';

describe('a new CA', () => {
  const plan = (options: Omit<NewCa, 'name'>) => planCa({ name: 'tls', ...options });
  const names = ['*.lab'];
  const acme = { names, acme: '7d', url: 'CA.lab:4750/' };

  it('gets no manual rule and no wildcards with ACME, unless they are requested', () => {
    expect(plan(acme)).toMatchObject({
      suite: 'ecdsa-p256',
      allow: ['x509:dns=*.lab,wildcard=no,max=7d,purpose=server,acme=any'],
      ca: { url: 'https://ca.lab:4750' },
    });
    expect(plan({ ...acme, max: '1d', wildcards: true, challenges: ['dns-01'] }).allow).toEqual([
      'x509:dns=*.lab,wildcard=yes,max=7d,purpose=server,acme=dns-01',
      'x509:dns=*.lab,wildcard=yes,max=1d,purpose=server,purpose=client',
    ]);
  });

  it.each([
    '.lab',
    '*.',
    'a.*.lab',
    'a.lab.',
    'https://a.lab',
    'a.lab:443',
    '10.0.0.0/8',
    'fd00::/8',
    'a.lab b.lab',
  ])('refuses the name %s, which matches no server', (name) => {
    expect(() => plan({ names: [name] })).toThrow('for --names');
  });

  it.each([
    'nas',
    '10.0.0.5',
    'fd00::7',
    'uri:spiffe://lab/1',
    'email:a@lab',
    'O=Lab Inc.',
    'A. B. Smith',
  ])('accepts the name %s', (name) => {
    expect(plan({ names: [name] }).allow[0]).toContain(`dns=${name},`);
  });

  it('issues only user certificates for SSH', () => {
    expect(plan({ principals: ['deploy', 'ops'] })).toEqual({
      suite: 'ed25519',
      allow: ['ssh-cert:kind=user,principal=deploy,principal=ops,max=8h'],
      ca: { kind: 'ssh' },
    });
  });

  it.each([
    ['needs rules', {}],
    ['--names is empty', { names: [] }],
    ['for --names', { names: ['a.lab,purpose=any'] }],
    ['for --names', { names: ['*'] }],
    ['for --max', { names, max: 'any' }],
    ['for --acme', { ...acme, acme: '7' }],
    ['for --challenges', { ...acme, challenges: ['http'] }],
    ['for --url', { names, url: 'http://ca.lab' }],
    ['for --url', { names, url: 'https://ca.lab/acme' }],
    ['ACME requires --url', { names, acme: '7d' }],
    ['--challenges requires --acme', { names, challenges: ['dns-01'] }],
    ['either x509 or ssh-cert', { names, principals: ['deploy'] }],
    ['--url does not apply', { principals: ['deploy'], url: 'ca.lab' }],
  ])('is refused: %s', (message, options) => {
    expect(() => plan(options)).toThrow(message);
  });
});

describe('an adoption', () => {
  const now = Date.now();
  const ca = testCa();
  const adopt = (...all: Uint8Array[]) => {
    const key = { ...ca.key, publicKey: ca.publicKey, ca: undefined };
    return adoptChain(key, decodeCertificates(Buffer.concat(all), 'f'), 'f', now);
  };
  const crl = (serial: string, number = 1n, signer = ca) => {
    const entries = new Map([[serial, 0]]);
    return signer.signed(ca.format.listMessage({ number, ...validityFrom(now, DAY_MS), entries }));
  };
  const read = (list: Uint8Array) => readEarlierList(ca.key, list, 'f') as SignedList;

  it('needs a maximum lifetime in every rule', () => {
    expect(() => kindOf('old', ['x509:max=1d', 'x509:dns=a'])).toThrow('x509:dns=a has no maximum');
  });

  it('takes the valid certificate that lasts longest', () => {
    const [expired, longest] = [ca.root(now - 9 * DAY_MS, 1), ca.root(now, 20)];
    const { chain } = adopt(expired, ca.root(now, 10), longest);
    expect(Buffer.concat(chain.certificates)).toEqual(Buffer.from(longest));
    expect(() => adopt(expired)).toThrow('it expired');
    expect(() => adopt(testCa().root())).toThrow('no certificate for key tls');
  });

  it('does not choose between two names', () => {
    const renamed = { ...ca.key, ca: { ...ca.key.ca, subject: commonName('Other') } };
    const other = ca.signed(rootMessage(renamed, validityFrom(now, DAY_MS)));
    expect(() => adopt(ca.root(), other)).toThrow('several names');
  });

  it('does not ignore a list that it cannot continue', () => {
    expect([...read(crl('0a')).entries.keys()]).toEqual(['0a']);
    expect(read(crl('0a', 1n, testCa()))).toBeUndefined();
    expect(() => read(crl('11'.repeat(21)))).toThrow('cannot continue');
  });

  it('warns about a higher CRL number, and refuses a full list', () => {
    const list = read(crl('0a'));
    expect(checkEarlierLists(ca.key, [list], now)).toEqual([]);
    expect(checkEarlierLists(ca.key, [read(crl('0a', 1n << 100n))], now).join()).toContain(
      'is higher',
    );
    const entries = new Map(Array.from({ length: 20_000 }, (_, i) => [`${i}`, 0]));
    expect(() => checkEarlierLists(ca.key, [{ ...list, entries }], now)).toThrow('20000 entries');
  });
});
