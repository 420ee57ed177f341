/** Tests the mDNS service with real sockets, on the loopback interface and a non-standard port. */

import { createSocket } from 'node:dgram';
import { networkInterfaces } from 'node:os';
import { afterEach, describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { type Interfaces, LinkSocket, linksOf } from '../../src/net/mdns/links.ts';
import { MdnsService, type MemberConnectivity } from '../../src/net/mdns/mdns.ts';
import { readPacket, responsePacket } from '../../src/net/mdns/packets.ts';
import { testSettings } from '../support/settings.ts';
import { steadyClock } from '../support/steady-clock.ts';
import { quietLogger } from '../support/world.ts';
import { peerIdOf, sleep, until } from './support.ts';

const PORT = 15_353;
const SERVICE = '_bzzz-loopbackloopbackloopback._udp.local';

const info = (address: string, internal = false) => {
  const family = address.includes(':') ? 'IPv6' : 'IPv4';
  const cidr = `${address}/${family === 'IPv6' ? 64 : 24}`;
  const common = { address, internal, cidr, netmask: '', mac: '' };
  return family === 'IPv6' ? { ...common, family, scopeid: 0 } : { ...common, family };
};

describe('linksOf', () => {
  const names = (interfaces: object) =>
    linksOf(interfaces as Interfaces).map((link) => `${link.name} ${link.family}`);

  it('returns every interface, and loopback only if there is no other', () => {
    const lo = [info('127.0.0.1', true), info('::1', true)];
    const eth0 = [info('192.168.1.2'), info('fe80::1')];
    const wlan0 = [info('198.51.100.7'), info('2001:db8::7'), info('fe80::2')];
    expect(names({ lo, eth0, wlan0 })).toEqual(['eth0 IPv4', 'wlan0 IPv4', 'wlan0 IPv6']);
    expect(names({ lo })).toEqual(['lo IPv4']);
    expect(names({ lo, veth1: [info('fe80::3')] })).toEqual([]);
    expect(names({})).toEqual([]);
  });

  it("tells which senders are in a link's subnets", () => {
    const [link] = linksOf({
      eth0: [info('192.168.1.2'), info('2001:db8::2'), info('fe80::2')],
    } as unknown as Interfaces);
    expect(
      ['2001:db8::7', 'fe80::7%eth0', '2001:db8:1::7'].map((a) => link?.isInSubnet(a)),
    ).toEqual([true, true, false]);
    expect(link?.isInSubnet('192.168.1.77')).toBe(true);
    expect(link?.isInSubnet('192.168.2.77')).toBe(false);
  });
});

describe('mDNS services on one link', () => {
  const running: MdnsService[] = [];
  afterEach(async () => {
    await Promise.all(running.splice(0).map((service) => service.stop()));
  });

  async function start(
    name: string,
    members: () => MemberConnectivity,
    interfaces?: () => Interfaces,
  ) {
    const self = await peerIdOf(name);
    const seen = new Map<PeerId, readonly string[]>();
    const lo = () => ({ lo: networkInterfaces().lo });
    const service = new MdnsService(
      { self, service: SERVICE, port: PORT },
      {
        clock: steadyClock,
        log: quietLogger,
        settings: testSettings(),
        jitter: Math.random,
        members,
        // The link's own address comes after more addresses than a host announces.
        addrs: () => [
          ...Array.from({ length: 20 }, (_, i) => `/ip4/10.0.${i}.1/tcp/1`),
          `/ip4/127.0.0.1/tcp/${1_000 + name.length}`,
        ],
        onPeerFound: (peer, addrs) => void seen.set(peer, addrs),
        interfaces: interfaces ?? lo,
      },
    );
    running.push(service);
    await service.start();
    return { self, seen, service };
  }

  it('discover each other, including a host that is not querying', async () => {
    const nobody = () => ({ missing: [], connected: [] });
    const ada = await start('ada', nobody);
    await sleep(1_500);
    const benjamin = await start('benjamin', () => ({ missing: [ada.self], connected: [] }));
    await until('both are seen', () => ada.seen.size + benjamin.seen.size === 2);
    expect(benjamin.seen.get(ada.self)).toEqual(['/ip4/127.0.0.1/tcp/1003']);
    expect(ada.seen.get(benjamin.self)).toEqual(['/ip4/127.0.0.1/tcp/1008']);
  });

  it('pick up interfaces that appear later', async () => {
    let up = false;
    const interfaces = () => (up ? { lo: networkInterfaces().lo } : {});
    const ada = await start('ada', () => ({ missing: ['ben'], connected: [] }), interfaces);
    const ben = await start('ben', () => ({ missing: [ada.self], connected: [] }));
    await sleep(300);
    expect(ben.seen.size).toBe(0);
    up = true;
    await until('found', () => ben.seen.has(ada.self) && ada.seen.has(ben.self));
  });

  it('do not respond to their own queries', async () => {
    const [link] = linksOf({ lo: networkInterfaces().lo });
    if (link === undefined) throw new Error('no loopback interface');
    const received: string[] = [];
    const listener = new LinkSocket(link, PORT, {
      onPacket: (bytes) => void received.push(readPacket(SERVICE, bytes)?.type ?? 'other'),
      onError: (error) => void received.push(error.message),
    });
    await start('ada', () => ({ missing: ['ben'], connected: [] }));
    await until('the third query', () => received.filter((t) => t === 'query').length === 3);
    await sleep(300);
    listener.close();
    expect(received.filter((type) => type === 'response')).toHaveLength(2);
  });

  it('ignore responses from a non-mDNS port', async () => {
    const ada = await start('ada', () => ({ missing: ['ben'], connected: [] }));
    const ben = await peerIdOf('ben');
    const packet =
      responsePacket(SERVICE, { peer: ben, addrs: ['/ip4/127.0.0.1/tcp/1'] }) ?? new Uint8Array();
    const forger = createSocket({ type: 'udp4', reuseAddr: true });
    const send = () => new Promise((done) => forger.send(packet, PORT, '224.0.0.251', done));
    await new Promise<void>((done) => forger.bind(PORT + 1, '127.0.0.1', done));
    forger.setMulticastInterface('127.0.0.1');
    await send();
    await sleep(200);
    forger.close();
    expect(ada.seen.size).toBe(0);
  });
});
