/** An authoritative DNS server for tests. It never forwards a query. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { type Answer, AUTHORITATIVE_ANSWER, decode, encode, RECURSION_AVAILABLE } from 'dns-packet';

/** A name's records, such as `{ A: ['127.0.0.1'], TXT: ['text'] }`. */
export type DnsRecords = Readonly<Record<string, readonly unknown[]>>;

const NXDOMAIN = 3;

/** @param zone returns undefined for a name that does not exist. */
export async function startDnsServer(
  zone: (name: string) => DnsRecords | undefined,
  { host = '127.0.0.1', port = 0 } = {},
) {
  const queries: string[] = [];
  const socket = createSocket('udp4', (bytes, from) => {
    const { id, questions = [] } = decode(bytes);
    if (questions[0] === undefined) return;
    const { name, type } = questions[0];
    queries.push(`${type} ${name.toLowerCase()}`);
    const records = zone(name.toLowerCase());
    const answers = (records?.[type] ?? []).map((data) => ({ name, type, data }) as Answer);
    const flags = AUTHORITATIVE_ANSWER | RECURSION_AVAILABLE | (records ? 0 : NXDOMAIN);
    const response = encode({ id, type: 'response', flags, questions, answers });
    socket.send(response, from.port, from.address);
  });
  await once(socket.bind(port, host), 'listening');
  return {
    /** The value for `BZZZ_ACME_DNS_SERVERS`. */
    address: `${host}:${socket.address().port}`,
    /** All queries so far, such as `A wiki.lab`. */
    queries,
    stop: () => new Promise<void>((done) => socket.close(done)),
  };
}
