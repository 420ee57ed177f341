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

/** The folder of the cluster, in a program or shell that `bzzz dev` or `bzzz demo` has set up. */
export function temporaryCluster(env: Variables): string | undefined {
  const folder = env.TEMPORARY_BZZZ_CLUSTER ?? '';
  return isAbsolute(folder) ? folder : undefined;
}

/**
 * Returns the `bzzz` folder in an XDG base directory. The specification requires relative paths to
 * be ignored. For a temporary cluster, the path is moved below the cluster's folder, as by chroot.
 * This hides the real login and node, and still separates test users who have different homes.
 * @returns undefined if the variable is not set and the user has no home directory.
 */
function xdgFolder(env: Variables, variable: string, belowHome: string): string | undefined {
  const given = env[variable] ?? '';
  const home = homeDirectory(env);
  const base = isAbsolute(given) ? given : home && join(home, belowHome);
  const cluster = temporaryCluster(env);
  if (cluster === undefined) return base && join(base, 'bzzz');
  // The inner `join` removes any `..`, which could otherwise leave the cluster's folder.
  return join(cluster, 'root', join('/', base ?? belowHome), 'bzzz');
}

export const dataFolder = (env: Variables): string | undefined =>
  xdgFolder(env, 'XDG_DATA_HOME', '.local/share');

export const stateFolder = (env: Variables): string | undefined =>
  xdgFolder(env, 'XDG_STATE_HOME', '.local/state');

export function savedLoginPath(env: Variables): string | undefined {
  const state = stateFolder(env);
  return state && join(state, 'login.json');
}

export const hasSavedLogin = (env: Variables): boolean => existsSync(savedLoginPath(env) ?? '');
