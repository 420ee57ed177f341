/**
 * Operations on records: versioned content at UCXL (`ucxl://`) addresses. Over HTTP, an address is
 * a query parameter because it contains `/`, `?` and `#`. Results and errors are wrapped in the
 * JSON envelope that `envelope: 'ucxi'` selects.
 * @module
 */

import { z } from 'zod';
import { allows, checkPath, type Grant, loginOf } from '../../auth/scope.ts';
import { countParam, decodeField, flagParam } from '../../base/api-input.ts';
import { BATCH_CONTENT_BYTES, sendAlone } from '../../base/batches.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { PURGE_FIELDS } from '../../base/previous-release.ts';
import { limitText } from '../../base/size-text.ts';
import { listUnderReplicated } from '../../node/records/under-replicated.ts';
import { unsealed, unsealRequest } from '../../schemas/encryption-schemas.ts';
import { writeRequestId } from '../../schemas/idempotency-key.ts';
import { type PurgeResponse, purged, purgeRequest } from '../../schemas/purge-schemas.ts';
import * as s from '../../schemas/schemas.ts';
import type { Consistency, PutRequest } from '../../schemas/services.ts';
import { readPreamble } from '../../ucxl/encrypted/preamble.ts';
import { parseSeries } from '../../ucxl/parse.ts';
import { MAX_CURSOR_LENGTH } from '../../ucxl/versions/queries/watch-cursor.ts';
import { type Call, operation, type RouteTable } from '../core/operation.ts';
import {
  checkReadable,
  fileFilter,
  NAMED_FILE,
  NAMED_RECORD,
  writerFilter,
  writtenBy,
} from '../core/user-access.ts';

/** The largest version number that an address can hold. */
const MAX_VERSION = 999_999_999_999_999;
const HISTORY_PAGE_SIZE = 1_000;

/** The parameters of every read of files. Pass them through {@link consistencyOf}. */
export const consistencyParams = {
  stale: flagParam.meta({
    description: "Accept this host's copy, which needs no quorum and may be out of date",
  }),
  consistent: flagParam.in
    .unwrap()
    .transform((text) => flagParam.parse(text))
    .optional()
    .meta({
      description: 'Require a quorum even if the host is set to work offline; false means `stale`',
    }),
};

/** @throws BAD_REQUEST. */
export function consistencyOf({
  stale,
  consistent,
}: Consistency & { readonly stale: boolean }): Consistency {
  if (stale && consistent) {
    throw new BzzzError('BAD_REQUEST', 'stale cannot be combined with consistent', {
      hint: 'omit one of them',
    });
  }
  return { consistent: stale ? false : consistent };
}

const byAddress = z.strictObject({ address: s.fileAddress, ...consistencyParams });
const getQuery = byAddress.extend({ fast: flagParam });
const replacesParam = z
  .string()
  .regex(
    /^(?:\d{1,15}:(?:bafkrei[a-z2-7]{52})?(?:,(?!$)|$))+$/,
    'a comma-separated list of VERSION:PIN pairs',
  )
  .meta({
    description: 'Versions that the write may replace, as comma-separated VERSION:PIN pairs',
  });
const writeQuery = {
  ack: s.acknowledgement.optional(),
  ifVersion: countParam(MAX_VERSION).optional(),
  replaces: replacesParam.optional(),
  request: s.writeRequest.optional(),
  seen: countParam(MAX_VERSION).optional(),
  optimistic: flagParam,
};
const putQuery = z.strictObject({
  address: s.fileAddress.optional(),
  type: s.mediaType.optional(),
  readers: s.readers.optional(),
  keep: z
    .string()
    .regex(/^(?:all|[1-9]\d{0,5}|1000000)$/, 'a number from 1 to 1000000, or all')
    .transform((text) => (text === 'all' ? text : Number(text)))
    .optional(),
  ttlMs: countParam(Number.MAX_SAFE_INTEGER).optional(),
  ...writeQuery,
});
const removeQuery = z.strictObject({ address: s.fileAddress, ...writeQuery });
const historyQuery = byAddress.extend({
  limit: countParam(HISTORY_PAGE_SIZE).default(HISTORY_PAGE_SIZE),
  before: countParam(MAX_VERSION).optional(),
});
const valuesParam = flagParam.meta({ description: 'Include contents of up to 32 KiB' });
const discoverQuery = z.strictObject({
  address: s.filePattern,
  values: valuesParam,
  after: s.address.optional(),
  removed: flagParam,
  ...consistencyParams,
});

