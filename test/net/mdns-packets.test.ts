/** Tests the layout and size of mDNS packets, and the parsing of untrusted ones. */
import { type Answer, decode, encode, type Question } from 'dns-packet';
import * as fc from 'fast-check';
import { beforeAll, describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import {
  asksForHost,
  instanceOf,
  PACKET_BYTES,
  queryPackets,
  readPacket,
  responsePacket,
  unicastPacket,
} from '../../src/net/mdns/packets.ts';
import { peerIdOf } from './support.ts';

const SERVICE = '_bzzz-abcdefghijklmnopqrstuvwx._udp.local';
const at = (n: number) => `/ip4/10.0.${n}.2/tcp/4750`;

let ada: PeerId;
let ben: PeerId;
beforeAll(async () => {
  ada = await peerIdOf('ada');
  ben = await peerIdOf('ben');
});

const read = (bytes: Uint8Array | undefined) => readPacket(SERVICE, Buffer.from(bytes ?? []));
const responseOf = (addrs: readonly string[]) => responsePacket(SERVICE, { peer: ada, addrs });
function hostsIn(bytes: Uint8Array | undefined) {
  const parsed = read(bytes);
  return parsed?.type === 'response' ? parsed.hosts : [];
}
const peers = (count: number) =>
  Array.from({ length: count }, (_, i) => `${ada.slice(0, -3)}${String(i + 111)}` as PeerId);

describe('a query', () => {
  it('lists the known answers, in as many packets as needed', () => {
    for (const count of [0, 1, 10, 11, 255]) {
      const known = peers(count);
      const packets = queryPackets(SERVICE, known);
      const parsed = packets.map(read);
      expect(parsed.flatMap((h) => (h?.type === 'query' ? h.known : []))).toEqual(
        known.map(instanceOf),
      );
      expect(parsed).toEqual(
        parsed.map((_, i) =>
          expect.objectContaining({ asksForService: i === 0, truncated: i < parsed.length - 1 }),
        ),
      );
      for (const packet of packets) expect(packet.length).toBeLessThanOrEqual(PACKET_BYTES);
    }
  });

  it('has known answers ignored if less than half of their TTL remains', () => {
    const answers = [59, 60].map((ttl, i) => ({
      name: SERVICE,
      type: 'PTR' as const,
      ttl,
      data: `host${i}.${SERVICE}`,
    }));
    const questions = [{ name: SERVICE.toUpperCase(), type: 'PTR' as const }];
    const packet = encode({ type: 'query', questions, answers });
    expect(read(packet)).toMatchObject({
      asksForService: true,
      truncated: false,
      known: ['host1'],
    });
  });

  it('is matched case-insensitively', () => {
    const questions = [{ name: SERVICE.toUpperCase(), type: 'PTR' as const }];
    expect(read(encode({ type: 'query', questions }))).toMatchObject({ asksForService: true });
  });
});

describe('a response', () => {
  it('contains as many addresses as fit in one packet, in order', () => {
    const addrs = Array.from({ length: 16 }, (_, i) => at(i));
    const packet = responseOf(addrs);
    expect(packet?.length).toBeLessThanOrEqual(PACKET_BYTES);
    expect(hostsIn(packet)).toMatchObject([{ peer: ada }]);
    const sent = hostsIn(packet)[0]?.addrs ?? [];
    expect(sent.length).toBeGreaterThan(8);
    expect(sent).toEqual(addrs.slice(0, sent.length));
  });

  it('is not built for a host without a usable address', () => {
    expect(responseOf([])).toBeUndefined();
    expect(responseOf([`/dns4/${'a'.repeat(250)}/tcp/4750`])).toBeUndefined();
  });

  const answer = (texts: readonly string[], name = `x.${SERVICE}`) =>
    encode({
      type: 'response',
      answers: [
        { name: SERVICE, type: 'PTR', ttl: 120, data: `x.${SERVICE}` },
        ...texts.map((data) => ({ name, type: 'TXT' as const, ttl: 120, data })),
      ],
    });

  it('is accepted for only one peer per instance, with at most 16 addresses', () => {
    const many = Array.from({ length: 40 }, (_, i) => `dnsaddr=${at(i)}/p2p/${ada}`);
    expect(hostsIn(answer(many)).map(({ addrs }) => addrs.length)).toEqual([16]);
    expect(read(answer([`dnsaddr=${at(1)}/p2p/${ada}`, `dnsaddr=${at(1)}/p2p/${ben}`]))).toBe(
      undefined,
    );
    for (const text of ['', 'dnsaddr=', `dnsaddr=${at(1)}`, `dnsaddr=${at(1)}/p2p/x`, at(1)]) {
      expect(read(answer([text])), text).toBeUndefined();
    }
    expect(
      read(answer([`dnsaddr=${at(1)}/p2p/${ada}`], 'x._bzzz-other._udp.local')),
    ).toBeUndefined();
  });

  it('has SRV and address records for other DNS-SD clients', () => {
    const addrs = ['/dns4/lab.example/tcp/1', at(1), '/ip6/fd00::1/tcp/9', '/ip6/fd00::2/tcp/4750'];
    const [name, target] = [`${instanceOf(ada)}.${SERVICE}`, `bzzz-${instanceOf(ada)}.local`];
    expect(decode(Buffer.from(responseOf(addrs) ?? [])).answers).toMatchObject([
      { type: 'PTR', name: SERVICE, data: name, flush: false },
      { type: 'TXT', name, flush: true },
      { type: 'SRV', name, data: { target, port: 4_750 }, flush: true },
      { type: 'A', name: target, data: '10.0.1.2', flush: true },
      { type: 'AAAA', name: target, data: 'fd00::2', flush: true },
    ]);
    expect(hostsIn(responseOf(addrs.slice(0, 1)))).toEqual([
      { peer: ada, addrs: addrs.slice(0, 1) },
    ]);
  });
});

describe('a response from a reflector or caching gateway', () => {
  const ptr = (peer: PeerId, ttl = 120): Answer => ({
    name: SERVICE,
    type: 'PTR',
    ttl,
    data: `${instanceOf(peer)}.${SERVICE}`,
  });
  const txt = (peer: PeerId, ttl = 120, data = `dnsaddr=${at(1)}/p2p/${peer}`): Answer => ({
    name: `${instanceOf(peer)}.${SERVICE}`,
    type: 'TXT',
    ttl,
    data,
  });
  const found = (answers: Answer[], additionals: Answer[] = [], flags = 0) =>
    hostsIn(encode({ type: 'response', flags, answers, additionals })).map(({ peer }) => peer);

  it('may describe several hosts, in any order and section', () => {
    expect(found([ptr(ada), txt(ada), ptr(ben), txt(ben)])).toEqual([ada, ben]);
    expect(found([ptr(ben), ptr(ada)], [txt(ada), txt(ben)])).toEqual([ada, ben]);
    expect(found([txt(ada)], [ptr(ada)])).toEqual([ada]);
  });

  it("may split a host's records across packets", () => {
    expect(found([ptr(ada), txt(ben)])).toEqual([ben]);
  });

  it('keeps its valid hosts if another one is invalid', () => {
    expect(found([ptr(ada), txt(ada, 120, 'dnsaddr=x'), ptr(ben), txt(ben)])).toEqual([ben]);
  });

  it.each([1, 10, 59, 4_500])('is accepted with a TTL of %i s', (ttl) => {
    expect(found([ptr(ada, ttl), txt(ada, ttl)])).toEqual([ada]);
  });

  it('is ignored for a host whose records it withdraws', () => {
    expect(found([ptr(ada, 0), txt(ada), ptr(ben), txt(ben)])).toEqual([ben]);
    expect(found([ptr(ada), txt(ada, 0)])).toEqual([]);
  });

  it('may change the letter case of names and TXT keys', () => {
    const records = [ptr(ada), txt(ada, 120, `DNSADDR=${at(1)}/p2p/${ada}`)];
    expect(found(records.map((one) => ({ ...one, name: one.name.toUpperCase() })))).toEqual([ada]);
  });

  it('is ignored if it has an opcode or an error code', () => {
    for (const flags of [3, 5 << 11]) expect(found([ptr(ada), txt(ada)], [], flags)).toEqual([]);
  });
});

describe('a one-shot query', () => {
  function ask(addrs: readonly string[], ...questions: readonly (readonly [string, string])[]) {
    const asked = questions.map(([name, type]) => ({ name, type }) as Question);
    const query = read(encode({ type: 'query', id: 77, questions: asked }));
    if (query?.type !== 'query') throw new Error('the query was not read');
    const packet = unicastPacket(SERVICE, { peer: ada, addrs }, query);
    expect(packet?.length ?? 0).toBeLessThanOrEqual(512);
    const response = packet && decode(Buffer.from(packet));
    const sections = [response?.answers, response?.additionals];
    return {
      response,
      types: sections.map((records = []) => records.map(({ type }) => type).join(' ')),
      isForHost: asksForHost(SERVICE, ada, query),
    };
  }

  it('gets its id and question echoed, with a short TTL and no cache-flush bit', () => {
    const name = SERVICE.toUpperCase();
    const { response, types } = ask([at(1)], [name, 'PTR']);
    expect(response).toMatchObject({ id: 77, flag_aa: true, questions: [{ name, type: 'PTR' }] });
    expect(types).toEqual(['PTR', 'TXT SRV A']);
    for (const record of [...(response?.answers ?? []), ...(response?.additionals ?? [])]) {
      expect(record).toMatchObject({ ttl: 10, flush: false });
    }
  });

  it('gets the requested records, and no response for other names or types', () => {
    const [instance, host] = [`${instanceOf(ada)}.${SERVICE}`, `bzzz-${instanceOf(ada)}.local`];
    for (const [name, type, types, isForHost] of [
      [SERVICE, 'ANY', ['PTR', 'TXT SRV A'], false],
      [instance, 'SRV', ['SRV', 'A'], true],
      [instance, 'TXT', ['TXT', ''], true],
      [instance, 'ANY', ['TXT SRV', 'A'], true],
      [host, 'A', ['A', ''], true],
      [host, 'AAAA', ['', ''], true],
      [`${instanceOf(ben)}.${SERVICE}`, 'SRV', ['', ''], false],
      ['_bzzz-other._udp.local', 'PTR', ['', ''], false],
    ] as const) {
      expect(ask([at(1)], [name, type]), `${name} ${type}`).toMatchObject({ types, isForHost });
    }
  });

  it('gets at most 512 bytes, regardless of the number of questions and addresses', () => {
    const addrs = Array.from(
      { length: 16 },
      (_, i) => `/ip6/2001:db8:1111:2222:3333:4444:5555:${i}/tcp/4750`,
    );
    const questions = Array.from({ length: 50 }, () => [SERVICE, 'PTR'] as const);
    const { response, types } = ask(addrs, ...questions);
    expect(response?.questions).toHaveLength(1);
    expect(types).toEqual(['PTR', 'TXT SRV']);
  });
});

it('ignores other services, garbage, and truncated or corrupted packets', async () => {
  const good = responseOf([at(1), at(2)]) ?? new Uint8Array();
  expect(readPacket('_bzzz-other._udp.local', Buffer.from(good))).toBeUndefined();
  expect(read(Buffer.concat([good, Buffer.alloc(9_000)]))).toBeUndefined();
  expect(
    read(encode({ type: 'query', questions: [{ name: '_ipp._tcp.local', type: 'PTR' }] })),
  ).toBe(undefined);
  expect(decode(Buffer.from(good)).answers).toHaveLength(4);
  await fc.assert(
    fc.property(fc.nat(good.length - 1), fc.nat(255), fc.nat(good.length), (place, byte, cut) => {
      const bytes = Buffer.from(good);
      bytes[place] = byte;
      for (const { peer, addrs } of hostsIn(bytes.subarray(0, cut))) {
        expect(peer).toMatch(/^12D3KooW/);
        expect(addrs.length).toBeLessThanOrEqual(2);
      }
    }),
    { seed: 7, numRuns: 2_000 },
  );
});
