/**
 * Which events a client asked for, by the query parameters of `GET /v1/events`. Pure.
 * @module
 */
import { z } from 'zod';
import { allows, type Grant } from '../../auth/scope.ts';
import { text } from '../../base/api-schemas.ts';
import { ROLES, type Role } from '../../roster/types.ts';
import type { NodeEvent } from '../../system/log/events.ts';

/** Leaves out what lets a client do more than its token says: the token of a key that gathers. */
export function eventFor(granted: Grant, event: NodeEvent): NodeEvent {
  const isTrusted = typeof granted === 'string' || allows(granted, 'operate');
  if (isTrusted || event.kind !== 'session.gathering') return event;
  const { token: _, ...data } = event.data;
  return { ...event, data };
}

/** An event has to fit all that are given. */
export const eventQuery = z.object({
  /** Beginning of the kind, such as `session.`. */
  kind: text(64).optional(),
  /** Session id, or a beginning of it. */
  session: text(64).optional(),
  /** `completed`, `waiting`, ...: the last word of the kind, or the field `state` of the event. */
  state: text(32).optional(),
  /** Role of the host that the event comes from or is about. */
  role: z.enum(ROLES).optional(),
});
export type EventQuery = z.output<typeof eventQuery>;

/** @param roleOf gives the role of a member; of this host without an id. */
export function eventFilter(
  { kind = '', session = '', state, role }: EventQuery,
  roleOf: (peerId: string | undefined) => Role | undefined,
): (event: Pick<NodeEvent, 'kind' | 'data'>) => boolean {
  return (event) => {
    const { sessionId = '', state: told, author, peerId } = event.data;
    const about = [author, peerId].find((peer) => typeof peer === 'string');
    return (
      event.kind.startsWith(kind) &&
      String(sessionId).startsWith(session) &&
      (state === undefined || state === told || event.kind.endsWith(`.${state}`)) &&
      (role === undefined || role === roleOf(about))
    );
  };
}
