/**
 * Reads where daemons are, and which token belongs to which of them. Pure.
 *
 * | endpoint | reached by |
 * | --- | --- |
 * | `/run/bzzz/control.sock`, `unix:PATH` | that socket |
 * | `http://HOST:PORT` | TLS if there are tokens, else plain HTTP |
 * | `https://HOST:PORT` | TLS; without tokens the certificate has to be valid |
 *
 * An endpoint need not say which token is for it: the key that the host shows does.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { bearerOf, parseToken } from '../../base/token-text.ts';

/** One way to a daemon. */
export type Way =
  | { readonly kind: 'socket'; readonly path: string }
  | {
      readonly kind: 'tcp';
      readonly host: string;
      readonly port: number;
      /** Checked by authority; where there are tokens, by their pins alone. */
      readonly tls: boolean;
    };

/** One daemon and its addresses, which are all sockets or all TCP. */
export interface Endpoint {
  readonly id: string;
  readonly name: string;
  readonly ways: readonly Way[];
  /** What to show to whom: bearers by the pin of the host's key. */
  readonly bearers: ReadonlyMap<string, string>;
}

const HTTP_PORTS = { 'http:': 80, 'https:': 443 } as const;

const badEndpoint = (text: string): BzzzError =>
  new BzzzError('BAD_REQUEST', `${text} is no endpoint`, {
    why: 'an endpoint is the path of a socket, unix:PATH, or an http or https URL',
    hint: 'the option `endpoints` and --endpoint take /run/bzzz/control.sock or http://HOST:PORT',
  });

function wayOf(text: string): Way {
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
 * @param endpoints as people type them; without any, those in the tokens.
 * @param local sockets of this host, for when nothing is given; the first that opens counts.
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
    const given = new Map(endpoints.map((text) => [text.replace(/\/$/, ''), wayOf(text)]));
    return [...given].map(([text, way]) => ({ id: text, name: text, ways: [way], bearers }));
  }
  if (parsed.length === 0) {
    const ways = local.map((path): Way => ({ kind: 'socket', path }));
    // What waits in the outbox is for the daemon with these sockets, and for no other of this host.
    return [{ id: local.join(), name: 'the daemon of this host', ways, bearers }];
  }
  return parsed.map((token) => ({
    id: token.pin,
    name: token.endpoints[0] ?? '',
    ways: token.endpoints.map((place) => wayOf(`http://${place}`)),
    // Only this host is meant, whoever else has one of the addresses by now.
    bearers: new Map([[token.pin, bearerOf(token)]]),
  }));
}
