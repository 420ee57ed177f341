/** Test support: TLS hosts that verify logins like daemons, and can be made to fail or lie. */
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { generateKeyPair } from '@libp2p/crypto/keys';
import { peerIdFromPrivateKey } from '@libp2p/peer-id';
import { onTestFinished } from 'vitest';
import { HOSTS_HEADER, hostsDigest } from '../../src/access/hosts-digest.ts';
import { userOf } from '../../src/access/identity.ts';
import type { Link } from '../../src/access/link.ts';
import type { AccessList, HostAddress, User } from '../../src/access/types.ts';
import { StatementVerifier } from '../../src/access/verifier.ts';
import { hostCertificate, pinOf } from '../../src/auth/listener/certificate.ts';
import type { PeerId } from '../../src/base/brands.ts';
import { sha256 } from '../../src/base/bytes.ts';
import { assert, BzzzError, toBzzzError } from '../../src/base/errors.ts';
import { formatLoginFile } from '../../src/client/node/login-file.ts';
import { admin, CLUSTER, firstList, user } from '../access/support.ts';

export const verifier = new StatementVerifier(CLUSTER, () => Promise.reject(new Error('no OIDC')));

interface Received {
  readonly path: string;
  readonly bearer: string | undefined;
  /** The query parameters and the fields of a JSON body. */
  readonly fields: Record<string, string>;
  readonly body: Uint8Array;
}

export class FakeHost {
  address!: HostAddress;
  /** A frozen host accepts TCP connections, and then stays silent. */
  mode: 'up' | 'down' | 'frozen' = 'up';
  users: readonly User[] = [user('ada')];
  keys: AccessList['keys'] = [];
  /** The hosts that this one reports. */
  view: readonly HostAddress[] = [];
  members: readonly HostAddress[] | undefined;
  /** The former members. Only the hosts of a hardened cluster report them. */
  removed: readonly string[] | undefined;
  delay = async (): Promise<void> => undefined;
  /** Serves the routes other than those of logins. It returns JSON, throws, or responds itself. */
  serve: (request: Received, response: ServerResponse) => unknown = () => this.address.name;
  onRequest = (): void => undefined;
  /** Affects only the `Date` header. */
  clockAheadMs = 0;
  connections = 0;
  readonly received: Received[] = [];
  readonly tokens = new Map<string | undefined, User>();

  static async start(name: string): Promise<FakeHost> {
    const host = new FakeHost();
    const { privateKey: key } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const cert = hostCertificate({
      key,
      names: ['localhost'],
      nowMs: Date.now(),
      serial: randomBytes(16),
    });
    const https = createHttpsServer({ key: key.export({ type: 'pkcs8', format: 'pem' }), cert });
    https.on('request', (request, response) => void host.#respond(request, response));
    const sockets: Socket[] = [];
    const front = createServer((socket) => {
      host.connections++;
      sockets.push(socket.on('error', () => undefined));
      if (host.mode === 'up') https.emit('connection', socket);
      if (host.mode === 'down') socket.destroy();
    });
    await once(front.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => {
      front.close();
      for (const socket of sockets) socket.destroy();
    });
    const peerId = peerIdFromPrivateKey(await generateKeyPair('Ed25519')).toString() as PeerId;
    const endpoints = [`127.0.0.1:${(front.address() as AddressInfo).port}`];
    host.address = { peerId, name, pin: pinOf(key), endpoints };
    return host;
  }

  /** The paths of all requests but those with which a client logs in and learns of the hosts. */
  get served(): readonly string[] {
    return this.received
      .map(({ path }) => path)
      .filter((path) => !/^\/v1\/(?:login|whoami)$/.test(path));
  }

  requests(path: string): readonly Received[] {
    return this.received.filter((one) => one.path === path);
  }

  async #respond(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    if (this.mode === 'down') return void response.destroy();
    try {
      const { pathname: path, searchParams } = new URL(incoming.url ?? '', 'https://localhost');
      const { authorization, 'content-type': type } = incoming.headers;
      const body = Buffer.concat(await incoming.toArray());
      const json = type === 'application/json' ? JSON.parse(body.toString()) : {};
      const fields = { ...Object.fromEntries(searchParams), ...json };
      const request = { path, bearer: authorization?.slice('Bearer '.length), fields, body };
      this.received.push(request);
      this.onRequest();
      await this.delay();
      response.setHeader('date', new Date(Date.now() + this.clockAheadMs).toUTCString());
      response.setHeader(HOSTS_HEADER, hostsDigest(this.view));
      const result = await this.#route(request, response);
      if (result !== undefined) response.end(JSON.stringify(result));
    } catch (thrown) {
      const error = toBzzzError(thrown);
      response.writeHead(error.http).end(JSON.stringify({ error: error.toShape() }));
    }
  }

  async #route(request: Received, response: ServerResponse): Promise<unknown> {
    const { path, bearer, fields } = request;
    if (path === '/livez') return {};
    if (path === '/v1/login') {
      const { body, identity } = await verifier.verify(
        'login',
        Buffer.from(fields.login!, 'base64'),
      );
      assert(body.peerId === this.address.peerId && body.pin === this.address.pin, 'for this host');
      const { list } = firstList([admin('root'), ...this.users], { keys: this.keys });
      const found = userOf(list, identity, Date.now());
      const token = `${randomBytes(8).toString('hex')}.${randomBytes(32).toString('base64url')}`;
      this.tokens.set(token, found);
      return { token, expiresAt: new Date(Date.now() + 3_600_000), ...this.#whoami(found) };
    }
    const found = this.tokens.get(bearer);
    if (found === undefined) throw new BzzzError('NO_TOKEN', 'unknown token');
    if (path === '/v1/logout') return this.tokens.delete(bearer);
    return path === '/v1/whoami' ? this.#whoami(found) : this.serve(request, response);
  }

  #whoami({ name, may, allow, expires }: User) {
    const own = {
      name,
      may,
      allow: allow.map((pair) => pair.join('=')),
      expiresAt: expires ? new Date(expires) : null,
    };
    const host = this.address.peerId;
    return {
      user: own,
      host,
      clusterName: 'lab',
      hosts: this.view,
      members: this.members ?? this.view,
      ...(this.removed && { hardened: true, removed: this.removed }),
    };
  }
}

/** Makes the hosts report each other. */
export function mesh(...hosts: readonly FakeHost[]): void {
  for (const host of hosts) host.view = hosts.map(({ address }) => address);
}

export const loginText = (link: Link, name = 'ada'): string =>
  formatLoginFile(sha256(`user ${name}`), link);

/** Three hosts, and an empty home directory for the user `ada`. */
export async function fakeCluster() {
  const hosts = await Promise.all([FakeHost.start('a'), FakeHost.start('b'), FakeHost.start('c')]);
  mesh(...hosts);
  const [a, b, c] = hosts;
  const link: Link = { clusterId: CLUSTER, clusterName: 'lab', hosts: a.view, providers: [] };
  const home = mkdtempSync(join(tmpdir(), 'bzzz-user-'));
  onTestFinished(() => rmSync(home, { recursive: true, force: true, maxRetries: 3 }));
  return { a, b, c, hosts, link, home };
}
