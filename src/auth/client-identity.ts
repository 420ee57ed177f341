/**
 * A client's self-reported identity: its Unix user, and whether it is the MCP server. Node.js cannot
 * read the peer credentials of a Unix socket, so the daemon records these claims without verifying
 * them. They never give a client any rights.
 * @module
 */
import {
  CLIENT_HEADER,
  OPERATION_HEADER,
  OPERATION_ID,
  USER_HEADER,
  USER_NAME,
} from '../base/token-text.ts';
import { actorOf, type Grant } from './scope.ts';

export interface ClientIdentity {
  readonly user?: string | undefined;
  readonly isMcp?: boolean;
  readonly operationId?: string | undefined;
}

const isLocal = (grant: Grant): boolean => ['owner', 'group'].includes(actorOf(grant));

/** Reads a client's claims. A token's name identifies its user, so its user claim is ignored. */
export function clientIdentity(
  grant: Grant,
  header: (name: string) => string | undefined,
): ClientIdentity {
  const user = header(USER_HEADER) ?? '';
  return {
    user: isLocal(grant) && USER_NAME.test(user) ? user : undefined,
    isMcp: header(CLIENT_HEADER) === 'mcp',
    operationId: header(OPERATION_HEADER)?.match(OPERATION_ID)?.[0],
  };
}

/** The label of a caller, as requesters and approvers see it (`src/mpc/sessions/approver.ts`). */
export function callerOf(grant: Grant, { user, isMcp }: ClientIdentity = {}): string {
  if (!isLocal(grant)) return actorOf(grant);
  if (isMcp === true) return 'mcp';
  return user === undefined ? actorOf(grant) : `user ${user}`;
}

/** The actor of an audit event, and the details that describe it further. */
export function auditIdentity(
  grant: Grant,
  { user, isMcp }: ClientIdentity = {},
): { readonly actor: string; readonly details: Readonly<Record<string, string>> } {
  const actor = actorOf(grant);
  const details = user === undefined ? {} : { user };
  if (isMcp !== true) return { actor, details };
  return isLocal(grant)
    ? { actor: 'mcp', details: { socket: actor, ...details } }
    : { actor, details: { client: 'mcp' } };
}
