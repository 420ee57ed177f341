/**
 * The `user` commands: `add`, `edit`, `ls` and `remove`.
 * @module
 */

import { stat } from 'node:fs/promises';
import { signingKeyOf } from '../../../access/ed25519.ts';
import { formatLink, type Link } from '../../../access/link.ts';
import { credentialText } from '../../../access/list-rules.ts';
import { findUser } from '../../../access/permissions.ts';
import { fingerprintOfKey } from '../../../access/ssh-signature.ts';
import type { Credential } from '../../../access/types.ts';
import { BzzzError } from '../../../base/errors.ts';
import { shellQuote } from '../../../base/shell-quote.ts';
import { tokenWords } from '../../../base/token-text.ts';
import type { Edit } from '../../../client/admin/change.ts';
import { trustedLink } from '../../../client/known-hosts.ts';
import { createLoginFile, loginFromTokens } from '../../../client/node/login-file.ts';
import type { Act } from '../../terminal/command.ts';
import type { Context } from '../../terminal/context.ts';
import type { Command } from '../../terminal/examples.ts';
import { commaList, repeated } from '../../terminal/input.ts';
import { writeOutput } from '../../terminal/output-file.ts';
import { addUser, editUser, removeUsers } from './edits.ts';
import {
  ALLOW,
  addCredentialOptions,
  expiryOf,
  MAY,
  readFingerprints,
  readGrants,
  readText,
  type UserOptions,
  usage,
} from './options.ts';
import { type ChangeOptions, DRY_RUN, linkOf, requireLogin, runChange } from './run-change.ts';
import { listUsers } from './show.ts';

type AddOptions = UserOptions & ChangeOptions;

interface EditOptions extends AddOptions {
  readonly add?: readonly string[];
  readonly remove?: readonly string[];
  readonly removeAllow?: readonly string[];
  readonly removeCredential?: readonly string[];
}

function loginCommand(link: string, credential: Credential): string {
  if (credential.type === 'ssh') return `bzzz login ${link}`;
  const { client, issuer } = credential;
  return `bzzz login ${link} ${client === undefined ? '--token-command COMMAND' : `--issuer ${shellQuote(issuer)}`}`;
}

/** Returns the key of the login file at `path`, or else a new key that is not saved yet. */
async function loginFileAt(
  context: Context,
  path: string,
  link: Link,
): Promise<{ fingerprint: string; exists: boolean; save?: () => Promise<void> }> {
  // If the path is unusable, `save` reports the reason.
  const isFile = (await stat(path).catch(() => undefined))?.isFile();
  const lines = isFile ? tokenWords(await readText(context, path)) : [];
  const existing = loginFromTokens(lines, context.io.env, {})?.credential;
  if (existing?.type === 'key') {
    const key = signingKeyOf(Buffer.from(existing.seed, 'base64url'));
    return { fingerprint: fingerprintOfKey(key), exists: true };
  }
  const { text, fingerprint } = await createLoginFile(link);
  const save = () => writeOutput(context, path, Buffer.from(text), { secret: true, create: true });
  return { fingerprint, exists: false, save };
}

/** Runs a change that may add credentials, and tells the administrator what to pass on. */
async function changeUser(
  context: Context,
  name: string,
  options: AddOptions,
  given: readonly Credential[],
  editWith: (credentials: readonly Credential[]) => Edit,
): Promise<number> {
  const login = await requireLogin(context);
  const { out } = options;
  const key = out === undefined ? undefined : await loginFileAt(context, out, trustedLink(login));
  const own = key ? [{ type: 'ssh', fingerprint: key.fingerprint } as const] : [];
  const edit: Edit = async (found, deps) => {
    // A repeated command finds its own file. Any other key may have been withdrawn.
    const current = findUser(found.base.list, name)?.credentials.map(credentialText) ?? [];
    if (key?.exists && !current.includes(key.fingerprint)) {
      throw new BzzzError('CONFLICT', `${out} already exists`, {
        why: `it is a login file whose key user ${name} does not have`,
        hint: 'specify a different file name',
      });
    }
    return editWith([...given, ...own])(found, deps);
  };
  let saved: Promise<void> | undefined;
  return runChange(context, login, edit, {
    ...options,
    // The key is on disk before any host accepts it, and a refused edit leaves no file.
    async onSigned() {
      saved ??= key?.save?.();
      await saved;
    },
    describe(list) {
      const link = formatLink(linkOf(login, list));
      const command = given[0] && loginCommand(link, given[0]);
      const lines = [
        ...(command ? [`send this command to ${name}:`, `  ${command}`] : []),
        ...(out
          ? [
              `${key?.exists ? 'kept the existing key in' : 'wrote'} ${out}; keep it secret, and use it with --token-file ${shellQuote(out)}`,
            ]
          : []),
      ];
      return { fields: { user: name, link, command, file: out }, lines };
    },
  });
}

