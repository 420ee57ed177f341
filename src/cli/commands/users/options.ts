/**
 * The options and files from which the `user` and `access` commands build users.
 * @module
 */

import { oidcCredential } from '../../../access/claims.ts';
import { HISTORY_FILE_BYTES } from '../../../access/history-file.ts';
import { permissionSyntax } from '../../../access/permissions.ts';
import type { Credential, User } from '../../../access/types.ts';
import { BzzzError } from '../../../base/errors.ts';
import { quoted } from '../../../base/escape.ts';
import { fileText } from '../../../base/file-text.ts';
import { sourceName } from '../../../base/pipes-shell.ts';
import { D } from '../../../base/setting.ts';
import { limitText } from '../../../base/size-text.ts';
import type { Context } from '../../terminal/context.ts';
import { durationMs } from '../../terminal/duration.ts';
import type { Command } from '../../terminal/examples.ts';
import { checkOneStdin, commaList, readFileOrStdin, repeated } from '../../terminal/input.ts';
import { isPastedKey, sshFingerprints } from '../../terminal/ssh-key-file.ts';
import { checkPermission, parseAllow } from './list-yaml.ts';
import { SKIP_PROVIDER_CHECK } from './providers.ts';

const KEY_FILE_BYTES = 65_536;

export interface UserOptions {
  readonly sshKey?: readonly string[];
  readonly may?: readonly string[];
  readonly allow?: readonly string[];
  readonly admin?: boolean;
  readonly ttl?: string;
  readonly out?: string;
  readonly issuer?: string;
  readonly client?: string;
  readonly claim?: readonly string[];
}

export const SSH_KEY = [
  '--ssh-key <file>',
  'Add SSH public keys from a file, a pasted line or a fingerprint (can be repeated)',
  repeated,
] as const;
export const MAY = [
  '--may <permissions>',
  `Comma-separated permissions: ${permissionSyntax('user')}`,
  commaList,
] as const;
export const ALLOW = [
  '--allow <key=rule>',
  'Allow signing with a key only within a rule, such as tls=x509:dns=wiki.lab (can be repeated)',
  repeated,
] as const;

export const addCredentialOptions = (command: Command): Command =>
  command
    .option(...SSH_KEY)
    .option('--out <file>', 'Generate a key, and write it to a new login file (mode 0600)')
    .option('--issuer <url>', 'Add an identity at this OpenID Connect provider')
    .option(...SKIP_PROVIDER_CHECK)
    .option('--client <id>', 'Client ID at the provider, for a person who signs in with a browser')
    .option(
      '--claim <name=value>',
      'Claim that the ID token must have (can be repeated)',
      repeated,
    );

export const usage = (message: string, hint: string): BzzzError =>
  new BzzzError('BAD_USAGE', message, { hint });

export async function readText(
  { io }: Context,
  path: string,
  maxBytes = HISTORY_FILE_BYTES,
): Promise<string> {
  const tooLarge = (what: string): BzzzError =>
    new BzzzError('TOO_LARGE', `${what} is larger than ${limitText(maxBytes)}`, {
      hint: 'check that this is the right file',
    });
  const bytes = await readFileOrStdin(path, io.stdin, maxBytes, tooLarge);
  return fileText(bytes, path === '-' ? 'standard input' : path);
}

/** @param value a file, `-`, a pasted key or a fingerprint. */
export const readFingerprints = async (
  context: Context,
  option: string,
  value: string,
): Promise<readonly string[]> =>
  isPastedKey(value)
    ? sshFingerprints(value, `the value of ${option}`)
    : sshFingerprints(await readText(context, value, KEY_FILE_BYTES), sourceName(value));

function identityOf({ issuer, client, claim = [] }: UserOptions): readonly Credential[] {
  if (issuer === undefined) {
    if (client === undefined && claim.length === 0) return [];
    throw usage('--client and --claim require --issuer', "add --issuer with the provider's URL");
  }
  const claims = claim.map((text) => {
    const at = text.indexOf('=');
    if (at > 0) return [text.slice(0, at).trim(), text.slice(at + 1).trim()] as const;
    throw usage(`invalid claim ${quoted(text)}`, 'write NAME=VALUE, such as email=ada@example.org');
  });
  return [oidcCredential(issuer, client, claims)];
}

/** The result does not depend on the order of the options, or on the form of a key. */
export async function readGrants(
  context: Context,
  options: UserOptions,
): Promise<Pick<User, 'credentials' | 'may' | 'allow'>> {
  const { sshKey = [], may = [], allow = [] } = options;
  checkOneStdin(sshKey);
  const sorted = (texts: readonly string[]): readonly string[] => [...new Set(texts)].sort();
  const keys = await Promise.all(sshKey.map((one) => readFingerprints(context, '--ssh-key', one)));
  return {
    credentials: [
      ...sorted(keys.flat()).map((fingerprint) => ({ type: 'ssh', fingerprint }) as const),
      ...identityOf(options),
    ],
    may: sorted(may).map(checkPermission),
    allow: sorted(allow).map(parseAllow),
  };
}

/** Returns null for `--ttl never`. */
export function expiryOf({ ttl }: UserOptions): number | null | undefined {
  if (ttl === undefined) return undefined;
  if (ttl === 'never') return null;
  const ms = durationMs('--ttl', ttl);
  if (ms >= 1_000 && ms <= 36_500 * D) return Date.now() + ms;
  throw usage(`invalid value "${ttl}" for --ttl`, 'specify a duration from 1s to 36500d, or never');
}
