/** Roots with name constraints, as holders, OpenSSL, Go and Chromium see them. */
import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { toHex } from '../../../src/base/bytes.ts';
import { type NewCa, planCa } from '../../../src/ca/key/setup.ts';
import { DAY_MS } from '../../../src/ca/types.ts';
import { validityFrom } from '../../../src/ca/x509/fields.ts';
import { draftLeaf } from '../../../src/ca/x509/issuance.ts';
import { legacyConstraints } from '../../../src/ca/x509/legacy.ts';
import { constraintsExtension } from '../../../src/ca/x509/name-constraints.ts';
import { commonName, EMPTY_NAME, encodeAltName } from '../../../src/ca/x509/names.ts';
import { pemText } from '../../../src/ca/x509/pem.ts';
import { verifiedPath } from '../../../src/ca/x509/profile.ts';
import { renewalRequest } from '../../../src/ca/x509/renewal.ts';
import { rootMessage } from '../../../src/ca/x509/templates.ts';
import { readCertificate } from '../../../src/formats/x509-cert.ts';
import { caFromJson } from '../../../src/mpc/ca-json.ts';
import { validateCa } from '../../../src/mpc/policy/ca-config.ts';
import { parseRules } from '../../../src/mpc/policy/formats/rule-text.ts';
import type { X509CaConfig } from '../../../src/mpc/types.ts';
import { LAB, lacksBrowser, startBrowser } from '../../support/browser.ts';
import { lacks } from '../../support/programs.ts';
import { testCa, testKey } from '../support.ts';

const home = mkdtempSync(join(tmpdir(), 'bzzz-constraints-'));
afterAll(() => rmSync(home, { recursive: true, maxRetries: 3 }));

const configOf = (options: Omit<NewCa, 'name'>) =>
  caFromJson(planCa({ name: 'tls', nameConstraints: true, ...options }).ca) as X509CaConfig;

const server = testKey();
let files = 0;

function write(certificate: Uint8Array): string {
  const path = join(home, `${files++}.pem`);
  writeFileSync(path, pemText('certificate', certificate));
  return path;
}

/** A CA, with a certificate for each name, as a threshold of compromised holders could sign it. */
function world(names: string, allowed: readonly string[], refused: readonly string[]) {
  const ca = testCa(configOf({ names: names.split(','), subject: `CA ${files}` }));
  const message = (name: string) =>
    ca.leaf(name, {
      names: [encodeAltName(name)!],
      publicKey: server.publicKey,
      subject: /[:@]|\d$/.test(name) ? EMPTY_NAME : commonName(name),
    });
  const messages = [...allowed, ...refused].map(message);
  const verdicts = [...allowed.map(() => 'OK'), ...refused.map(() => 'REFUSED')];
  const leaves = messages.map((one) => write(ca.signed(one)));
  return { ca, message, messages, verdicts, root: write(ca.root()), leaves };
}

const lab = world(
  '*.lab',
  ['wiki.lab', '*.lab'],
  [LAB, 'notlab', '10.0.0.5', 'fd00::5', 'ada@bank.example', 'uri:spiffe://bank.example/a'],
);
const WORLDS = [
  lab,
  world('10.0.0.5', ['10.0.0.5'], ['10.0.0.6', 'fd00::5', 'wiki.lab']),
  world(
    'fd00::5,email:ada@mail.lab,uri:spiffe://mesh.lab/wiki',
    ['fd00::5', 'ada@mail.lab', 'uri:spiffe://mesh.lab/wiki'],
    ['fd00::6', '10.0.0.5', 'mail.lab', 'bob@mail.lab', 'uri:spiffe://bank.example/wiki'],
  ),
];
const VERDICTS = WORLDS.flatMap(({ verdicts }) => verdicts);

describe('the constraints', () => {
  it('are the fewest that include the names, the rules and the URL', () => {
    const { nameConstraints } = configOf({
      names: ['*.Lab', 'db.x.lab', 'wiki.example', '10.0.0.5', 'O=Lab'],
      allow: ['x509:dns=*.corp,max=1d'],
      url: 'ca.example:4750',
    });
    expect(nameConstraints).toEqual(['10.0.0.5', 'ca.example', 'corp', 'lab', 'wiki.example']);
  });

  it.each([
    [{ allow: ['x509:max=1d'] }, 'cannot derive'],
    [{ names: ['uri:urn:uuid:1'] }, 'cannot derive'],
    [{ names: Array.from({ length: 40 }, (_, i) => `${'a'.repeat(60)}.x${i}`) }, 'cannot derive'],
    [{ principals: ['deploy'] }, 'does not apply to an SSH CA'],
  ])('cannot be derived in case %#', (options, error) => {
    expect(() => configOf(options)).toThrow(error);
  });

  it('keep the encoding that stored roots have', () => {
    expect(toHex(constraintsExtension(['lab']).value)).toMatchInlineSnapshot(
      `"3051a01d300582036c616230098107696e76616c696430098607696e76616c6964a130300a87080000000000000000302287200000000000000000000000000000000000000000000000000000000000000000"`,
    );
  });

  it('keep the encoding of 0.5 for its roots with an IPv4 address', () => {
    const { key } = testCa({ nameConstraints: ['10.0.0.5', 'lab'] });
    expect(toHex(legacyConstraints(key)!.value)).toBe(
      '3037a035300582036c6162300a820831302e302e302e35300a87080a000005ffffffff30098107696e76616c696430098607696e76616c6964',
    );
  });

  it('cannot be added, changed or left by a new URL', () => {
    const { ca } = lab.ca.key;
    const before = { ca, allow: parseRules(['x509:dns=*.lab,max=1d']), policy: 'auto' as const };
    const change = (fields: object, old: object = before) =>
      validateCa('ecdsa-p256', { ...before, ca: { ...ca, ...fields } }, old as typeof before);
    change({ url: 'https://ca.lab' });
    expect(() => change({ url: 'https://ca.notlab' })).toThrow('do not allow its URL');
    expect(() => change({ nameConstraints: ['com'] })).toThrow('only the URL');
    expect(() => change({}, { policy: 'auto' })).toThrow('only a new root');
  });
});

