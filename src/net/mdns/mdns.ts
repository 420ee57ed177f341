/**
 * Peer discovery by multicast DNS on every interface. This is the I/O shell around the `stepMdns`
 * state machine. A link is one interface and address family. Responses are unauthenticated, so
 * their addresses are only reported through `onPeerFound` and never enter libp2p's peer store. At
 * worst, a forged response causes a dial that fails in the Noise handshake.
 * @module
 */

import os from 'node:os';
import type { PeerId } from '../../base/brands.ts';
import { coarseClock } from '../../base/coarse-clock.ts';
import { LIMITS } from '../../base/limits.ts';
import { Timer } from '../../base/task.ts';
import { type Rate, TokenBuckets } from '../../base/token-buckets.ts';
import { rankAddresses } from '../../system/address-ranking.ts';
import { localAddresses } from '../../system/local-addresses.ts';
import type { NetEnv } from '../common/env.ts';
import { emptyMdns, type MdnsEffect, type MdnsEvent, type MdnsState, stepMdns } from './core.ts';
import {
  type Interfaces,
  type Link,
  LinkSocket,
  linksOf,
  type Sender,
  withoutZone,
} from './links.ts';
import {
  type Advertised,
  asksForHost,
  instanceOf,
  queryPackets,
  readPacket,
  responsePacket,
  unicastPacket,
} from './packets.ts';

export interface MdnsOptions {
  readonly self: PeerId;
  /** For example `_bzzz-TAG._udp.local`, where TAG identifies the cluster. */
  readonly service: string;
  /** @default 5353 */
  readonly port?: number;
}

/** The members that this host is looking for, and those that it is connected to. */
export interface MemberConnectivity {
  readonly missing: readonly string[];
  readonly connected: readonly PeerId[];
}

export interface MdnsServiceDeps extends NetEnv {
  readonly jitter: () => number;
  /** All of this host's multiaddrs, best first and without the peer id. */
  readonly addrs: () => readonly string[];
  readonly members: () => MemberConnectivity;
  readonly onPeerFound: (peer: PeerId, addrs: readonly string[]) => void;
  /** Defaults to `os.networkInterfaces`. */
  readonly interfaces?: () => Interfaces;
}

/** How often to rescan the interfaces and check which members are missing. */
const SCAN_MS = 5_000;
/**
 * On an interface that also has IPv4, mDNS over IPv6 starts this much later. IPv4 may have found
 * all members by then, which saves the IPv6 queries.
 */
const IPV6_DELAY_MS = 1_000;
/** How long to wait before retrying a link whose socket failed. The port may be free by then. */
const RETRY_MS = 60_000;
/** How long multicast loopback may take to return our own query. */
const LOOPBACK_MS = 1_000;
/**
 * Rate limit for unicast responses. All senders share it, because source addresses can be spoofed.
 */
const UNICAST_RATE: Rate = { burst: 8, everyMs: 1_000 };

const ipOf = (addr: string): string => addr.split('/')[2] ?? '';

/** Runs the effects of `stepMdns`, with one socket per link. */
export class MdnsService {
  readonly #options: MdnsOptions;
  readonly #deps: MdnsServiceDeps;
  readonly #port: number;
  readonly #links = new Map<string, { readonly link: Link; readonly socket: LinkSocket }>();
  /** When each failed link's socket failed, by link id. */
  readonly #broken = new Map<string, number>();
  /** When each recent query was sent, by its bytes in base64. */
  readonly #sent = new Map<string, number>();
  readonly #unicasts = new TokenBuckets(1);
  #own: ReadonlySet<string> = new Set();
  #state: MdnsState = emptyMdns;
  readonly #wake: Timer;
  readonly #scanTimer: Timer;
  #warned = false;
  #stopped = true;

  constructor(options: MdnsOptions, deps: MdnsServiceDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#scanTimer = new Timer(coarseClock(deps.clock));
    this.#wake = new Timer(deps.clock);
    this.#port = options.port ?? 5_353;
  }