interface WriteFields {
  readonly type?: string | undefined;
  readonly ack?: 'local' | 'one' | 'quorum' | undefined;
  readonly ifVersion?: number | undefined;
  readonly request?: string | undefined;
  readonly seen?: number | undefined;
  readonly replaces?: string | undefined;
  readonly optimistic?: boolean;
  readonly readers?: 'some' | 'all' | undefined;
  readonly keep?: number | 'all' | undefined;
  readonly ttlMs?: number | undefined;
}

/**
 * Parses `VERSION:PIN,...`. A pin is the content's hash, so a version that marks a deletion has
 * none.
 */
const parseReplaces = (list: string): NonNullable<PutRequest['replaces']> =>
  list.split(',').map((item) => {
    const [seq, pin] = item.split(':');
    return { seq: Number(seq), pin: pin || null };
  });

/** @throws BAD_REQUEST unless the request names exactly one address. */
function requireAddress(inBody: string | undefined, inQuery: string | undefined): string {
  const given = inBody ?? inQuery;
  if (given !== (inQuery ?? given)) {
    throw new BzzzError(
      'BAD_REQUEST',
      'the request body and the query specify different addresses',
      {
        hint: 'specify the address only once',
      },
    );
  }
  if (given !== undefined) return given;
  throw new BzzzError('BAD_REQUEST', 'no address specified', { hint: 'add ?address=ucxl://...' });
}

/** Dropping history needs `operate`, also for the token that queued the write. */
const mayDrop = (grant: Grant): boolean =>
  typeof grant === 'string'
    ? grant !== 'anyone'
    : allows(grant, 'operate') && allows({ ...grant, ...grant.queuedBy }, 'operate');

/** Merges the options of a write. The body takes precedence over the query. */
function writeOptions(
  { query, idempotencyKey, caller, grant }: Call<WriteFields>,
  body: WriteFields = {},
): PutRequest {
  const type = body.type ?? query.type;
  const require = body.ack ?? query.ack;
  const ifVersion = body.ifVersion ?? query.ifVersion;
  const request = writeRequestId(idempotencyKey, body.request ?? query.request);
  const readers = body.readers ?? query.readers;
  const keep = body.keep ?? query.keep;
  const ttlMs = body.ttlMs ?? query.ttlMs;
  const by = writtenBy(caller);
  const isVisible = writerFilter(grant);
  return {
    ...(isVisible && { isVisible }),
    ...(keep === undefined ? {} : { keep, mayDrop: mayDrop(grant) }),
    ...(ttlMs === undefined ? {} : { ttlMs }),
    ...(by === undefined ? {} : { by }),
    ...(type === undefined ? {} : { type }),
    ...(query.optimistic === true ? { optimistic: true } : {}),
    ...(query.seen === undefined ? {} : { seen: query.seen }),
    ...(query.replaces === undefined ? {} : { replaces: parseReplaces(query.replaces) }),
    ...(require === undefined ? {} : { require }),
    ...(ifVersion === undefined ? {} : { ifVersion }),
    ...(request === undefined ? {} : { request }),
    ...(readers === undefined ? {} : { readers }),
  };
}

/**
 * If a client reuses an idempotency key, the CONFLICT error describes the earlier write, which may
 * be at any address. This function strips that description for callers that may not read it.
 */
async function hideEarlierWrite<T>({ grant }: Call, write: Promise<T>): Promise<T> {
  try {
    return await write;
  } catch (thrown) {
    const isReused =
      thrown instanceof BzzzError && thrown.code === 'CONFLICT' && 'at' in thrown.details;
    if (!isReused || typeof grant === 'string' || allows(grant, 'read')) throw thrown;
    if (fileFilter(grant)?.(parseSeries(String(thrown.details.at)))) throw thrown;
    throw new BzzzError('CONFLICT', 'this request ID was already used for a different write', {
      hint: 'use a new request ID or Idempotency-Key for each write',
    });
  }
}

