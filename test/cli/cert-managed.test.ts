/** `cert issue`, `renew`, `ca` and `request` on a managed CA, for a user whose hosts may lie. */

import {
  existsSync,
  linkSync,
  mkdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { toHex } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { mergeLists, nextList } from '../../src/ca/state/revocations.ts';
import { DAY_MS } from '../../src/ca/types.ts';
import { subjectText, type Validity, validityFrom } from '../../src/ca/x509/fields.ts';
import { decodeCertificates, pemText, readSignedCertificate } from '../../src/ca/x509/pem.ts';
import { decodeLeaf, fileUpdater } from '../../src/ca/x509/renewal.ts';
import { caToJson } from '../../src/mpc/ca-json.ts';
import { testCa, testCsr } from '../ca/support.ts';
import { type FakeHost, fakeCluster, loginText } from '../client/login-hosts.ts';
import { signedFields } from '../support/sign-response.ts';
import { inProcess } from './harness.ts';

const ca = testCa({ url: 'https://ca.lab:4750' });
const { key, format } = ca;
const VIEW = {
  name: 'tls',
  keyId: key.keyId,
  suite: key.suite,
  publicKey: toHex(key.groupKey),
  purpose: '',
  threshold: 2,
  parties: key.parties,
  ca: caToJson(key.ca),
  allow: ['x509:dns=*.lab,max=90d,acme=any', 'x509:dns=*.lab,max=30d', 'x509:dns=db.lab,max=60d'],
};
const pem = (encoded: Uint8Array) => pemText('certificate', encoded);
const daysAgo = (days: number) => Date.now() - days * DAY_MS;
const daysOf = ({ from, until }: Validity) => Math.round((until - from) / DAY_MS);
/** A certificate for nine days, with the serial 07. */
const aged = (days: number, by = ca) =>
  by.signed(
    by.leaf('wiki.lab', {
      ...validityFrom(daysAgo(days), 9 * DAY_MS),
      serial: Uint8Array.of(7),
      purposes: ['server', 'client'],
    }),
  );

function listOf(serials: string[], age = 0, by = ca): string {
  const list = nextList(mergeLists([], key, 0), key, validityFrom(daysAgo(age), 0).from, serials);
  return by.signed(format.listMessage(list)).toBase64();
}

function serve(
  hosts: readonly FakeHost[],
  { view = VIEW, root = ca.root(), list = listOf([]) } = {},
): void {
  for (const host of hosts) {
    host.serve = ({ path, body: message }) => {
      if (path.startsWith('/v1/keys/')) return view;
      if (path === '/v1/ca')
        return [{ ...VIEW, keyId: '00', publicKey: toHex(testCa().groupKey) }, view];
      if (path.endsWith('/lists')) return { newest: list, unmerged: [] };
      if (path !== '/v1/sign') return { chain: { pem: pem(root) } };
      const problem =
        !format.x509.ownMessage(message, undefined, Date.now()) &&
        format.leafProblem(message, 'ada');
      if (problem) throw new BzzzError('REFUSED_BY_POLICY', problem);
      return signedFields(view, message, ca.sign(message));
    };
  }
}

async function setUp(content: string | Uint8Array = testCsr(['wiki.lab'])) {
  const cluster = await fakeCluster();
  const { home, link, hosts } = cluster;
  const env = { HOME: home, BZZZ_TOKEN: loginText(link), PATH: process.env.PATH };
  const file = join(home, 'file');
  writeFileSync(file, content, { mode: 0o600 });
  serve(hosts);
  const cert = (line: string) =>
    inProcess(`cert ${line.replaceAll('FILE', file)}`.split(' '), { home, env });
  const signatures = () => hosts.flatMap((host) => host.requests('/v1/sign')).length;
  return {
    ...cluster,
    file,
    cert,
    signatures,
    async succeeds(line: string) {
      const result = await cert(line);
      expect(result.code, result.stderr).toBe(0);
      return result;
    },
    /** Expects an error before anything is signed. */
    async fails(line: string, error: string) {
      const before = signatures();
      const { code, stderr } = await cert(line);
      expect(stderr).toContain(error);
      expect([code === 0, signatures()]).toEqual([false, before]);
    },
  };
}

const printed = ({ stdout }: { stdout: string }) => decodeCertificates(Buffer.from(stdout), '')[0]!;
const ISSUE = 'issue --ca tls --csr FILE';

describe('issue', () => {
  it('warns about a name that clients reject, and about clocks', async () => {
    const { succeeds, fails, hosts } = await setUp(testCsr(['my_wiki.lab']));
    expect((await succeeds(ISSUE)).stderr).toContain('Java rejects the name my_wiki.lab');
    for (const host of hosts) host.clockAheadMs = -8 * 60_000;
    expect((await succeeds(ISSUE)).stderr).toContain("not valid yet by the host's clock");
    serve(hosts, { root: ca.root(Date.now() + 8 * 60_000) });
    expect((await succeeds(ISSUE)).stderr).toMatch(/"CN=Lab CA": it is not valid before/);
    serve(hosts, { root: ca.root(Date.now() + DAY_MS) });
    await fails(ISSUE, 'check the clock, which says');
  });

  it('takes the lifetime from the matching manual rule', async () => {
    const { succeeds, fails } = await setUp();
    expect(daysOf(printed(await succeeds(ISSUE)))).toBe(30);
    expect(daysOf(printed(await succeeds(`${ISSUE} --san db.lab`)))).toBe(60);
    await fails(`${ISSUE} --san a.example`, 'does not allow name a.example');
    await fails(`${ISSUE} --san ca.lab`, 'reserved');
  });

  it('ends with the CA certificate', async () => {
    const { succeeds, fails, hosts } = await setUp();
    serve(hosts, { root: ca.root(Date.now(), 5) });
    expect(daysOf(printed(await succeeds(ISSUE)))).toBe(5);
    await fails(`${ISSUE} --days 6`, 'would expire after');
  });

  it("does not trust one host's chain, rules or URL", async () => {
    const { succeeds, fails, hosts, a, b, c } = await setUp();
    serve(hosts, { root: testCa().root() });
    await fails(ISSUE, 'a different key');
    serve([b, c]);
    await succeeds(ISSUE);
    c.mode = 'down';
    for (const lie of [
      { allow: ['x509:max=1m'] },
      { ca: caToJson({ ...key.ca, url: 'https://x.lab' }) },
    ]) {
      serve([a], { view: { ...VIEW, ...lie } });
      await fails(ISSUE, 'different responses');
    }
  });
});

it.each([
  [`${ISSUE} --out FILE.crt`, testCsr(['wiki.lab'])],
  ['renew FILE', aged(7)],
])('%s writes no certificate that expired while it waited', async (line, content) => {
  const { cert, hosts, file } = await setUp(content);
  const before = readFileSync(file);
  const now = vi.spyOn(Date, 'now');
  onTestFinished(() => now.mockRestore());
  for (const host of hosts) {
    const honest = host.serve!;
    host.serve = (request, response) => {
      const result = honest(request, response);
      if (request.path === '/v1/sign') now.mockReturnValue(daysAgo(-31));
      return result;
    };
  }
  expect((await cert(line)).stderr).toContain('the certificate expired before it was signed');
  expect([readFileSync(file), existsSync(`${file}.crt`)]).toEqual([before, false]);
});

it('ca and request use the configured subject, even after the root has expired', async () => {
  const { succeeds, fails, hosts } = await setUp();
  serve(hosts, { root: ca.root(daysAgo(9), 5) });
  expect(subjectText(printed(await succeeds('ca tls --out -')).subject)).toBe('CN=Lab CA');
  expect((await succeeds('request tls')).stdout).toContain('BEGIN CERTIFICATE REQUEST');
  await fails('ca tls --subject Other --out -', 'cannot change');
});

it('names the option or command that would work', async () => {
  const { fails, hosts, file } = await setUp();
  await fails(`${ISSUE} --days 31`, 'use --days 30');
  await fails('revoke wiki.lab', '--name NAME');
  writeFileSync(file, aged(7));
  serve(hosts, { view: { ...VIEW, allow: ['x509:dns=*.lab,max=5d'] } });
  await fails('renew FILE', 'use --days 5');
  serve(hosts, { view: { ...VIEW, allow: VIEW.allow.slice(0, 1) } });
  await fails('renew FILE', 'use an ACME client');
});

describe('renew', () => {
  it('replaces only the certificate, once, and then runs the program', async () => {
    const old = decodeLeaf(aged(6.1), '');
    const rest = `${pem(ca.root())}-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n`;
    const { succeeds, file, signatures } = await setUp(`# wiki\n${pem(old.encoded)}${rest}`);
    await Promise.all([1, 2].map(() => succeeds('renew FILE --exec mkdir FILE.ran')));
    const leaf = decodeLeaf(readFileSync(file), '');
    expect(readFileSync(file, 'utf8')).toBe(`# wiki\n${pem(leaf.encoded)}${rest}`);
    for (const field of ['subject', 'publicKey', 'extensions'] as const)
      expect(leaf[field]).toEqual(old[field]);
    expect(leaf.until - leaf.from).toBe(old.until - old.from);
    expect([signatures(), statSync(file).mode & 0o777, existsSync(`${file}.ran`)]).toEqual([
      1,
      0o600,
      true,
    ]);
  });

  it('requests the lists of a chosen host once', async () => {
    const { succeeds, a } = await setUp(aged(7));
    await succeeds(`renew FILE --endpoint ${a.address.name}`);
    expect(a.requests(`/v1/ca/${key.keyId}/lists`)).toHaveLength(1);
  });

  it('waits until it is due, also during an outage', async () => {
    const { succeeds, fails, cert, hosts, file } = await setUp(aged(5.9));
    expect((await succeeds('renew FILE --exec false')).stdout).toContain('not due');
    expect(await cert('renew FILE --force --days 3 --exec false')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('was renewed, but'),
    });
    expect(daysOf(readSignedCertificate(readFileSync(file))!)).toBe(3);
    for (const host of hosts) host.mode = 'down';
    expect((await succeeds('renew FILE')).stderr).toContain('cannot check');
    await fails('renew FILE --force', 'error');
  });

  it('repeats the program until it has succeeded for the current certificate', async () => {
    const { succeeds, cert, file } = await setUp(aged(7));
    const reload = 'renew FILE --exec rmdir FILE.ready';
    for (const _ of [1, 2]) expect((await cert(reload)).code).toBe(1);
    mkdirSync(`${file}.ready`);
    for (const _ of [1, 2]) await succeeds(reload);
    expect(existsSync(`${file}.ready`)).toBe(false);
    await succeeds('renew FILE --force');
    expect((await cert(reload)).code).toBe(1);
  });

  it('renews and runs the program although it cannot record that', async () => {
    const { succeeds, file, home } = await setUp(aged(7));
    symlinkSync('missing/record', join(home, '.file.loaded'));
    expect((await succeeds('renew FILE --exec mkdir FILE.ran')).stderr).toContain('cannot repeat');
    expect(existsSync(`${file}.ran`)).toBe(true);
  });

  it.each([
    ['a symbolic link', symlinkSync, '1234\n'],
    ['a link to a missing file', symlinkSync, undefined],
    ['a hard link', linkSync, 'root:x:0:0\n'],
  ])('does not write through a record that is %s', async (_, link, content) => {
    const { succeeds, file, home } = await setUp(aged(7));
    const other = join(home, 'other');
    if (content !== undefined) writeFileSync(other, content);
    link(other, join(home, '.file.loaded'));
    const { stderr } = await succeeds('renew FILE --exec mkdir FILE.ran');
    await succeeds('renew FILE --exec true');
    expect(existsSync(other) ? readFileSync(other, 'utf8') : undefined).toBe(content);
    expect(stderr).toContain('cannot repeat');
    expect(existsSync(`${file}.ran`)).toBe(true);
  });

  it("warns if the new certificate is not valid by the host's clock", async () => {
    const { succeeds, hosts } = await setUp(aged(7));
    for (const host of hosts) host.clockAheadMs = -8 * 60_000;
    expect((await succeeds('renew FILE')).stderr).toContain("not valid yet by the host's clock");
  });

  it('warns if a daily timer or the clock would miss the expiry', async () => {
    const lasting = (days: number, from: number) =>
      ca.signed(ca.leaf('wiki.lab', validityFrom(daysAgo(from), days * DAY_MS)));
    const { succeeds, file } = await setUp(lasting(1, 0.6));
    expect((await succeeds('renew FILE')).stderr).toMatch(/daily timer.*at least every 4h/s);
    writeFileSync(file, lasting(9, -2));
    expect((await succeeds('renew FILE')).stderr).toContain('clock');
    writeFileSync(file, lasting(3, 1.9));
    expect((await succeeds('renew FILE')).stderr).not.toContain('warning');
  });

  it('refuses a revoked certificate, even if only the slowest host knows', async () => {
    const { fails, succeeds, c } = await setUp(aged(7));
    c.delay = () => new Promise((done) => setTimeout(done, 100));
    serve([c], { list: listOf(['07']) });
    await fails('renew FILE', 'certificate 07 is revoked');
    serve([c], { list: listOf(['07'], 0, testCa()) });
    await succeeds('renew FILE');
  });

  it('needs a current list from two hosts', async () => {
    const { fails, b, c } = await setUp(aged(7));
    serve([b, c], { list: listOf([], 8) });
    await fails('renew FILE', 'no current revocation list');
  });

  it.each([
    ['not issued by a managed CA', 'FILE', aged(7, testCa())],
    ['not issued by CA tls', 'FILE --ca tls', aged(7, testCa())],
    ['expired over a week ago', 'FILE', aged(17)],
    ['no end-entity', 'FILE', ca.root()],
    ['more than one', 'FILE', pem(aged(7)) + pem(aged(8))],
    ['cannot update', 'FILE', pem(aged(7)).replaceAll('CERT', 'TRUSTED CERT')],
    ['exactly one', 'FILE FILE', aged(7)],
    ['not found', 'FILE --exec no-such-program', aged(7)],
  ])('fails with "%s"', async (error, line, content) => {
    await (await setUp(content)).fails(`renew ${line}`, error);
  });

  it('keeps UTF-16 and CRLF, and replaces a renewed intermediate', () => {
    const save = (...all: Uint8Array[]) =>
      Buffer.from(`\ufeff${all.map(pem).join('').replaceAll('\n', '\r\n')}`, 'utf16le');
    const [leaf, issuer] = [aged(0), ca.root()];
    const before = save(aged(7), ca.root(daysAgo(1)));
    const after = fileUpdater(
      before,
      '',
      decodeLeaf(before, ''),
    )(leaf, decodeCertificates(issuer, ''));
    expect(Buffer.from(after)).toEqual(save(leaf, issuer));
  });
});
