/**
 * The login that `bzzz login` saves for a Unix user. `login.json` in the state folder has the link
 * and says where the credential is. The folder `login/ID` beside it has the login key and the tokens.
 * @module
 */

import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { BzzzError, errorText, systemCode, toBzzzError } from '../../base/errors.ts';
import { LOGIN_COMMAND } from '../../base/hints.ts';
import { savedLoginPath } from '../../base/home-shell.ts';
import { makeDirs } from '../../base/make-dirs-shell.ts';
import { checkPrivate } from '../../base/secret-file-shell.ts';
import { fieldsOf, isLink, matches } from '../../client/known-hosts.ts';
import { Login, type LoginDeps, type LoginProfile } from '../../client/node/login.ts';
import type { Prover } from '../../client/node/login-keys.ts';
import { LoginStore, parseJson, writePrivate } from '../../client/node/login-store.ts';
import type { ProverIo } from './ssh-keys.ts';

const LOG_IN = `run ${LOGIN_COMMAND}; an administrator gets the link from \`bzzz access link\``;

const notLoggedIn = (): BzzzError =>
  new BzzzError('NO_TOKEN', 'you are not logged in', {
    why: 'this Unix user has no saved login, or has logged out since this program started',
    hint: LOG_IN,
  });

/** The programs that prove an identity are loaded only for a renewal. */
export const createProver = (io: ProverIo): Prover => ({
  async signDelegation(credential, content) {
    const { signAsUser } = await import('./ssh-keys.ts');
    return signAsUser('delegation@bzzz', content, { ...io, credential });
  },
  async idToken(source, binding) {
    const { fetchIdToken } = await import('./id-token.ts');
    return fetchIdToken(source, binding, io);
  },
});

/** The code NO_TOKEN keeps queued writes waiting until the user has logged in again. */
function cannotRenew(thrown: unknown): never {
  if (toBzzzError(thrown).code === 'INTERRUPTED') throw thrown;
  throw new BzzzError('NO_TOKEN', 'cannot renew the login', {
    why: errorText(thrown),
    hint: 'run `bzzz login` in a terminal',
  });
}

const cachesOf = (path: string): string => join(dirname(path), 'login');

const REQUIRED_FIELD = new Map<unknown, string>([
  ['key', 'seed'],
  ['ssh', 'fingerprint'],
  ['browser', 'issuer'],
  ['command', 'command'],
]);

function readProfile(path: string): LoginProfile {
  let profile: unknown;
  try {
    // The file can name a command to run, so nobody else may have written it.
    checkPrivate(path, statSync(path), LOG_IN);
    profile = parseJson(readFileSync(path, 'utf8'));
  } catch (cause) {
    if (cause instanceof BzzzError) throw cause;
    if (systemCode(cause) === 'ENOENT') throw notLoggedIn();
    throw new BzzzError('DISK_FAILED', `cannot read the saved login ${path}`, { cause });
  }
  const { id, link, credential } = fieldsOf(profile);
  const source = fieldsOf(credential);
  const isComplete = typeof source[REQUIRED_FIELD.get(source.type) ?? ''] === 'string';
  if (matches(id, /^[0-9a-f]{32}$/) && isLink(link) && isComplete) return profile as LoginProfile;
  throw new BzzzError('BAD_CONFIG', `the saved login ${path} is damaged`, {
    why: 'it is not a file that `bzzz login` wrote',
    hint: `run ${LOGIN_COMMAND} again, or \`bzzz logout\``,
  });
}

/** Returns the path of the saved login, and those of its SSH key. */
export function savedLoginFiles(env: NodeJS.ProcessEnv): readonly string[] {
  const path = savedLoginPath(env);
  if (path === undefined) return [];
  try {
    const { file } = fieldsOf(readProfile(path).credential);
    return typeof file === 'string' ? [path, file, `${file}.pub`] : [path];
  } catch {
    // A command that uses the login reports why it cannot be read.
    return [path];
  }
}

/** @throws NO_TOKEN if there is none; BAD_CONFIG, LOOSE_PERMISSIONS, DISK_FAILED. */
export function readSavedLogin(io: ProverIo, onWarning?: LoginDeps['onWarning']): Login {
  const path = savedLoginPath(io.env);
  if (path === undefined) throw notLoggedIn();
  const profile = readProfile(path);
  const { signDelegation, idToken } = createProver(io);
  return new Login(profile, new LoginStore(join(cachesOf(path), profile.id)), {
    onWarning,
    prover: {
      signDelegation: (source, content) => signDelegation(source, content).catch(cannotRenew),
      async idToken(source, binding) {
        if (source.type === 'browser' && (io.tell === undefined || io.isBackground))
          cannotRenew('you must sign in with a browser again');
        return idToken(source, binding).catch(cannotRenew);
      },
    },
    checkActive() {
      if (readProfile(path).id !== profile.id) throw notLoggedIn();
    },
  });
}

/**
 * Replaces the saved login.
 * @param store the state of the new login, in memory.
 * @throws BAD_CONFIG, DISK_FAILED.
 */
export async function saveLogin(
  env: NodeJS.ProcessEnv,
  profile: LoginProfile,
  store: LoginStore,
): Promise<void> {
  const path = savedLoginPath(env);
  const hint = 'set XDG_STATE_HOME to a writable directory';
  if (path === undefined)
    throw new BzzzError('BAD_CONFIG', 'cannot save the login without a home directory', { hint });
  const caches = cachesOf(path);
  try {
    await makeDirs(join(caches, profile.id), 0o700);
    store.copyTo(join(caches, profile.id));
    writePrivate(path, `${JSON.stringify(profile, undefined, 2)}\n`);
    for (const id of readdirSync(caches)) if (id !== profile.id) remove(join(caches, id));
  } catch (cause) {
    throw new BzzzError('DISK_FAILED', `cannot save the login in ${path}`, { hint, cause });
  }
}

const remove = (path: string): void =>
  rmSync(path, { recursive: true, force: true, maxRetries: 3 });

/** @throws DISK_FAILED. */
export function deleteSavedLogin(env: NodeJS.ProcessEnv): void {
  const path = savedLoginPath(env);
  try {
    if (path !== undefined) for (const one of [path, cachesOf(path)]) remove(one);
  } catch (cause) {
    throw new BzzzError('DISK_FAILED', `cannot delete the saved login ${path}`, { cause });
  }
}
