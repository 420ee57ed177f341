/**
 * Encodes and decodes the DNS-SD packets (RFC 6763) used for peer discovery. Numbers in brackets
 * are sections of RFC 6762. Pure.
 *
 * ```
 * query     PTR? SERVICE              known answers: PTR SERVICE -> INSTANCE.SERVICE, ...
 * response  PTR SERVICE -> INSTANCE.SERVICE
 *           TXT INSTANCE.SERVICE = "dnsaddr=/ip4/10.0.0.2/tcp/4750/p2p/12D3KooW..." ...
 *           SRV INSTANCE.SERVICE -> bzzz-INSTANCE.local, port 4750
 *           A   bzzz-INSTANCE.local = 10.0.0.2          (or AAAA)
 * ```
 *
 * bzzz reads addresses from TXT only. The SRV and address records are for other DNS-SD clients.
 *
 * Instance names derive from peer ids. They are therefore unique without probing [8.1], and a host
 * can list a member as a known answer without having seen it on mDNS. A query lists only members to
 * which this host has an authenticated connection. If it also listed hosts seen in mDNS responses,
 * a forged response could get a member listed, and the real member would then not respond.
 * @module
 */
import {
  type Answer,
  AUTHORITATIVE_ANSWER,
  decode,
  encode,
  type Question,
  TRUNCATED_RESPONSE,
} from 'dns-packet';
import type { PeerId } from '../../base/brands.ts';
import { field } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';

/** The largest UDP payload that fits the minimum IPv6 MTU (RFC 8200, section 5). */
export const PACKET_BYTES = 1_280 - 40 - 8;
/** The largest UDP payload that a conventional DNS client accepts (RFC 1035, section 4.2.1). */
const UNICAST_BYTES = 512;
/** The largest packet accepted [17]. */
const MAX_RECEIVED_BYTES = 9_000;
const TEXT_BYTES = 255;
const TTL_S = 120;
/**
 * The TTL in unicast responses. A one-shot client (one that queries once from another port) sees no
 * later updates, so it may cache only briefly [6.7].
 */
const UNICAST_TTL_S = 10;
/** The header bits of the opcode and the response code. Both must be zero [18.3, 18.11]. */
const OPCODE_AND_RCODE = 0x780f;
/** Known answers per packet. Each takes 113 bytes. */
const KNOWN_PER_PACKET = 10;
const ADDRESS = /^dnsaddr=(\/.{1,256})\/p2p\/([^/]+)$/i;
const IP_AND_PORT = /^\/ip([46])\/([^/]+)\/tcp\/(\d+)$/;

/** A host and the multiaddrs that it advertises, best first and without the peer id. */
export interface Advertised {
  readonly peer: PeerId;
  readonly addrs: readonly string[];
}

export interface Query {
  readonly type: 'query';
  readonly id: number;
  /** Whether it asks for all hosts of the service. */
  readonly asksForService: boolean;
  /** Empty in a packet that only continues a known-answer list. */
  readonly questions: readonly Question[];
  readonly truncated: boolean;
  /** The known answers, as instance names (see {@link instanceOf}). */
  readonly known: readonly string[];
}

/** A parsed packet. A response may describe several hosts, for example if a gateway sent it. */
export type ParsedPacket =
  Query | { readonly type: 'response'; readonly hosts: readonly Advertised[] };

/** A host's instance name: the end of its peer id, in lower case because DNS ignores case. */
export const instanceOf = (peer: PeerId): string => peer.slice(-16).toLowerCase();

const instanceName = (service: string, peer: PeerId): string => `${instanceOf(peer)}.${service}`;
const hostName = (peer: PeerId): string => `bzzz-${instanceOf(peer)}.local`;

/** Builds a query that lists `known` as known answers. A long list spans several packets [7.2]. */
export function queryPackets(service: string, known: readonly PeerId[]): readonly Uint8Array[] {
  const packets: Uint8Array[] = [];
  for (let at = 0; at === 0 || at < known.length; at += KNOWN_PER_PACKET) {
    const isLast = at + KNOWN_PER_PACKET >= known.length;
    const packet = encode({
      type: 'query',
      flags: isLast ? 0 : TRUNCATED_RESPONSE,
      questions: at === 0 ? [{ name: service, type: 'PTR' }] : [],
      answers: known.slice(at, at + KNOWN_PER_PACKET).map((peer) => pointer(service, peer)),
    });
    packets.push(packet);
  }
  return packets;
}

