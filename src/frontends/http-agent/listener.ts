/**
 * A listener of the HTTP agent. For the transit API it uses TLS even on loopback,
 * because another local user could take the port while the agent is down, and would receive its
 * long-lived token and plaintexts.
 * @module
 */
import { type KeyObject, randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import {
  createServer as createPlainServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
} from 'node:http';
import { createServer } from 'node:https';
import { type AddressInfo, isIPv6, type Socket } from 'node:net';
import os, { hostname } from 'node:os';
import { hostCertificate } from '../../auth/listener/certificate.ts';
import { isLingering, lingerIfUnread } from '../../auth/listener/lingering-close.ts';
import { sha256 } from '../../base/bytes.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../base/ports.ts';
import { every } from '../../base/task.ts';
import { connectionPoolSize } from '../../system/open-files.ts';

interface ListenerOptions {
  /** Empty means all interfaces. */
  readonly host: string;
  readonly port: number;
  /** The TLS key. Undefined selects plain HTTP. */
  readonly key: KeyObject | undefined;
  readonly maxConnections?: number;
}

interface ListenerDeps {
  readonly clock: Clock;
  readonly serve: RequestListener;
  readonly hasToken: (incoming: IncomingMessage) => boolean;
  readonly report: (text: string) => void;
}

export interface AgentListener {
  readonly url: string;
  close(): void;
}

/** The certificate follows changes of the clock and the addresses, which are common after boot. */
const REISSUE_MS = 60_000;

/** Compares in constant time. Vault's clients send `X-Vault-Token`, and the others a bearer token. */
export const tokenCheck =
  (token: string) =>
  ({ headers }: IncomingMessage): boolean => {
    const given =
      headers['x-vault-token'] || /^bearer +(\S+)$/i.exec(headers.authorization ?? '')?.[1];
    return timingSafeEqual(sha256(String(given ?? '')), sha256(token));
  };

/**
 * How much a request counts toward `LIMITS.agentRequests`. Queued requests keep their bodies in memory, so
 * only 256 of the largest fit, or of those whose size is unknown.
 */
export function weightOf({ headers }: IncomingMessage): number {
  const bytes = headers['transfer-encoding']
    ? Number.POSITIVE_INFINITY
    : Number(headers['content-length'] ?? 0);
  const share = Math.min(1, bytes / LIMITS.controlBodyBytes);
  return Math.max(1, Math.ceil((share * LIMITS.agentRequests) / 256));
}

function namesOf(host: string): readonly string[] {
  if (host !== '') return [host, 'localhost'];
  const interfaces = Object.values(os.networkInterfaces()).flatMap((one) => one ?? []);
  return [hostname(), 'localhost', ...interfaces.map(({ address }) => address)];
}

const inUrl = (host: string): string => (isIPv6(host) ? `[${host}]` : host);

/** A TCP socket and its TLS socket are different objects with the same peer. */
const peerOf = (socket: Socket): string =>
  `${socket.localAddress} ${socket.remoteAddress} ${socket.remotePort}`;

/** @throws BAD_CONFIG if the address is unavailable. */
export async function listen(
  { host, port, key, maxConnections = LIMITS.agentRequests }: ListenerOptions,
  { clock, serve, hasToken, report }: ListenerDeps,
): Promise<AgentListener> {
  const identity = (key: KeyObject) => ({
    key: key.export({ type: 'pkcs8', format: 'pem' }),
    cert: hostCertificate({
      key,
      names: namesOf(host),
      serial: randomBytes(16),
      nowMs: clock.wallMs(),
    }),
  });
  const timeouts = {
    headersTimeout: LIMITS.controlHeaderMs,
    connectionsCheckingInterval: LIMITS.controlHeaderMs,
  };
  const secure =
    key &&
    createServer({
      ...identity(key),
      ...timeouts,
      handshakeTimeout: LIMITS.controlBodyMs,
      requestTimeout: LIMITS.controlBodyMs,
    });
  // An upload to the API agent may take any time.
  const server: Server = secure ?? createPlainServer({ ...timeouts, requestTimeout: 0 });
  const open = new Set<Socket>();
  /** The connections that have not sent the token. At the limit, the oldest one is closed. */
  const anonymous = new Map<string, Socket>();
  // Half of the descriptors stay free. A burst of real clients is anonymous too, until its first requests.
  const maxAnonymous = 4 * connectionPoolSize();
  const drop = (peer: string, socket: Socket): void => {
    if (open.delete(socket)) anonymous.delete(peer);
    socket.destroy();
  };
  server.on('connection', (socket: Socket) => {
    const peer = peerOf(socket);
    open.add(socket);
    anonymous.set(peer, socket);
    socket.once('close', () => drop(peer, socket));
    const [oldest] = anonymous;
    if ((open.size > maxConnections || anonymous.size > maxAnonymous) && oldest !== undefined)
      drop(...oldest);
  });
  server.on('request', (incoming, outgoing) => {
    if (isLingering(incoming.socket)) return;
    if (hasToken(incoming)) anonymous.delete(peerOf(incoming.socket));
    else outgoing.shouldKeepAlive = false;
    lingerIfUnread(incoming, outgoing);
    serve(incoming, outgoing);
  });
  await once(server.listen(port, host || undefined, maxConnections), 'listening').catch(
    (cause: unknown) => {
      throw new BzzzError('BAD_CONFIG', `cannot listen on ${inUrl(host)}:${port}`, {
        hint: 'check whether another agent is running, or choose an address with --listen HOST:PORT',
        cause,
      });
    },
  );
  server.on('error', (error) => report(`cannot accept a connection: ${errorText(error)}`));
  const stopReissuing =
    key && every(clock, REISSUE_MS, () => secure?.setSecureContext(identity(key)));
  const bound = server.address() as AddressInfo;
  // `localhost` has two addresses. Without TLS, another user could collect the token at the other one.
  const origin = secure
    ? `https://${inUrl(host || '127.0.0.1')}`
    : `http://${inUrl(bound.address)}`;
  return {
    url: `${origin}:${bound.port}`,
    close() {
      stopReissuing?.();
      server.close();
      for (const socket of open) socket.destroy();
    },
  };
}
