/**
 * The header `X-Bzzz-Key`, which a decryption may have in place of the field `key`.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';

/**
 * Returns a request's body with the header's key in it. Valid names and IDs need no percent-decoding.
 * @throws BAD_REQUEST if the body names another key.
 */
export function withHeaderKey<Body>(route: string, body: Body, key: string | undefined): Body {
  if (key === undefined || !route.startsWith('POST /v1/decrypt')) return body;
  const { key: inBody = key } = Object(body);
  if (inBody === key) return { ...body, key };
  throw new BzzzError('BAD_REQUEST', 'the header X-Bzzz-Key and the field "key" differ', {
    hint: 'specify only one of them',
  });
}
