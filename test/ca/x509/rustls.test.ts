/** rustls and OpenSSL accept each kind of certificate, unless bzzz warns about it. */
import { spawnSync } from 'node:child_process';
import { generateKeyPairSync, type KeyObject, randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { authorityCertificate, hostCertificate } from '../../../src/auth/listener/certificate.ts';
import { DAY_MS } from '../../../src/ca/types.ts';
import { leafExtensions, validityFrom } from '../../../src/ca/x509/fields.ts';
import { draftLeaf, fullChain } from '../../../src/ca/x509/issuance.ts';
import { legacyConstraints } from '../../../src/ca/x509/legacy.ts';
import { commonName, EMPTY_NAME, encodeAltName, parseSubject } from '../../../src/ca/x509/names.ts';
import { pemText } from '../../../src/ca/x509/pem.ts';
import { verifiedPath } from '../../../src/ca/x509/profile.ts';
import { newSerial } from '../../../src/ca/x509/serial.ts';
import { listenerMessage, listenerValidity, rootMessage } from '../../../src/ca/x509/templates.ts';
import { parseRules } from '../../../src/mpc/policy/formats/rule-text.ts';
import { lacks } from '../../support/programs.ts';
import { rustlsVerdict, type Site } from '../../support/rustls.ts';
import { testCa, testKey } from '../support.ts';

const home = mkdtempSync(join(tmpdir(), 'bzzz-verifiers-'));
afterAll(() => rmSync(home, { recursive: true }));

const LONG = `${['a', 'b', 'c'].map((letter) => letter.repeat(63)).join('.')}.${'d'.repeat(57)}.lab`;
const allow = parseRules(['x509:max=90d,wildcard=yes']);
const ecKey = (namedCurve: string) => generateKeyPairSync('ec', { namedCurve });
const keyPem = (key: KeyObject) => key.export({ type: 'pkcs8', format: 'pem' });
const pem = (certificate: Uint8Array): string => pemText('certificate', certificate);
const serial = (): Uint8Array => newSerial({ bytes: randomBytes });

function authority(nameConstraints?: string[], suite: 'ed25519' | 'ecdsa-p256' = 'ecdsa-p256') {
  const subject = commonName(`CA ${randomBytes(4).toString('hex')}`);
  const config = { subject, url: 'https://ca.lab', ...(nameConstraints && { nameConstraints }) };
  const ca = testCa(config, { allow, suite });
  return { ...ca, stored: ca.root() };
}

interface Request {
  readonly names?: readonly string[];
  readonly subject?: string;
  readonly purposes?: readonly string[];
  readonly pair?: { readonly publicKey: KeyObject; readonly privateKey: KeyObject };
}

function issue(ca: ReturnType<typeof authority>, host: string, request: Request = {}) {
  const { names = [host], subject, purposes = ['server'], pair = ecKey('P-256') } = request;
  const content = {
    subject: subject === undefined ? EMPTY_NAME : parseSubject(subject),
    publicKey: pair.publicKey.export({ type: 'spki', format: 'der' }),
    names: names.map((name) => encodeAltName(name)!),
    purposes,
  };
  const leaf = { ...content, extensions: leafExtensions(content), lifetimeMs: DAY_MS };
  const path = verifiedPath(ca.key, [ca.stored], Date.now());
  const draft = draftLeaf(ca.key, path, leaf, serial(), Date.now());
  const cert = fullChain(ca.signed(draft.message), draft);
  return {
    host,
    cert,
    root: pem(ca.stored),
    key: keyPem(pair.privateKey),
    warnings: draft.warnings.join(),
  };
}

function opensslVerdict({ root, cert }: Site, purpose = 'sslserver'): string {
  writeFileSync(join(home, 'root.pem'), root);
  const args = ['verify', '-x509_strict', '-purpose', purpose, '-CAfile', 'root.pem'];
  const { status, stderr } = spawnSync('openssl', args, { cwd: home, input: cert });
  return status === 0 ? 'OK' : String(stderr);
}

const expectAccepted = async (site: Site) =>
  expect([await rustlsVerdict(site), opensslVerdict(site)]).toEqual(['OK', 'OK']);

describe.skipIf(lacks('xh') || lacks('openssl'))('rustls and OpenSSL', () => {
  const SUBTREES = ['127.0.0.1', '::1', 'email:ada@lab', 'lab', 'my_lab', 'uri:lab'];
  const [free, confined] = [authority(), authority(SUBTREES)];
  const rsa = generateKeyPairSync('rsa', { modulusLength: 2_048 });

  describe.each([
    ['a root', free],
    ['a root with constraints', confined],
    ['an Ed25519 root with constraints', authority(SUBTREES, 'ed25519')],
  ])('under %s', (_, ca) => {
    it.each<[string, string, Request]>([
      ['a DNS name', 'wiki.lab', { subject: 'C=DE,O=Büro,CN=wiki.lab' }],
      ['a wildcard', 'a.apps.lab', { names: ['*.apps.lab'], subject: '*.apps.lab' }],
      ['the longest name', LONG, {}],
      ['an international name', 'xn--bro-hoa.lab', { names: ['büro.lab'] }],
      ['an underscore', 'wiki.my_lab', {}],
      ['IPv4', '127.0.0.1', { subject: '127.0.0.1' }],
      ['IPv4 with an organization', '127.0.0.1', { subject: 'O=Lab,CN=127.0.0.1' }],
      ['IPv4 and a DNS name', 'a.lab', { subject: '127.0.0.1', names: ['127.0.0.1', 'a.lab'] }],
      ['IPv6', '::1', { subject: '::1' }],
      ['256 names', 'h255.lab', { names: Array.from({ length: 256 }, (_, i) => `h${i}.lab`) }],
      ['a server that is a client too', 'a.lab', { purposes: ['server', 'client'] }],
      ['a P-384 key', 'a.lab', { pair: ecKey('P-384') }],
      ['an RSA key', 'a.lab', { pair: rsa }],
      ['an Ed25519 key', 'a.lab', { pair: generateKeyPairSync('ed25519') }],
    ])('accept a certificate for %s', (_, host, request) =>
      expectAccepted(issue(ca, host, request)),
    );

    it("accept the certificate for the CA's URL", async () => {
      const { publicKey, privateKey } = testKey();
      const fields = { ...listenerValidity(Date.now()), serial: serial(), publicKey };
      const cert = pem(ca.signed(listenerMessage(ca.key, fields)));
      await expectAccepted({ host: 'ca.lab', cert, root: pem(ca.stored), key: keyPem(privateKey) });
    });

    it.each(['ada', '127.0.0.1'])(
      'take the certificate of %s only for a client',
      async (subject) => {
        const site = issue(ca, 'a.lab', { subject, names: [], purposes: ['client'] });
        expect(opensslVerdict(site, 'sslclient')).toBe('OK');
        expect(await rustlsVerdict(site)).toMatch(/allows client authentication|InvalidPurpose/);
      },
    );
  });

  it.each([
    ['127.0.0.1', '127.0.0.1'],
    ['::1', '::1'],
    ['lab', 'wiki.lab'],
  ])('enforce a root that permits only %s', async (subtree, host) => {
    const ca = authority([subtree]);
    await expectAccepted(issue(ca, host, { subject: host }));
    const { publicKey, privateKey } = testKey();
    const cert = pem(ca.signed(ca.leaf('bank.test', { publicKey })));
    const site = { host: 'bank.test', cert, root: pem(ca.stored), key: keyPem(privateKey) };
    expect(await rustlsVerdict(site)).toContain('NameConstraintViolation');
  });

  it('disagree about a root from 0.5, until it is renewed', async () => {
    const ca = authority(SUBTREES);
    const validity = validityFrom(Date.now(), 9 * DAY_MS);
    const stored = ca.signed(rootMessage(ca.key, validity, undefined, legacyConstraints(ca.key)));
    const site = issue({ ...ca, stored }, 'wiki.lab');
    expect(await rustlsVerdict(site)).toContain('MalformedNameConstraint');
    expect([opensslVerdict(site), site.warnings]).toEqual([
      'OK',
      expect.stringContaining('rustls'),
    ]);
    const renewed = rootMessage(ca.key, validity, { certificates: [stored] });
    await expectAccepted({ ...site, root: pem(ca.signed(renewed)) });
  });

  it.each(['ada@lab', '*.my_lab'])('need a warning about %s', async (name) => {
    const request = { names: [name, 'wiki.lab'] };
    await expectAccepted(issue(free, 'wiki.lab', request));
    const site = issue(confined, 'wiki.lab', request);
    expect(site.warnings).toContain('rustls');
    expect(await rustlsVerdict(site)).toContain('invalid peer certificate');
  });

  it('accept a URI, which needs a warning for Firefox under constraints', async () => {
    const request = { names: ['spiffe://lab/wiki', 'wiki.lab'] };
    await expectAccepted(issue(free, 'wiki.lab', request));
    const site = issue(confined, 'wiki.lab', request);
    expect([opensslVerdict(site), site.warnings]).toEqual([
      'OK',
      expect.stringContaining('Firefox'),
    ]);
  });

  it.each(['nas.lab', LONG, '127.0.0.1', '::1'])(
    'accept the own certificate of a listener or transit agent, for name %#',
    async (host) => {
      const key = testKey().privateKey;
      const names = [LONG, '123456789012', 'nas-', 'büro', 'nas.lab.', '127.0.0.1', '::1'];
      const cert = hostCertificate({ key, names, serial: serial(), nowMs: Date.now() });
      await expectAccepted({ host, cert, root: authorityCertificate(key), key: keyPem(key) });
    },
  );
});
