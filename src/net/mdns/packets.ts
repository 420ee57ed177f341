/**
 * Encodes and decodes the DNS-SD packets (RFC 6763) with which hosts find each other. Numbers in
 * brackets are sections of RFC 6762. Pure.
 *
 * ```
 * question  PTR? SERVICE              known answers: PTR SERVICE -> INSTANCE.SERVICE, ...
 * answer    PTR SERVICE -> INSTANCE.SERVICE
 *           TXT INSTANCE.SERVICE = "dnsaddr=/ip4/10.0.0.2/tcp/4750/p2p/12D3KooW..." ...
 *           SRV INSTANCE.SERVICE -> bzzz-INSTANCE.local, port 4750
 *           A   bzzz-INSTANCE.local = 10.0.0.2          (or AAAA)
 * ```
 *
 * bzzz reads addresses from TXT only. SRV and address records are for other DNS-SD clients, and
 * releases up to 0.2.0 neither send nor read them.
 *
 * An instance is named after the peer id, so its names are unique without probing [8.1], and a host
 * can list members as known that it never heard by mDNS. Only authenticated connections are listed.
 * If received answers were, a forged one could silence a host.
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

/** The UDP payload of the smallest packet that every IPv6 link carries (RFC 8200, section 5). */
export const PACKET_BYTES = 1_280 - 40 - 8;
/** The UDP payload that a conventional DNS client accepts (RFC 1035, section 4.2.1). */
const UNICAST_BYTES = 512;
/** The largest packet that is read [17]. Release 0.1.0 sends up to 3.5 KB. */
const HEARD_BYTES = 9_000;
const TEXT_BYTES = 255;
const TTL_S = 120;
/** A one-shot client does not see later updates, so it may cache only briefly [6.7]. */
const UNICAST_TTL_S = 10;
/** The header bits of the opcode and the response code. Both must be zero [18.3, 18.11]. */
const OPCODE_AND_RCODE = 0x780f;
/** Known answers in one packet; each takes 113 bytes. */
const KNOWN = 10;
const ADDRESS = /^dnsaddr=(\/.{1,256})\/p2p\/([^/]+)$/i;
const IP_AND_PORT = /^\/ip([46])\/([^/]+)\/tcp\/(\d+)$/;

/** A host and the multiaddrs that it advertises, best first and without the peer id. */
export interface Advertised {
  readonly peer: PeerId;
  readonly addrs: readonly string[];
}

export interface Query {
  readonly type: 'question';
  readonly id: number;
  /** Whether it asks for all hosts of the service. */
  readonly asks: boolean;
  /** Empty in a packet that only continues the list of known hosts. */
  readonly questions: readonly Question[];
  readonly truncated: boolean;
  /** Instances, see {@link instanceOf}. */
  readonly known: readonly string[];
}

/** A received packet. A response can describe several hosts, as those of a gateway do. */
export type Heard = Query | { readonly type: 'answer'; readonly hosts: readonly Advertised[] };

/** The name of a host within the service: the end of its peer id, in lower case as DNS compares. */
export const instanceOf = (peer: PeerId): string => peer.slice(-16).toLowerCase();

const instanceName = (service: string, peer: PeerId): string => `${instanceOf(peer)}.${service}`;
const hostName = (peer: PeerId): string => `bzzz-${instanceOf(peer)}.local`;

/** Asks all hosts but the known ones. Long lists take several packets [7.2]. */
export function questionPackets(service: string, known: readonly PeerId[]): readonly Uint8Array[] {
  const packets: Uint8Array[] = [];
  for (let at = 0; at === 0 || at < known.length; at += KNOWN) {
    const isLast = at + KNOWN >= known.length;
    const packet = encode({
      type: 'query',
      flags: isLast ? 0 : TRUNCATED_RESPONSE,
      questions: at === 0 ? [{ name: service, type: 'PTR' }] : [],
      answers: known.slice(at, at + KNOWN).map((peer) => pointer(service, peer)),
    });
    packets.push(packet);
  }
  return packets;
}

/**
 * The multicast response. It also serves as the announcement, so every record is an answer [8.3].
 * It has as many addresses as fit into one packet.
 * @returns undefined if the host has no address.
 */
export function answerPacket(service: string, host: Advertised): Uint8Array | undefined {
  for (const answers of recordSets(service, host)) {
    const packet = encode({ type: 'response', flags: AUTHORITATIVE_ANSWER, answers });
    if (packet.length <= PACKET_BYTES) return packet;
  }
  return undefined;
}

/**
 * The conventional DNS response to a one-shot query [6.7]. It repeats the id and the first question
 * that concerns this host, and adds related records (RFC 6763, section 12) as far as they fit.
 * @returns undefined if the host has no record that was asked for.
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
  // Shorten the list of addresses first, then omit additional records.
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

/** The records of a host with all its addresses in TXT, then with one address fewer, and so on. */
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

/** SRV for the port of the best IP address, and the best address of each family with that port. */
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

/** Reads an untrusted packet. @returns undefined if it is malformed or does not concern bzzz. */
export function readPacket(service: string, bytes: Buffer): Heard | undefined {
  // Most packets on a LAN belong to other programs and need no decoding.
  if (bytes.length > HEARD_BYTES || !/bzzz-/i.test(bytes.toString('latin1'))) return undefined;
  try {
    const packet = decode(bytes);
    const { id = 0, flags = 0, questions = [], answers = [], additionals = [] } = packet;
    if ((flags & OPCODE_AND_RCODE) !== 0) return undefined;
    if (packet.type === 'response') {
      const hosts = hostsIn([...answers, ...additionals], service);
      return hosts.length === 0 ? undefined : { type: 'answer', hosts };
    }
    const asks = questions.some((question) => matches({ name: service, type: 'PTR' }, question));
    // A known answer suppresses the response only while it has half of its TTL left [7.1].
    const known = pointersIn(answers, service)
      .filter(({ ttl }) => ttl >= TTL_S / 2)
      .map(({ instance }) => instance);
    return { type: 'question', id, asks, questions, truncated: packet.flag_tc, known };
  } catch {
    // Anyone can send malformed packets.
    return undefined;
  }
}

/** The instance part of a name below the service. */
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
 * The hosts that TXT records describe. The PTR record may have come in another packet. Any TTL is
 * accepted except 0, which withdraws a record [10.1].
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

/** @returns undefined unless the TXT strings of an instance name exactly one peer. */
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
