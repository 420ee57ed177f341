/**
 * `cert` and `sign --format jws` with input files from OpenSSL. The fake daemon signs with a whole
 * key, after checking the message against the key's rules as a holder does. cert-revoke.test.ts has
 * `cert revoke`.
 */

import { spawnSync } from 'node:child_process';
import { createPrivateKey, sign, X509Certificate } from 'node:crypto';
import {
  copyFileSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { decodeJwt, decodeProtectedHeader } from 'jose';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { adoptChain } from '../../src/ca/key/adoption.ts';
import { parseSubject } from '../../src/ca/x509/names.ts';
import { decodeCertificates, pemChain } from '../../src/ca/x509/pem.ts';
import { contextConstructed, der, derInteger, derOid, TAG } from '../../src/formats/der.ts';
import { parseMessage } from '../../src/formats/parse-message.ts';
import { EXTENSION } from '../../src/formats/x509-cert.ts';
import { encodeSigned, publicKeyInfo } from '../../src/formats/x509-key.ts';
import { encodeExtensions } from '../../src/formats/x509-parts.ts';
import { type CaJson, caToJson } from '../../src/mpc/ca-json.ts';
import { parseRules } from '../../src/mpc/policy/formats/rule-text.ts';
import { whyNotAllowed } from '../../src/mpc/policy/formats/rules.ts';
import { KEY, SIGNED } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { lacks } from '../support/programs.ts';
import { rustlsVerdict } from '../support/rustls.ts';
import { signedFields } from '../support/sign-response.ts';
import { inProcess, type Ran } from './harness.ts';

function wholeKey(suite: 'ed25519' | 'ecdsa-p256', pkcs8Header: string) {
  // The key is fixed, because a random one can make a list or a request resemble a JWS.
  const key = Buffer.from(pkcs8Header + '07'.repeat(32), 'hex');
  const privateKey = createPrivateKey({ key, format: 'der', type: 'pkcs8' });
  const { x = '', y } = privateKey.export({ format: 'jwk' });
  const prefix = y === undefined ? [] : [2 + (Buffer.from(y, 'base64url').readUInt8(31) & 1)];
  return { suite, privateKey, groupKey: Buffer.from([...prefix, ...Buffer.from(x, 'base64url')]) };
}
const KEYS = {
  p256: wholeKey(
    'ecdsa-p256',
    '3041020100301306072a8648ce3d020106082a8648ce3d030107042730250201010420',
  ),
  ed: wholeKey('ed25519', '302e020100300506032b657004220420'),
};
const ED_ID = 'ed'.repeat(32);
const nameOf = (key: string): string => (key === ED_ID ? 'ed' : key === KEY.keyId ? 'p256' : key);
const keyOf = (key: string) => (nameOf(key) === 'ed' ? KEYS.ed : KEYS.p256);
const RULES = ['x509:max=90d', 'x509:purpose=email,max=90d'];

let h: Harness;
let dir: string;
/** The managed CAs by name. Other keys are ordinary ones. */
const cas = new Map<string, { ca: CaJson; pem?: string }>();
let signatures = 0;

const path = (name: string): string => join(dir, name);
const read = (name: string): string => readFileSync(path(name), 'latin1');

/** Splits a command line at spaces. `@name` is a file in the test's folder. */
const run = (line: string, ...more: readonly string[]): Promise<Ran> =>
  inProcess([...line.split(' ').map((word) => word.replace(/^@/, `${dir}/`)), ...more], {
    home: h.dir,
    env: { BZZZ_CONTROL_SOCKET: h.path },
  });

async function succeeds(line: string, ...more: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await run(line, ...more);
  expect(code, stderr).toBe(0);
  return stdout;
}

/** Expects an error before anything is signed. */
async function fails(error: string | RegExp, line: string, ...more: string[]): Promise<void> {
  const before = signatures;
  const { code, stderr } = await run(line, ...more);
  expect(stderr).toMatch(error);
  expect([code === 0, signatures]).toEqual([false, before]);
}

/** Expects success, and returns the warnings. */
async function warnings(line: string, ...more: readonly string[]): Promise<string> {
  const { code, stderr } = await run(line, ...more);
  expect(code, stderr).toBe(0);
  return (stderr.match(/^warning: .*/gm) ?? []).join('\n');
}

const concat = (out: string, ...names: readonly string[]): void =>
  writeFileSync(path(out), names.map(read).join(''), 'latin1');

function openssl(line: string): string {
  const { stdout, stderr } = spawnSync('openssl', line.split(' '), { cwd: dir, encoding: 'utf8' });
  return stdout + stderr;
}

const EC = 'ec -pkeyopt ec_paramgen_curve:P-256';
const csr = (options: string, key = EC): string =>
  openssl(`req -new -newkey ${key} -nodes -keyout leaf.key -out csr ${options}`);
const ISSUE = 'cert issue --ca p256 --csr @csr --days 30';
/** Appends options to a command line, in place of those with the same names. */
const override = (line: string, options: string): string =>
  `${line.replaceAll(/ (--\S+) \S+/g, (given, name) => (options.split(' ').includes(name) ? '' : given))} ${options}`;
const issued = async (...more: string[]): Promise<X509Certificate> =>
  new X509Certificate(await succeeds(ISSUE, ...more));

/** Has the hosts store the key's chain from a file, as `cert adopt` does. */
function adopt(name: string, file: string): void {
  const key = { ...keyOf(name), name, keyId: '', isAdopted: true, ca: undefined };
  const all = decodeCertificates(readFileSync(path(file)), file);
  const { ca, chain } = adoptChain(
    { ...key, publicKey: publicKeyInfo(key) },
    all,
    file,
    Date.now(),
  );
  cas.set(name, { ca: caToJson(ca), pem: pemChain(chain.certificates) });
}

/** Makes the key a root CA, as `cert init` does, and saves its certificate as `NAME.crt`. */
async function init(name: string, subject: string, days = 3_650): Promise<void> {
  cas.set(name, { ca: caToJson({ kind: 'x509', subject: parseSubject(subject) }) });
  writeFileSync(path(`${name}.crt`), await succeeds(`cert ca ${name} --days ${days} --out -`));
  adopt(name, `${name}.crt`);
}

beforeAll(async () => {
  h = await Harness.start();
  h.node.set('key', (name) => {
    const { suite, groupKey } = keyOf(name);
    const managed = cas.has(name) && { ca: cas.get(name)?.ca, allow: RULES };
    const keyId = name === 'ed' ? ED_ID : KEY.keyId;
    const view = { ...KEY, name, keyId, suite, publicKey: groupKey.toString('hex'), ...managed };
    return name === 'schnorr' ? { ...view, suite: 'p256' } : view;
  });
  h.node.set('caChain', (keyId) => {
    const pem = cas.get(nameOf(keyId))?.pem;
    return pem === undefined ? undefined : { pem };
  });
  h.node.set('sign', async ({ key: name, message }) => {
    if (!(message instanceof Uint8Array)) throw new Error('the message is too long for this test');
    const { privateKey, ...key } = keyOf(name);
    const rules = parseRules([...RULES, 'jws']);
    const why = whyNotAllowed(rules, parseMessage({ ...key, message }), Date.now());
    if (why !== undefined) throw new BzzzError('REFUSED_BY_POLICY', why);
    signatures++;
    const hash = key.suite === 'ed25519' ? null : 'sha256';
    const signature = sign(hash, message, { key: privateKey, dsaEncoding: 'ieee-p1363' });
    return {
      ...SIGNED,
      ...signedFields({ ...key, publicKey: key.groupKey.toString('hex') }, message, signature),
    };
  });
});
afterAll(() => h.stop());
beforeEach(() => {
  dir = mkdtempSync(join(h.dir, 'cert-'));
  cas.clear();
});

describe.skipIf(lacks('openssl'))('cert', () => {
  beforeEach(async () => {
    await init('p256', 'Lab');
    csr('-subj /CN=wiki.lab');
  });

  it.skipIf(lacks('xh')).each(['p256', 'ed'])(
    'issues chains that rustls accepts, with %s as a root and as an intermediate',
    async (ca) => {
      await init(ca, 'Own');
      await succeeds(`cert request ${ca} --out @sub.csr`);
      openssl(`req -x509 -newkey ${EC} -nodes -keyout top.key -subj /CN=Top -out top.crt`);
      openssl(
        'x509 -req -in sub.csr -CA top.crt -CAkey top.key -copy_extensions copy -out sub.crt',
      );
      concat('chain.crt', 'sub.crt', 'top.crt');
      for (const [issuer, root] of Object.entries({ [ca]: `${ca}.crt`, chain: 'top.crt' })) {
        adopt(ca, `${issuer}.crt`);
        const cert = await succeeds(`cert issue --ca ${ca} --csr @csr --days 9`);
        const site = { host: 'wiki.lab', cert, root: read(root), key: read('leaf.key') };
        expect(await rustlsVerdict(site)).toBe('OK');
      }
    },
  );

  it.each([
    'cert ca ed',
    'cert ca ed --subject Lab',
    'cert issue --ca ed --ca-cert @p256.crt --csr @csr --days 30',
    'cert revoke --ca ed --crl @crl --create',
    'cert revoke --ca ed --serial 0a',
  ])('%s names the commands that make a managed CA', (line) =>
    fails(/key ed is not a managed CA.*`bzzz cert adopt ed`.*`bzzz cert init /s, line),
  );

  describe('ca and request', () => {
    it.each([
      ['O=Lab, Inc.,CN=Lab CA', 'O=Lab\\, Inc.\nCN=Lab CA'],
      ['/C=DE/o=Bücher\\/Lab/CN=CA/', 'C=DE\nO=Bücher/Lab\nCN=CA'],
      ['Lab CA', 'CN=Lab CA'],
    ])('accepts the subject %s', async (subject, expected) => {
      await init('ed', subject);
      const root = new X509Certificate(read('ed.crt'));
      expect([root.subject, root.ca, root.verify(root.publicKey)]).toEqual([expected, true, true]);
    });

    it.each(['CN=', 'X=1', 'C=Germany', 'CN=a\nb', 'x'.repeat(65)])(
      'rejects the subject %j',
      (subject) => fails('for --subject', 'cert request ed --subject', subject),
    );

    it('rejects a Schnorr key', () =>
      fails('its suite is p256', 'cert request schnorr --subject Lab'));

    it('needs a subject for an ordinary key', () => fails('--subject', 'cert request ed'));

    it('replaces a root only with a renewal, under which old certificates stay valid', async () => {
      await succeeds(`${ISSUE} --out @leaf.crt`);
      await init('ed', 'Lab');
      await fails(/already exists\n.*unrelated certificate/, 'cert ca ed --out @p256.crt');
      await succeeds('cert ca p256 --out @p256.crt');
      expect(openssl('verify -x509_strict -CAfile p256.crt leaf.crt')).toBe('leaf.crt: OK\n');
    });

    it('keeps the other certificates in the file of a renewed root', async () => {
      await init('ed', 'Next');
      concat('both.crt', 'p256.crt', 'ed.crt');
      await succeeds('cert ca p256 --days 4000 --out @both.crt');
      expect(read('both.crt')).toContain(read('ed.crt'));
      expect(read('both.crt')).not.toContain(read('p256.crt'));
    });
  });

  describe('issue', () => {
    it.each([
      ['rsa:2048', '-sha1'],
      ['rsa:2048', '-sha384 -sigopt rsa_padding_mode:pss'],
      ['ec -pkeyopt ec_paramgen_curve:P-384', '-sha384'],
      ['ed25519', '-newhdr'],
      [EC, '-outform der'],
      [EC, '-text'],
    ])('certifies a %s key from a request made with %s', async (key, options) => {
      csr(`-subj /CN=wiki.lab ${options}`, key);
      await succeeds(`${ISSUE} --out @leaf.crt`);
      const checks = '-x509_strict -purpose sslserver -verify_hostname wiki.lab';
      expect(openssl(`verify ${checks} -CAfile p256.crt leaf.crt`)).toBe('leaf.crt: OK\n');
      expect(openssl('x509 -in leaf.crt -noout -pubkey')).toBe(
        openssl('pkey -in leaf.key -pubout'),
      );
    });

    it.each<[string, (pem: string) => string | Buffer]>([
      ['CRLF and a BOM', (pem) => `\ufeff${pem.replaceAll('\n', '\r\n')}`],
      ['UTF-16', (pem) => Buffer.from(`\ufeff${pem}`, 'utf16le')],
      ['text around it', (pem) => `0. Please sign this:\n${pem}\nThanks`],
      ['no PEM lines', (pem) => pem.replaceAll(/^-.*\n/gm, '')],
      ['its private key', (pem) => read('leaf.key') + pem.trimEnd()],
    ])('reads a request with %s', async (_, save) => {
      writeFileSync(path('csr'), save(read('csr')));
      expect((await issued()).subjectAltName).toBe('DNS:wiki.lab');
    });

    it('rejects a request that its key did not sign', async () => {
      csr('-subj /CN=wiki.lab -outform der');
      writeFileSync(path('csr'), read('csr').replace('wiki.lab', 'bank.lab'), 'latin1');
      await fails('the signature does not match', ISSUE);
    });

    it('ignores the rights that a request asks for', async () => {
      const wishes = [
        'basicConstraints=CA:TRUE',
        'keyUsage=keyCertSign',
        'extendedKeyUsage=OCSPSigning',
      ];
      csr(`-subj /CN=wiki.lab ${wishes.map((wish) => `-addext ${wish}`).join(' ')}`);
      expect(await warnings(`${ISSUE} --out @leaf.crt`)).toMatch(
        /purposes: ocsp.*key usages: keyCertSign.*CA:TRUE/s,
      );
      const text = openssl('x509 -in leaf.crt -noout -text');
      expect(text).toMatch(
        /CA:FALSE[\s\S]*Digital Signature\n[\s\S]*TLS Web Server Authentication\n/,
      );
      expect(text).not.toMatch(/CA:TRUE|Certificate Sign|OCSP/);
    });

    it('takes the names from the request, unless options replace them', async () => {
      csr('-subj /O=Widgets/CN=wiki -addext subjectAltName=DNS:*.wiki.lab,IP:10.0.0.1');
      expect((await issued()).subjectAltName).toBe('DNS:*.wiki.lab, IP Address:10.0.0.1');
      const names = ['bücher.lab', 'IP:::1', 'ada@lab', 'spiffe://lab/db'];
      const leaf = await issued('--subject', 'db', ...names.flatMap((name) => ['--san', name]));
      expect([leaf.subject, leaf.subjectAltName]).toEqual([
        'CN=db',
        'DNS:xn--bcher-kva.lab, IP Address:0:0:0:0:0:0:0:1, email:ada@lab, URI:spiffe://lab/db',
      ]);
    });

    const SAN = '-addext subjectAltName=';
    it.each([
      [`-subj /CN=WIKI.lab ${SAN}DNS:wiki.lab -addext extendedKeyUsage=serverAuth`, '', /^$/],
      [`-subj /CN=a.wiki.lab ${SAN}DNS:*.wiki.lab`, '', /^$/],
      [`-subj /CN=ada ${SAN}email:ada@lab`, ' --purpose client', /^$/],
      [`-subj /CN=wiki.lab ${SAN}DNS:www.lab`, '', /not valid for wiki.lab,/],
      [`-subj /CN=10.0.0.1 ${SAN}DNS:10.0.0.2.lab`, '', /not valid for 10.0.0.1,/],
      ['-subj /CN=www.lab/CN=wiki.lab', '', /not valid for www.lab,/],
      ['-subj /CN=Ada/emailAddress=ada@lab', ' --purpose email', /not valid for ada@lab,/],
      [
        `-subj / ${SAN}DNS:a.lab,DNS:b.lab,IP:::1,URI:spiffe://lab/a,email:a@lab,RID:1.2.3`,
        ' --san a.lab',
        /names: b.lab, ::1, uri:spiffe:\/\/lab\/a, email:a@lab, other:2a03$/,
      ],
      ['-subj /O=Lab/CN=wiki.lab', ' --subject db.lab', /requested subject "O=Lab, CN=wiki.lab"/],
      ['-subj /CN=a.lab -addext extendedKeyUsage=serverAuth,clientAuth', '', /purposes: client;/],
      [
        '-subj /CN=a.lab -addext tlsfeature=status_request -addext 1.2.3=critical,DER:05:00',
        '',
        /extensions: TLS feature \(1.3.6.1.5.5.7.1.24\), 1.2.3$/,
      ],
    ])('names what it leaves out of a request made with %s%s', async (options, more, expected) => {
      csr(options);
      expect(await warnings(ISSUE + more)).toMatch(expected);
    });

    it('reads the attributes that Windows writes, and never prints a password', async () => {
      const bmp = (text: string) => der(0x1e, Buffer.from(text, 'utf16le').swap16());
      const attribute = (id: string, value: Uint8Array) =>
        der(TAG.sequence, derOid(id), der(TAG.set, value));
      const names = (...all: readonly string[]) => {
        const value = der(TAG.sequence, ...all.map((name) => der(0x82, Buffer.from(name))));
        return encodeExtensions([{ id: EXTENSION.subjectAltName, critical: false, value }]);
      };
      const attributes = der(
        contextConstructed(0),
        attribute('1.3.6.1.4.1.311.2.1.14', names('wiki.lab', 'www.lab', 'a b')),
        attribute('1.2.840.113549.1.9.14', names('wiki.lab')),
        attribute('1.3.6.1.4.1.311.13.2.1', der(TAG.sequence, bmp('SAN'), bmp('dns=db.lab'))),
        attribute('1.2.840.113549.1.9.7', der(TAG.utf8String, Buffer.from('hunter2'))),
      );
      const version = derInteger(Uint8Array.of(0));
      const body = der(
        TAG.sequence,
        version,
        parseSubject('wiki.lab'),
        publicKeyInfo(KEYS.ed),
        attributes,
      );
      writeFileSync(path('csr'), encodeSigned(KEYS.ed, body, sign(null, body, KEYS.ed.privateKey)));
      expect(JSON.parse(await succeeds(ISSUE, '--json'))).toMatchObject({
        names: ['wiki.lab', 'www.lab'],
        warnings: [
          'the certificate omits these requested names: a b',
          'these attributes of the request were ignored: SAN:dns=db.lab, challenge password (1.2.840.113549.1.9.7)',
          expect.stringContaining('browsers reject a key with the algorithm Ed25519'),
        ],
      });
    });

    it.each(['keytool', 'certtool', 'certutil'])('certifies a request from %s', async (tool) => {
      copyFileSync(new URL(`requests/${tool}.csr`, import.meta.url), path('csr'));
      expect((await issued()).subjectAltName).toBe('DNS:wiki.lab, DNS:www.lab');
    });

    it('needs a host name only for a server', async () => {
      csr('-subj /O=Lab');
      await fails('contains no host name', ISSUE);
      const leaf = await issued('--purpose', 'client');
      expect([leaf.keyUsage, leaf.subjectAltName]).toEqual([['1.3.6.1.5.5.7.3.2'], undefined]);
    });

    it.each([
      ['--san', 'a.lab,b.lab'],
      ['--san', '10.0.0.256'],
      ['--san', 'fe80::1%eth0'],
      ['--days', '0'],
      ['--purpose', 'ocsp'],
    ])('rejects %s %s', (option, value) =>
      fails(`for ${option}`, override(ISSUE, `${option} ${value}`)),
    );

    it('explains what is wrong with a request', async () => {
      const pem = read('csr');
      await fails('contains PRIVATE KEY', ISSUE.replace('@csr', '@leaf.key'));
      await fails('contains CERTIFICATE', ISSUE.replace('@csr', '@p256.crt'));
      for (const [text, error] of [
        ['', 'an empty file'],
        [pem.slice(0, 200), 'corrupt or truncated'],
        [pem + pem, 'more than one'],
      ] as const) {
        writeFileSync(path('csr'), text);
        await fails(error, ISSUE);
      }
      csr('-subj /CN=wiki.lab', 'rsa:1024');
      await fails('too short: 1024 bits', ISSUE);
      csr('-subj /CN=wiki.lab', 'ec -pkeyopt ec_paramgen_curve:secp112r1');
      await fails('weak or unusual curve: secp112r1', ISSUE);
      csr('-subj /CN=wiki.lab -addext subjectAltName=otherName:1.3.6.1.4.1.311.20.2.3;UTF8:root');
      await fails('invalid alternative name', ISSUE);
    });

    it('checks the CA certificate', async () => {
      await init('ed', 'Lab');
      await fails("has the CA's key, name and key identifier", `${ISSUE} --ca-cert @ed.crt`);
      await fails('no such file', `${ISSUE} --ca-cert @missing`);
      await init('p256', 'Lab', 10);
      await fails(/expire after its CA[\s\S]*--days 9/, ISSUE);
    });

    it('replaces an earlier certificate, but not a CA certificate or a private key', async () => {
      await succeeds(`${ISSUE} --out @leaf.crt`);
      await succeeds(`${ISSUE} --out @leaf.crt`);
      writeFileSync(path('both.pem'), read('leaf.crt') + read('leaf.key'));
      await fails('already exists', `${ISSUE} --out @both.pem`);
      await fails('which the command reads', `${ISSUE} --ca-cert @p256.crt --out @p256.crt`);
      concat('copy.crt', 'p256.crt');
      await fails('already exists', `${ISSUE} --out @copy.crt`);
    });

    it.each(['p256', 'ed'])('appends the intermediates above a %s key', async (key) => {
      const newKey = `-newkey ${EC} -nodes -keyout`;
      openssl(`req -x509 ${newKey} root.key -subj /CN=Root -days 99 -out root.crt`);
      const byRoot = '-CA root.crt -CAkey root.key -days 99';
      openssl(`req -x509 ${newKey} middle.key -subj /CN=Middle ${byRoot} -out middle.crt`);
      cas.clear();
      await succeeds(`cert request ${key} --subject Issuing --out @own.csr`);
      const signOwn =
        'x509 -req -in own.csr -CA middle.crt -CAkey middle.key -days 99 -out own.crt';
      openssl(signOwn);
      concat('chain.crt', 'root.crt', 'middle.crt', 'own.crt');
      expect(() => adopt(key, 'chain.crt')).toThrow('lack CA:TRUE');
      openssl(`${signOwn} -copy_extensions copy`);
      concat('chain.crt', 'root.crt', 'middle.crt', 'own.crt');
      adopt(key, 'chain.crt');
      await succeeds(override(ISSUE, `--ca ${key} --out @leaf.crt`));
      expect(read('leaf.crt').match(/BEGIN/g)).toHaveLength(3);
      expect(openssl('verify -CAfile root.crt -untrusted leaf.crt leaf.crt')).toBe(
        'leaf.crt: OK\n',
      );
    });
  });

  describe('issue --ca-cert', () => {
    const IS_CA = 'basicConstraints=critical,CA:TRUE';
    const CHAIN = 'cert issue --ca p256 --ca-cert @chain.crt --csr @csr --days 30 --out @leaf.crt';

    /** Has the CA `by` certify the key of `name`, which is `own` for the threshold key. */
    function certify(out: string, name: string, by: string, extensions = IS_CA, days = 99): void {
      if (!existsSync(path(`${name}.csr`))) {
        openssl(
          `req -new -newkey ${EC} -nodes -keyout ${name}.key -subj /CN=${name} -out ${name}.csr`,
        );
      }
      writeFileSync(path('ext'), extensions);
      const signer = by === name ? `-key ${by}.key` : `-CA ${by}.crt -CAkey ${by}.key`;
      openssl(`x509 -req -in ${name}.csr ${signer} -days ${days} -extfile ext -out ${out}.crt`);
    }
    const chain = (...names: readonly string[]): void =>
      concat('chain.crt', ...names.map((name) => `${name}.crt`));
    const verdict = (root = 'root'): string =>
      openssl(`verify -purpose sslserver -CAfile ${root}.crt -untrusted leaf.crt leaf.crt`);
    const OK = 'leaf.crt: OK\n';

    beforeEach(async () => {
      await succeeds('cert request p256 --out @own.csr');
      certify('root', 'root', 'root');
      certify('middle', 'middle', 'root');
      certify('own', 'own', 'middle');
      chain('own', 'middle', 'root');
      adopt('p256', 'chain.crt');
    });

    it('chooses the valid certificates among expired and unusable ones, in any order', async () => {
      certify('expired', 'middle', 'root', IS_CA, -1);
      certify('short', 'middle', 'root', IS_CA, 5);
      certify('old', 'own', 'middle', IS_CA, -1);
      certify('notca', 'own', 'middle', 'basicConstraints=CA:FALSE', 999);
      const names = ['expired', 'notca', 'short', 'root', 'old', 'own', 'middle'];
      for (const order of [names, names.toReversed()]) {
        chain(...order);
        expect(await warnings(CHAIN)).toBe('');
        expect(read('leaf.crt').endsWith(read('own.crt') + read('middle.crt'))).toBe(true);
        expect(verdict()).toBe(OK);
      }
    });

    it('sends a cross-signed certificate while it is valid, and ends a loop', async () => {
      certify('other', 'other', 'other');
      certify('cross', 'root', 'other');
      certify('back', 'other', 'root');
      chain('own', 'middle', 'root', 'back', 'cross', 'other');
      await succeeds(CHAIN);
      expect([verdict(), verdict('other')]).toEqual([OK, OK]);
      certify('cross', 'root', 'other', IS_CA, -1);
      chain('own', 'middle', 'cross', 'root', 'other');
      expect(await warnings(CHAIN)).toContain(
        'leaves out the certificate "CN=root" from "CN=other"',
      );
      expect(verdict()).toBe(OK);
    });

    it('serves both roots of a cross-signed key, unless its key identifiers differ', async () => {
      adopt('p256', 'p256.crt');
      chain('p256', 'own', 'middle', 'root');
      expect(await warnings(CHAIN)).toContain('leaves out the certificate "CN=Lab"');
      const id = openssl('x509 -in p256.crt -noout -ext subjectKeyIdentifier').split('\n')[1];
      certify('own', 'own', 'middle', `${IS_CA}\nsubjectKeyIdentifier=${id}`);
      chain('p256', 'own', 'middle', 'root');
      expect(await warnings(CHAIN)).toBe('');
      expect([verdict(), verdict('p256')]).toEqual([OK, OK]);
    });

    const permit = (names: string): string => `${IS_CA}\nnameConstraints=critical,${names}`;
    const UNDER_LAB = `${permit('permitted;dirName:base')}\n[base]\nO=Lab`;
    it.each([
      ['basicConstraints=CA:FALSE', '', 'lack CA:TRUE'],
      [`${IS_CA},pathlen:0`, '', 'path length of 0'],
      [`${IS_CA},pathlen:1`, '', undefined],
      [`${IS_CA}\nkeyUsage=cRLSign`, '', 'lacks keyCertSign'],
      [`${IS_CA}\nextendedKeyUsage=clientAuth`, '', 'extended key usage lacks server'],
      [`${IS_CA}\nextendedKeyUsage=serverAuth`, '', undefined],
      [`${IS_CA}\nsubjectKeyIdentifier=01:02`, '', 'authority key identifier'],
      [permit('permitted;DNS:LAB'), 'wiki.lab 10.0.0.1', undefined],
      [permit('permitted;DNS:ki.lab'), '', 'do not allow wiki.lab'],
      [permit('permitted;DNS:.wiki.lab'), '', 'do not allow wiki.lab'],
      [permit('permitted;DNS:example'), '10.0.0.1', 'do not allow wiki.lab'],
      [permit('permitted;DNS:lab,excluded;DNS:db.lab'), 'wiki.lab a.db.lab', 'allow a.db.lab'],
      [permit('permitted;IP:10.0.0.0/255.255.240.0'), 'wiki.lab 10.0.15.1', undefined],
      [permit('permitted;IP:10.0.0.0/255.255.240.0'), '10.0.16.1', 'allow 10.0.16.1'],
      [permit('permitted;IP:0.0.0.0/0.0.0.0'), '::1', 'allow ::1'],
      [permit('permitted;email:lab,permitted;URI:.lab'), 'wiki.lab a@lab x://a.lab/b', undefined],
      [permit('permitted;email:lab'), 'a@b.lab', 'allow email:a@b.lab'],
      [permit('permitted;URI:lab'), 'x://a.lab/b', 'allow uri:x://a.lab/b'],
      [UNDER_LAB, '', 'do not allow CN=wiki.lab'],
    ])('agrees with OpenSSL on a CA with %j and the names %j', async (extensions, names, error) => {
      const sans = names.split(' ').flatMap((name) => (name === '' ? [] : ['--san', name]));
      // Issue without the CA's certificate first, to learn OpenSSL's verdict.
      chain('own');
      expect(await warnings(CHAIN, ...sans)).toContain('append the certificate of "CN=middle"');
      certify('middle', 'middle', 'root', extensions);
      concat('leaf.crt', 'leaf.crt', 'middle.crt');
      expect(verdict() === OK).toBe(error === undefined);
      chain('own', 'middle', 'root');
      // Other verifiers cannot check every kind of name that OpenSSL can.
      const expected = names.includes('@') ? /^.*Firefox.*URI.*\n.*rustls.*email.*\s*$/ : /^$/;
      if (error === undefined) expect(await warnings(CHAIN, ...sans)).toMatch(expected);
      else await fails(error, CHAIN, ...sans);
    });

    it('refuses an expired intermediate, and warns about faults that may not affect clients', async () => {
      const withMiddle = (extensions: string, days?: number): void => {
        certify('middle', 'middle', 'root', extensions, days);
        chain('own', 'middle', 'root');
      };
      withMiddle(IS_CA, -1);
      await fails(/"CN=middle": it expired/, CHAIN);
      withMiddle(IS_CA, 5);
      expect(await warnings(CHAIN)).toContain('before the new certificate');
      withMiddle(`${IS_CA}\n1.2.3=critical,DER:05:00`);
      expect(await warnings(CHAIN)).toContain('unknown critical extension 1.2.3');
      withMiddle(`${IS_CA}\nextendedKeyUsage=serverAuth`);
      expect(await warnings(`${CHAIN} --purpose server,client`)).toContain('lacks client');
      certify('root', 'root', 'root', IS_CA, -1);
      chain('own', 'middle', 'root');
      expect(await warnings(CHAIN)).toContain('"CN=root": it expired');
    });

    it('warns about a certificate that has the name of the issuer, but another key', async () => {
      openssl(`req -x509 -newkey ${EC} -nodes -keyout twin.key -subj /CN=middle -out twin.crt`);
      chain('own', 'twin');
      expect(await warnings(CHAIN)).toMatch(/"CN=middle" in .* did not sign "CN=Lab"/);
    });

    it.each([
      'crl2pkcs7 -nocrl -certfile all.crt -out chain.crt',
      'crl2pkcs7 -nocrl -certfile all.crt -outform der -out chain.crt',
      'x509 -in middle.crt -addtrust serverAuth -out middle.crt',
    ])('reads the output of openssl %s', async (command) => {
      concat('all.crt', 'root.crt', 'middle.crt', 'own.crt');
      openssl(command);
      if (!command.endsWith('chain.crt')) chain('own', 'middle', 'root');
      expect([await warnings(CHAIN), verdict()]).toEqual(['', OK]);
    });
  });
});

