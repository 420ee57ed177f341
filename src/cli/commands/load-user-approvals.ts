/**
 * Loads user-approvals.ts only for a user who is logged in, because its message decoders are slow
 * to load. `top` and the `session` commands share it.
 * @module
 */
import type { Context } from '../terminal/context.ts';
import type { UserApprovals } from './user-approvals.ts';

/** Returns undefined unless a user is logged in. */
export async function userApprovals(context: Context): Promise<UserApprovals | undefined> {
  const login = await context.login();
  return login && new (await import('./user-approvals.ts')).UserApprovals(context, login);
}
