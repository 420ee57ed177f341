/**
 * Replaces the name of a key in a login's request with the pinned ID. The library, the command line
 * and the API agent pass all their requests through it. The user's evidence is derived from the
 * outgoing request, so it has the ID too, and the holders of a guarded key use no other key.
 * @module
 */

import { withOtherPermission } from '../../access/advice.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { unlessAborted } from '../../base/pause.ts';
import { type KeyField, keyFieldOf, retryOf } from '../declarations.ts';
import type { HostClient, LoginState } from '../host-client.ts';
import { keyPath } from '../key-requests.ts';
import { KEY_NAME_HEADER } from '../key-selection.ts';
import {
  isKeyId,
  isNameChanged,
  knownKeyId,
  type PinnedKey,
  recalledKey,
  verifiedKeyId,
} from '../known-names.ts';
import { cachedKey, type LookupOptions, lookUpKey } from '../pinned-key.ts';
import { isUnavailable } from '../retry-policy.ts';
import { interrupted } from '../signals.ts';

/** The parts that the requests of all three callers have in common. Nothing is validated. */
export interface KeyRequest {
  readonly path?: unknown;
  readonly query?: unknown;
  readonly body?: unknown;
  readonly headers?: unknown;
  readonly signal?: AbortSignal | undefined;
}

interface Options extends LookupOptions {
  /** Skips the lookup for an ID or a verified owned key. `send` gets the stored key, if there is one. */
  readonly isIdEnough?: boolean;
}

/** Returns the part of a request that names its key, and the name of the field. */
function placeOf(field: KeyField, { body }: KeyRequest): readonly [keyof KeyRequest, string] {
  if (field === 'header') return ['headers', KEY_NAME_HEADER];
  if (field === 'request') return [Object(body).key === undefined ? 'query' : 'body', 'key'];
  return ['path', field];
}

/** The failures of a request for a key whose name may have passed to another key. */
function mayBeReplaced({ code, details }: BzzzError): boolean {
  if (code === 'REFUSED_BY_POLICY')
    return ['retired', 'stopped', 'evidence', 'user'].includes(String(details.rule));
  return code === 'NOT_FOUND' || code === 'UNAUTHORISED' || code === 'NOT_DECRYPTABLE';
}

/** A host quotes the ID in the permission that it suggests, but permissions have names. */
function withName(thrown: unknown, reference: string, name: string): unknown {
  const { code, message, why, hint, details } = toBzzzError(thrown);
  if (code !== 'UNAUTHORISED' || !message.includes(reference)) return thrown;
  const named = (text: string): string => text.replaceAll(reference, name);
  const texts = { ...(why && { why: named(why) }), hint: named(hint) };
  return new BzzzError(code, named(message), { ...texts, details });
}

/** A host that refuses a lookup suggests `read`, but the permission for the request includes that. */
function withPermission(error: BzzzError, route: string, name: string): BzzzError {
  const scope = /^POST \/v1\/(sign|decrypt)\b/.exec(route)?.[1];
  if (error.code !== 'UNAUTHORISED' || scope === undefined) return error;
  const permission = `${scope}:${name}`;
  const hint = withOtherPermission(error.hint, permission);
  if (hint === error.hint) return error;
  const why = `you need the permission ${permission}`;
  return new BzzzError(error.code, error.message, { why, hint, details: { scope } });
}

/** A host that the user has chosen resolves names itself, except those that are pinned. */
const needsPin = async (client: HostClient, login: LoginState, name: string): Promise<boolean> =>
  (await client.witnesses()) !== undefined || knownKeyId(login, name) !== undefined;

/**
 * Signatures and decryptions use a cached key, and look the name up again if that key is gone. Other
 * requests always look it up.
 * @param send gets no key if the request has none, or if it needed no lookup.
 * @throws CONFLICT if the name refers to another key; the errors of the lookup.
 */
export async function withPinnedKey<Request extends KeyRequest, Result>(
  client: HostClient,
  route: string,
  request: Request,
  send: (request: Request, key?: PinnedKey) => Promise<Result>,
  options: Options,
): Promise<Result> {
  const { login } = client;
  const field = keyFieldOf(route);
  if (login === undefined || field === undefined) return send(request);
  const [part, property] = placeOf(field, request);
  const given: unknown = Object(request[part])[property];
  // The host explains a missing or malformed key.
  if (!given || typeof given !== 'string') return send(request);
  const { name } = keyPath(given);
  const isIdEnough = options.isIdEnough && field !== 'header';
  if (isIdEnough && isKeyId(name)) {
    const key = recalledKey(login, name);
    // A signature is verified against its key.
    if (key || route !== 'POST /v1/sign') return send(request, key);
  }

  const { signal } = request;
  const isJoined = retryOf(route) === 'joined';
  const lookUp = async (): Promise<PinnedKey> => {
    const lookup = lookUpKey(client, login, name, { ...options, isUse: isJoined });
    return (signal ? unlessAborted(signal, lookup) : lookup).catch((thrown: unknown) => {
      throw signal?.aborted ? interrupted() : thrown;
    });
  };
  const sendFor = (reference: string, key?: PinnedKey): Promise<Result> => {
    const pinned = { ...request, [part]: { ...Object(request[part]), [property]: reference } };
    return send(pinned, key).catch((thrown: unknown) => {
      throw withName(thrown, reference, name);
    });
  };
  const sendWith = async (key: PinnedKey): Promise<Result> => {
    if (field === 'header') (await import('./encrypt.ts')).checkEncryptedTo(key, request.body);
    return sendFor(key.reference, key);
  };

  const cached = isJoined ? cachedKey(login, name, options) : undefined;
  const keyId = cached?.keyId ?? (isJoined && isIdEnough ? verifiedKeyId(login, name) : undefined);
  if (keyId !== undefined) {
    return (cached ? sendWith(cached) : sendFor(keyId, recalledKey(login, keyId))).catch(
      async (thrown: unknown) => {
        if (name === keyId || !mayBeReplaced(toBzzzError(thrown))) throw thrown;
        const current = await lookUp().catch((later: unknown) => {
          throw isNameChanged(later) || signal?.aborted ? later : thrown;
        });
        if (current.keyId === keyId) throw thrown;
        return sendWith(current);
      },
    );
  }
  if (!(await needsPin(client, login, name))) return send(request);
  let key: PinnedKey;
  try {
    key = await lookUp();
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (isUnavailable(error)) throw error.withDetails({ sent: false });
    throw withPermission(error, route, name);
  }
  return sendWith(key);
}
