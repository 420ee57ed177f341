/**
 * Enumerates this host's mDNS links and opens a multicast socket on each. A link is one interface
 * and address family. Packets sent on a link leave through its interface, regardless of the routing
 * table.
 *
 * The kernel delivers an IPv4 multicast packet to every socket bound to the group, whichever
 * interface it arrived on. The caller therefore uses `isInSubnet` to ignore a packet whose sender
 * is in another link's subnet. A packet from an unknown subnet is accepted on every link, because
 * the group address proves that it is link-local (RFC 6762, section 11). IPv6 sockets are bound to
 * their interface and need no such rule.
 * @module
 */

import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import { BlockList } from 'node:net';
import type { NetworkInterfaceInfo } from 'node:os';
import { inRankOrder } from '../../system/address-ranking.ts';

export type Interfaces = Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;

export interface Link {
  /** Changes when the interface's addresses change. */
  readonly id: string;
  /** The interface name. */
  readonly name: string;
  readonly family: 'IPv4' | 'IPv6';
  /** Identifies the interface in socket options. */
  readonly local: string;
  /** The multicast group that the socket binds and sends to. */
  readonly group: string;
  /** All addresses of the interface, IPv4 and IPv6. */
  readonly addresses: readonly string[];
  /** Whether an address is in one of the interface's subnets. */
  readonly isInSubnet: (address: string) => boolean;
}

/**
 * The most links used. A host that runs many containers may have more. Linux allows only 20 multicast
 * memberships, but per socket, and each link has its own.
 */
const MAX_LINKS = 32;
const GROUPS = { IPv4: '224.0.0.251', IPv6: 'ff02::fb' } as const;
const LINK_LOCAL = /^fe[89ab]/i;

const familyOf = (address: string): 'ipv4' | 'ipv6' => (address.includes(':') ? 'ipv6' : 'ipv4');

/** Strips the zone from a link-local IPv6 address such as `fe80::1%eth0`. */
export const withoutZone = (address: string): string => address.split('%', 1)[0] ?? address;

/**
 * Lists a host's links. Loopback is used only if there is no other interface. An interface with
 * only a link-local IPv6 address gets no IPv6 link, because hosts do not announce such addresses.
 * @param ranked returns the host's IP addresses, best first. They decide which links to keep.
 */
export function linksOf(
  interfaces: Interfaces,
  ranked: () => readonly string[] = () => [],
): readonly Link[] {
  const all = Object.entries(interfaces).map(([name, infos = []]) => ({ name, infos }));
  const outside = all.filter(({ infos }) => infos.some((info) => !info.internal));
  const used = outside.length > 0 ? outside : all;
  const links = used.flatMap(({ name, infos }) => linksAt(name, infos));
  if (links.length <= MAX_LINKS) return links;
  return inRankOrder(links, ranked(), ({ addresses }) => addresses).slice(0, MAX_LINKS);
}

function linksAt(name: string, infos: readonly NetworkInterfaceInfo[]): readonly Link[] {
  const addresses = infos.map((info) => info.address);
  const subnets = new BlockList();
  for (const { family, address, cidr } of infos) {
    const prefix = Number(cidr?.split('/')[1] ?? (family === 'IPv4' ? 32 : 128));
    subnets.addSubnet(address, prefix, familyOf(address));
  }
  const isInSubnet = (address: string) => subnets.check(withoutZone(address), familyOf(address));
  const common = { name, addresses, isInSubnet };
  const ipv4 = infos.find((info) => info.family === 'IPv4');
  const hasIpv6 = infos.some(
    (info) => info.family === 'IPv6' && !info.internal && !LINK_LOCAL.test(info.address),
  );
  const id = (family: string) => `${name} ${family} ${addresses.join(' ')}`;
  const links: Link[] = [];
  if (ipv4 !== undefined) {
    const [local, group] = [ipv4.address, GROUPS.IPv4];
    links.push({ ...common, id: id('IPv4'), family: 'IPv4', local, group });
  }
  if (hasIpv6) {
    const [local, group] = [`::%${name}`, `${GROUPS.IPv6}%${name}`];
    links.push({ ...common, id: id('IPv6'), family: 'IPv6', local, group });
  }
  return links;
}

export type Sender = Pick<RemoteInfo, 'address' | 'port'>;

/** Socket callbacks. When `onError` is called, the socket is already closed. */
export interface LinkEvents {
  readonly onPacket: (bytes: Buffer, from: string) => void;
  /** A packet whose source port is not the mDNS port, which marks a one-shot query. */
  readonly onOneShotQuery?: (bytes: Buffer, from: Sender) => void;
  readonly onError: (error: Error) => void;
}

/** A UDP socket in one link's multicast group. Send errors are treated as packet loss. */
export class LinkSocket {
  readonly #link: Link;
  readonly #port: number;
  readonly #socket: Socket;
  #open = false;
  #closed = false;

  constructor(link: Link, port: number, events: LinkEvents) {
    this.#link = link;
    this.#port = port;
    const type = link.family === 'IPv4' ? 'udp4' : 'udp6';
    this.#socket = createSocket({ type, reuseAddr: true, ipv6Only: type === 'udp6' });
    this.#socket.unref();
    const fail = (error: Error): void => {
      if (this.#closed) return;
      this.close();
      events.onError(error);
    };
    this.#socket.on('error', fail);
    this.#socket.on('message', (bytes, sender) => {
      // Any other source port marks a one-shot query (RFC 6762, sections 6 and 6.7). A query from
      // port 0 is dropped, because no response can be sent there.
      if (sender.port === port) events.onPacket(bytes, sender.address);
      else if (sender.port !== 0) events.onOneShotQuery?.(bytes, sender);
    });
    // Binding to the group address filters out unicast packets.
    const address = process.platform === 'win32' ? undefined : link.group;
    this.#socket.bind({ port, ...(address === undefined ? {} : { address }) }, () => {
      try {
        this.#join();
      } catch (thrown) {
        fail(thrown instanceof Error ? thrown : new Error(String(thrown)));
      }
    });
  }

  #join(): void {
    const { family, local } = this.#link;
    this.#socket.addMembership(GROUPS[family], local);
    this.#socket.setMulticastInterface(local);
    this.#socket.setMulticastTTL(255);
    // Other daemons on this machine must receive our packets too.
    this.#socket.setMulticastLoopback(true);
    this.#open = true;
  }

  /** @param to defaults to the multicast group. */
  send(packet: Uint8Array, to?: Sender): void {
    if (!this.#open) return;
    this.#socket.send(packet, to?.port ?? this.#port, to?.address ?? this.#link.group, () => {
      // Ignore errors. The interface may just have lost its address, and the link is then replaced.
    });
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#open = false;
    this.#socket.close();
  }
}
