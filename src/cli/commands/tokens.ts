/**
 * The `token` commands: `create`, `rotate`, `certificate`, `ls` and `revoke`. Tokens give remote
 * programs scoped access to this host's API over HTTPS.
 * @module
 */
import { permissionSyntax } from '../../access/permissions.ts';
import { scopeLabel } from '../../auth/scope-label.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { fileBytes, fileText, trimmedLines } from '../../base/file-text.ts';
import { parseDuration } from '../../base/setting-values.ts';
import { containsToken, isToken, parseToken } from '../../base/token-text.ts';
import type { TokenView } from '../../schemas/token-schemas.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import { durationMs } from '../terminal/duration.ts';
import type { Command } from '../terminal/examples.ts';
import { commaList } from '../terminal/input.ts';
import { updateOutput, writeOutput } from '../terminal/output-file.ts';
import { fields, table, warningLines } from '../terminal/text.ts';

interface CreateOptions {
  readonly may: readonly string[];
  readonly ttl?: string;
  readonly name?: string;
  readonly out?: string;
}

async function create(context: Context, options: CreateOptions): Promise<void> {
  const { may, name, ttl, out } = options;
  const client = await context.client({ waitForStart: true });
  const ttlMs = ttl === undefined ? undefined : durationMs('--ttl', ttl);
  const body = { may, name, ttlMs };
  const created = await client.invoke('POST /v1/tokens', { body });
  if (out !== undefined) {
    try {
      await writeOutput(context, out, Buffer.from(`${created.token}\n`), {
        secret: true,
        create: true,
      });
    } catch (thrown) {
      // The token could not be saved, so revoke it. Otherwise an unusable token would keep the name
      // taken.
      await client.invoke('DELETE /v1/tokens/{id}', { path: { id: created.id } });
      throw thrown;
    }
    const { token: _, ...rest } = created;
    context.result({ ...rest, file: out }, tokenText, ({ file }) => [file]);
    return;
  }
  context.inform(
    `created token ${created.name} with scopes ${created.may.map(scopeLabel).join(', ')}, valid until ${created.expiresAt}`,
  );
  printSecret(context, created);
}

function printSecret(context: Context, issued: { readonly token: string }): void {
  context.inform('keep this token secret; it will not be shown again');
  context.result(
    issued,
    ({ token }) => `${token}\n`,
    ({ token }) => [token],
  );
}

/** Accepts a complete token too, but only its id is sent. */
const idOrName = (what: string): string => (containsToken(what) ? parseToken(what).id : what);

interface RotateOptions {
  readonly overlap?: string;
  readonly ttl?: string;
  readonly out?: string;
}

async function rotate(context: Context, what: string, options: RotateOptions): Promise<void> {
  const { overlap, ttl, out } = options;
  const body = {
    ttlMs: ttl === undefined ? undefined : durationMs('--ttl', ttl),
    overlapMs: overlap === undefined ? undefined : overlapMs(overlap),
  };
  const id = idOrName(what);
  // Ctrl-C must not separate the rotation from saving its secret.
  const client = await context.client({ waitForStart: true, uninterruptible: true });
  const request = () => client.invoke('POST /v1/tokens/{id}/rotate', { path: { id }, body });
  if (out === undefined) {
    const rotated = await request();
    context.inform(
      `rotated token ${rotated.name}, valid until ${rotated.expiresAt}; the old secret works until ${rotated.overlapEndsAt}`,
    );
    printSecret(context, rotated);
    return;
  }
  const { token: _, ...rest } = await updateOutput(
    context,
    out,
    { secret: true },
    async (before, write) => {
      const text = fileText(before ?? new Uint8Array(), out);
      const stale = await staleTokens(client, id, out, text);
      const rotated = await request();
      try {
        await write(fileBytes(withToken(text, stale, rotated.token), before));
      } catch (thrown) {
        await undoRotation(context, client, rotated);
        throw thrown;
      }
      return rotated;
    },
  );
  context.result({ ...rest, file: out }, tokenText, ({ file }) => [file]);
}

/** Returns the lines of a token file that are neither empty nor comments. */
const tokenLines = (text: string): readonly string[] =>
  trimmedLines(text).filter((line) => line !== '' && !line.startsWith('#'));

