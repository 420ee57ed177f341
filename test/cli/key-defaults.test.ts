/** The default holders and guard of a logged-in user's new key, while host `a` may lie. */
import { describe, expect, it } from 'vitest';
import { formatLink, parseLink } from '../../src/access/link.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { trustedLink } from '../../src/client/known-hosts.ts';
import { KEY } from '../api/fake-node.ts';
import { FakeHost, fakeCluster, loginText, mesh } from '../client/login-hosts.ts';
import { inProcess } from './harness.ts';

const STRANGER = `12D3KooW${'x'.repeat(44)}`;
const idsOf = (hosts: readonly FakeHost[]): string[] =>
  hosts.map(({ address }) => address.peerId).sort();

interface Request {
  readonly threshold: number;
  readonly parties?: number;
  readonly participants?: readonly string[];
  readonly guard?: object;
  readonly nameConstraints?: boolean;
}

async function setUp({ size = 3, inLink = {} } = {}) {
  const { a, b, c, home, link } = await fakeCluster();
  const more = Array.from({ length: size - 3 }, (_, i) => FakeHost.start(`h${i}`));
  const hosts = [a, b, c, ...(await Promise.all(more))];
  mesh(...hosts);
  const env = { HOME: home, BZZZ_TOKEN: loginText({ ...link, hosts: a.view, ...inLink }) };
  let sent: Request | undefined;
  function keyOf({ participants, parties, threshold, guard }: Request) {
    const holders = participants ?? idsOf(hosts).slice(0, parties);
    return {
      ...KEY,
      ...{ name: 'k', suite: 'ed25519', purpose: '', imported: false, status: 'active' },
      ...{ threshold, guard, requesters: holders.toSorted(), limits: {} },
      parties: holders.map((peerId) => ({ peerId, role: 'persistent' })),
    };
  }
  function report(some: readonly FakeHost[], { hardened = false, ids = idsOf(hosts) } = {}) {
    const members = ids.map((peerId) => ({ peerId, role: 'persistent' }));
    for (const host of some) {
      host.serve = ({ path, fields, body }) => {
        if (path === '/v1/roster')
          return { hardened, members: [...members, { peerId: 'z', role: 'temporary' }] };
        if (body.length > 0) sent = fields as unknown as Request;
        if (path === '/v1/ca' && body.length === 0) return [];
        if (sent && path.startsWith('/v1/keys')) return keyOf(sent);
        throw new BzzzError('NOT_FOUND', 'not found');
      };
    }
  }
  report(hosts);
  async function bzzz(line: string) {
    sent = undefined;
    const ran = await inProcess(line.split(' '), { home, env });
    return { ...ran, sent: sent as Request | undefined };
  }
  return { a, b, c, hosts, report, bzzz };
}

