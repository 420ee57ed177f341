/**
 * Keeps requests safe during a rolling upgrade. A host that runs 0.7 neither guards a new key nor
 * constrains a new CA unless it is told to, and decrypts with whichever key the ciphertext selects.
 * A request can fail over to any host, so it is sent in a form that both releases read alike.
 * @module
 */
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { type Cluster, hasUsers } from './cluster-users.ts';
import { keyPath } from './key-requests.ts';
import { KEY_NAME_HEADER, wrongKey } from './key-selection.ts';

/** Nothing is validated. The host explains a malformed request. */
type Request = { readonly body?: unknown; readonly headers?: unknown };

const CREATES_KEY = /^POST \/v1\/(?:ca|keys(?:\/import(?:-private)?)?)$/;

function constraintsOf(body: Record<string, unknown>): object {
  const { names, allow, nameConstraints = true, constraintEncoding = 'standard' } = body;
  const isX509 = names !== undefined || /^\s*x509/.test(String(allow));
  return isX509 ? { nameConstraints, constraintEncoding } : {};
}

async function create<R extends Request, T>(
  cluster: Cluster,
  route: string,
  request: R,
  send: (request: R) => Promise<T>,
): Promise<T> {
  const { guard, ...given } = Object(request.body);
  const body = { ...given, ...(route === 'POST /v1/ca' && constraintsOf(given)) };
  const sendWith = (fields: object) => send({ ...request, body: { ...body, ...fields } });
  if (guard === undefined)
    return sendWith((await hasUsers(cluster)) ? { guard: { approvals: 0 } } : {});
  return sendWith({ guard }).catch((thrown: unknown) => {
    // 0.7 rejects null before it does anything, and takes an absent field for no guard.
    const { code, details } = toBzzzError(thrown);
    if (guard !== null || code !== 'BAD_REQUEST' || details.field !== 'guard') throw thrown;
    return sendWith({});
  });
}

/** 0.7 rejects the field `key` and ignores the header, so the result is checked too. */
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

/** Calls `send` with a request that has the same effect on a host of either release. */
export function forEitherRelease<R extends Request, T>(
  cluster: Cluster,
  route: string,
  request: R,
  send: (request: R) => Promise<T>,
): Promise<T> {
  if (CREATES_KEY.test(route)) return create(cluster, route, request, send);
  // An age identity already names its key.
  const namesKey = route === 'POST /v1/decrypt/age' && Object(request.body).key !== undefined;
  return route === 'POST /v1/decrypt' || namesKey ? decrypt(request, send) : send(request);
}

/** 0.7 reports a full store as BUSY, which would count as an outage. */
export function asPermanent(error: BzzzError): BzzzError {
  const { code, message, why = '', hint } = error;
  const isFull =
    code === 'BUSY' && /store on this host is full|has reached its .*quota/.test(message);
  return isFull ? new BzzzError('TOO_LARGE', message, { why, hint }) : error;
}
