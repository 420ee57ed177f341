/**
 * Routes for those operations of UCXL that no other route has: ANNOUNCE, NAVIGATE and QUERY.
 * docs/ucxl.md says where all of them are.
 * @module
 */
import { z } from 'zod';
import { BzzzError } from '../base/errors.ts';
import * as o from '../node/schemas/operation-schemas.ts';
import { address } from '../node/schemas/schemas.ts';
import { format } from '../ucxl/address.ts';
import { parseConcrete } from '../ucxl/parse.ts';
import { type BaseVersion, parseBase } from '../ucxl/temporal.ts';
import type { Route } from './route.ts';
import { countParam, flagParam, route } from './route.ts';

/** Versions that one walk passes. */
const STEPS = 1_000;
/** Links in a row. A question reaches at most 100,000 addresses. */
const DEPTH = 100_000;

const navigateQuery = z.strictObject({
  address,
  base: z.string().max(80).optional().meta({ description: 'a version number, or a pin' }),
  direction: z.enum(['back', 'forward']).optional(),
  steps: countParam(STEPS).optional(),
});
const linkQuery = z.strictObject({
  address,
  back: flagParam,
  type: o.linkType.optional(),
  depth: countParam(DEPTH).default(1),
  after: address.optional(),
});

/** The address with the version at which a walk begins. @throws INVALID_ADDRESS, BAD_REQUEST. */
function beginningOf({ address: text, base }: z.output<typeof navigateQuery>): string {
  if (base === undefined) return text;
  const asked = parseConcrete(text);
  if (asked.temporal.form !== 'latest') {
    throw new BzzzError('BAD_REQUEST', 'address and base both name a version', {
      hint: 'leave one of them away',
    });
  }
  return format({ ...asked, temporal: baseOf(base) });
}

function baseOf(text: string): BaseVersion {
  try {
    return parseBase(`${/^\d/.test(text) ? '*~' : '*='}${text}`, 0);
  } catch (cause) {
    throw new BzzzError('BAD_REQUEST', `base ${text} names no version`, {
      why: 'a version is a number from 1, or a pin',
      cause,
    });
  }
}

function stepsOf({ direction, steps }: z.output<typeof navigateQuery>): number {
  if (direction !== undefined) return direction === 'back' ? -(steps ?? 1) : (steps ?? 1);
  if ((steps ?? 0) === 0) return 0;
  throw new BzzzError('BAD_REQUEST', `${steps} steps in which direction?`, {
    hint: 'add direction=back or direction=forward',
  });
}

export const operationRoutes: readonly Route[] = [
  route('GET /v1/records/navigate', {
    scope: 'read',
    doc: 'The version some steps before or after another one, and those between',
    query: navigateQuery,
    response: o.navigated,
    wrapping: 'ucxi',
    handle: async ({ services, query }) => services.navigate(beginningOf(query), stepsOf(query)),
  }),
  route('POST /v1/records/announce', {
    scope: 'operate',
    act: 'record.announce',
    doc: 'Takes the content at an address to this host, and tells others that it is here',
    body: o.announceRequest,
    response: o.announced,
    wrapping: 'ucxi',
    isWork: true,
    handle: ({ services, body }) => services.announce(body.address),
  }),
  route('GET /v1/records/announcers', {
    scope: 'read',
    doc: 'Members that announced the content at an address',
    query: z.strictObject({ address }),
    response: o.announcers,
    wrapping: 'ucxi',
    isWork: true,
    handle: ({ services, query }) => services.announcers(query.address),
  }),
  route('GET /v1/records/query', {
    scope: 'read',
    doc: 'Addresses that decisions link with one, up to 1,000; `after` asks for more',
    query: linkQuery,
    response: o.linked,
    wrapping: 'ucxi',
    isWork: true,
    handle: ({ services, query: { address: start, type, after, ...query } }) =>
      services.query(start, {
        ...query,
        ...(type === undefined ? {} : { type }),
        ...(after === undefined ? {} : { after }),
      }),
  }),
];