const overlapMs = (text: string): number =>
  parseDuration(text) === 0 ? 0 : durationMs('--overlap', text);

/**
 * Returns the lines of a token file that the new secret of `id` replaces. The tokens of other hosts
 * and other names stay.
 * @throws CONFLICT if the file is not a token file, or is that of another client.
 */
async function staleTokens(
  client: ControlClient,
  id: string,
  path: string,
  text: string,
): Promise<readonly string[]> {
  const lines = tokenLines(text);
  if (lines.length === 0) return [];
  const hint = 'specify another file with --out; the token was not rotated';
  if (!lines.every(isToken))
    throw new BzzzError('CONFLICT', `${path} exists and is not a token file`, { hint });
  const [known, { pin }] = await Promise.all([
    listAll(client),
    client.invoke('GET /v1/certificate'),
  ]);
  const names = new Map(known.map((token) => [token.id, token.name]));
  const name = names.get(id) ?? id;
  const ofHost = lines
    .map((line) => ({ line, ...parseToken(line) }))
    .filter((token) => token.pin === pin || names.has(token.id));
  // A token of this host that it no longer knows is useless, and is replaced too.
  const stale = ofHost.filter((token) => (names.get(token.id) ?? name) === name);
  const [other] = ofHost;
  if (stale.length > 0 || other === undefined) return stale.map(({ line }) => line);
  throw new BzzzError(
    'CONFLICT',
    `${path} contains the token ${names.get(other.id)}, not ${name}`,
    { hint },
  );
}

/** Puts a token in place of the first stale line and deletes the others, or else appends it. */
function withToken(text: string, [first, ...others]: readonly string[], token: string): string {
  if (first === undefined) return `${text}${/[^\r\n]$/.test(text) ? '\n' : ''}${token}\n`;
  return text
    .split(/(?<=\n|\r(?!\n))/)
    .filter((line) => line.trim() === first || !others.includes(line.trim()))
    .map((line) => (line.trim() === first ? line.replace(first, () => token) : line))
    .join('');
}

async function undoRotation(
  context: Context,
  client: ControlClient,
  { id, name, overlapEndsAt }: TokenView & { readonly overlapEndsAt: string },
): Promise<void> {
  try {
    await client.invoke('DELETE /v1/tokens/{id}', { path: { id }, query: { undo: 1 } });
    context.warn([`the token ${name} was not rotated, and its secret is unchanged`]);
  } catch (thrown) {
    const reason = toBzzzError(thrown).message;
    // This is printed with --json too, because the error that follows is about the file.
    context.io.err.write(
      warningLines([
        `the new secret was lost, and the rotation could not be undone (${reason}); rotate ${name} again before ${overlapEndsAt}`,
      ]),
    );
  }
}

const tokenText = (
  token: TokenView & { readonly file: string; readonly overlapEndsAt?: string },
): string =>
  fields([
    ['written to', token.file],
    ['name', token.name],
    ['scopes', token.may.map(scopeLabel).join(', ')],
    ['expires', token.expiresAt],
    ...(token.overlapEndsAt === undefined
      ? []
      : [['old secret expires', token.overlapEndsAt] as const]),
  ]);

/** Includes expired tokens and old secrets. */
const listAll = (client: ControlClient): Promise<readonly TokenView[]> =>
  client.invoke('GET /v1/tokens', { query: { all: 1 } });

const toMinutes = (time: string): string => time.replace(/:\d\d\.\d+Z$/, 'Z');

async function list(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const tokens = await listAll(client);
  const time = (text: string): string => (context.full ? text : toMinutes(text));
  context.result(
    tokens,
    (all) =>
      table(
        ['NAME', 'ID', 'EXPIRES', 'LAST USED', 'STATUS', 'SCOPES'],
        all.map((one) => [
          one.name,
          one.id,
          time(one.expiresAt),
          time(one.usedAt ?? 'never'),
          one.status,
          one.may.map(scopeLabel).join(', '),
        ]),
        context.tableWidth,
      ),
    (all) => [...new Set(all.map(({ name }) => name))],
  );
  const expiring = tokens.filter(({ status }) => status === 'expiring');
  if (expiring.length > 0 && !context.quiet) {
    const count = counted(expiring.length, 'token expires', 'tokens expire');
    context.warn([`${count} soon; run \`bzzz token rotate NAME\``]);
  }
  if (tokens.some(({ status }) => status === 'suspended'))
    context.inform('next: run `bzzz resume` to review and reactivate the suspended tokens');
}

