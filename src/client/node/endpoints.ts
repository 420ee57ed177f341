/**
 * Parses the client's endpoints and tokens into a list of daemons to connect to. Pure.
 *
 * | endpoint                              | transport                                         |
 * | ------------------------------------- | ------------------------------------------------- |
 * | `/run/bzzz/control.sock`, `unix:PATH` | that Unix socket                                  |
 * | `http://HOST:PORT`                    | TLS if there are tokens, otherwise plain HTTP     |
 * | `https://HOST:PORT`                   | TLS; without tokens the certificate must be valid |
 *
 * Each token contains a *pin*, the hash of its host's TLS key. Endpoints therefore need not be
 * paired with tokens: the key that the host presents selects the token.
 * @module
 */

import type { IncomingMessage } from 'node:http';
import type { HostAddress } from '../../access/types.ts';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { bearerOf, containsToken, parseToken } from '../../base/token-text.ts';
import type { HostRequest } from '../host.ts';
import type { LoginState } from '../host-client.ts';
import type { OutgoingRequest } from './evidence.ts';

/** One address of a daemon. */
export type Target =
  | { readonly kind: 'socket'; readonly path: string }
  | {
      readonly kind: 'tcp';
      readonly host: string;
      readonly port: number;
      /**
       * Whether to use TLS even without tokens, verified by a certificate authority. With tokens,
       * only their pins are checked.
       */
      readonly tls: boolean;
    };

/** One daemon and its addresses, which are either all Unix sockets or all TCP. */
export interface Endpoint {
  readonly id: string;
  readonly name: string;
  readonly targets: readonly Target[];
  /** Bearer tokens, by the pin of the host's key. A login has pins, and adds its tokens later. */
  readonly bearers: ReadonlyMap<string, string | undefined>;
  readonly login?: Authenticator;
  /** Known for a host of a login. */
  readonly peerId?: PeerId;
}

export interface LoginRequest extends OutgoingRequest {
  readonly signal: AbortSignal;
  /** The same object for all attempts of one call. */
  readonly call?: object | undefined;
  readonly parts?: HostRequest['parts'];
  readonly noWait?: HostRequest['noWait'];
}

/** The part of a login that a transport uses. */
export interface Authenticator extends LoginState {
  /**
   * Sends a request as the user. If the host has forgotten the token, it logs in and resends once.
   * @param pin the TLS key that the host at the endpoint presented.
   * @param transmit must use only connections with that pin.
   */
  send<Request extends LoginRequest>(
    endpoint: Endpoint,
    pin: string | undefined,
    request: Request,
    transmit: (request: Request) => Promise<IncomingMessage>,
  ): Promise<IncomingMessage>;
}

const HTTP_PORTS = { 'http:': 80, 'https:': 443 } as const;

const badEndpoint = (text: string): BzzzError =>
  new BzzzError(
    'BAD_REQUEST',
    `invalid endpoint ${containsToken(text) ? '(an API token)' : text}`,
    {
      why: 'an endpoint must be a socket path, unix:PATH, or an http or https URL',
      hint: 'set the `endpoints` option, BZZZ_ENDPOINT or --endpoint to a value such as /run/bzzz/control.sock or http://HOST:PORT',
    },
  );

function parseTarget(text: string): Target {
  if (/^(?:unix:)?\//.test(text)) return { kind: 'socket', path: text.replace(/^unix:/, '') };
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:') throw badEndpoint(text);
  if (url.username !== '' || url.pathname.length > 1 || url.search !== '') throw badEndpoint(text);
  return {
    kind: 'tcp',
    host: url.hostname.replace(/^\[(.*)\]$/, '$1'),
    port: url.port === '' ? HTTP_PORTS[url.protocol] : Number(url.port),
    tls: url.protocol === 'https:',
  };
}

/**
 * @param endpoints as the user typed them. If there are none, the endpoints in the tokens are used.
 * @param local this host's sockets, used if there are neither endpoints nor tokens. The first that
 * opens is used.
 * @throws BAD_REQUEST.
 */
export function readEndpoints(
  endpoints: readonly string[],
  tokens: readonly string[],
  local: readonly string[],
): readonly Endpoint[] {
  const parsed = tokens.map(parseToken);
  const bearers = new Map(parsed.map((token) => [token.pin, bearerOf(token)]));
  if (endpoints.length > 0) {
    const given = new Map(endpoints.map((text) => [text.replace(/\/$/, ''), parseTarget(text)]));
    return [...given].map(([text, target]) => ({
      id: text,
      name: text,
      targets: [target],
      bearers,
    }));
  }
  if (parsed.length === 0) {
    const targets = local.map((path): Target => ({ kind: 'socket', path }));
    // The id includes the paths, so that queued writes never go to another daemon on this host.
    return [{ id: local.join(), name: 'the local daemon', targets, bearers }];
  }
  return parsed.map((token) => ({
    id: token.pin,
    name: token.endpoints[0] ?? '',
    targets: token.endpoints.map((hostPort) => parseTarget(`http://${hostPort}`)),
    // Accept only the token's own host, even if another host has taken over one of its addresses.
    bearers: new Map([[token.pin, bearerOf(token)]]),
  }));
}

export const endpointOfHost = ({ peerId, name, pin, endpoints }: HostAddress): Endpoint => ({
  id: peerId,
  name,
  peerId,
  targets: endpoints.map((hostPort) => parseTarget(`http://${hostPort}`)),
  bearers: new Map([[pin, undefined]]),
});

/** Restricts an endpoint that accepts several hosts to the one with this pin. */
export const onlyPin = (endpoint: Endpoint, pin = ''): Endpoint =>
  endpoint.bearers.size > 1
    ? { ...endpoint, bearers: new Map([[pin, endpoint.bearers.get(pin)]]) }
    : endpoint;

/**
 * @param text a host's name or peer ID, or a URL. Any of the hosts may answer at an unknown URL,
 * such as that of a tunnel.
 * @throws BAD_REQUEST.
 */
export function selectHost(hosts: readonly HostAddress[], text: string): Endpoint {
  if (/^https?:\/\//i.test(text)) {
    const targets = [parseTarget(text)];
    const [host, other] = hosts.filter(({ endpoints }) => endpoints.includes(new URL(text).host));
    if (host !== undefined && other === undefined) return { ...endpointOfHost(host), targets };
    const bearers = new Map(hosts.map(({ pin }) => [pin, undefined]));
    return { id: text, name: text, targets, bearers };
  }
  const byId = hosts.filter(({ peerId }) => peerId === text);
  const found = byId.length > 0 ? byId : hosts.filter(({ name }) => name === text);
  const [host, other] = found;
  if (host !== undefined && other === undefined) return endpointOfHost(host);
  if (containsToken(text)) throw badEndpoint(text);
  throw new BzzzError('BAD_REQUEST', `${other ? 'ambiguous' : 'unknown'} host ${text}`, {
    why: other
      ? `the hosts with that name are ${found.map(({ peerId }) => peerId).join(', ')}`
      : `the current members that the login can name are ${hosts.map(({ name }) => name).join(', ')}`,
    hint: "specify a host's name or peer ID, or a URL such as https://HOST:PORT; for a new or changed host, log in with a new link",
  });
}
