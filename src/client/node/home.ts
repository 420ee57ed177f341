/**
 * Finds the user's home directory, and the folders of bzzz in it. A service account may not have one.
 * @module
 */
import { existsSync } from 'node:fs';
import { userInfo } from 'node:os';
import { isAbsolute, join } from 'node:path';

type Variables = Readonly<Record<string, string | undefined>>;

/**
 * Returns `HOME`, or else the directory in the user's passwd entry, or undefined if that is not an
 * absolute path.
 */
export function homeDirectory(env: Variables = process.env): string | undefined {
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

/**
 * Returns the `bzzz` folder in an XDG base directory. The specification requires relative paths to
 * be ignored.
 * @returns undefined if the variable is not set and the user has no home directory.
 */
export function xdgFolder(env: Variables, variable: string, belowHome: string): string | undefined {
  const given = env[variable] ?? '';
  if (isAbsolute(given)) return join(given, 'bzzz');
  const home = homeDirectory(env);
  return home === undefined ? undefined : join(home, belowHome, 'bzzz');
}

export const stateFolder = (env: Variables): string | undefined =>
  xdgFolder(env, 'XDG_STATE_HOME', '.local/state');

export function savedLoginPath(env: Variables): string | undefined {
  const state = stateFolder(env);
  return state && join(state, 'login.json');
}

export const hasSavedLogin = (env: Variables): boolean => existsSync(savedLoginPath(env) ?? '');