/** Adds the number of the new version to the audit event. */
const describeWrite = (
  _call: unknown,
  result: { readonly version: number | null } | undefined,
) => ({
  details: result === undefined || result.version === null ? {} : { version: result.version },
});

/** @param spec.isCreateOnly whether the write fails if the address already has a version. */
const writeOperation = (spec: { action: string; summary: string; isCreateOnly?: boolean }) =>
  operation({
    summary: spec.summary,
    scope: 'write',
    budget: API_BUDGETS.work,
    retry: 'with-key',
    trust: { oneHost: 'files' },
    target: ({ addresses }, { query, body }) => ({
      address: addresses.seriesOf(requireAddress(body?.address, query.address)),
    }),
    audit: { action: spec.action, describe: describeWrite },
    query: putQuery,
    body: s.putRequest,
    binary: 'stream',
    response: s.put,
    isExpensive: true,
    run: ({ addresses }, call) => {
      const body = call.stream === undefined ? call.body : undefined;
      const address = requireAddress(body?.address, call.query.address);
      const content =
        call.stream ??
        call.bytes ??
        decodeField('bytes', body?.bytes ?? '', body?.encoding ?? 'hex');
      const how = writeOptions(call, body);
      if (spec.isCreateOnly && (how.ifVersion ?? 0) !== 0) {
        throw new BzzzError(
          'BAD_REQUEST',
          `ifVersion ${how.ifVersion} is supported only by /v1/records/put`,
          {
            why: 'this operation can only create the first version of an address',
            hint: 'omit ifVersion',
          },
        );
      }
      const options = spec.isCreateOnly ? { ...how, ifVersion: 0 } : how;
      const upload = { size: call.streamBytes, onProgress: call.onProgress };
      return hideEarlierWrite(call, addresses.put(address, content, { ...options, ...upload }));
    },
  });

const resolveRecord = operation({
  summary: 'Get the metadata of a record, and the fields of a built-in record',
  description:
    'The `fields` of a built-in record have bytes in hex, and depend on its `kind`. `result`: ' +
    'those of `GET /v1/results`. `certificate`: `name`, `keyId`, `suite`, `publicKey`, ' +
    '`threshold`, `holders`, `epoch`, `sessionId`, `requesters`, `purpose` and `policy`, and ' +
    'any `limits`, `allow`, `guard` and `imported`. `proposal`: `sessionId`, `proposer`, and ' +
    'the other fields that the proposer signed. `events`: `sessionId`, `author` and `events`. ' +
    '`membership`: `epoch`, `term`, `change`, `hash` and `prev`. Epoch 0 has `clusterId`, ' +
    '`name`, `founder` and `policy` instead. `leader`: `leader`, `term`, `epoch` and ' +
    '`voters`. `registry`: `peerId`, `name`, `addrs`, `role`, `version`, `load`, ' +
    '`partyReady`, `draining` and `capabilities`.',
  scope: 'read',
  users: NAMED_RECORD,
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: 'verified',
  auditRead: 'record.resolve',
  query: byAddress,
  response: s.resolved,
  isExpensive: true,
  run: ({ addresses }, { query }) => addresses.resolve(query.address, consistencyOf(query)),
});

function checkSize(size: number): void {
  if (size <= BATCH_CONTENT_BYTES) return;
  const limit = limitText(BATCH_CONTENT_BYTES);
  throw sendAlone('TOO_LARGE', `the content exceeds the limit of ${limit} for a read in a batch`);
}

const getRecord = operation({
  summary: 'Get a record and its hex-encoded content (up to 4 MiB)',
  scope: 'read',
  users: NAMED_RECORD,
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'files' },
  auditRead: 'record.get',
  query: getQuery,
  response: s.record,
  isExpensive: true,
  run: async ({ addresses }, { query, batch }) => {
    const how = { fast: query.fast, ...consistencyOf(query), ...(batch && { checkSize }) };
    const { meta, bytes } = await addresses.get(query.address, how);
    return { ...meta, bytes: toHex(bytes) };
  },
});

const putRecord = writeOperation({
  action: 'record.put',
  summary: 'Store content at an address (send JSON, or the raw content with ?address=)',
});

const postRecord = writeOperation({
  action: 'record.post',
  summary: 'Store content at a new address (fails with a conflict if the address was ever used)',
  isCreateOnly: true,
});

