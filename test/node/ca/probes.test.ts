/** ACME probes. A mock dialer records each target, and connects to this file's servers instead. */
import { createHash, generateKeyPairSync, sign, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import {
  type AddressInfo,
  connect,
  createServer as createTcpServer,
  type Server,
  Socket,
} from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeEach, describe, expect, it } from 'vitest';
import type { ChallengeType } from '../../../src/ca/acme/ports.ts';
import { context, der, derOid, TAG } from '../../../src/formats/der.ts';
import { EXTENSION, encodeCertificate } from '../../../src/formats/x509-cert.ts';
import { ED25519 } from '../../../src/formats/x509-parts.ts';
import { ProbeTls } from '../../../src/node/ca/probe-tls.ts';
import { createProbes } from '../../../src/node/ca/probes.ts';
import { type DnsRecords, startDnsServer } from '../../support/dns-server.ts';
import { testClock } from '../../support/world.ts';

const PROOF = 'token.thumbprint';
const DIGEST = createHash('sha256').update(PROOF).digest();
const clock = testClock();
let records: DnsRecords | undefined;
let respond: RequestListener;
let protocols: string[];
let dialed: string[];
let sockets: Socket[];

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  afterAll(() => void server.close());
  return (server.address() as AddressInfo).port;
}

const dns = await startDnsServer(() => records);
afterAll(dns.stop);
const tls = createTlsServer((...args) => respond(...args));
tls.prependListener('connection', () => {
  const encoded = protocols.map((name) => Buffer.from([name.length, ...Buffer.from(name)]));
  Object.assign(tls, { ALPNProtocols: encoded.length > 0 ? Buffer.concat(encoded) : undefined });
});
const httpPort = await listen(createServer((...args) => respond(...args)));
const tlsPort = await listen(tls);

function present({
  names = ['wiki.lab'],
  digest = DIGEST,
  critical = true,
  copies = 1,
  rsaCipher = '',
} = {}): void {
  const { publicKey, privateKey } = rsaCipher
    ? generateKeyPairSync('rsa', { modulusLength: 2_048 })
    : generateKeyPairSync('ed25519');
  const commonName = der(TAG.sequence, derOid('2.5.4.3'), der(TAG.utf8String, Buffer.from('x')));
  const subject = der(TAG.sequence, der(TAG.set, commonName));
  const altNames = der(TAG.sequence, ...names.map((name) => der(context(2), Buffer.from(name))));
  const body = encodeCertificate({
    ...{ serial: Uint8Array.of(1), issuer: subject, subject, from: 0, until: 0 },
    publicKey: publicKey.export({ type: 'spki', format: 'der' }),
    extensions: [
      { id: EXTENSION.subjectAltName, critical: false, value: altNames },
      { id: '1.3.6.1.5.5.7.1.31', critical, value: der(TAG.octetString, digest) },
    ],
  });
  const signature = der(TAG.bitString, Uint8Array.of(0), sign(null, body, privateKey));
  tls.setSecureContext({
    ...(rsaCipher
      ? { ciphers: rsaCipher, dhparam: 'auto', maxVersion: 'TLSv1.2' }
      : { minVersion: 'TLSv1.3' }),
    cert: new X509Certificate(der(TAG.sequence, body, ED25519, signature))
      .toString()
      .repeat(copies),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
  });
}

const [REFUSING, SILENT] = ['192.0.2.8', '192.0.2.9'];

function dial(port: number, address: string): Socket {
  if (address === REFUSING) return new Socket().destroy(new Error('refused'));
  const socket =
    address === SILENT ? new Socket() : connect(port === 80 ? httpPort : tlsPort, '127.0.0.1');
  dialed.push(`${address} ${port}`);
  sockets.push(socket);
  return socket;
}

/** Returns `valid`, or the failure as text. */
async function check(type: ChallengeType, settings = {}): Promise<string> {
  const defaults = { acme: true, acmeDnsServers: [dns.address], acmeAllowedAddresses: [] };
  const probes = createProbes({ current: { ...defaults, ...settings } }, clock, dial);
  const challenge = { type, name: 'wiki.lab', token: 'token', keyAuthorization: PROOF };
  const failure = await probes.check(challenge);
  await expect.poll(() => sockets.every(({ destroyed }) => destroyed)).toBe(true);
  return failure ? `${failure.type}: ${failure.detail}` : 'valid';
}

