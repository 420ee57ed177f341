/**
 * Completes the requests that create a key or decrypt with one, for every client.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { withKeyDefaults } from '../base/previous-release.ts';
import { type Cluster, hasUsers } from './cluster-users.ts';
import { keyPath } from './key-requests.ts';
import { KEY_NAME_HEADER, wrongKey } from './key-selection.ts';

/** Nothing is validated. The host explains a malformed request. */
type Request = { readonly body?: unknown; readonly headers?: unknown };

const CREATES_KEY = /^POST \/v1\/(?:ca|keys(?:\/import(?:-private)?)?)$/;

/** Names the key in a header, and checks that the host has used that key. */
async function decrypt<R extends Request, T>(
  request: R,
  send: (request: R) => Promise<T>,
): Promise<T> {
  const { key, ...body } = Object(request.body);
  if (key === undefined)
    throw new BzzzError('BAD_REQUEST', 'no key specified', { hint: 'add the field "key"' });
  const header = { [KEY_NAME_HEADER]: encodeURIComponent(keyPath(key).name) };
  const result = await send({
    ...request,
    body,
    headers: { ...Object(request.headers), ...header },
  });
  const used = Object(result);
  if (used.fileKey !== null && key !== used.key && key !== used.keyId) throw wrongKey(key);
  return result;
}

/** Passes the requests of other routes to `send` unchanged. */
export function sendKeyRequest<R extends Request, T>(
  cluster: Cluster,
  route: string,
  request: R,
  send: (request: R) => Promise<T>,
): Promise<T> {
  if (CREATES_KEY.test(route)) {
    const sendBody = (body: unknown): Promise<T> => send({ ...request, body });
    return withKeyDefaults(route, Object(request.body), () => hasUsers(cluster), sendBody);
  }
  // An age identity already names its key.
  const namesKey = route === 'POST /v1/decrypt/age' && Object(request.body).key !== undefined;
  return route === 'POST /v1/decrypt' || namesKey ? decrypt(request, send) : send(request);
}
