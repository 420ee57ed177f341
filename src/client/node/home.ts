/**
 * The user's home directory, which a service account may not have.
 * @module
 */
import { userInfo } from 'node:os';
import { isAbsolute } from 'node:path';

/** `HOME`, or else the user's passwd entry. Undefined if neither is an absolute path. */
export function homeDirectory(
  env: Readonly<Record<string, string | undefined>> = process.env,
): string | undefined {
  const home = env.HOME || process.env.HOME || passwdHome();
  return isAbsolute(home) ? home : undefined;
}

function passwdHome(): string {
  try {
    return userInfo().homedir;
  } catch {
    // The uid has no passwd entry, which is common in containers.
    return '';
  }
}
