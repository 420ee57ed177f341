/** Creating, adopting and reading managed CAs, on three real nodes in this process. */
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { parseLink } from '../../src/access/link.ts';
import { newKeyRequest } from '../../src/api/operations/keys.ts';
import type { KeyId } from '../../src/base/brands.ts';
import { toHex } from '../../src/base/bytes.ts';
import type { AuthorityView, CertificatePage } from '../../src/ca/api-schemas.ts';
import { planCa } from '../../src/ca/key/setup.ts';
import { DAY_MS } from '../../src/ca/types.ts';
import { validityFrom } from '../../src/ca/x509/fields.ts';
import { legacyConstraints } from '../../src/ca/x509/legacy.ts';
import { constraintsExtension } from '../../src/ca/x509/name-constraints.ts';
import { commonName } from '../../src/ca/x509/names.ts';
import { rootMessage, type X509Key } from '../../src/ca/x509/templates.ts';
import type { Node } from '../../src/node/node.ts';
import { caProblemsOf } from '../../src/status/ca-facts.ts';
import { admin, firstList, user } from '../access/support.ts';
import { listBody, logIn } from '../auth/user-client.ts';
import { World } from '../budget/world.ts';
import { testCa, testCsr } from '../ca/support.ts';
import { inProcess } from '../cli/harness.ts';
import { loginText } from '../client/login-hosts.ts';

const world = new World();
const STAFF = { name: 'staff', principals: ['deploy'] };

const init = (body: object, host = world.target) =>
  host.call<AuthorityView & { warnings: string[] }>('POST', '/v1/ca', body);
const cli = (line: string, { dir } = world.target, env = {}) =>
  inProcess(line.replaceAll('@', `${dir}/`).split(' '), {
    home: dir,
    env: { BZZZ_DATA_DIR: dir, ...env },
  });

beforeAll(async () => {
  await world.start();
  await init(STAFF);
  await init({ ...STAFF, name: 'other', limits: { perMinute: 77 } });
}, 240_000);
afterAll(() => world.stop());

it('finishes an interrupted init', async () => {
  const options = { name: 'half', names: ['*.lab'], suite: 'ed25519' };
  const key = { name: 'half', threshold: 2, parties: 3, ...planCa(options) };
  const { keyId } = await world.target.call<AuthorityView>('POST', '/v1/keys', key);
  expect((await cli('cert show half')).stderr).toContain('no CA certificate yet');
  const pem = expect.stringContaining('BEGIN CERTIFICATE');
  expect(await init(options)).toMatchObject({ keyId, chain: { pem }, list: { entries: 0 } });
  expect(world.target.auditEvents).toContainEqual(
    expect.objectContaining({ action: 'ca.init', key: 'half', outcome: 'ok' }),
  );
});

it("does not take a different or another host's key for a repeat", async () => {
  await expect(init({ ...STAFF, max: '1h' })).rejects.toThrow('differs from the request in: allow');
  await expect(init({ ...STAFF, threshold: 3 })).rejects.toThrow('in: threshold');
  await expect(init({ ...STAFF, name: 'release' })).rejects.toThrow('cert adopt release');
  await expect(init(STAFF, world.honest)).rejects.toThrow('created it');
});

it("lists another holder's unsigned rows as possibly issued, in pages", async () => {
  const { keyId } = await init({ name: 'kept', names: ['*.lab'], suite: 'ed25519' });
  const { inventory } = (await world.honest.node.authorities.get(keyId as KeyId)).state;
  const attribution = { source: 'manual', via: world.mallory.peerId, by: 'login eve' } as const;
  for (const name of ['a.lab', 'b.lab']) await inventory.reserve(testCa().leaf(name), attribution);
  const { stdout } = await cli('cert ls --user eve');
  expect(stdout).toMatch(/^kept .* possibly-issued +eve \(reported\) +a\.lab$/m);

  const page = (after: string | null) =>
    world.target.call<CertificatePage>('GET', `/v1/ca/kept/certificates?limit=1&after=${after}`);
  const first = await page('');
  const second = await page(first.next);
  const names = [...first.entries, ...second.entries].flatMap((entry) => entry.names);
  expect([names.sort(), second.next]).toEqual([['a.lab', 'b.lab'], null]);
});

it('fails a listing that may lack certificates', async () => {
  const { node } = world.target;
  const authority = await node.authorities.get(node.party.key('kept').keyId as KeyId);
  const search = authority.search.bind(authority);
  vi.spyOn(authority, 'search').mockImplementationOnce(async (request) => ({
    ...(await search(request)),
    isComplete: false,
  }));
  expect(await cli('cert ls --ca kept')).toMatchObject({
    code: 5,
    stdout: expect.stringContaining('a.lab'),
  });
});

