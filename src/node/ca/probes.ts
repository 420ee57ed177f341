/**
 * Checks ACME challenges on the network. Anonymous clients choose the name, so this guards against
 * server-side request forgery: it resolves the name once, connects only to port 80 or 443 of its
 * addresses, and never reports the content of a response.
 * @module
 */
import { Resolver } from 'node:dns/promises';
import { type IncomingMessage, request } from 'node:http';
import { BlockList, connect, isIPv4, type Socket } from 'node:net';
import { addAbortSignal } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { equalBytes, sha256 } from '../../base/bytes.ts';
import { deadline } from '../../base/deadline.ts';
import { systemCode } from '../../base/errors.ts';
import { unlessAborted } from '../../base/pause.ts';
import type { Clock } from '../../base/ports.ts';
import {
  type Challenge,
  PROBE_TIMEOUT_MS,
  type ProbeFailure,
  type ProbePort,
} from '../../ca/acme/ports.ts';
import type { Config } from '../../config/config.ts';
import { der, readSequence, TAG } from '../../formats/der.ts';
import { readCertificate } from '../../formats/x509-cert.ts';
import { ProbeTls } from './probe-tls.ts';

type Settings = Pick<Config, 'acme' | 'acmeDnsServers' | 'acmeAllowedAddresses'>;
type Dial = (port: number, address: string) => Socket;

const MAX_ADDRESSES = 3;
/** The connection timeout while another address remains. It allows two retransmissions. */
const FALLBACK_MS = 3_500;
const MAX_REDIRECTS = 3;
const MAX_BODY_BYTES = 4_096;
/** Also covers headers, chunk extensions and informational responses. */
const MAX_RESPONSE_BYTES = 32_768;
const REDIRECTS = [301, 302, 303, 307, 308];
const ACME_PROTOCOL = 'acme-tls/1';
const ACME_IDENTIFIER = '1.3.6.1.5.5.7.1.31';

const familyOf = (address: string) => (isIPv4(address) ? 'ipv4' : 'ipv6');

/** An IPv4 subnet also matches its IPv4-mapped (built in), translated and NAT64 addresses. */
function subnets(texts: readonly string[]): BlockList {
  const list = new BlockList();
  for (const text of texts) {
    const [address = '', bits = isIPv4(address) ? 32 : 128] = text.split('/');
    list.addSubnet(address, Number(bits), familyOf(address));
    for (const prefix of isIPv4(address) ? ['::ffff:0:', '64:ff9b::'] : [])
      list.addSubnet(prefix + address, 96 + Number(bits), 'ipv6');
  }
  return list;
}

/** `::/96` has the unspecified address, loopback and the IPv4-compatible addresses. */
const REFUSED = subnets([
  ...['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/4', '255.255.255.255'],
  ...['::/96', 'fe80::/10', 'ff00::/8'],
]);

export function createProbes(
  settings: { readonly current: Settings },
  clock: Clock,
  dial: Dial = connect,
): ProbePort {
  const tls = new ProbeTls(clock);
  return {
    async check(challenge) {
      if (!settings.current.acme)
        return { type: 'unauthorized', detail: 'validation is disabled by BZZZ_ACME=off' };
      const timeout = deadline(clock, PROBE_TIMEOUT_MS);
      try {
        return await new Probe(challenge, settings.current, dial, tls, timeout.signal).run();
      } finally {
        timeout.end();
        // This may run inside OpenSSL's handshake callback, where Node 24 crashes if both a TLS
        // socket and the socket below it are destroyed.
        setImmediate(timeout.abort);
      }
    },
  };
}

const incorrect = (detail: string): ProbeFailure => ({ type: 'incorrectResponse', detail });

/** One check of one challenge. The signal closes its sockets. */
class Probe {
  readonly #challenge: Challenge;
  readonly #digest: Buffer;
  readonly #settings: Settings;
  readonly #dial: Dial;
  readonly #tls: ProbeTls;
  readonly #signal: AbortSignal;
  /** Unlike `lookup`, it needs no thread from libuv's pool and appends no search domains. */
  readonly #resolver = new Resolver({ timeout: 1_000, tries: 4 });
  /** What to report if the current step throws or times out. */
  #step: ProbeFailure;
  /** Whether another address remains. The first one that accepts a connection decides the result. */
  #canFallBack = false;

  constructor(
    challenge: Challenge,
    settings: Settings,
    dial: Dial,
    tls: ProbeTls,
    signal: AbortSignal,
  ) {
    this.#challenge = challenge;
    this.#digest = Buffer.from(sha256(Buffer.from(challenge.keyAuthorization)));
    this.#settings = settings;
    this.#dial = dial;
    this.#tls = tls;
    this.#signal = signal;
    this.#step = { type: 'dns', detail: `cannot resolve ${challenge.name}` };
  }