function redirect(...locations: string[]): void {
  respond = (_, response) => {
    const location = locations.shift();
    if (location !== undefined) response.writeHead(302, { location });
    response.end(PROOF);
  };
}

beforeEach(() => {
  records = { A: ['192.0.2.1'] };
  protocols = ['acme-tls/1', 'http/1.1'];
  dialed = [];
  sockets = [];
  dns.queries.length = 0;
  respond = ({ url, headers }, response) => {
    const isRight = `${headers.host}${url}` === 'wiki.lab/.well-known/acme-challenge/token';
    response.end(isRight ? `${PROOF}\r\n` : '');
  };
  present();
});

describe('a probe', () => {
  it.each([
    ...['127.0.0.1', '127.255.0.9', '0.0.0.0', '169.254.7.7', '239.1.1.1', '255.255.255.255'],
    ...['::', '::1', 'fe80::1', 'febf::1', 'ff02::1', '::7f00:1', '::ffff:7f00:1', '::ffff:0:0'],
    ...['::ffff:a9fe:707', '::ffff:e000:1', '::ffff:0:7f00:1', '64:ff9b::a9fe:707'],
  ])('refuses the reserved address %s', async (address) => {
    records = { [address.includes(':') ? 'AAAA' : 'A']: [address] };
    expect(await check('http-01')).toMatch('reserved address');
    expect(await check('tls-alpn-01')).toMatch('reserved address');
    expect(dialed).toEqual([]);
  });

  it('accepts only the reserved addresses that are configured', async () => {
    records = { A: ['127.0.1.1'] };
    expect(await check('http-01', { acmeAllowedAddresses: ['127.0.0.1'] })).toMatch('reserved');
    expect(await check('http-01', { acmeAllowedAddresses: ['127.0.0.0/8'] })).toBe('valid');
  });

  it('uses IPv6 if the name has no IPv4 address', async () => {
    records = { AAAA: ['2001:db8::1'] };
    expect(await check('http-01')).toBe('valid');
    expect(dialed).toEqual(['2001:db8::1 80']);
  });

  it('skips reserved and unreachable addresses', async () => {
    records = { A: ['127.0.1.1', REFUSING, SILENT, '192.0.2.1'] };
    const result = check('http-01');
    await expect.poll(() => sockets[0]?.timeout).toBe(3_500);
    sockets[0]!.emit('timeout');
    expect([await result, dialed]).toEqual(['valid', [`${SILENT} 80`, '192.0.2.1 80']]);
  });

  it('tries no other address once it has connected', async () => {
    records = { A: ['192.0.2.1', '192.0.2.2'] };
    respond = ({ socket }) => socket.destroy();
    expect(await check('http-01')).toMatch('ECONNRESET');
    expect(dialed).toEqual(['192.0.2.1 80']);
  });

  it('reports an unknown name', async () => {
    records = undefined;
    expect(await check('http-01')).toBe('dns: cannot resolve wiki.lab: ENOTFOUND');
    expect(dns.queries).toEqual(['A wiki.lab']);
  });

  it('sends nothing if ACME is off', async () => {
    expect(await check('http-01', { acme: false })).toMatch(/^unauthorized.*BZZZ_ACME/);
    expect([dns.queries, dialed]).toEqual([[], []]);
  });

  it('has ten seconds for all its requests', async () => {
    respond = (_, response) => {
      clock.advance(5_000);
      response.writeHead(302, { location: '/next' }).end();
    };
    expect(await check('http-01')).toMatch('timed out');
    expect(dialed).toHaveLength(2);
  });
});

