/**
 * The request headers with which the command line tells the local daemon who runs it, for the audit
 * log and for approvals.
 * @module
 */
import { userInfo } from 'node:os';
import { USER_HEADER, USER_NAME } from '../../base/token-text.ts';

/** Names the Unix user. Under `sudo`, that is the user who ran `sudo`. */
export function userHeaders(
  env: Readonly<Record<string, string | undefined>>,
): Readonly<Record<string, string>> {
  const user = env.SUDO_USER || loginName();
  return user !== undefined && USER_NAME.test(user) ? { [USER_HEADER]: user } : {};
}

function loginName(): string | undefined {
  try {
    return userInfo().username;
  } catch {
    // The user ID has no entry in the password database, which is common in containers.
    return undefined;
  }
}
