/**
 * Three operations on records at `ucxl://` addresses: NAVIGATE steps through the versions of an
 * address, ANNOUNCE advertises this host as a provider of content, and QUERY follows the links
 * between records that document decisions.
 * @module
 */

import { z } from 'zod';
import { readablePatterns } from '../../auth/scope.ts';
import { countParam, flagParam } from '../../base/api-input.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { BzzzError } from '../../base/errors.ts';
import * as o from '../../schemas/record-link-schemas.ts';
import { address, fileAddress } from '../../schemas/schemas.ts';
import { format } from '../../ucxl/address.ts';
import { parseConcrete } from '../../ucxl/parse.ts';
import { type BaseVersion, parseBase } from '../../ucxl/temporal.ts';
import { operation, type RouteTable } from '../core/operation.ts';
import { NAMED_FILE } from '../core/user-access.ts';
import { consistencyOf, consistencyParams } from './records.ts';

const MAX_STEPS = 1_000;
/** The longest chain of links to follow. A query visits at most 100,000 addresses. */
const MAX_DEPTH = 100_000;

const navigateQuery = z.strictObject({
  address: fileAddress,
  base: z.string().max(80).optional().meta({ description: 'Version number or content hash' }),
  direction: z.enum(['back', 'forward']).optional(),
  steps: countParam(MAX_STEPS).optional(),
  ...consistencyParams,
});
const linkQuery = z.strictObject({
  address: fileAddress,
  back: flagParam,
  type: o.linkType.optional(),
  depth: countParam(MAX_DEPTH).default(1),
  after: address.optional(),
  ...consistencyParams,
});

/** Returns the address of the version at which navigation starts. @throws INVALID_ADDRESS, BAD_REQUEST. */
function startAddress({ address: text, base }: z.output<typeof navigateQuery>): string {
  if (base === undefined) return text;
  const parsed = parseConcrete(text);
  if (parsed.temporal.form !== 'latest') {
    throw new BzzzError('BAD_REQUEST', 'both address and base specify a version', {
      hint: 'specify the version in only one of the two parameters',
    });
  }
  return format({ ...parsed, temporal: parseBaseParam(base) });
}

function parseBaseParam(text: string): BaseVersion {
  try {
    return parseBase(`${/^\d/.test(text) ? '*~' : '*='}${text}`, 0);
  } catch (cause) {
    throw new BzzzError('BAD_REQUEST', `invalid base version ${text}`, {
      why: 'base must be a version number (starting at 1) or a content hash',
      cause,
    });
  }
}

/** Returns the number of steps, which is negative for going back. */
function signedSteps({ direction, steps }: z.output<typeof navigateQuery>): number {
  if (direction !== undefined) return direction === 'back' ? -(steps ?? 1) : (steps ?? 1);
  if ((steps ?? 0) === 0) return 0;
  throw new BzzzError('BAD_REQUEST', `steps=${steps} requires a direction`, {
    hint: 'add direction=back or direction=forward',
  });
}

const navigate = operation({
  summary: 'Move forward or backward through the version history of an address',
  description:
    'Moves up to 1,000 `steps` from the version `base`. Moving past either end fails with ' +
    '`TEMPORAL_OUT_OF_RANGE`.',
  scope: 'read',
  users: NAMED_FILE,
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'files' },
  auditRead: 'record.navigate',
  query: navigateQuery,
  response: o.navigated,
  run: async ({ addresses }, { query }) =>
    addresses.navigate(startAddress(query), signedSteps(query), consistencyOf(query)),
});

const announce = operation({
  summary: 'Fetch the content at an address and announce that this host provides it',
  scope: 'operate',
  budget: API_BUDGETS.work,
  retry: 'if-unsent',
  trust: { oneHost: 'files' },
  isReplicated: true,
  audit: 'record.announce',
  body: o.announceRequest,
  response: o.announced,
  isExpensive: true,
  run: ({ addresses }, { body }) => addresses.announce(body.address),
});

const listAnnouncers = operation({
  summary: 'List the hosts that have announced the content at an address',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'files' },
  auditRead: 'record.announcers',
  query: z.strictObject({ address: fileAddress }),
  response: o.announcers,
  isExpensive: true,
  run: ({ addresses }, { query }) => addresses.announcers(query.address),
});

const queryLinks = operation({
  summary:
    'List addresses linked to an address by decision records (1,000 per page, continue with `after`)',
  scope: 'read',
  users: NAMED_FILE,
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'files' },
  auditRead: 'record.query',
  query: linkQuery,
  response: o.linked,
  isExpensive: true,
  run: (
    { addresses },
    { query: { address: start, type, after, stale, consistent, ...query }, grant },
  ) =>
    addresses.query(start, {
      ...query,
      ...consistencyOf({ stale, consistent }),
      within: readablePatterns(grant),
      ...(type === undefined ? {} : { type }),
      ...(after === undefined ? {} : { after }),
    }),
});

export const recordLinkRoutes = {
  'GET /v1/records/navigate': { operation: navigate, envelope: 'ucxi' },
  'POST /v1/records/announce': { operation: announce, envelope: 'ucxi' },
  'GET /v1/records/announcers': { operation: listAnnouncers, envelope: 'ucxi' },
  'GET /v1/records/query': { operation: queryLinks, envelope: 'ucxi' },
} satisfies RouteTable;
