/**
 * The links of this host, and a socket on each. A link is one interface and address family. What is
 * sent on it leaves by this interface, whatever the routes say.
 *
 * The kernel gives every packet for the IPv4 group to every socket that is bound to it, whichever
 * interface the packet came by. So a packet from the network of another link is left to that link.
 * One from an unknown network counts on every link: the group's address is proof enough that it was
 * sent on a local one (RFC 6762, section 11). IPv6 sockets are bound to their interface.
 * @module
 */
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import { BlockList } from 'node:net';
import type { NetworkInterfaceInfo } from 'node:os';

export type Interfaces = Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;

export interface Link {
  /** Changes with the addresses of the interface. */
  readonly id: string;
  /** Of the interface. */
  readonly name: string;
  readonly family: 'IPv4' | 'IPv6';
  /** What names the interface in socket options. */
  readonly local: string;
  /** Where packets go, and what the socket is bound to. */
  readonly group: string;
  /** All addresses of the interface, of both families. */
  readonly addresses: readonly string[];
  /** Whether an address is in one of the interface's subnets. */
  readonly isNear: (address: string) => boolean;
}

/** Of a host with more, as one with many containers, the others are left out. */
const LINKS = 32;
const GROUPS = { IPv4: '224.0.0.251', IPv6: 'ff02::fb' } as const;
const LINK_LOCAL = /^fe[89ab]/i;

const familyOf = (address: string): 'ipv4' | 'ipv6' => (address.includes(':') ? 'ipv6' : 'ipv4');

/** Removes the interface name that a link-local IPv6 sender has, as in `fe80::1%eth0`. */
export const withoutZone = (address: string): string => address.split('%', 1)[0] ?? address;

/**
 * All links of a host; loopback only if there is no other. An interface whose only IPv6 address is
 * a link-local one has no IPv6 link, because hosts do not announce such addresses.
 */
export function linksOf(interfaces: Interfaces): readonly Link[] {
  const all = Object.entries(interfaces).map(([name, infos = []]) => ({ name, infos }));
  const outside = all.filter(({ infos }) => infos.some((info) => !info.internal));
  const used = outside.length > 0 ? outside : all;
  return used.flatMap(({ name, infos }) => linksAt(name, infos)).slice(0, LINKS);
}

function linksAt(name: string, infos: readonly NetworkInterfaceInfo[]): readonly Link[] {
  const addresses = infos.map((info) => info.address);
  const near = new BlockList();
  for (const { family, address, cidr } of infos) {
    const prefix = Number(cidr?.split('/')[1] ?? (family === 'IPv4' ? 32 : 128));
    near.addSubnet(address, prefix, familyOf(address));
  }
  const isNear = (address: string) => near.check(withoutZone(address), familyOf(address));
  const common = { name, addresses, isNear };
  const four = infos.find((info) => info.family === 'IPv4');
  const six = infos.some(
    (info) => info.family === 'IPv6' && !info.internal && !LINK_LOCAL.test(info.address),
  );
  const id = (family: string) => `${name} ${family} ${addresses.join(' ')}`;
  const links: Link[] = [];
  if (four !== undefined) {
    const [local, group] = [four.address, GROUPS.IPv4];
    links.push({ ...common, id: id('IPv4'), family: 'IPv4', local, group });
  }
  if (six) {
    const [local, group] = [`::%${name}`, `${GROUPS.IPv6}%${name}`];
    links.push({ ...common, id: id('IPv6'), family: 'IPv6', local, group });
  }
  return links;
}

export type Sender = Pick<RemoteInfo, 'address' | 'port'>;

/** @property failed called when the socket cannot be used; it is closed then. */
export interface LinkEvents {
  readonly heard: (bytes: Buffer, from: string) => void;
  /** A packet from another port than that of mDNS. It can only be a one-shot query. */
  readonly heardOneShot?: (bytes: Buffer, from: Sender) => void;
  readonly failed: (error: Error) => void;
}

/** A socket in the group of one link. Packets that do not leave are lost, as others are. */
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
      events.failed(error);
    };
    this.#socket.on('error', fail);
    this.#socket.on('message', (bytes, sender) => {
      // RFC 6762, sections 6 and 6.7. Nothing can be sent to port 0.
      if (sender.port === port) events.heard(bytes, sender.address);
      else if (sender.port !== 0) events.heardOneShot?.(bytes, sender);
    });
    // Bound to the group, the socket gets nothing that was sent to this host alone.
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
    // Other daemons on this machine must hear it.
    this.#socket.setMulticastLoopback(true);
    this.#open = true;
  }

  /** @param to by default the multicast group. */
  send(packet: Uint8Array, to?: Sender): void {
    if (!this.#open) return;
    this.#socket.send(packet, to?.port ?? this.#port, to?.address ?? this.#link.group, () => {
      // An interface may have lost its address a moment ago. The next packet goes another way.
    });
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#open = false;
    this.#socket.close();
  }
}