describe('the holders', () => {
  const { key, format, signed, root } = lab.ca;
  const now = Date.now();

  it('sign and store only roots that have the constraints, also on renewal', () => {
    const validity = validityFrom(now, 9 * DAY_MS);
    const { nameConstraints: _, ...bare } = key.ca;
    const without = rootMessage({ ...key, ca: bare }, validity);
    for (const stored of [undefined, format.x509.verifyChain([root()], now)]) {
      const message = rootMessage(key, validity, stored);
      expect(readCertificate(message)?.extensions).toContainEqual(constraintsExtension(['lab']));
      expect(format.x509.ownMessage(message, stored, now)).toBe('root');
      expect(format.x509.ownMessage(without, stored, now)).toBeUndefined();
    }
    expect(() => format.x509.verifyChain([signed(without)], now)).toThrow('name constraints');
  });

  it('renew a root from 0.5 in either encoding, and never undo its correction', () => {
    const ca = testCa({ nameConstraints: ['10.0.0.5', 'lab'] });
    const { verifyChain, ownMessage } = ca.format.x509;
    const roots = [legacyConstraints(ca.key), undefined].map((constraints) =>
      rootMessage(ca.key, validityFrom(now, DAY_MS), undefined, constraints),
    );
    const verdicts = roots
      .map((stored) => verifyChain([ca.signed(stored)], now))
      .flatMap((stored) => roots.map((next) => ownMessage(next, stored, now)));
    expect(verdicts).toEqual(['root', 'root', undefined, 'root']);
    expect(readCertificate(roots[0]!)?.serial).not.toEqual(readCertificate(roots[1]!)?.serial);
  });

  it('refuse other names, whatever the rules allow', () => {
    const verdicts = WORLDS.flatMap(({ ca, messages }) =>
      messages.map((one) => ca.format.leafProblem(one, 'ada') ?? 'OK'),
    );
    expect(verdicts.map((text) => text.replace(/^its name constraints .*/, 'REFUSED'))).toEqual(
      VERDICTS,
    );
    const request = renewalRequest(readCertificate(lab.message('bank.example'))!);
    const path = verifiedPath(key, [root()], now);
    expect(() => draftLeaf(key, path, request, Uint8Array.of(1), now)).toThrow(
      'its name constraints do not allow "bank.example" (permitted: lab)',
    );
  });
});

function run(program: string, ...args: string[]): string {
  const { stdout, stderr } = spawnSync(program, args, { encoding: 'utf8' });
  return stdout + stderr;
}

it.skipIf(lacks('openssl'))('OpenSSL accepts only the permitted names', () => {
  const verdicts = WORLDS.flatMap(({ root, leaves }) =>
    leaves.map((leaf) =>
      run('openssl', 'verify', '-x509_strict', '-CAfile', root, leaf)
        .replace(/^\S+: OK\n$/, 'OK')
        .replace(/.*subtree violation.*/s, 'REFUSED'),
    ),
  );
  expect(verdicts).toEqual(VERDICTS);
});

it.skipIf(lacks('go'))('Go accepts only the permitted names', { timeout: 120_000 }, () => {
  const paths = WORLDS.flatMap(({ root, leaves }) => [root, ...leaves]);
  const output = run('go', 'run', join(import.meta.dirname, 'constraints.go'), ...paths);
  expect(output.trim().split('\n')).toEqual(VERDICTS);
});

it.skipIf(lacksBrowser('name constraints') || lacks('certutil'))(
  'Chromium accepts only the permitted names',
  { timeout: 180_000 },
  async () => {
    // The other root shows that only the constraints are to blame.
    const free = testCa({ subject: commonName('Free CA') });
    const folder = join(home, '.pki/nssdb');
    mkdirSync(folder, { recursive: true });
    const certutil = (...args: string[]) =>
      execFileSync('certutil', ['-d', `sql:${folder}`, ...args]);
    certutil('-N', '--empty-password');
    for (const root of [lab.root, write(free.root())])
      certutil('-A', '-t', 'C,,', '-n', root, '-i', root);
    const browser = await startBrowser({ HOME: home, PATH: process.env.PATH ?? '' });
    onTestFinished(() => browser.close());
    async function visit(ca: typeof free, name: string): Promise<string> {
      const cert = pemText(
        'certificate',
        ca.signed(ca.leaf(name, { publicKey: server.publicKey })),
      );
      const key = server.privateKey.export({ type: 'pkcs8', format: 'pem' });
      const site = createServer({ cert, key }, (_, response) => response.end('welcome'));
      await once(site.listen(0, '127.0.0.1'), 'listening');
      onTestFinished(() => void site.close());
      const page = await browser.newPage();
      return page.goto(`https://${name}:${(site.address() as AddressInfo).port}/`).then(
        () => page.innerText('body'),
        (error) => /ERR_\w+/.exec(String(error))?.[0] ?? String(error),
      );
    }
    expect([await visit(lab.ca, 'wiki.lab'), await visit(free, LAB)]).toEqual([
      'welcome',
      'welcome',
    ]);
    for (const name of [LAB, '127.0.0.1']) expect(await visit(lab.ca, name)).toMatch(/^ERR_CERT_/);
  },
);
