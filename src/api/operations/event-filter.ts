/**
 * Filters and redacts the node's events for one subscriber. Pure.
 * @module
 */
import { z } from 'zod';
import { allows, type Grant } from '../../auth/scope.ts';
import { text } from '../../base/api-schemas.ts';
import { ROLES, type Role } from '../../roster/types.ts';
import type { NodeEvent } from '../../system/log/events.ts';

/**
 * Removes the join token from a `session.gathering` event, unless the client has the scope
 * `operate`. The event announces a key generation that waits for participants, and the token would
 * let the client enroll a host.
 */
export function redactEvent(grant: Grant, event: NodeEvent): NodeEvent {
  const isTrusted = typeof grant === 'string' || allows(grant, 'operate');
  if (isTrusted || event.kind !== 'session.gathering') return event;
  const { token: _, ...data } = event.data;
  return { ...event, data };
}

/** An event must match every filter that is given. */
export const eventQuery = z.strictObject({
  /** A prefix of the event kind, such as `session.`. */
  kind: text(64).optional(),
  /** A session id or a prefix of one. */
  session: text(64).optional(),
  /** Matches the event's field `state` or the last word of its kind, such as `completed`. */
  state: text(32).optional(),
  /** The role of the host that the event comes from or is about. */
  role: z.enum(ROLES).optional(),
});
export type EventQuery = z.output<typeof eventQuery>;

/** @param roleOf returns the role of a member, or of this host if the id is undefined. */
export function eventFilter(
  { kind = '', session = '', state, role }: EventQuery,
  roleOf: (peerId: string | undefined) => Role | undefined,
): (event: Pick<NodeEvent, 'kind' | 'data'>) => boolean {
  return (event) => {
    const { sessionId = '', state: eventState, author, peerId } = event.data;
    const about = [author, peerId].find((peer) => typeof peer === 'string');
    return (
      event.kind.startsWith(kind) &&
      String(sessionId).startsWith(session) &&
      (state === undefined || state === eventState || event.kind.endsWith(`.${state}`)) &&
      (role === undefined || role === roleOf(about))
    );
  };
}