  async start(): Promise<void> {
    this.#stopped = false;
    this.#scan();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#wake.clear();
    this.#scanTimer.clear();
    for (const { socket } of this.#links.values()) socket.close();
    this.#links.clear();
  }

  /** Call when a connection opens or closes. */
  membersChanged(): void {
    this.#step({ type: 'missing', peers: this.#deps.members().missing });
  }

  #scan(): void {
    this.#scanTimer.set(SCAN_MS, () => this.#scan());
    this.membersChanged();
    const interfaces = (this.#deps.interfaces ?? os.networkInterfaces)();
    // Behind a NAT, no link has an announced address.
    const found = linksOf(interfaces, () => [
      ...new Set([...this.#deps.addrs().map(ipOf), ...rankAddresses(localAddresses(interfaces))]),
    ]);
    this.#own = new Set(found.flatMap((link) => link.addresses));
    const ids = new Set(found.map((link) => link.id));
    for (const [id, at] of this.#broken) {
      if (!ids.has(id) || this.#deps.clock.now() - at > RETRY_MS) this.#broken.delete(id);
    }
    let changed = false;
    for (const [id, { socket }] of this.#links) {
      if (ids.has(id)) continue;
      socket.close();
      changed = this.#links.delete(id);
    }
    for (const link of found) {
      if (this.#links.has(link.id) || this.#broken.has(link.id)) continue;
      this.#links.set(link.id, { link, socket: this.#open(link) });
      changed = true;
    }
    if (changed) this.#linksChanged();
  }

  #open(link: Link): LinkSocket {
    return new LinkSocket(link, this.#port, {
      onPacket: (bytes, from) => this.#onPacket(link, bytes, from),
      onOneShotQuery: (bytes, from) => this.#onOneShotQuery(link, bytes, from),
      onError: (error) => {
        this.#deps.log.debug(
          { link: link.id, error: error.message },
          'mDNS failed on an interface',
        );
        this.#links.delete(link.id);
        this.#broken.set(link.id, this.#deps.clock.now());
        this.#linksChanged();
        if (this.#links.size > 0 || this.#warned) return;
        this.#warned = true;
        this.#deps.log.warn(
          {
            error: error.message,
            hint: 'set BZZZ_DHT_BOOTSTRAP_NODES to a host that all other hosts can reach',
          },
          'mDNS is unavailable on this host',
        );
      },
    });
  }

  #linksChanged(): void {
    const present = [...this.#links.values()].map(({ link }) => link);
    const first = new Set(present.filter((l) => l.family === 'IPv4').map((l) => l.name));
    const later = (link: Link): number =>
      link.family === 'IPv6' && first.has(link.name) ? IPV6_DELAY_MS : 0;
    this.#step({ type: 'links', links: new Map(present.map((link) => [link.id, later(link)])) });
  }

  #onPacket(link: Link, bytes: Buffer, from: string): void {
    if (this.#stopped || this.#isFromOtherLink(link, from) || this.#isOwnQuery(bytes, from)) return;
    const packet = readPacket(this.#options.service, bytes);
    if (packet === undefined) return;
    const { self, service } = this.#options;
    if (packet.type === 'response') {
      for (const { peer, addrs } of packet.hosts)
        if (peer !== self) this.#deps.onPeerFound(peer, addrs);
      return;
    }
    const { asksForService, truncated, known } = packet;
    // A query for this host's own records gets a response even if it lists this host as a known
    // answer, because a known answer covers only the PTR record.
    const isDirect = asksForHost(service, self, packet);
    const listsSelf = !isDirect && known.includes(instanceOf(self));
    if (asksForService || isDirect) {
      const mine = new Set([self, ...this.#deps.members().connected].map(instanceOf));
      const isDuplicate = asksForService && known.every((instance) => mine.has(instance));
      this.#step({ type: 'query', link: link.id, from, listsSelf, isDuplicate, truncated });
    } else if (listsSelf) {
      this.#step({ type: 'known-answer', link: link.id, from });
    }
  }

  /**
   * Responds to a one-shot query by unicast (RFC 6762, section 6.7). To prevent traffic
   * amplification, it responds only to senders in the link's subnets, and only at a low rate.
   */
  #onOneShotQuery(link: Link, bytes: Buffer, from: Sender): void {
    if (this.#stopped || !link.isInSubnet(from.address)) return;
    const { self, service } = this.#options;
    const query = readPacket(service, bytes);
    if (query?.type !== 'query') return;
    if (!query.asksForService && !asksForHost(service, self, query)) return;
    if (this.#unicasts.take('all', UNICAST_RATE, this.#deps.clock.now()) > 0) return;
    const packet = unicastPacket(service, this.#advertised(link), query);
    if (packet !== undefined) this.#links.get(link.id)?.socket.send(packet, from);
  }

  /** Whether the sender is in another link's subnet. Every IPv4 socket receives every packet. */
  #isFromOtherLink(link: Link, from: string): boolean {
    if (link.family === 'IPv6' || link.isInSubnet(from)) return false;
    return [...this.#links.values()].some(
      (o) => o.link.family === 'IPv4' && o.link.isInSubnet(from),
    );
  }

  /**
   * Whether this is our own query, looped back. Only a recent query counts, because another daemon
   * on this machine may send identical bytes later.
   */
  #isOwnQuery(bytes: Buffer, from: string): boolean {
    const sentAt = this.#sent.get(bytes.toString('base64'));
    const isOwn = this.#own.has(withoutZone(from));
    return isOwn && sentAt !== undefined && this.#deps.clock.now() - sentAt < LOOPBACK_MS;
  }

  #step(event: MdnsEvent): void {
    if (this.#stopped) return;
    const { clock, jitter } = this.#deps;
    const input = { ...event, now: clock.now() };
    const { state, effects } = stepMdns(this.#state, input, { jitter });
    this.#state = state;
    this.#wake.clear();
    for (const effect of effects) this.#run(effect);
  }

  #run(effect: MdnsEffect): void {
    const { clock } = this.#deps;
    if (effect.type === 'wake') {
      const ms = Math.max(1, effect.at - clock.now());
      this.#wake.set(ms, () => this.#step({ type: 'tick' }));
      return;
    }
    const entry = this.#links.get(effect.link);
    if (entry === undefined) return;
    if (effect.type === 'query') this.#sendQuery(entry.socket);
    else this.#sendResponse(entry.link, entry.socket);
  }

  #sendQuery(socket: LinkSocket): void {
    const now = this.#deps.clock.now();
    for (const [packet, at] of this.#sent) if (now - at >= LOOPBACK_MS) this.#sent.delete(packet);
    const known = [...this.#deps.members().connected].sort();
    for (const packet of queryPackets(this.#options.service, known)) {
      this.#sent.set(Buffer.from(packet).toString('base64'), now);
      socket.send(packet);
    }
  }

  #sendResponse(link: Link, socket: LinkSocket): void {
    const packet = responsePacket(this.#options.service, this.#advertised(link));
    if (packet !== undefined) socket.send(packet);
  }

  /**
   * Returns this host's addresses that belong to the link. If there are none, as behind a NAT,
   * returns the announced addresses.
   */
  #advertised(link: Link): Advertised {
    const all = this.#deps.addrs();
    const near = all.filter((addr) => link.addresses.includes(ipOf(addr)));
    const addrs = (near.length > 0 ? near : all).slice(0, LIMITS.addressesPerPeer);
    return { peer: this.#options.self, addrs };
  }
}