describe('the holders', () => {
  it.each([
    [3, 2, 3],
    [4, 3, 4],
    [6, 3, 5],
  ])('of %i hosts are %i of %i', async (size, threshold, parties) => {
    const { code, stdout, stderr, sent } = await (await setUp({ size })).bzzz('key create k');
    expect(code, stderr).toBe(0);
    expect(sent).toMatchObject({ threshold, parties });
    expect(stdout).toMatch(/^next: run `bzzz user edit ada --add sign:k`.*`bzzz sign k /m);
  });

  it('need a majority if only they are given', async () => {
    const { bzzz } = await setUp({ size: 4 });
    expect((await bzzz('key create k --parties 4')).sent?.threshold).toBe(3);
    expect((await bzzz('key create k --participants a,b,c')).sent?.threshold).toBe(2);
  });

  it('are not chosen by one host, or among the hosts that it has admitted', async () => {
    const { a, b, c, hosts, report, bzzz } = await setUp({ size: 4 });
    const all = { threshold: 3, participants: idsOf(hosts) };
    report([a], { ids: idsOf([a, b, c]) });
    expect((await bzzz('key create k')).sent).toMatchObject(all);
    report(hosts, { ids: [...idsOf(hosts), STRANGER] });
    const { sent, stderr } = await bzzz('key create k');
    expect(sent).toMatchObject(all);
    expect(stderr).toContain('1 persistent host is not in your link');
  });

  it('must be given with fewer than three hosts', async () => {
    const { a, b, hosts, report, bzzz } = await setUp();
    report(hosts, { ids: idsOf([a, b]) });
    const { code, stderr, sent } = await bzzz('key create k');
    expect([code, sent]).toEqual([2, undefined]);
    expect(stderr).toContain('--threshold and --parties are required');
  });
});

describe.each([
  'key create k --threshold 2 --parties 3',
  'cert init k --principals deploy --out -',
])('the guard of `%s`', (line) => {
  const GUARD = { approvals: 0 };

  it('follows a hardened link, whatever the hosts say', async () => {
    const { bzzz } = await setUp({ inLink: { hardened: true } });
    expect((await bzzz(line)).sent?.guard).toEqual(GUARD);
    expect((await bzzz(`${line} --approvals 2`)).sent?.guard).toEqual({ approvals: 2 });
    expect((await bzzz(`${line} --no-guard`)).sent).not.toHaveProperty('guard');
    expect((await bzzz(`${line} --no-guard --approvals 1`)).code).toBe(2);
  });

  it.each([true, false])('otherwise follows two hosts (hardened: %s)', async (hardened) => {
    const { a, b, c, report, bzzz } = await setUp();
    report([a], { hardened: !hardened });
    report([b, c], { hardened });
    const { sent } = await bzzz(line);
    expect([sent !== undefined, sent?.guard]).toEqual([true, hardened ? GUARD : undefined]);
    c.mode = 'down';
    const contested = await bzzz(line);
    expect(contested.stderr).toContain('different responses');
    b.mode = 'down';
    expect([contested.sent, (await bzzz(line)).sent]).toEqual([undefined, undefined]);
  });
});

it('constrains a new root by default only in a hardened cluster', async () => {
  const { a, hosts, report, bzzz } = await setUp();
  const asked = async (option = '') => {
    const { sent } = await bzzz(`cert init k --names *.lab --guard --out -${option}`);
    return sent && sent.nameConstraints === true;
  };
  report([a], { hardened: true });
  expect([await asked(), await asked(' --name-constraints')]).toEqual([false, true]);
  report(hosts, { hardened: true });
  report([a]);
  expect([await asked(), await asked(' --no-name-constraints')]).toEqual([true, false]);
});

it('warns about an unguarded key unless it was asked for, and keeps the released output', async () => {
  const { bzzz } = await setUp();
  const line = 'key create k --threshold 2 --parties 3';
  const { stdout, stderr } = await bzzz(line);
  expect(stderr).toContain('warning: key k is unguarded');
  expect(stdout).not.toContain('next:');
  for (const option of ['--guard', '--no-guard'])
    expect(await bzzz(`${line} ${option}`)).toMatchObject({ code: 0, stderr: '' });
});

it('passes on that a link is hardened', async () => {
  const { link } = await fakeCluster();
  for (const one of [link, { ...link, hardened: true }]) {
    const parsed = parseLink(formatLink(one));
    expect(trustedLink({ linkedHosts: parsed.hosts, link: parsed })).toEqual(one);
  }
});

it('omits the encoding of name constraints for a host with 0.5', async () => {
  const { hosts, bzzz } = await setUp();
  for (const host of hosts) {
    const { serve } = host;
    host.serve = (request, response) => {
      if ('constraintEncoding' in request.fields)
        throw new BzzzError('BAD_REQUEST', 'invalid body: unknown field constraintEncoding');
      return serve(request, response);
    };
  }
  const { sent } = await bzzz('cert init k --names 10.0.0.5 --name-constraints --out -');
  expect(sent).toMatchObject({ nameConstraints: true });
});
