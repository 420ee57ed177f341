/**
 * Routes about records at UCXL addresses. Their answers have the envelope of the UCXI protocol.
 * @module
 */

import { z } from 'zod';
import { allows } from '../auth/scope.ts';
import type { RouteName } from '../base/budgets.ts';
import { toHex } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import { requestOf } from '../node/schemas/idempotency-key.ts';
import * as s from '../node/schemas/schemas.ts';
import { unsealed, unsealRequest } from '../node/schemas/sealed-schemas.ts';
import type { PutRequest } from '../node/schemas/services.ts';
import type { Call, Route } from './route.ts';
import { bytesOf, countParam, flagParam, route } from './route.ts';

/** Largest number in an address. */
const LAST_VERSION = 999_999_999;
/** Versions in one answer. */
const HISTORY = 1_000;

const byAddress = z.strictObject({ address: s.address });
const getQuery = z.strictObject({ address: s.address, fast: flagParam });
const writeQuery = {
  ack: s.acknowledgement.optional(),
  ifVersion: countParam(LAST_VERSION).optional(),
  request: s.writeRequest.optional(),
  seen: countParam(LAST_VERSION).optional(),
  optimistic: flagParam,
};
const replacesParam = z
  .string()
  .regex(/^(?:\d{1,9}:(?:bafkrei[a-z2-7]{52})?(?:,(?!$)|$))+$/, 'VERSION:PIN, joined by commas')
  .meta({
    description: 'VERSION:PIN of each version that the write may replace, joined by commas',
  });
const putQuery = z.strictObject({
  replaces: replacesParam.optional(),
  address: s.address.optional(),
  type: s.mediaType.optional(),
  readers: s.readers.optional(),
  ...writeQuery,
});
const removeQuery = z.strictObject({ address: s.address, ...writeQuery });
const historyQuery = z.strictObject({
  address: s.address,
  limit: countParam(HISTORY).default(HISTORY),
  before: countParam(LAST_VERSION).optional(),
});
const discoverQuery = z.strictObject({
  address: s.address,
  after: s.address.optional(),
  removed: flagParam,
});

interface Write {
  readonly type?: string | undefined;
  readonly ack?: 'local' | 'one' | 'quorum' | undefined;
  readonly ifVersion?: number | undefined;
  readonly request?: string | undefined;
  readonly seen?: number | undefined;
  readonly replaces?: string | undefined;
  readonly optimistic?: boolean;
  readonly readers?: 'some' | 'all' | undefined;
}

/** A removal has no pin. */
const replacedOf = (list: string): NonNullable<PutRequest['replaces']> =>
  list.split(',').map((item) => {
    const [seq, pin] = item.split(':');
    return { seq: Number(seq), pin: pin || null };
  });

/** @throws BAD_REQUEST unless the request names exactly one address. */
function addressOf(inBody: string | undefined, inQuery: string | undefined): string {
  const given = inBody ?? inQuery;
  if (given !== (inQuery ?? given)) {
    throw new BzzzError('BAD_REQUEST', 'the body and the query name different addresses', {
      hint: 'give the address only once',
    });
  }
  if (given !== undefined) return given;
  throw new BzzzError('BAD_REQUEST', 'no address is named', { hint: 'add ?address=ucxl://...' });
}

/** What was given in the body, else in the query. @throws BAD_REQUEST as `requestOf`. */
function writeOf({ query, idempotencyKey }: Call<Write>, body: Write = {}): PutRequest {
  const type = body.type ?? query.type;
  const require = body.ack ?? query.ack;
  const ifVersion = body.ifVersion ?? query.ifVersion;
  const request = requestOf(idempotencyKey, body.request ?? query.request);
  const readers = body.readers ?? query.readers;
  return {
    ...(type === undefined ? {} : { type }),
    ...(query.optimistic === true ? { optimistic: true } : {}),
    ...(query.seen === undefined ? {} : { seen: query.seen }),
    ...(query.replaces === undefined ? {} : { replaces: replacedOf(query.replaces) }),
    ...(require === undefined ? {} : { require }),
    ...(ifVersion === undefined ? {} : { ifVersion }),
    ...(request === undefined ? {} : { request }),
    ...(readers === undefined ? {} : { readers }),
  };
}

/**
 * The conflict of a reused request id describes the earlier write. A token without `read` must not
 * learn of that write, which may be at any address.
 */
async function hidingEarlierWrite<T>({ granted }: Call, write: Promise<T>): Promise<T> {
  try {
    return await write;
  } catch (thrown) {
    const isReused =
      thrown instanceof BzzzError && thrown.code === 'CONFLICT' && 'at' in thrown.details;
    if (!isReused || typeof granted === 'string' || allows(granted, 'read')) throw thrown;
    throw new BzzzError('CONFLICT', 'this request id was already used for a different write', {
      hint: 'use a new request, or Idempotency-Key, for each write',
    });
  }
}

/** The audit log names the version that was made. */
const toldOf = (_call: unknown, made: { readonly version: number | null } | undefined) => ({
  details: made === undefined || made.version === null ? {} : { version: made.version },
});