it('creates no CA that this host could not finish', async () => {
  const request = { ...STAFF, name: 'far', participants: ['honest', 'mallory'] };
  await expect(init(request)).rejects.toThrow('must be created on a holder');
});

it('prints the URLs, and warns about an unused port and a manual rule beside ACME', async () => {
  const line = 'cert init web --suite ed25519 --names *.lab --acme 7d --max 1d --out @web.crt';
  const { stdout, stderr } = await cli(`${line} --wildcards --url https://ca.lab:1`);
  expect(stdout).toContain('https://ca.lab:1/acme/web/directory');
  expect(stdout).toMatch(/http:\/\/ca.lab:1\/ca\/\w{64}\/crl/);
  expect(stderr).toContain(`has port 1, but this host listens on port ${world.target.port}`);
  expect(stderr).toContain('without validation');
  expect(stderr).toContain('wildcard certificate will be refused');
  expect(stderr).toContain('match no host with a certificate for *.lab');
  expect(stderr).toContain('browsers reject the certificates of an Ed25519 CA');

  const change = `cert adopt web --url ca.lab:${world.target.port}`;
  const [changed] = await Promise.all([cli(change), cli(change, world.honest)]);
  expect(changed.stdout, changed.stderr).toContain(`https://ca.lab:${world.target.port}/acme/`);
  expect(changed.stderr).not.toContain('listens on port');
});

it('confines a root to its names, also after a change of the rules', async () => {
  const line = 'cert init fenced --suite ed25519 --names *.lab --out @fenced.crt';
  const { stdout, stderr } = await cli(line);
  expect(stdout, stderr).toMatch(/^name constraints +lab$/m);
  expect((await cli(`${line} --no-name-constraints`)).stderr).toContain('the request in: ca');
  const renewed = await cli('cert ca fenced --days 4000 --out -');
  expect(new X509Certificate(renewed.stdout).raw.toString('hex')).toContain(
    toHex(constraintsExtension(['lab']).value),
  );
  const change = 'cert adopt fenced --names *.lab,*.example';
  const [changed] = await Promise.all([cli(change), cli(change, world.honest)]);
  expect(changed.stderr).toContain("allow *.example, but the root's name constraints do not");
});

it('reports and corrects a root in the encoding of 0.5', async () => {
  const { node, dir } = world.target;
  const problems = () => caProblemsOf(node).filter(({ id }) => id === 'ca-constraints');
  const options = { name: 'mixed', suite: 'ed25519', names: ['a.lab', '10.0.0.5'] };
  const request = { name: 'mixed', threshold: 2, parties: 3, ...planCa(options) };
  const { keyId } = await world.target.call<AuthorityView>('POST', '/v1/keys', request);
  const authority = await node.authorities.get(keyId as KeyId);
  const validity = validityFrom(Date.now(), 3_650 * DAY_MS);
  const root = rootMessage(
    authority.state.key as X509Key,
    validity,
    undefined,
    legacyConstraints(authority.state.key),
  );
  await authority.issue(root, { timeoutMs: 30_000 }, new AbortController().signal);
  const { warnings } = await init(options);
  expect(warnings.join()).toContain('rustls reject this root');
  expect(problems()[0]?.remedy).toContain('--days 7305');
  writeFileSync(`${dir}/ip.csr`, testCsr([], undefined, commonName('10.0.0.5')));
  const issue = 'cert issue --ca mixed --csr @ip.csr --out @ip.crt';
  const subject = () => new X509Certificate(readFileSync(`${dir}/ip.crt`)).subject;
  expect((await cli(issue)).stderr).toContain('have an invalid DNS name');
  expect(subject()).toBe('CN=10.0.0.5');

  expect((await cli('cert ca mixed --days 1000 --out -')).stderr).toContain('do not distribute');
  const [, remedy] = /`bzzz (.*)`/.exec(problems()[0]?.remedy ?? '') ?? [];
  expect((await cli(`${remedy} --out -`)).stderr).toContain('corrected name constraints');
  expect((await cli('cert renew @ip.crt --force')).stderr).toContain('only as an alternative');
  expect(subject()).toBe('');
  expect(await cli(issue)).toMatchObject({
    code: 0,
    stderr: expect.not.stringContaining('--subject'),
  });
  const fresh = 'cert init fresh --suite ed25519 --names a.lab,10.0.0.5 --name-constraints --out -';
  expect([(await cli(fresh)).code, problems()]).toEqual([0, []]);
});