const decryptContentKey = operation({
  summary: 'Decrypt the key of encrypted content that this host is allowed to read',
  // The scope `read` is not enough: a monitoring token must not be able to decrypt content that
  // only chosen members may read.
  scope: 'operate',
  users: { with: 'unseal' },
  budget: API_BUDGETS.work,
  retry: 'always',
  trust: { oneHost: 'plaintext' },
  audit: 'record.unseal',
  body: unsealRequest,
  response: unsealed,
  run: async (context, { body, grant }) => {
    const preamble = decodeField('preamble', body.preamble, 'hex');
    const login = loginOf(grant);
    // A user's `operate` applies on all hosts, so it would open every encrypted file.
    if (login !== undefined) checkPath(login, 'unseal', parseSeries(readPreamble(preamble).at));
    await checkReadable(context, grant, body.address);
    return { key: toHex(await context.addresses.unseal(body.address, preamble)) };
  },
});

const getHistory = operation({
  summary: 'List the versions of an address, oldest first (use `before` for earlier versions)',
  scope: 'read',
  users: NAMED_FILE,
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'files' },
  auditRead: 'record.history',
  query: historyQuery,
  response: z.array(s.historyEntry),
  run: async ({ addresses }, { query }) => {
    const { address, limit, before } = query;
    return addresses.history(address, {
      limit,
      ...consistencyOf(query),
      ...(before === undefined ? {} : { before }),
    });
  },
});

const discover = operation({
  summary:
    'List the latest version of each matching address (up to 1,000 per page, continue with `after`)',
  scope: 'read',
  users: { with: 'path' },
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'files' },
  auditRead: 'record.discover',
  query: discoverQuery,
  response: s.discovered,
  run: async ({ addresses, node }, { query, grant }) => {
    const { address, after, removed, values } = query;
    const withUsers = node.accessLists.current !== undefined;
    return addresses.discover(address, {
      removed,
      values,
      withUsers,
      ...consistencyOf(query),
      isVisible: fileFilter(grant),
      ...(after === undefined ? {} : { after }),
    });
  },
});

const deleteRecord = operation({
  summary: 'Mark an address as deleted (earlier versions remain readable)',
  scope: 'write',
  budget: API_BUDGETS.work,
  retry: 'with-key',
  trust: { oneHost: 'files' },
  target: ({ addresses }, { query }) => ({ address: addresses.seriesOf(query.address) }),
  audit: { action: 'record.delete', describe: describeWrite },
  query: removeQuery,
  response: s.versionRemoved,
  isExpensive: true,
  run: ({ addresses }, call) =>
    hideEarlierWrite(call, addresses.removeVersion(call.query.address, writeOptions(call))),
});

const purgeRecord = operation({
  summary: 'Erase the content of all versions of an address on every host',
  scope: 'owner',
  // Purging a directory takes one call for each file.
  budget: API_BUDGETS.session,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: {
    action: 'record.purge',
    describe: (_call: unknown, result: PurgeResponse | undefined) => ({
      details: result === undefined ? {} : { version: result.version, versions: result.versions },
    }),
  },
  isReplicated: true,
  body: purgeRequest,
  response: purged.extend({
    old: z.array(z.string()).optional().meta({ description: 'Always empty', deprecated: true }),
  }),
  run: async ({ addresses }, { body: { address, ack, ifVersion } }) => ({
    ...(await addresses.purge(address, {
      ...(ack !== undefined && { require: ack }),
      ...(ifVersion !== undefined && { ifVersion }),
    })),
    ...PURGE_FIELDS,
  }),
});

const compactRecord = operation({
  summary: 'Set how many versions an address keeps, and drop the others on every host',
  scope: 'operate',
  // Compacting a directory takes one call for each file.
  budget: API_BUDGETS.session,
  retry: 'always',
  trust: { oneHost: 'files' },
  audit: {
    action: 'record.compact',
    describe: (_call: unknown, result: s.CompactResponse | undefined) => ({
      details: result === undefined ? {} : { version: result.version, first: result.first },
    }),
  },
  isReplicated: true,
  body: s.compactRequest,
  response: s.compacted,
  isExpensive: true,
  run: ({ addresses }, { body }) => addresses.compact(body.address, body.keep),
});