interface Storing {
  readonly action: string;
  readonly doc: string;
  /** Whether only a first version is wanted. */
  readonly isNew?: boolean;
}

const storing = (place: RouteName, { action, doc, isNew = false }: Storing): Route =>
  route(place, {
    scope: 'write',
    target: ({ services, query, body }) => ({
      address: services.seriesOf(addressOf(body?.address, query.address)),
    }),
    act: { action, told: toldOf },
    doc,
    query: putQuery,
    body: s.putRequest,
    octets: true,
    inParts: true,
    repeatable: true,
    response: s.put,
    status: 201,
    wrapping: 'ucxi',
    isWork: true,
    handle: async (call) => {
      const { services, query, body: json, parts } = call;
      const body = parts === undefined ? json : undefined;
      const address = addressOf(body?.address, query.address);
      const bytes = parts ?? bytesOf('bytes', body?.bytes ?? '', body?.encoding ?? 'hex');
      const how = writeOf(call, body);
      const put = (options: PutRequest) =>
        hidingEarlierWrite(call, services.put(address, bytes, options));
      if (!isNew) return put(how);
      if ((how.ifVersion ?? 0) === 0) return put({ ...how, ifVersion: 0 });
      throw new BzzzError('BAD_REQUEST', `ifVersion ${how.ifVersion} is for /v1/records/put`, {
        why: 'POST makes the first version of an address',
        hint: 'leave ifVersion away',
      });
    },
  });

/** Addresses are query parameters, because they contain `/`, `?` and `#`. */
export const recordRoutes: readonly Route[] = [
  route('GET /v1/records/resolve', {
    scope: 'read',
    doc: 'The record at an address, without its content',
    query: byAddress,
    response: s.resolved,
    wrapping: 'ucxi',
    isWork: true,
    handle: ({ services, query }) => services.resolve(query.address),
  }),
  route('GET /v1/records/get', {
    scope: 'read',
    doc: 'The record at an address, with its content in hex; at most 4 MiB',
    query: getQuery,
    response: s.record,
    wrapping: 'ucxi',
    isWork: true,
    handle: async ({ services, query }) => {
      const { meta, bytes } = await services.get(query.address, { fast: query.fast });
      return { ...meta, bytes: toHex(bytes) };
    },
  }),
  storing('POST /v1/records/put', {
    action: 'record.put',
    doc: 'Stores content; the body may also be the content, with ?address=',
  }),
  storing('POST /v1/records/post', {
    action: 'record.post',
    doc: 'The same at an address where nothing ever stood; a conflict elsewhere',
    isNew: true,
  }),
  route('POST /v1/records/unseal', {
    // A program that may see how the cluster is need not see what is kept from other members.
    scope: 'operate',
    act: 'record.unseal',
    doc: 'The key of content that only some members can read, if this host is one of them',
    body: unsealRequest,
    response: unsealed,
    wrapping: 'ucxi',
    handle: async ({ services, body: { address, preamble } }) => {
      const key = await services.unseal(address, bytesOf('preamble', preamble, 'hex'));
      return { key: toHex(key) };
    },
  }),
  route('GET /v1/records/history', {
    scope: 'read',
    doc: 'Versions of an address, oldest first; `before` asks for earlier ones',
    query: historyQuery,
    response: z.array(s.historyEntry),
    wrapping: 'ucxi',
    handle: async ({ services, query }) => {
      const { address, limit, before } = query;
      return services.history(address, { limit, ...(before === undefined ? {} : { before }) });
    },
  }),
  route('GET /v1/records/discover', {
    scope: 'read',
    doc: 'Newest versions of the addresses that match, up to 1,000; `after` asks for more',
    query: discoverQuery,
    response: s.discovered,
    wrapping: 'ucxi',
    handle: async ({ services, query }) => {
      const { address, after, removed } = query;
      return services.discover(address, { removed, ...(after === undefined ? {} : { after }) });
    },
  }),
  route('DELETE /v1/records', {
    scope: 'write',
    target: ({ services, query }) => ({ address: services.seriesOf(query.address) }),
    act: { action: 'record.delete', told: toldOf },
    doc: 'Makes a version without content; earlier ones stay readable',
    query: removeQuery,
    repeatable: true,
    response: s.versionRemoved,
    wrapping: 'ucxi',
    isWork: true,
    handle: async (call) =>
      hidingEarlierWrite(call, call.services.removeVersion(call.query.address, writeOf(call))),
  }),
  route('GET /v1/records/contents', {
    scope: 'read',
    doc: 'Content of more than 32 KiB that this host may remove, the largest first',
    response: z.array(s.content),
    wrapping: 'ucxi',
    handle: ({ services }) => services.contents(),
  }),
  route('POST /v1/records/rm', {
    scope: 'owner',
    act: 'record.remove',
    doc: 'Removes such content at all holders, or only here if this host did not store it',
    body: s.removeRequest,
    response: s.contentRemoved,
    wrapping: 'ucxi',
    handle: ({ services, body }) => services.remove(body.content),
  }),
];
