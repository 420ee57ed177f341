/** Tests which addresses a host with many networks announces, and in which order. */
import { multiaddr } from '@multiformats/multiaddr';
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { type Interfaces, linksOf } from '../../src/net/mdns/links.ts';
import { OwnAddresses } from '../../src/net/own-addresses.ts';
import { rankAddresses } from '../../src/system/address-ranking.ts';
import { localAddresses } from '../../src/system/local-addresses.ts';
import { testSettings } from '../support/settings.ts';
import { testClock } from '../support/world.ts';

type Devices = Record<string, readonly string[]>;

const [MEMBER, STRANGER] = ['member' as PeerId, 'stranger' as PeerId];
const LAN = '10.78.0.21';
const at = (ip: string): string => `/ip${ip.includes(':') ? 6 : 4}/${ip}/tcp/4750`;
const forty = <T>(make: (n: number) => T): T[] =>
  Array.from({ length: 40 }, (_, i) => make(i + 10));
const networks = (prefix: string, last: number): Devices =>
  Object.fromEntries(forty((n) => [`${prefix}${n}`, [`192.168.${n}.${last}`]]));
const route = (device: string): string =>
  `vlan10\t000AA8C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n${device}\t00000000\t64004E0A\t0003\t0\t0\t0\t00000000\t0\t0\t0\n`;

function machine(
  devices: Devices,
  tables: Record<string, string> = {},
  announceAddrs: string[] = [],
) {
  const info = (address: string) => ({ address, family: address.includes(':') ? 'IPv6' : 'IPv4' });
  const interfaces = Object.fromEntries(
    Object.entries(devices).map(([name, ips]) => [name, ips.map(info)]),
  );
  const local = localAddresses(interfaces, (name) => tables[name] ?? '');
  const own = new OwnAddresses({
    clock: testClock(),
    settings: testSettings({ announceAddrs }),
    isMember: (peer) => peer === MEMBER,
    localAddresses: () => local,
  });
  own.listeners.add({ getAddrs: () => local.map(({ ip }) => multiaddr(at(ip))) });
  return { own, links: linksOf(interfaces as unknown as Interfaces, () => rankAddresses(local)) };
}

const ANY = '0'.repeat(32);
const IPV6_ROUTE = `${ANY} 00 ${ANY} 00 ${ANY} 00000400 00000001 00000000 00000003     eth0\n`;

it.each([
  ['container bridges', networks('br-', 1), { route: route('eth0') }],
  ['veths, without a default route', networks('veth', 2), {}],
  ['bridges with unknown names, without a default route', networks('app', 1), {}],
  ['VLANs', networks('vlan', 2), { route: route('eth0') }],
  ['VLANs, with only an IPv6 default route', networks('vlan', 2), { ipv6_route: IPV6_ROUTE }],
])('puts the LAN first although the kernel lists it after 40 %s', (_, others, tables) => {
  const { own, links } = machine({ ...others, eth0: [LAN] }, tables);
  expect(own.announced()[0]).toBe(at(LAN));
  expect([own.announced().length, own.omitted().length]).toEqual([16, 25]);
  expect([links[0]?.name, links.length]).toEqual(['eth0', 32]);
});

it('keeps the stable address and a VPN among many temporary addresses', () => {
  const if_inet6 = forty((n) => `fd00${'0'.repeat(26)}${n} 02 40 00 01     eth0\n`).join('');
  const eth0 = [LAN, ...forty((n) => `fd00::${n}`), 'fd00::7'];
  const { own } = machine({ eth0, wg0: ['10.9.0.1'] }, { if_inet6, route: route('eth0') });
  own.observe(MEMBER, at('fd00::20'), () => true);
  expect(own.announced().slice(0, 3)).toEqual([LAN, 'fd00::7', '10.9.0.1'].map(at));
});

it("prefers the address that a member has seen to the default route's, and ignores strangers", () => {
  const devices = { ...networks('vlan', 2), tun0: ['10.8.0.6'], 'br-0': [LAN] };
  const { own } = machine(devices, { route: route('tun0') });
  own.observe(STRANGER, at(LAN), () => true);
  expect(own.omitted()).toContain(at(LAN));
  own.observe(MEMBER, at(LAN), () => true);
  own.observe(STRANGER, at('10.8.0.6'), () => false);
  expect(own.announced().slice(0, 2)).toEqual([LAN, '10.8.0.6'].map(at));
});

it('keeps the configured order, and recognizes a bridge that it does not announce', () => {
  const configured = ['203.0.113.1', LAN].map(at);
  const { own } = machine({ ...networks('br-', 1), eth0: [LAN] }, {}, configured);
  expect(own.all()).toEqual(configured);
  expect(['192.168.49.1', '192.168.49.2'].map((ip) => own.includes(at(ip)))).toEqual([true, false]);
});
