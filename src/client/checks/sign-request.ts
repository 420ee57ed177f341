/**
 * Reads a program's own `POST /v1/sign` request as a host does, so that its response can be checked.
 * @module
 */
import { decodeField, validate } from '../../base/api-input.ts';
import { verifyRequest } from '../../mpc/api/requests.ts';
import type { SignRequest } from './signature.ts';

type Fields = Readonly<Record<string, unknown>>;

const signedFields = verifyRequest.omit({ signature: true });

/** @throws BAD_REQUEST. */
export function parseSignRequest(query: Fields = {}, body: Fields = {}): SignRequest {
  const { message, encoding, hash, path } = validate('request', signedFields, {
    message: body.message ?? '',
    encoding: body.encoding,
    hash: body.hash ?? query.hash,
    path: body.path ?? query.path,
  });
  return {
    message: decodeField('message', message, encoding),
    hash,
    path,
    fresh: body.fresh === true || ['', '1', 'true'].includes(String(query.fresh)),
  };
}