/**
 * Builds the multicast response, with as many addresses as fit in one packet. It doubles as the
 * mDNS announcement, so all records go in the answer section [8.3].
 * @returns undefined if the host has no address.
 */
export function responsePacket(service: string, host: Advertised): Uint8Array | undefined {
  for (const answers of recordSets(service, host)) {
    const packet = encode({ type: 'response', flags: AUTHORITATIVE_ANSWER, answers });
    if (packet.length <= PACKET_BYTES) return packet;
  }
  return undefined;
}

/**
 * Builds the conventional DNS response to a one-shot query [6.7]. It repeats the query id and the
 * first question about this host, and adds as many related records as fit (RFC 6763, section 12).
 * @returns undefined if the host has none of the requested records.
 */
export function unicastPacket(
  service: string,
  host: Advertised,
  { id, questions }: Query,
): Uint8Array | undefined {
  const sets = recordSets(service, host);
  const asked = questions.find((one) => sets[0]?.some((record) => matches(record, one)));
  if (asked === undefined) return undefined;
  const response = (records: readonly Answer[], omitted: number): Uint8Array => {
    const brief = records.map((record) => ({ ...record, ttl: UNICAST_TTL_S, flush: false }));
    const answers = brief.filter((record) => matches(record, asked));
    const related = brief.filter((record) => answers.some((one) => isRelated(record, one)));
    return encode({
      id,
      type: 'response',
      flags: AUTHORITATIVE_ANSWER,
      questions: [{ name: asked.name, type: asked.type }],
      answers,
      additionals: related.slice(0, Math.max(0, related.length - omitted)),
    });
  };
  // To make the packet fit, drop addresses first and additional records second.
  const shortest = sets.at(-1) ?? [];
  return [
    ...sets.map((records) => response(records, 0)),
    ...shortest.map((_, i) => response(shortest, i + 1)),
  ].find((packet) => packet.length <= UNICAST_BYTES);
}

/** Whether a query asks for one of this host's own records: TXT, SRV or an address. */
export function asksForHost(service: string, peer: PeerId, { questions }: Query): boolean {
  const [instance, host] = [instanceName(service, peer), hostName(peer)];
  const own = [
    { name: instance, type: 'TXT' },
    { name: instance, type: 'SRV' },
    { name: host, type: 'A' },
    { name: host, type: 'AAAA' },
  ] as const;
  return questions.some((question) => own.some((record) => matches(record, question)));
}

/**
 * The record sets that a response may use, largest first: with all addresses in TXT, then with one
 * address fewer, and so on.
 */
function recordSets(service: string, { peer, addrs }: Advertised): readonly Answer[][] {
  const name = instanceName(service, peer);
  const texts = addrs
    .map((addr) => `dnsaddr=${addr}/p2p/${peer}`)
    .filter((text) => Buffer.byteLength(text) <= TEXT_BYTES);
  const location = locationRecords(name, hostName(peer), addrs);
  return texts.map((_, omitted) => [
    pointer(service, peer),
    { name, type: 'TXT', ttl: TTL_S, flush: true, data: texts.slice(0, texts.length - omitted) },
    ...location,
  ]);
}

/** An SRV record for the best IP address's port, and the best A and AAAA records for that port. */
function locationRecords(name: string, target: string, addrs: readonly string[]): Answer[] {
  const endpoints = addrs.flatMap((addr) => {
    const [, version, ip, port] = IP_AND_PORT.exec(addr) ?? [];
    return ip === undefined ? [] : { type: version === '4' ? 'A' : 'AAAA', ip, port: Number(port) };
  });
  const port = endpoints[0]?.port;
  if (port === undefined) return [];
  const addresses = (['A', 'AAAA'] as const).flatMap((type) => {
    const best = endpoints.find((one) => one.type === type && one.port === port);
    return best === undefined ? [] : { name: target, type, ttl: TTL_S, flush: true, data: best.ip };
  });
  return [{ name, type: 'SRV', ttl: TTL_S, flush: true, data: { target, port } }, ...addresses];
}