it("adopts an SSH CA, and saves only over that CA's own file", async () => {
  expect((await cli('cert adopt release')).stderr).toContain('needs rules');
  const line = 'cert adopt release --principals deploy';
  const [{ code, stderr }] = await Promise.all([cli(line), cli(line, world.honest)]);
  expect([code, stderr]).toEqual([0, expect.stringContaining('revocations are not imported')]);
  for (const _ of [1, 2]) expect((await cli('cert show release --out @ca.pub')).code).toBe(0);
  expect((await cli('cert show staff --out @ca.pub')).stderr).toContain('already exists');
  const exported = await cli('key export release --format ssh');
  expect(readFileSync(`${world.target.dir}/ca.pub`, 'utf8')).toBe(exported.stdout);
});

it('shows a token or user only the CA that it may use', async () => {
  const { node, peerId, port, call } = world.target;
  const { token } = await call<{ token: string }>('POST', '/v1/tokens', { may: ['sign:staff'] });
  const list = (ca: string) => cli(`cert ls --ca ${ca}`, world.target, { BZZZ_TOKEN: token });
  expect(await list('staff')).toMatchObject({ code: 0 });
  expect((await list('other')).stderr).toContain('UNAUTHORISED');

  const { clusterId } = node.roster.view;
  const keys = [['staff', node.party.key('staff').keyId as KeyId] as const];
  const users = [admin('ann'), user('rob', { may: ['revoke:staff'] })];
  for (const host of [world.target, world.honest, world.mallory])
    await host.call('POST', '/v1/access/init', listBody(firstList(users, { clusterId, keys })));
  const rob = await logIn(
    { clusterId, peerId, port, pin: node.accessLists.ownAddress?.pin ?? '' },
    'rob',
  );
  expect((await rob.call('GET /v1/ca')).json).toMatchObject([{ name: 'staff' }]);
  expect(await rob.status('GET /v1/ca/staff/certificates')).toBe(200);
  expect(await rob.status('GET /v1/ca/other/certificates')).toBe(403);
});

it('guards every new key once the cluster has users, unless told otherwise', async () => {
  const { node, call } = world.target;
  const shape = { suite: 'ed25519', threshold: 2, parties: 3 };
  const privateKey = '07'.repeat(32);
  await call('POST', '/v1/keys', { name: 'made', ...shape });
  await call('POST', '/v1/keys/import-private', { name: 'brought', ...shape, privateKey });
  await init({ ...STAFF, name: 'crew' });
  await call('POST', '/v1/keys', { name: 'open', ...shape, guard: null });
  expect((await cli('key create loose --no-guard')).code).toBe(0);
  const guarded = node.party.keys().flatMap(({ name, guard }) => (guard ? name : []));
  expect(guarded).toEqual(['brought', 'crew', 'made']);
  await expect(init(STAFF)).rejects.toThrow('differs from the request in: guard');
});

it('refuses a default key on a host that lacks the access list of its inviter or a peer', () => {
  const guardOn = (role: string, head: string | null, suspension?: object) => () => {
    const replica = { suspension, reports: new Map([['b', { head }]]) };
    const roster = { view: { members: new Map([['b', { role }]]) } };
    return newKeyRequest({ accessLists: { replica }, roster } as unknown as Node, {}).guard;
  };
  expect(guardOn('persistent', 'ab')).toThrow('no access list');
  expect(guardOn('persistent', null, { cause: 'invitation', inviter: 'b' })).toThrow('no access');
  expect([guardOn('persistent', null)(), guardOn('observer', 'ab')()]).toEqual([
    undefined,
    undefined,
  ]);
});

it('constrains a new root in the standard encoding, unless told otherwise', async () => {
  const body = { name: 'plain', suite: 'ed25519', names: ['10.0.0.5'] };
  const extension = toHex(constraintsExtension(body.names).value);
  const rootOf = async (request: object) =>
    toHex(new X509Certificate((await init(request)).chain?.pem ?? '').raw);
  expect(await rootOf(body)).toContain(extension);
  expect(await rootOf({ ...body, name: 'wide', nameConstraints: false })).not.toContain(extension);
  const raw = { name: 'raw', threshold: 2, ...planCa({ ...body, nameConstraints: false }) };
  await expect(world.target.call('POST', '/v1/keys', raw)).rejects.toThrow('no name constraints');

  const link = parseLink((await cli('access link')).stdout.trim());
  const line = 'cert init new --suite ed25519 --names 10.0.0.5 --out -';
  const { code, stdout, stderr } = await cli(line, world.target, {
    BZZZ_TOKEN: loginText(link, 'ann'),
  });
  expect(code, stderr).toBe(0);
  expect(toHex(new X509Certificate(stdout).raw)).toContain(extension);
});
