/**
 * Adapts an error's hint to how the command connected: by socket, saved login, login file or token,
 * to a real or a temporary cluster. A daemon cannot tell these apart, so its hints assume the most
 * common case. This module is loaded only when it is needed.
 * @module
 */

import { existsSync } from 'node:fs';
import type { BzzzError } from '../../base/errors.ts';
import { forLoginFile, OR_READ_STALE, OR_WRITE_OFFLINE } from '../../base/hints.ts';
import { hasSavedLogin, temporaryCluster } from '../../base/home-shell.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { systemAdvice } from '../../base/system-reason.ts';
import { hasTokens, loginFromEnv } from '../../client/node/token-variables.ts';
import {
  findSocket,
  hasIdentity,
  hasService,
  isNodeNamed,
  SYSTEM,
} from '../../node/control-socket/find-socket.ts';
import { changed } from './cli-error.ts';
import type { Context } from './context.ts';
import { foreignFileAdvice } from './file-owner.ts';

/** Options that can select a connection without the rights of the daemon's owner. */
const CONNECTION_OPTIONS = ['--socket', '--token-file', '--endpoint'];
/** Errors whose hint may advise a login. */
const REFUSALS = ['NO_TOKEN', 'UNAUTHORISED', 'REFUSED_BY_POLICY'];
/** The commands that read before they write, and whose `--ack local` also allows a stale read. */
const WRITES_OFFLINE = ['put', 'rm'];

/**
 * @param command such as `key create`.
 * @param hasStale whether the command has the option `--stale`.
 */
export async function withCallerHints(
  error: BzzzError,
  context: Context,
  command: string,
  argv: readonly string[],
  hasStale = false,
): Promise<BzzzError> {
  const isGeneric = error.hint === systemAdvice(error.cause);
  const foreign = isGeneric ? await foreignFileAdvice(error) : undefined;
  if (foreign !== undefined) return changed(error, foreign);
  // The hints of `login` are about the login that it is creating.
  let hint = command === 'login' ? error.hint : await hintFor(error, context, argv);
  if (!hasStale)
    hint = hint.replace(OR_READ_STALE, WRITES_OFFLINE.includes(command) ? OR_WRITE_OFFLINE : '');
  // Only this command repeats --force. A faulty host must not make other hosts recommend it.
  if (error.code === 'APPROVAL_REQUIRED' && argv.includes('--force'))
    hint = hint.replace(/bzzz roster remove \w+/, '$& --force');
  const { env } = context.io;
  const isHidden = error.code === 'NO_TOKEN' && temporaryCluster(env) && !hasSavedLogin(env);
  return changed(error, {
    hint: context.advice(hint),
    ...(isHidden && { why: `${error.reason}; a temporary cluster hides your real login` }),
  });
}

async function hintFor(
  { code, hint, details }: BzzzError,
  context: Context,
  argv: readonly string[],
): Promise<string> {
  if (code === 'UNAUTHORISED' && details.scope === 'owner')
    return ownerHint(context, details.byToken === true, argv);
  if (context.openedLogin === 'saved') return hint;
  if (context.openedLogin === 'file') return forLoginFile(hint);
  if (REFUSALS.includes(code) && hint.includes('bzzz login'))
    return (await unusedLogin(context)) ?? hint;
  if (code !== 'DAEMON_UNREACHABLE' || details.socket === undefined) return hint;
  const { socket, dataDir } = context.options;
  if ((socket ?? dataDir) !== undefined) return hint;
  const cluster = temporaryCluster(context.io.env);
  if (cluster !== undefined && !existsSync(cluster))
    return "this shell's temporary cluster has been deleted; open a new shell, or run `bzzz dev` again and set the variables that it prints";
  const login = await unusedLogin(context);
  return login === undefined ? hint : `${hint}. Alternatively, ${login}`;
}

/** Names what takes precedence over the saved login. Undefined if there is none, or if it is used. */
async function unusedLogin(context: Context): Promise<string | undefined> {
  const { tokenFile, socket, dataDir } = context.options;
  const { env } = context.io;
  if (!hasSavedLogin(env) || (await context.usesSavedLogin())) return undefined;
  const explain = (cause: string, remedy = 'add --login'): string =>
    `${remedy} to use your saved login, over which ${cause} takes precedence`;
  if (tokenFile !== undefined) return explain('that option', 'replace --token-file with --login');
  if (socket !== undefined) return explain('--socket');
  if (dataDir !== undefined) return explain('--data-dir');
  if (hasTokens(env)) return explain(env.BZZZ_TOKEN ? 'BZZZ_TOKEN' : 'BZZZ_TOKEN_FILE');
  if (loginFromEnv(env) === false) return explain('BZZZ_LOGIN=0');
  if (await context.isRemote()) return explain('the configured token');
  const settings = await context.settings();
  const { dataDir: own } = settings.config;
  const isOwn = isNodeNamed(settings) || (await hasIdentity(own));
  const cause = `the data directory ${isOwn ? own : SYSTEM.dataDir}`;
  return explain(cause, 'add --login or set BZZZ_LOGIN=1');
}

/** For a command that finds or creates a data directory which hides the saved login. */
export async function mentionUnusedLogin(context: Context): Promise<void> {
  if (context.openedLogin === 'file') return;
  const { socket, dataDir } = context.options;
  const text = (socket ?? dataDir) === undefined ? await unusedLogin(context) : undefined;
  if (text !== undefined) context.warn([text]);
}

/** For a command that only the daemon's owner may run. */
async function ownerHint(
  context: Context,
  hasToken: boolean,
  argv: readonly string[],
): Promise<string> {
  const isConnection = (word: string): boolean =>
    CONNECTION_OPTIONS.includes(word.split('=', 1)[0] ?? '');
  // Drop the connection options, because the owner would be refused through them too.
  const words = argv.filter(
    (word, i) =>
      word !== '--login' && !isConnection(word) && !CONNECTION_OPTIONS.includes(argv[i - 1] ?? ''),
  );
  const typed = words.map(shellQuote).join(' ');
  const { endpoint, tokenFile } = context.options;
  if ((endpoint ?? tokenFile) !== undefined) return `on the remote host, run: sudo bzzz ${typed}`;
  const { env } = context.io;
  const settings = await context.settings();
  if (context.openedLogin === 'saved') {
    if (!(await hasIdentity(settings.config.dataDir)))
      return `on a host of the cluster, run: sudo bzzz ${typed}`;
    return `to use your own daemon instead of the login, run: ${env.BZZZ_LOGIN ? 'BZZZ_LOGIN=0 ' : ''}bzzz ${typed}`;
  }
  if (hasToken)
    return `on the host itself, without BZZZ_TOKEN or BZZZ_TOKEN_FILE, run: sudo bzzz ${typed}`;
  // Root finds no daemon other than the system service.
  const isService = (await findSocket(settings)).path === SYSTEM.groupSocket;
  return isService || (await hasService())
    ? `sudo bzzz ${typed}`
    : `as the user that runs the daemon, run: bzzz ${typed}`;
}
