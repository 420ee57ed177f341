/**
 * Formats and parses access tokens for a host's control API:
 *
 * ```
 * bzzz-token1.<id>.<secret>.<pin>.<host:port,...>
 * ```
 *
 * A request sends `<id>.<secret>` as its bearer credential. The pin is the base64 SHA-256 hash of
 * the host's TLS public key, in the format of `curl --pinnedpubkey`. A client checks the pin before
 * it sends anything, so it needs no certificate authority. This file also runs in browsers.
 * @module
 */
import { BzzzError } from './errors.ts';
import { trimmedLines } from './file-text.ts';

export interface TokenText {
  readonly id: string;
  readonly secret: string;
  readonly pin: string;
  /** The addresses of the issuing host, each as `host:port`. */
  readonly endpoints: readonly string[];
}

const PREFIX = 'bzzz-token1';
const PARTS = /^bzzz-token1\.([0-9a-f]{16})\.([\w-]{43})\.([A-Za-z0-9+/]{43}=)\.(\S+)$/;
const BEARER = /^([0-9a-f]{16})\.([A-Za-z0-9_-]{43})$/;

/** The expiry of a user is announced this early, and that of a token at most this early. */
export const MAX_NOTICE_MS = 14 * 86_400_000;

/** The environment variables of clients. The daemon ignores them. */
export const TOKEN_VARIABLES = [
  'BZZZ_TOKEN',
  'BZZZ_TOKEN_FILE',
  'BZZZ_ENDPOINT',
  'BZZZ_LOGIN',
] as const;

/** The text of a login file, which can take the place of a token, starts with this. */
export const LOGIN_PREFIX = 'bzzz-login1.';

export const isLoginText = (text: string): boolean => text.trimStart().startsWith(LOGIN_PREFIX);

export const isToken = (text: string): boolean => PARTS.test(text);

/** Whether a text holds a token, even a damaged one, and so must not be quoted in an error. */
export const containsToken = (text: string): boolean =>
  /bzzz-token1\.[0-9a-f]+\.|bzzz-login1\.[\w-]{20}/.test(text);

/** Returns the words of a token file, for the caller to check. A line that begins with `#` is a comment. */
export const tokenWords = (text: string): readonly string[] =>
  trimmedLines(text).flatMap((line) => (line.startsWith('#') ? [] : (line.match(/\S+/g) ?? [])));

export const formatToken = ({ id, secret, pin, endpoints }: TokenText): string =>
  [PREFIX, id, secret, pin, endpoints.join(',')].join('.');

/** @throws BAD_REQUEST. The error does not include the text, which may contain a secret. */
export function parseToken(text: string): TokenText {
  const [first = '', ...others] = text.trim().split(',');
  const [, id = '', secret = '', pin = '', endpoint = ''] = PARTS.exec(first) ?? [];
  if (![endpoint, ...others].every((one) => /^\S+$/.test(one))) {
    throw new BzzzError('BAD_REQUEST', 'invalid or incomplete API token', {
      why: `a token starts with "${PREFIX}." and ends with the addresses of the host that issued it`,
      hint: 'copy the complete token from the output of `bzzz token create`',
    });
  }
  return { id, secret, pin, endpoints: [endpoint, ...others] };
}

/** Returns the credential for the `Authorization: Bearer` header. */
export const bearerOf = ({ id, secret }: Pick<TokenText, 'id' | 'secret'>): string =>
  `${id}.${secret}`;

/** Returns the token id, which is not secret, from a bearer credential. */
export const idOfBearer = (bearer: string): string => bearer.slice(0, bearer.indexOf('.'));

/**
 * A request header for writes that a client queued while no daemon was reachable. Programs share
 * the queue, so one program may deliver a write that another queued under a different token. The
 * header lists the ids of the original tokens, separated by commas, so that the daemon can check
 * their permissions too.
 */
export const QUEUED_BY_HEADER = 'x-bzzz-queued-by';

/** A request header that reduces a local client's rights to some scopes, such as `read,replace`. */
export const RESTRICT_HEADER = 'x-bzzz-may';

/** Request headers in which a client names its Unix user and its program, for the audit log. */
export const USER_HEADER = 'x-bzzz-user';
export const CLIENT_HEADER = 'x-bzzz-client';
export const USER_NAME = /^[\w.@$-]{1,64}$/;

/** A request header that is equal in all attempts of one signature, for the audit log. */
export const OPERATION_HEADER = 'x-bzzz-operation';
export const OPERATION_ID = /^[0-9a-f]{32}$/;

/** Returns undefined if `text` is not a well-formed bearer credential. */
export function parseBearer(text: string): Pick<TokenText, 'id' | 'secret'> | undefined {
  const [, id, secret] = BEARER.exec(text) ?? [];
  return id === undefined || secret === undefined ? undefined : { id, secret };
}
