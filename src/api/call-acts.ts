/**
 * Writes a control call down for the audit log: who called, what it was about, and how it ended.
 * Fields of requests are taken by name, so that a passphrase, a message, a token or a share cannot
 * get into the log. Pure.
 * @module
 */

import { detailsOf } from '../audit/event-mapping.ts';
import type { AuditEvent, Detail, Outcome } from '../audit/row.ts';
import { actorOf, type Grant } from '../auth/scope.ts';
import type { BzzzError } from '../base/errors.ts';
import { redactText } from '../system/log/redact.ts';
import type { Call, Route } from './route.ts';

/** What is there of a call, which may have been refused before its body was read. */
export interface CallRecord {
  readonly granted: Grant;
  readonly params: Readonly<Record<string, string>>;
  readonly call: Call | undefined;
  /** Query and JSON body before they were checked. Only the key and the address are taken. */
  readonly unchecked: readonly unknown[];
  readonly result: unknown;
  readonly error: BzzzError | undefined;
}

/** Exit codes of refusals; see base/errors.ts. */
const REFUSED = 7;

/** Fields of a request that a row may have. */
const DETAILS: readonly string[] = [
  'suite',
  'threshold',
  'parties',
  'participants',
  'requesters',
  'purpose',
  'policy',
  'role',
  'noVoter',
  'hosts',
  'ttlMs',
  'voters',
  'cluster',
  'nodeName',
  'backend',
  'percent',
  'kind',
  'subject',
  'wipe',
  'written',
  'fresh',
  'createdAt',
  'reason',
  'before',
  'seq',
  'meta',
];

export const outcomeOf = (error: BzzzError | undefined): Outcome =>
  error === undefined ? 'ok' : error.exit === REFUSED ? 'refused' : 'failed';

/**
 * @returns undefined for a route that only reads, or a call that is not worth a row. Strangers
 * could fill the log with theirs.
 */
export function actOfCall(route: Route, made: CallRecord): AuditEvent | undefined {
  const { act } = route;
  if (act === undefined || made.granted === 'anyone') return undefined;
  const { granted, params, call, unchecked, result, error } = made;
  const told = toldOf(act, call, result);
  if (told === undefined) return undefined;
  const fields = { ...asFields(call?.query), ...asFields(call?.body) };
  const named = call === undefined ? Object.assign({}, ...unchecked.map(asFields)) : fields;
  const key = isOfKey(route) ? (params.name ?? firstText(named, 'key', 'name')) : undefined;
  const peer = firstText(fields, 'peer', 'to');
  const address = firstText(named, 'address', 'content');
  return {
    actor: actorOf(granted),
    action: told.action ?? act.action,
    ...(key === undefined ? {} : { key }),
    ...(peer === undefined ? {} : { peer }),
    ...(address === undefined ? {} : { address }),
    outcome: told.outcome ?? outcomeOf(error),
    details: {
      ...paramsOf(params),
      ...detailsOf(fields, DETAILS),
      ...told.details,
      ...(error === undefined ? {} : { code: error.code, ...detailsOf(error.details, ['rule']) }),
    },
  };
}

const isOfKey = ({ path }: Route): boolean => path.startsWith('/v1/keys') || path === '/v1/sign';

/** Whether the JSON body of a route may be the only place that names its key. */
export const namesKeyInBody = (route: Route): boolean =>
  route.act !== undefined && isOfKey(route) && !route.path.includes(':name');

const firstText = (
  fields: Readonly<Record<string, unknown>>,
  ...names: readonly string[]
): string | undefined =>
  names.map((name) => fields[name]).find((value) => typeof value === 'string');

/** Also for a failed call, whose body may be what made it fail. */
function toldOf({ told }: NonNullable<Route['act']>, call: Call | undefined, result: unknown) {
  if (told === undefined) return {};
  try {
    return told(call, result);
  } catch {
    return {};
  }
}

export const asFields = (value: unknown): Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null ? { ...value } : {};

/** Names in the path, except for that of a key. */
const paramsOf = ({ id, component }: CallRecord['params']): Record<string, Detail> => ({
  ...(id === undefined ? {} : { id: redactText(id) }),
  ...(component === undefined ? {} : { component }),
});