describe('sign --format jws', () => {
  const SIGN = 'sign ed --format jws';
  const exp = Math.floor(Date.now() / 1_000) + 3_600;

  it('adds the lifetime and a random ID, and keeps the claims exactly', async () => {
    const claims = '\ufeff{\r\n  "id": 12345678901234567890,\r\n  "note": "a \\" b"\r\n}\r\n';
    writeFileSync(path('claims'), claims);
    writeFileSync(path('token'), 'eyJhbGciOiJFZERTQSJ9.e30.', { mode: 0o644 });
    await succeeds(`${SIGN} --ttl 10m --file @claims --out @token`);
    const token = read('token').trim();
    const payload = Buffer.from(token.split('.')[1] ?? '', 'base64url').toString();
    expect(payload).toMatch(/^\{"id":12345678901234567890,"note":"a \\" b","iat":/);
    const { iat = 0, exp: until, jti } = decodeJwt(token);
    expect(until).toBe(iat + 600);
    expect(decodeJwt(await succeeds(`${SIGN} --ttl 10m --message {}`)).jti).not.toBe(jti);
    expect(statSync(path('token')).mode & 0o777).toBe(0o600);
  });

  it('keeps a given exp and jti, and can name the algorithm EdDSA', async () => {
    const token = await succeeds(`${SIGN} --alg EdDSA --message {"exp":${exp},"jti":"1"}`);
    expect(decodeJwt(token)).toEqual({ exp, jti: '1' });
    expect(decodeProtectedHeader(token).alg).toBe('EdDSA');
  });

  it.each([
    ['--message {}', 'a token must expire'],
    ['--message {"exp":1}', 'in the past'],
    [`--message {"exp":${exp}000}`, 'not a number of seconds'],
    [`--message {"exp":${exp}} --ttl 1m`, 'conflicts with --ttl'],
    ['--message [] --ttl 1m', 'not a JSON object'],
    ['--message {"sub":"a","sub":"b"} --ttl 1m', 'repeats the name "sub"'],
    ['--message {"Exp":1} --ttl 1m', 'has the name "Exp"'],
    ['--message {"sub":ci} --ttl 1m', 'not valid JSON: expected a value'],
    ['--message {"aud":1} --ttl 1m', 'aud has the wrong type'],
    ['--message {} --ttl 1m --alg ES256', 'specify Ed25519 or EdDSA'],
    ['--message {} --ttl 1m --namespace git', 'cannot be used with --format jws'],
  ])('rejects %s', (options, error) => fails(error, `${SIGN} ${options}`));

  it('rejects claims that holders would not parse, and a Schnorr key', async () => {
    await fails('larger than', `${SIGN} --ttl 1m --message {"a":"${'a'.repeat(48_000)}"}`);
    await fails('cannot sign tokens', 'sign schnorr --format jws --ttl 1m --message {}');
  });
});