const pointer = (service: string, peer: PeerId): Answer => ({
  name: service,
  type: 'PTR',
  ttl: TTL_S,
  data: instanceName(service, peer),
});

const matches = (record: Pick<Answer, 'name' | 'type'>, { name, type }: Question): boolean =>
  isName(name, record.name) && [record.type, 'ANY'].includes(type);

/** Whether a client that receives `answer` would ask for `record` next. */
const isRelated = (record: Answer, answer: Answer): boolean =>
  answer.type === 'PTR'
    ? record.type !== 'PTR'
    : answer.type === 'SRV' && record.name === answer.data.target;

/**
 * Parses an untrusted packet.
 * @returns undefined if it is malformed or unrelated to bzzz.
 */
export function readPacket(service: string, bytes: Buffer): ParsedPacket | undefined {
  // Most mDNS traffic on a LAN belongs to other programs, so skip it without decoding.
  if (bytes.length > MAX_RECEIVED_BYTES || !/bzzz-/i.test(bytes.toString('latin1')))
    return undefined;
  try {
    const packet = decode(bytes);
    const { id = 0, flags = 0, questions = [], answers = [], additionals = [] } = packet;
    if ((flags & OPCODE_AND_RCODE) !== 0) return undefined;
    if (packet.type === 'response') {
      const hosts = hostsIn([...answers, ...additionals], service);
      return hosts.length === 0 ? undefined : { type: 'response', hosts };
    }
    const asksForService = questions.some((question) =>
      matches({ name: service, type: 'PTR' }, question),
    );
    // A known answer suppresses our response only if at least half of its TTL remains [7.1].
    const known = pointersIn(answers, service)
      .filter(({ ttl }) => ttl >= TTL_S / 2)
      .map(({ instance }) => instance);
    return { type: 'query', id, asksForService, questions, truncated: packet.flag_tc, known };
  } catch {
    // Anyone can send malformed packets, so they are not worth logging.
    return undefined;
  }
}

/** Extracts INSTANCE from `INSTANCE.SERVICE`. */
function instanceIn(name: string, service: string): string | undefined {
  const end = `.${service.toLowerCase()}`;
  const lower = name.toLowerCase();
  return lower.endsWith(end) ? lower.slice(0, -end.length) : undefined;
}

const pointersIn = (records: readonly Answer[], service: string) =>
  records.flatMap((record) => {
    if (record.type !== 'PTR' || !isName(record.name, service)) return [];
    const instance = instanceIn(record.data, service);
    return instance === undefined ? [] : { instance, ttl: record.ttl ?? 0 };
  });

/**
 * The hosts described by TXT records. A PTR record is not required, as it may be in another packet.
 * Any TTL is accepted except 0, which withdraws a record [10.1].
 */
function hostsIn(records: readonly Answer[], service: string): readonly Advertised[] {
  const withdrawn = pointersIn(records, service).filter(({ ttl }) => ttl === 0);
  const texts = records.flatMap((record) => {
    if (record.type !== 'TXT' || record.ttl === 0) return [];
    const instance = instanceIn(record.name, service);
    if (instance === undefined || withdrawn.some((one) => one.instance === instance)) return [];
    return [record.data].flat().map((text) => ({ instance, text: text.toString() }));
  });
  const byInstance = Map.groupBy(texts, ({ instance }) => instance);
  return [...byInstance.values()].flatMap((own) => hostOf(own.map(({ text }) => text)) ?? []);
}

/**
 * Parses one instance's TXT strings.
 * @returns undefined unless they name exactly one peer.
 */
function hostOf(texts: readonly string[]): Advertised | undefined {
  const found = texts.flatMap((text) => {
    const [, addr, id] = ADDRESS.exec(text) ?? [];
    const peer = field.peerId.safeParse(id);
    return addr !== undefined && peer.success ? [{ addr, peer: peer.data }] : [];
  });
  const peer = found[0]?.peer;
  if (peer === undefined || found.some((other) => other.peer !== peer)) return undefined;
  return { peer, addrs: found.slice(0, LIMITS.addressesPerPeer).map(({ addr }) => addr) };
}

const isName = (name: string, wanted: string): boolean =>
  name.toLowerCase() === wanted.toLowerCase();
