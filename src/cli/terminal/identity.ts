/**
 * The request headers with which the command line tells the local daemon who runs it, for the audit
 * log and for approvals.
 * @module
 */
import { USER_HEADER, USER_NAME } from '../../base/token-text.ts';
import { loginName } from '../../system/login-name.ts';

/** Names the Unix user. Under `sudo`, that is the user who ran `sudo`. */
export function userHeaders(
  env: Readonly<Record<string, string | undefined>>,
): Readonly<Record<string, string>> {
  const user = env.SUDO_USER || loginName();
  return user !== undefined && USER_NAME.test(user) ? { [USER_HEADER]: user } : {};
}
