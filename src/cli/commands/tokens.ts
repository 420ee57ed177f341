/**
 * The `token` commands: `create`, `certificate`, `ls` and `revoke`. Tokens give remote programs
 * scoped access to this host's API over HTTPS.
 * @module
 */
import { withPlainPath } from '../../auth/scope.ts';
import { parseToken } from '../../base/token-text.ts';
import type { TokenView } from '../../node/schemas/token-schemas.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import { durationMs } from '../terminal/duration.ts';
import type { Command } from '../terminal/examples.ts';
import { commaList } from '../terminal/input.ts';
import { writeOutput } from '../terminal/output-file.ts';
import { fields, table } from '../terminal/text.ts';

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
  const json = { may, name, ttlMs };
  const created = await client.invoke('POST /v1/tokens', { json });
  if (out !== undefined) {
    try {
      await writeOutput(context, out, Buffer.from(`${created.token}\n`), {
        secret: true,
        create: true,
      });
    } catch (thrown) {
      // The token could not be saved, so revoke it. Otherwise an unusable token would keep the name
      // taken.
      await client.invoke('DELETE /v1/tokens/:id', { params: { id: created.id } });
      throw thrown;
    }
    const { token: _, ...rest } = created;
    context.result({ ...rest, file: out }, tokenText, ({ file }) => [file]);
    return;
  }
  context.inform(
    `created token ${created.name} with scopes ${created.may.map(withPlainPath).join(', ')}, valid until ${created.expiresAt}`,
  );
  context.inform('keep this token secret; it will not be shown again');
  context.result(
    created,
    ({ token }) => `${token}\n`,
    ({ token }) => [token],
  );
}

const tokenText = (token: TokenView & { readonly file: string }): string =>
  fields([
    ['written to', token.file],
    ['name', token.name],
    ['scopes', token.may.map(withPlainPath).join(', ')],
    ['expires', token.expiresAt],
  ]);

async function list(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const tokens = await client.invoke('GET /v1/tokens');
  context.result(
    tokens,
    (all) =>
      table(
        ['NAME', 'ID', 'EXPIRES', 'LAST USED', 'SCOPES'],
        all.map((one) => [
          one.name,
          one.id,
          one.expiresAt,
          one.suspended ? 'suspended' : (one.usedAt ?? 'never'),
          one.may.map(withPlainPath).join(', '),
        ]),
        context.tableWidth,
      ),
    (all) => all.map(({ name }) => name),
  );
  if (tokens.some(({ suspended }) => suspended))
    context.inform('next: run `bzzz resume` to review and reactivate the suspended tokens');
}

async function revoke(context: Context, what: string): Promise<void> {
  const client = await context.client({ waitForStart: true });
  // Accept a complete token too, but send only its id.
  const id = what.startsWith('bzzz-token1.') ? parseToken(what).id : what;
  const revoked = await client.invoke('DELETE /v1/tokens/:id', { params: { id } });
  context.result(
    revoked,
    ({ name }) => fields([['revoked', name]]),
    ({ name }) => [name],
  );
  if (!context.json) context.warn(await remainingAccess(client, revoked));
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
    .description('Manage API tokens for remote clients (see BZZZ_HTTP_LISTEN)');
  tokens
    .command('create')
    .description('Create an API token for this host')
    .examples(
      'bzzz token create --may read,sign:release --name ci --ttl 30d',
      'bzzz token create --may read,write:handbook/ --out notes.token',
    )
    .requiredOption(
      '--may <scopes>',
      'Comma-separated scopes: read, sign, sign:KEY, decrypt:KEY, write, write:PATH, approve, replace, operate',
      commaList,
    )
    .option('--name <name>', 'Name of the token in the audit log and in `token ls`')
    .option('--ttl <duration>', 'How long the token is valid (default: 90d)')
    .option('--out <file>', 'Write the token to a file (mode 0600)')
    .action(act<CreateOptions>(create));
  tokens
    .command('certificate')
    .description("Print this host's TLS certificate in PEM format")
    .examples('bzzz token certificate --out attic.pem')
    .option('--out <file>', 'Write the certificate to a file')
    .action(act<{ out?: string }>((context, { out }) => certificate(context, out)));
  tokens
    .command('ls')
    .alias('list')
    .description('List the API tokens of this host, without their secrets')
    .examples('bzzz token ls')
    .action(act((context) => list(context)));
  tokens
    .command('revoke')
    .description('Revoke an API token and abort the requests that use it')
    .examples('bzzz token revoke ci')
    .argument('<name>', 'Token name or ID')
    .action(act((context, _options, [what = '']) => revoke(context, what)));
}
