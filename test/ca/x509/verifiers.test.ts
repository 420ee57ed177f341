/** OpenSSL, Go and Java verify a managed CA's certificates and lists. None of them uses the network. */

import { spawnSync } from 'node:child_process';
import { generateKeyPairSync, type KeyObject, X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { mergeLists, nextList, readList } from '../../../src/ca/state/revocations.ts';
import { DAY_MS } from '../../../src/ca/types.ts';
import { compatibilityWarnings } from '../../../src/ca/x509/compatibility.ts';
import { validityFrom } from '../../../src/ca/x509/fields.ts';
import { commonName, encodeAltName } from '../../../src/ca/x509/names.ts';
import { decodeOne, type Kind, pemText } from '../../../src/ca/x509/pem.ts';
import { listenerMessage, listenerValidity, rootMessage } from '../../../src/ca/x509/templates.ts';
import { TAG } from '../../../src/formats/der.ts';
import { readCertificate } from '../../../src/formats/x509-cert.ts';
import { lacks } from '../../support/programs.ts';
import { testCa, testKey } from '../support.ts';

const home = mkdtempSync(join(tmpdir(), 'bzzz-x509-'));
afterAll(() => rmSync(home, { recursive: true }));

function writeCa(suite: 'ed25519' | 'ecdsa-p256', config = {}) {
  const ca = testCa({ url: 'https://ca.lab:4750', ...config }, { suite });
  const dir = mkdtempSync(join(home, suite));
  const write = (name: string, message: Uint8Array, kind: Kind = 'certificate') =>
    writeFileSync(join(dir, `${name}.pem`), pemText(kind, ca.signed(message)));
  const validity = listenerValidity(Date.now());
  const list = nextList(mergeLists([], ca.key, Date.now()), ca.key, validity.from, ['8001']);
  write('root', rootMessage(ca.key, validity));
  write('wiki.lab', ca.leaf());
  write(
    'ca.lab',
    listenerMessage(ca.key, {
      ...validity,
      serial: Uint8Array.of(1),
      publicKey: testKey().publicKey,
    }),
  );
  write('old.lab', ca.leaf('old.lab', { serial: Uint8Array.of(128, 1) }));
  write('crl', ca.format.listMessage(list), 'revocation list');
  return { ...ca, dir };
}

const p256 = writeCa('ecdsa-p256');
const dirs = [
  p256.dir,
  writeCa('ed25519').dir,
  writeCa('ecdsa-p256', { nameConstraints: ['lab'] }).dir,
];

function run(cwd: string, line: string, ...more: string[]): string {
  const [program = '', ...args] = line.split(' ');
  const { stdout, stderr } = spawnSync(program, [...args, ...more], { cwd, encoding: 'utf8' });
  return stdout + stderr;
}

it.skipIf(lacks('openssl'))('OpenSSL refuses only the revoked certificate', () => {
  const verify =
    'openssl verify -x509_strict -purpose sslserver -CAfile root.pem -CRLfile crl.pem -crl_check_all';
  for (const dir of dirs)
    expect(run(dir, `${verify} wiki.lab.pem ca.lab.pem old.lab.pem`)).toMatch(
      /^wiki.lab.pem: OK\nca.lab.pem: OK\n.*certificate revoked/s,
    );
});

for (const [program, line] of [
  ['go', 'go run verify.go'],
  ['javac', 'java -XX:TieredStopAtLevel=1 Verify.java'],
] as const) {
  it.skipIf(lacks(program))(
    `${line} refuses only the revoked certificate`,
    { timeout: 120_000 },
    () => {
      expect(run(import.meta.dirname, line, ...dirs)).toContain(
        'OK\nOK\nREVOKED\n'.repeat(dirs.length),
      );
    },
  );
}

it.skipIf(lacks('openssl')).each([
  ['version 1', 'sha256', ''],
  ['a reason and SHA-384', 'sha384', ',keyCompromise'],
])('reads a list from `openssl ca` with %s', (_, hash, reason) => {
  const { dir, privateKey, format } = p256;
  writeFileSync(join(dir, 'key'), privateKey.export({ type: 'pkcs8', format: 'pem' }));
  writeFileSync(
    join(dir, 'index'),
    `R\t400101000000Z\t250101000000Z${reason}\t8F01\tunknown\t/CN=a\n`,
  );
  writeFileSync(join(dir, 'config'), '[old]\ndatabase=index\n');
  run(
    dir,
    `openssl ca -gencrl -config config -name old -cert root.pem -keyfile key -crldays 1 -md ${hash} -out ${hash}`,
  );
  const read = (name: string) =>
    readList(format, decodeOne(readFileSync(join(dir, name)), name, 'revocation list').encoded);
  expect(read(hash)).toMatchObject({
    isManaged: false,
    entries: new Map([['8f01', Date.UTC(2025, 0)]]),
  });
  expect(read('crl.pem')?.isManaged).toBe(true);
});

const warningsOf = (message: Uint8Array): string =>
  compatibilityWarnings(readCertificate(message)!).join('\n');

it.each(['*.lab', '*.apps.lab', '*.my_apps.lab', 'wiki.lab'])(
  'warns about %s if OpenSSL matches no host with it',
  (name) => {
    const message = p256.leaf(name);
    const matched = new X509Certificate(p256.signed(message)).checkHost(name.replace('*', 'wiki'));
    expect(warningsOf(message).includes('OpenSSL')).toBe(matched === undefined);
  },
);

const keyOf = ({ publicKey }: { publicKey: KeyObject }) => ({
  publicKey: publicKey.export({ type: 'spki', format: 'der' }),
});
const named = (name: string) => ({ names: [encodeAltName(name)!] });
const printable = (text: string) => ({
  subject: commonName(text).map((byte) => (byte === TAG.utf8String ? TAG.printableString : byte)),
});

it.each([
  [/^$/, {}],
  [/^$/, { ...printable('*.a.lab'), ...named('spiffe://lab/a%20b') }],
  [/^$/, { ...keyOf(generateKeyPairSync('ed25519')), purposes: ['client'] }],
  [/^browsers .*Ed25519/, keyOf(generateKeyPairSync('ed25519'))],
  [/^Go .*ed448/, { ...keyOf(generateKeyPairSync('ed448')), purposes: ['client'] }],
  [/^Chromium .*P-521/, keyOf(generateKeyPairSync('ec', { namedCurve: 'P-521' }))],
  [/^Go .*secp256k1/, keyOf(generateKeyPairSync('ec', { namedCurve: 'secp256k1' }))],
  [/^Go .*PrintableString/, printable('wiki_1')],
  [/^Go .*URI/, named('spiffe://lab./wiki')],
  [/^Go .*URI/, named('https://wiki.lab/100%')],
  [/^Java .*underscore/, named('my_wiki.lab')],
  [/no host name/, named('ada@lab')],
  [/825 days/, validityFrom(Date.now(), 826 * DAY_MS)],
])('gives the warning %s', (warning, fields) => {
  expect(warningsOf(p256.leaf('wiki.lab', fields))).toMatch(warning);
});
