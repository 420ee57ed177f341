/**
 * The routes that read content, and their audit rows. These rows are written only if the setting
 * `audit.reads` is on. Pure.
 * @module
 */

import { detailsOf } from '../audit/event-mapping.ts';
import type { READ_ACTIONS } from '../audit/recorder.ts';
import type { AuditEvent } from '../audit/row.ts';
import { actorOf, type Grant } from '../auth/scope.ts';
import type { RouteName } from '../base/budgets.ts';
import type { BzzzError } from '../base/errors.ts';
import { asFields, outcomeOf } from './call-acts.ts';

/** Routes that return stored content, its versions or addresses, or a message to be signed. */
export const READ_ROUTES = {
  'GET /v1/records/get': 'record.get',
  'GET /v1/records/content': 'record.get',
  'GET /v1/records/resolve': 'record.resolve',
  'GET /v1/records/history': 'record.history',
  'GET /v1/records/navigate': 'record.navigate',
  'GET /v1/records/discover': 'record.discover',
  'GET /v1/records/query': 'record.query',
  'GET /v1/records/announcers': 'record.announcers',
  'GET /v1/records/contents': 'record.contents',
  'GET /v1/records/watch': 'record.watch',
  'GET /v1/sessions/:id/message': 'session.message',
  'GET /v1/sessions/:id/review': 'session.review',
} as const satisfies Partial<Record<RouteName, (typeof READ_ACTIONS)[number]>>;

export interface ReadRecord {
  readonly granted: Grant;
  readonly address: string | undefined;
  /** The session in the path. */
  readonly id: string | undefined;
  readonly result: unknown;
  readonly error: BzzzError | undefined;
}

/** The row never has the content. */
export function actOfRead(action: string, read: ReadRecord): AuditEvent {
  const { granted, address, id, result, error } = read;
  return {
    actor: actorOf(granted),
    action,
    ...(address === undefined ? {} : { address }),
    outcome: outcomeOf(error),
    details: {
      ...detailsOf({ id, code: error?.code }, ['id', 'code']),
      ...detailsOf(Array.isArray(result) ? {} : asFields(result), ['version', 'pin']),
    },
  };
}
