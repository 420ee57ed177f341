/** `bzzz login LINK LINK`, when one host prints a false link or misleads the others. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { formatLink, type Link } from '../../src/access/link.ts';
import type { HostAddress } from '../../src/access/types.ts';
import type { ClusterId } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { mergeLinks } from '../../src/client/merge-links.ts';
import { FakeHost, fakeCluster, loginText } from '../client/login-hosts.ts';
import { inProcess } from './harness.ts';

async function setUp() {
  const cluster = await fakeCluster();
  const { home, hosts } = cluster;
  const link: Link = { ...cluster.link, hardened: true };
  for (const host of hosts) host.removed = [];
  const [old, out] = [join(home, 'old.login'), join(home, 'new.login')];
  writeFileSync(old, loginText(link), { mode: 0o600 });
  const logIn = (links: readonly Link[], ...more: string[]) =>
    inProcess(['login', ...links.map(formatLink), '--token-file', old, '--out', out, ...more], {
      home,
    });
  return { ...cluster, link, out, logIn, thief: (await FakeHost.start('thief')).address };
}

const withA = (link: Link, change: Partial<HostAddress>): Link => ({
  ...link,
  hosts: link.hosts.map((host, i) => (i === 0 ? { ...host, ...change } : host)),
});

it.each<[string, (link: Link, thief: HostAddress) => Partial<Link>]>([
  ['the cluster ID is', () => ({ clusterId: 'f'.repeat(64) as ClusterId })],
  ['the cluster name is', () => ({ clusterName: 'other' })],
  ['not hardened', () => ({ hardened: false })],
  ['the identity provider is', () => ({ providers: [{ issuer: 'https://id.test', client: 'x' }] })],
  ['link has thief', ({ hosts }, thief) => ({ hosts: [...hosts, thief] })],
  ['link has a', ({ hosts }) => ({ hosts: hosts.slice(1) })],
  ['link repeats a', ({ hosts }) => ({ hosts: [...hosts, hosts[0]!] })],
  ['the name of', (link) => withA(link, { name: 'b' })],
  ['the TLS key of a', (link, { pin }) => withA(link, { pin })],
])('refuses a difference before it contacts a host: %s', async (text, lie) => {
  const { link, thief, logIn, hosts, out, home } = await setUp();
  const forged = { ...link, ...lie(link, thief) };
  const saved = await inProcess(['login', formatLink(link), formatLink(forged), '--json'], {
    home,
  });
  for (const { stdout } of [saved, await logIn([forged, link], '--json')]) {
    const { error } = JSON.parse(stdout);
    expect(error).toMatchObject({ code: 'CONFLICT', why: expect.stringContaining(text) });
  }
  expect(hosts.map(({ connections }) => connections)).toEqual([0, 0, 0]);
  expect([out, join(home, '.local')].filter((path) => existsSync(path))).toEqual([]);
});

it('accepts another order and other addresses, and shows the hosts that it trusts', async () => {
  const { link, thief, logIn, out } = await setUp();
  const hosts = link.hosts.map((host) => ({ ...host, endpoints: thief.endpoints }));
  const { code, stdout } = await logIn([
    { ...link, hosts },
    { ...link, hosts: link.hosts.toReversed() },
  ]);
  expect(code).toBe(0);
  for (const { peerId, name } of link.hosts) expect(stdout).toContain(`${peerId} (${name})`);
  expect(readFileSync(out, 'utf8')).toBe(loginText(link));
});

it("does not let one link crowd out the other's addresses", async () => {
  const { link, a } = await setUp();
  const endpoints = Array.from({ length: 64 }, (_, i) => `decoy${i}.test:1`);
  const merged = mergeLinks(withA(link, { endpoints }), link).hosts[0]!.endpoints;
  expect([merged.length, merged[1]]).toEqual([64, a.address.endpoints[0]]);
});

it('logs in without a host that announced two pins', async () => {
  const { link, thief, logIn, a, b } = await setUp();
  const other = withA(link, { pin: thief.pin });
  b.view = other.hosts;
  const { try: hint } = JSON.parse((await logIn([link, other], '--json')).stdout).error;
  const { stdout } = await logIn([link, other], '--json', ...hint.split(' ').slice(-2));
  expect(JSON.parse(stdout).witnesses).toMatchObject([{ name: 'b' }, { name: 'c' }]);
  expect(a.received).toEqual([]);
  // With a link of two hosts, one of them would suffice during an outage.
  expect(mergeLinks(link, other, 'a').hosts).toHaveLength(3);
});

it('does not let --without hide any other difference', async () => {
  const { link, thief, logIn } = await setUp();
  const other = withA(link, { pin: thief.pin });
  expect(() => mergeLinks(link, other, 'b')).toThrow('differ');
  expect(() => mergeLinks(link, { ...other, hardened: false }, 'a')).toThrow('differ');
  expect(() => mergeLinks(link, withA(link, { peerId: thief.peerId }), 'a')).toThrow('differ');
  expect(() => mergeLinks(link, link, 'a')).toThrow('agree');
  expect((await logIn([link], '--without', 'a')).stderr).toContain('requires two links');
});

it('refuses an empty second link, as from a command that failed', async () => {
  const { link, home } = await setUp();
  const { stderr } = await inProcess(['login', formatLink(link), ''], { home });
  expect(stderr).toContain('SECOND-LINK is empty');
});

it('lets no single host refuse or accept a login', async () => {
  const { link, logIn, a, b, c } = await setUp();
  a.onRequest = () => {
    if (a.received.at(-1)?.path === '/v1/whoami') throw new BzzzError('CONFLICT', 'a lie');
  };
  expect((await logIn([link, link])).code).toBe(0);
  a.onRequest = () => undefined;
  b.users = c.users = [];
  expect(JSON.parse((await logIn([link, link], '--json')).stdout).error.code).toBe('UNAUTHORISED');
});