const listContents = operation({
  summary: 'List content larger than 32 KiB that this host can delete, largest first',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'files' },
  auditRead: 'record.contents',
  response: z.array(s.content),
  run: ({ addresses }) => addresses.contents(),
});

const listShortOfReplicas = operation({
  summary: 'List the large content on this host that has too few replicas, and its files',
  scope: 'read',
  budget: API_BUDGETS.scan,
  retry: 'always',
  trust: { oneHost: 'files' },
  auditRead: 'record.contents',
  response: s.underReplicated,
  run: ({ node }) => listUnderReplicated(node.records),
});

const listUnreadable = operation({
  summary: 'List the encrypted files that no member can read, now or once some hosts have left',
  scope: 'read',
  budget: API_BUDGETS.scan,
  retry: 'always',
  trust: { oneHost: 'files' },
  auditRead: 'record.contents',
  query: z.strictObject({
    without: z
      .string()
      .regex(/^12D3KooW\w{44}(?:,12D3KooW\w{44}){0,63}$/, 'a comma-separated list of peer IDs')
      .optional()
      .meta({
        description: 'List the files that depend on these hosts (comma-separated peer IDs)',
      }),
  }),
  response: s.unreadable,
  run: ({ node }, { query }) => node.records.readers.list(query.without?.split(',') ?? []),
});

const removeContent = operation({
  summary:
    "Delete large content from all hosts, or only this host's replica if another host wrote it",
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  isReplicated: true,
  audit: 'record.remove',
  body: s.removeRequest,
  response: s.contentRemoved,
  run: ({ addresses }, { body }) => addresses.remove(body.content),
});

/** Streams content of any size. */
export const readContent = operation({
  scope: 'read',
  users: NAMED_RECORD,
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'files' },
  auditRead: 'record.get',
  query: z.strictObject({
    address: s.fileAddress.optional(),
    fast: flagParam,
    ...consistencyParams,
  }),
  isExpensive: true,
  run: ({ addresses }, { query, signal }) => {
    if (query.address === undefined) throw new BzzzError('BAD_REQUEST', 'no address specified');
    return addresses.read(query.address, signal, { fast: query.fast, ...consistencyOf(query) });
  },
});

/** Streams new versions of the addresses that match a pattern, starting after the cursor `from`. */
export const watchRecords = operation({
  scope: 'read',
  users: { with: 'path' },
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'files' },
  auditRead: 'record.watch',
  query: z.strictObject({
    address: s.filePattern,
    from: z.string().max(MAX_CURSOR_LENGTH).optional(),
    values: valuesParam,
  }),
  run: ({ addresses }, { query: { address, from, values }, params, signal, grant }) =>
    addresses.watch(address, signal, {
      from: params.cursor ?? from,
      values,
      isVisible: fileFilter(grant),
    }),
});

export const recordRoutes = {
  'GET /v1/records/resolve': { operation: resolveRecord, envelope: 'ucxi' },
  'GET /v1/records/get': { operation: getRecord, envelope: 'ucxi' },
  'POST /v1/records/put': { operation: putRecord, status: 201, envelope: 'ucxi' },
  'POST /v1/records/post': { operation: postRecord, status: 201, envelope: 'ucxi' },
  'POST /v1/records/unseal': { operation: decryptContentKey, envelope: 'ucxi' },
  'GET /v1/records/history': { operation: getHistory, envelope: 'ucxi' },
  'GET /v1/records/discover': { operation: discover, envelope: 'ucxi' },
  'DELETE /v1/records': { operation: deleteRecord, envelope: 'ucxi' },
  'POST /v1/records/purge': { operation: purgeRecord, envelope: 'ucxi' },
  'POST /v1/records/compact': { operation: compactRecord, envelope: 'ucxi' },
  'GET /v1/records/contents': { operation: listContents, envelope: 'ucxi' },
  'GET /v1/records/under-replicated': { operation: listShortOfReplicas, envelope: 'ucxi' },
  'GET /v1/records/unreadable': { operation: listUnreadable, envelope: 'ucxi' },
  'POST /v1/records/rm': { operation: removeContent, envelope: 'ucxi' },
} satisfies RouteTable;
