/**
 * The name of the Unix user that runs this process.
 * @module
 */
import { userInfo } from 'node:os';

export function loginName(): string | undefined {
  try {
    return userInfo().username;
  } catch {
    // The user ID has no entry in the password database, which is common in containers.
    return undefined;
  }
}
