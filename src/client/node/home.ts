/**
 * Finds the user's home directory. A service account may not have one.
 * @module
 */
import { userInfo } from 'node:os';
import { isAbsolute } from 'node:path';

/**
 * Returns `HOME`, or else the directory in the user's passwd entry, or undefined if that is not an
 * absolute path.
 */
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
