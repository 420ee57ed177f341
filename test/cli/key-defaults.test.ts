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

async function setUp({ size = 3 } = {}) {
  const { a, b, c, home, link } = await fakeCluster();
  const more = Array.from({ length: size - 3 }, (_, i) => FakeHost.start(`h${i}`));
  const hosts = [a, b, c, ...(await Promise.all(more))];
  mesh(...hosts);
  const env = { HOME: home, BZZZ_TOKEN: loginText({ ...link, hosts: a.view }) };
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
  function report(some: readonly FakeHost[], { ids = idsOf(hosts) } = {}) {
    const members = ids.map((peerId) => ({ peerId, role: 'persistent' }));
    for (const host of some) {
      host.serve = ({ path, fields, body }) => {
        if (path === '/v1/roster')
          return { members: [...members, { peerId: 'z', role: 'temporary' }] };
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

  it('is stated in the request, because a login implies users', async () => {
    const { bzzz } = await setUp();
    expect((await bzzz(line)).sent?.guard).toEqual(GUARD);
    expect((await bzzz(`${line} --approvals 2`)).sent?.guard).toEqual({ approvals: 2 });
    expect((await bzzz(`${line} --no-guard`)).sent?.guard).toBeNull();
    expect((await bzzz(`${line} --no-guard --approvals 1`)).code).toBe(2);
  });
});

it('refuses a key whose guard the serving host has dropped', async () => {
  const { hosts, bzzz } = await setUp();
  for (const host of hosts) {
    const { serve } = host;
    host.serve = ({ fields: { guard: _, ...fields }, ...request }, response) =>
      serve({ ...request, fields }, response);
  }
  expect((await bzzz('key create k')).stderr).toContain('differs from the request in: guard');
});

it('states the name constraints of a new root, which a host with 0.7 would omit', async () => {
  const { bzzz } = await setUp();
  const line = 'cert init k --names *.lab --out -';
  const standard = { nameConstraints: true, constraintEncoding: 'standard' };
  expect((await bzzz(line)).sent).toMatchObject(standard);
  expect((await bzzz(`${line} --no-name-constraints`)).sent?.nameConstraints).toBe(false);
});

it('passes on that a link is hardened', async () => {
  const { link } = await fakeCluster();
  for (const one of [link, { ...link, hardened: true }]) {
    const parsed = parseLink(formatLink(one));
    expect(trustedLink({ linkedHosts: parsed.hosts, link: parsed })).toEqual(one);
  }
});
