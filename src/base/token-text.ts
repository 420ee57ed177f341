/**
 * The string that gives a program access to a host's control API:
 *
 * ```
 * bzzz-token1.<id>.<secret>.<pin>.<host:port,...>
 * ```
 *
 * `<id>.<secret>` is what a request carries behind `Authorization: Bearer`. The pin is the SHA-256
 * of the host's public TLS key in base64, as `curl --pinnedpubkey` takes it: a client compares it
 * before it sends anything, so it needs no certificate authority. Runs in browsers too.
 * @module
 */
import { BzzzError } from './errors.ts';

export interface TokenText {
  readonly id: string;
  readonly secret: string;
  readonly pin: string;
  /** Where the host that made it listens, as `host:port`. */
  readonly endpoints: readonly string[];
}

const PREFIX = 'bzzz-token1';
const PARTS = /^bzzz-token1\.([0-9a-f]{16})\.([\w-]{43})\.([A-Za-z0-9+/]{43}=)\.(\S+)$/;
const BEARER = /^([0-9a-f]{16})\.([A-Za-z0-9_-]{43})$/;

export const formatToken = ({ id, secret, pin, endpoints }: TokenText): string =>
  [PREFIX, id, secret, pin, endpoints.join(',')].join('.');

/** @throws BAD_REQUEST that does not repeat the text. */
export function parseToken(text: string): TokenText {
  const [first = '', ...others] = text.trim().split(',');
  const [, id = '', secret = '', pin = '', endpoint = ''] = PARTS.exec(first) ?? [];
  if (![endpoint, ...others].every((one) => /^\S+$/.test(one))) {
    throw new BzzzError('BAD_REQUEST', 'this is no whole token', {
      why: `a token begins with ${PREFIX}. and ends with the addresses of its host`,
      hint: 'copy the whole line that `bzzz token create` printed',
    });
  }
  return { id, secret, pin, endpoints: [endpoint, ...others] };
}

/** What a request carries. */
export const bearerOf = ({ id, secret }: Pick<TokenText, 'id' | 'secret'>): string =>
  `${id}.${secret}`;

/** The part of a bearer that is not secret. */
export const idOfBearer = (bearer: string): string => bearer.slice(0, bearer.indexOf('.'));

/**
 * Request header with the comma-separated ids of the tokens under which a write was queued, sent by
 * a program that delivers the write with another token.
 */
export const QUEUED_BY_HEADER = 'x-bzzz-queued-by';

/** Undefined for what is no bearer. */
export function parseBearer(text: string): Pick<TokenText, 'id' | 'secret'> | undefined {
  const [, id, secret] = BEARER.exec(text) ?? [];
  return id === undefined || secret === undefined ? undefined : { id, secret };
}