async function add(context: Context, name: string, options: AddOptions): Promise<number> {
  const grants = await readGrants(context, options);
  if (grants.credentials.length === 0 && options.out === undefined) {
    throw usage(
      'the user needs a credential',
      'specify --ssh-key FILE for a person, --out FILE for a program, or --issuer URL for OpenID Connect',
    );
  }
  const expires = expiryOf(options);
  const user = { name, admin: options.admin === true, ...grants, ...(expires ? { expires } : {}) };
  return changeUser(context, name, options, grants.credentials, (credentials) =>
    addUser({ ...user, credentials }),
  );
}

async function edit(context: Context, name: string, options: EditOptions): Promise<number> {
  const { add = [], remove = [], removeAllow = [], removeCredential = [], admin } = options;
  if (Object.keys(options).every((option) => option === 'dryRun'))
    throw usage('no change was specified', 'add an option such as --add, --remove or --ttl');
  const both = add.find((text) => remove.includes(text));
  if (both !== undefined) throw usage(`${both} is both added and removed`, 'specify it once');
  const grants = await readGrants(context, { ...options, may: add });
  const unwanted = await Promise.all(
    removeCredential.map((text) =>
      text.startsWith('https://') ? text : readFingerprints(context, '--remove-credential', text),
    ),
  );
  const expires = expiryOf(options);
  return changeUser(context, name, options, grants.credentials, (credentials) =>
    editUser(name, {
      add: { ...grants, credentials },
      remove: { may: remove, allow: removeAllow, credentials: unwanted.flat() },
      admin,
      expires,
    }),
  );
}

export function addUsers(program: Command, act: Act): void {
  const user = program
    .command('user')
    .description('Manage the people and programs that can log in to the cluster');
  addCredentialOptions(user.command('add'))
    .description('Add a user on all hosts')
    .examples(
      'bzzz user add bob --ssh-key bob.pub --may sign:release,write:handbook/',
      'bzzz user add wiki --allow tls=x509:dns=wiki.lab --out wiki.login',
      'bzzz user add ci --issuer https://ci.example.org --claim repository_id=42 --may sign:release',
    )
    .argument('<name>', 'User name')
    .option(...MAY)
    .option(...ALLOW)
    .option('--admin', 'Make the user an administrator')
    .option('--ttl <duration>', 'Time until the user expires (default: never)')
    .option(...DRY_RUN)
    .action(act<AddOptions>((context, options, [name = '']) => add(context, name, options)));
  addCredentialOptions(user.command('edit'))
    .description("Change a user's permissions, credentials or expiry")
    .examples(
      'bzzz user edit bob --add decrypt:backups --remove sign:release',
      'bzzz user edit bob --ssh-key new.pub --remove-credential old.pub',
    )
    .argument('<name>', 'User name')
    .option(
      '--remove-credential <credential>',
      "Remove an SSH key (file or fingerprint), or an issuer's identities (can be repeated)",
      repeated,
    )
    .option('--add <permissions>', 'Permissions to add (comma-separated)', commaList)
    .option('--remove <permissions>', 'Permissions to remove (comma-separated)', commaList)
    .option(...ALLOW)
    .option(
      '--remove-allow <key=rule>',
      'Remove a rule, or with only KEY all rules for that key (can be repeated)',
      repeated,
    )
    .option('--admin', 'Make the user an administrator')
    .option('--no-admin', 'Make an administrator an ordinary user')
    .option('--ttl <duration>', 'Time from now until the user expires, or never')
    .option(...DRY_RUN)
    .action(act<EditOptions>((context, options, [name = '']) => edit(context, name, options)));
  user
    .command('ls')
    .alias('list')
    .description('List the users, or show one in full')
    .examples('bzzz user ls', 'bzzz user ls bob')
    .argument('[name]', 'User name')
    .action(act((context, _options, [name]) => listUsers(context, name)));
  user
    .command('remove')
    .alias('rm')
    .description('Remove users, cancel their requests and revoke their client certificates')
    .examples('bzzz user remove bob')
    .argument('<name...>', 'User names')
    .option(...DRY_RUN)
    .action(
      act<ChangeOptions>(async (context, options, args) => {
        const names = args.flatMap((name) => name ?? []);
        const login = await requireLogin(context);
        return runChange(context, login, removeUsers(names), { ...options, leavers: () => names });
      }),
    );
}