  async run(): Promise<ProbeFailure | undefined> {
    try {
      return await unlessAborted(this.#signal, this.#check());
    } catch (thrown) {
      // An error's message might quote the response.
      const reason = this.#signal.aborted ? 'timed out' : systemCode(thrown) || 'invalid response';
      return { type: this.#step.type, detail: `${this.#step.detail}: ${reason}` };
    } finally {
      this.#resolver.cancel();
    }
  }

  async #check(): Promise<ProbeFailure | undefined> {
    const { type, name } = this.#challenge;
    const { acmeDnsServers, acmeAllowedAddresses } = this.#settings;
    if (acmeDnsServers.length > 0) this.#resolver.setServers(acmeDnsServers);
    if (type === 'dns-01') return this.#checkDns(`_acme-challenge.${name}`);
    const addresses = await this.#resolver.resolve4(name).catch((thrown: unknown) => {
      if (systemCode(thrown) !== 'ENODATA') throw thrown;
      return [];
    });
    const all = addresses.length > 0 ? addresses : await this.#resolver.resolve6(name);
    if (all.length === 0) return { type: 'dns', detail: `${name} has no address` };
    const allowed = subnets(acmeAllowedAddresses);
    const usable = all
      .filter((one) => !REFUSED.check(one, familyOf(one)) || allowed.check(one, familyOf(one)))
      .slice(0, MAX_ADDRESSES);
    for (const [i, address] of usable.entries()) {
      this.#canFallBack = i < usable.length - 1;
      try {
        return await (type === 'http-01' ? this.#checkHttp(address) : this.#checkAlpn(address));
      } catch (thrown) {
        if (!this.#canFallBack || this.#signal.aborted) throw thrown;
      }
    }
    const detail = `${name} resolves to the reserved address ${all[0]}, which is not in BZZZ_ACME_ALLOWED_ADDRESSES`;
    return { type: 'connection', detail };
  }

  /** RFC 8555, section 8.4. */
  async #checkDns(name: string): Promise<ProbeFailure | undefined> {
    this.#step = { type: 'dns', detail: `cannot look up the TXT records of ${name}` };
    const records = await this.#resolver.resolveTxt(name);
    const isMet = records.some((parts) => parts.join('') === this.#digest.toString('base64url'));
    return isMet ? undefined : incorrect(`no TXT record of ${name} has the expected value`);
  }

  /** RFC 8555, section 8.3. */
  async #checkHttp(address: string): Promise<ProbeFailure | undefined> {
    const { name, token, keyAuthorization } = this.#challenge;
    const server = `${name} (${address})`;
    let url = new URL(`http://${name}/.well-known/acme-challenge/${token}`);
    for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects++) {
      const response = await this.#get(address, url);
      const { statusCode = 0, headers } = response;
      if (statusCode === 200) {
        let body = '';
        for await (const chunk of response.setEncoding('latin1')) {
          body += chunk;
          if (body.length > MAX_BODY_BYTES) return incorrect(`${server} sent more than 4 KiB`);
        }
        const isMet = body.trimEnd() === keyAuthorization;
        return isMet ? undefined : incorrect(`${server} sent the wrong key authorization`);
      }
      if (!REDIRECTS.includes(statusCode) || headers.location === undefined)
        return incorrect(`${server} responded with HTTP status ${statusCode}`);
      url = new URL(headers.location, url);
      if (!/^https?:$/.test(url.protocol) || url.host !== name)
        return incorrect(`${server} redirected to another name, port or protocol`);
    }
    return incorrect(`${server} redirected more than ${MAX_REDIRECTS} times`);
  }

  /** RFC 8737, section 3. */
  async #checkAlpn(address: string): Promise<ProbeFailure | undefined> {
    const { name } = this.#challenge;
    const server = `${name} (${address})`;
    const socket = await this.#connectTls(address, ACME_PROTOCOL);
    if (socket.alpnProtocol !== ACME_PROTOCOL)
      return { type: 'tls', detail: `${server} did not negotiate ${ACME_PROTOCOL}` };
    const certificate = socket.getPeerX509Certificate();
    if (certificate?.subjectAltName?.toLowerCase() !== `dns:${name}`)
      return incorrect(`the certificate of ${server} must have that name and no other`);
    const [body] = readSequence(certificate.raw, 3) ?? [];
    const extensions = body && readCertificate(body.encoded)?.extensions;
    const proof = extensions?.find(({ id }) => id === ACME_IDENTIFIER);
    const isMet = proof?.critical && equalBytes(proof.value, der(TAG.octetString, this.#digest));
    return isMet
      ? undefined
      : incorrect(`the certificate of ${server} has no valid acmeIdentifier`);
  }

  async #get(address: string, { protocol, host, pathname, search }: URL): Promise<IncomingMessage> {
    const socket = await (protocol === 'https:'
      ? this.#connectTls(address, 'http/1.1')
      : this.#connect(address, 80));
    this.#step = { type: 'connection', detail: `the HTTP request to ${host} (${address}) failed` };
    const headers = { host, accept: '*/*', 'user-agent': 'bzzz', connection: 'close' };
    const limit = (): void => {
      if (socket.bytesRead > MAX_RESPONSE_BYTES) socket.destroy();
    };
    return new Promise((resolve, reject) => {
      request({ path: pathname + search, headers, createConnection: () => socket }, resolve)
        .on('socket', () => socket.on('data', limit))
        .on('error', reject)
        .end();
    });
  }

  async #connect(address: string, port: 80 | 443): Promise<Socket> {
    const detail = `cannot connect to port ${port} of ${this.#challenge.name} (${address})`;
    this.#step = { type: 'connection', detail };
    const socket = this.#dial(port, address);
    if (this.#canFallBack)
      socket.setTimeout(FALLBACK_MS, () => socket.destroy(new Error('timed out')));
    await this.#opened(socket, 'connect');
    this.#canFallBack = false;
    return socket.setTimeout(0);
  }

  async #connectTls(address: string, protocol: string): Promise<TLSSocket> {
    const { name } = this.#challenge;
    const socket = await this.#connect(address, 443);
    this.#step = { type: 'tls', detail: `the TLS handshake with ${name} (${address}) failed` };
    return this.#opened(this.#tls.connect(socket, name, protocol, this.#signal), 'secureConnect');
  }

  /** The error listener stays, so that a later reset cannot crash the process. */
  #opened<S extends Socket>(socket: S, event: 'connect' | 'secureConnect'): Promise<S> {
    addAbortSignal(this.#signal, socket);
    return new Promise((resolve, reject) => {
      socket.on('error', reject).once(event, () => resolve(socket));
    });
  }
}