async function revoke(context: Context, what: string): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const id = idOrName(what);
  const revoked = await client.invoke('DELETE /v1/tokens/{id}', { path: { id } });
  const isOldSecret = revoked.replacedBy !== undefined;
  context.result(
    revoked,
    ({ name }) => fields([['revoked', isOldSecret ? `the old secret of ${name}` : name]]),
    ({ name }) => [name],
  );
  if (!context.json && !isOldSecret) context.warn(await remainingAccess(client, revoked));
}

/** Describes what the owner of a revoked token may still be able to use. */
async function remainingAccess(client: ControlClient, token: TokenView): Promise<string[]> {
  const [{ members }, invitations] = await Promise.all([
    client.invoke('GET /v1/roster'),
    token.may.includes('operate') ? client.invoke('GET /v1/invitations') : [],
  ]);
  const warnings: string[] = [];
  if (members.length > 1) {
    warnings.push(
      `tokens belong to one host; if other hosts have a token named ${token.name}, revoke it there too`,
    );
  }
  if (invitations.some(({ state }) => state === 'open'))
    warnings.push('invitations that this token created stay valid; check `bzzz invite ls`');
  return warnings;
}

async function certificate(context: Context, out: string | undefined): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const found = await client.invoke('GET /v1/certificate');
  if (out !== undefined)
    await writeOutput(context, out, Buffer.from(found.certificate), { mode: 0o666, umask: true });
  context.result(
    found,
    (c) => (out === undefined ? c.certificate : fields([['written to', out]])),
    (c) => [out ?? c.certificate],
  );
}

export function addTokens(program: Command, act: Act): void {
  const tokens = program
    .command('token')
    .description("Manage this host's API tokens, for clients that cannot log in as a user");
  tokens
    .command('create')
    .description('Create an API token for this host')
    .examples(
      'bzzz token create --may read,sign:release --name ci --ttl 30d',
      'bzzz token create --may read,write:handbook/ --name notes --out notes.token',
    )
    .requiredOption(
      '--may <scopes>',
      `Comma-separated scopes: ${permissionSyntax('token')}`,
      commaList,
    )
    .option('--name <name>', 'Name of the token in the audit log and in `token ls`')
    .option('--ttl <duration>', 'How long the token is valid (default: 90d)')
    .option('--out <file>', 'Write the token to a file (mode 0600)')
    .action(act<CreateOptions>(create));
  tokens
    .command('rotate')
    .description('Give an API token a new secret, and keep its name and scopes')
    .examples('bzzz token rotate ci --out ci.token', 'bzzz token rotate ada --overlap 7d --ttl 90d')
    .argument('<name>', 'Token name or ID')
    .option('--overlap <duration>', 'How long the old secret keeps working, or 0 (default: 24h)')
    .option(
      '--ttl <duration>',
      'How long the new secret is valid (default: as long as the old one was)',
    )
    .option('--out <file>', 'Replace the token in this file, and keep its other tokens (mode 0600)')
    .action(act<RotateOptions>((context, options, [what = '']) => rotate(context, what, options)));
  tokens
    .command('certificate')
    .description("Print this host's TLS certificate in PEM format")
    .examples('bzzz token certificate --out attic.pem')
    .option('--out <file>', 'Write the certificate to a file')
    .addHelpText(
      'after',
      "\nUnless BZZZ_HTTP_CERT is set, this is the certificate of the host's own CA, which\n" +
        'never expires. The daemon reissues its server certificate automatically.',
    )
    .action(act<{ out?: string }>((context, { out }) => certificate(context, out)));
  tokens
    .command('ls')
    .alias('list')
    .description('List the API tokens of this host, without their secrets')
    .examples('bzzz token ls', 'bzzz token ls --json')
    .action(act(list));
  tokens
    .command('revoke')
    .description('Revoke an API token with all its secrets, and abort the requests that use it')
    .examples('bzzz token revoke ci')
    .argument('<name>', 'Token name or ID; the ID of an old secret revokes only that secret')
    .action(act((context, _options, [what = '']) => revoke(context, what)));
}