describe('http-01', () => {
  it('follows three redirects to the same address, and no more', async () => {
    redirect('/a', 'https://WIKI.lab:443/b', 'http://wiki.lab/c');
    expect(await check('http-01')).toBe('valid');
    expect(dns.queries).toEqual(['A wiki.lab']);
    expect(dialed).toEqual([80, 80, 443, 80].map((port) => `192.0.2.1 ${port}`));
    redirect('/a', '/b', '/c', '/d');
    expect(await check('http-01')).toMatch('more than 3 times');
  });

  it.each(['//db.lab/', 'http://wiki.lab:8080/', 'http://wiki.lab@db.lab/', 'ftp://wiki.lab/'])(
    'refuses a redirect to %s',
    async (location) => {
      redirect(location);
      expect(await check('http-01')).toMatch('another name, port or protocol');
      expect(dialed).toHaveLength(1);
    },
  );

  it('reads at most 4 KiB', async () => {
    respond = (_, response) => response.end(PROOF.padEnd(4_096));
    expect(await check('http-01')).toBe('valid');
    respond = (_, response) => response.end(PROOF.padEnd(4_097));
    expect(await check('http-01')).toMatch('more than 4 KiB');
  });

  it.each([
    ['a wrong body', 'HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nsecret'],
    ['an error status', `HTTP/1.1 404 secret\r\nContent-Length: 16\r\n\r\n${PROOF}`],
    ['an invalid redirect', 'HTTP/1.1 302 Found\r\nLocation: http://[secret\r\n\r\n'],
    ['an unfinished redirect', 'HTTP/1.1 302 Found\r\nLocation: /\r\nContent-Length: 9\r\n\r\nx'],
    ['another protocol', 'SSH-2.0-secret\r\n'],
    ['endless headers', 'HTTP/1.1 103 secret\r\n\r\n'.repeat(2_000)],
  ])('rejects %s without quoting it', async (_, text) => {
    respond = ({ socket }) => socket.write(text);
    expect(await check('http-01')).not.toMatch(/^valid|secret/);
  });
});

describe('tls-alpn-01', () => {
  it('needs its protocol', async () => {
    expect(await check('tls-alpn-01')).toBe('valid');
    expect(dialed).toEqual(['192.0.2.1 443']);
    protocols = [];
    expect(await check('tls-alpn-01')).toMatch('did not negotiate');
    protocols = ['http/1.1'];
    expect(await check('tls-alpn-01')).toMatch(/^tls: the TLS handshake/);
  });

  it.each([
    ['another name', { names: ['db.lab'] }],
    ['a second name', { names: ['wiki.lab', 'db.lab'] }],
    ['another digest', { digest: Buffer.alloc(32) }],
    ['a non-critical extension', { critical: false }],
  ])('rejects a certificate with %s', async (_, options) => {
    present(options);
    expect(await check('tls-alpn-01')).toMatch(/^incorrectResponse/);
  });
});

describe('a hostile TLS server', () => {
  it('cannot choose a Diffie-Hellman group', async () => {
    present({ rsaCipher: 'ECDHE-RSA-AES128-GCM-SHA256' });
    expect(await check('tls-alpn-01')).toBe('valid');
    present({ rsaCipher: 'DHE-RSA-AES128-GCM-SHA256' });
    expect(await check('tls-alpn-01')).toMatch(/^tls: the TLS handshake/);
  });

  it('cannot send a huge chain', async () => {
    present({ copies: 30 });
    expect(await check('tls-alpn-01')).toBe('valid');
    present({ copies: 70 });
    expect(await check('tls-alpn-01')).toMatch('EMSGSIZE');
  });

  it.each(['end', 'destroy', 'resetAndDestroy'] as const)('may %s the connection', async (how) => {
    const server = createTcpServer((socket) => socket.once('data', () => socket[how]()));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
    const secure = new ProbeTls(clock).connect(
      socket,
      'wiki.lab',
      'http/1.1',
      new AbortController().signal,
    );
    await expect(once(secure, 'secureConnect')).rejects.toMatchObject({ code: 'ECONNRESET' });
    server.close();
  });

  it("gets a fifth of the event loop's time", async () => {
    const client = new ProbeTls(clock);
    const open = () =>
      client
        .connect(dial(443, ''), 'wiki.lab', 'http/1.1', new AbortController().signal)
        .on('error', () => {});
    // OpenSSL emits this event from within its computation.
    await once(
      open().once('keylog', () => clock.advance(1_000)),
      'keylog',
    );
    const second = once(open(), 'secureConnect');
    expect(await Promise.race([second, sleep(300, 'waiting')])).toBe('waiting');
    clock.advance(1_500);
    await second;
    for (const socket of sockets) socket.destroy();
  });
});

it('dns-01 needs a TXT record with the digest', async () => {
  const value = DIGEST.toString('base64url');
  records = { TXT: ['other', [value.slice(0, 9), value.slice(9)]] };
  expect(await check('dns-01')).toBe('valid');
  expect([dns.queries, dialed]).toEqual([['TXT _acme-challenge.wiki.lab'], []]);
  records = { TXT: [`${value}x`] };
  expect(await check('dns-01')).toMatch(/^incorrectResponse/);
});
