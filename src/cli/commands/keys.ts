/**
 * The `key create`, `key ls`, `key show` and `key pin` commands. This file also registers the other
 * `key` subcommands.
 * @module
 */

import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { KeyView } from '../../mpc/api/responses.ts';
import { DEFAULT_SUITE, isDecryptionSuite, SUITES } from '../../threshold/suite-names.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import { whileEnrolling } from '../terminal/enrollment.ts';
import type { Command } from '../terminal/examples.ts';
import { groupCommands } from '../terminal/help-groups.ts';
import { parseInteger } from '../terminal/input.ts';
import {
  addNewKeyOptions,
  type NewKeyOptions,
  notesOn,
  optionalKeyFields,
  THRESHOLD,
} from '../terminal/key-options.ts';
import { printNextStep } from '../terminal/next-step.ts';
import { visible } from '../terminal/text.ts';
import { addKeyConflicts } from './key-conflicts.ts';
import { addKeyExchange } from './key-exchange.ts';
import { addKeyLifecycle } from './key-lifecycle.ts';
import { addKeyPassphrase } from './key-passphrase.ts';
import { addKeyRecover } from './key-recover.ts';
import { whileRunning } from './signing/session-progress.ts';
import { keysText, keyText, newKeyText, redundancyText } from './texts/keys-text.ts';
import { memberNames } from './texts/member-names.ts';

interface CreateOptions extends Partial<NewKeyOptions> {
  readonly suite: string;
}

/** No user has a permission for an ordinary new key, not even the administrator who created it. */
async function printFirstUse(context: Context, key: KeyView): Promise<void> {
  const { name, suite, guard, allow } = key;
  const decrypts = isDecryptionSuite(suite);
  const login = await context.login();
  await printNextStep(context, '', async ({ bzzz }) => {
    const use = decrypts
      ? `run ${bzzz(`encrypt ${name} --file FILE --out FILE`)}`
      : allow
        ? `run ${bzzz(`key export ${name}`)} to get the public key`
        : `run ${bzzz(`sign ${name} --file FILE`)}`;
    if (key.owner || (login === undefined && guard === undefined)) return use;
    const user = login ? (await login.signer()).user : 'USER';
    const permit = `\`bzzz user edit ${user} --add ${decrypts ? 'decrypt' : 'sign'}:${name}\``;
    return login
      ? `run ${permit} as an administrator, then ${use}`
      : `only users can use this key; log in as an administrator and run ${permit}`;
  });
}

async function createKey(context: Context, name: string, options: CreateOptions): Promise<void> {
  const times = context.sessionTimeouts();
  const threshold =
    options.threshold === undefined ? undefined : parseInteger('--threshold', options.threshold);
  const fields = optionalKeyFields(options);
  const client = await context.client({ waitForStart: true });
  const { defaultSize } = await import('../../client/checks/key-defaults.ts');
  const { isOwnedName } = await import('../../client/checks/owned-key.ts');
  // The holders of an owned key apply its defaults.
  const isOwned = await isOwnedName(client, name);
  const size =
    threshold === undefined && !isOwned ? await defaultSize(client, fields) : { threshold };
  const body = {
    name,
    suite: options.suite,
    ...fields,
    ...size,
    ...(times.server === undefined ? {} : { timeoutMs: times.server }),
  };
  const names = await memberNames(context, client);
  context.inform(`generating key ${name} with the other holders...`);
  const route = isOwned ? 'POST /v1/owned-keys' : 'POST /v1/keys';
  // The check of an owned key refuses the null of --no-guard.
  const request = client.invoke(route, {
    body: body as Omit<typeof body, 'guard'>,
    timeoutMs: times.client,
  });
  const made = isOwned ? request : whileEnrolling(context, client, name, request);
  const key = await whileRunning(context, client, `key ${name}`, made, (session) => {
    return session.kind === 'keygen' && session.key === name;
  });
  context.warn(key.ruleWarnings ?? []);
  for (const note of notesOn(key)) context.inform(`note: ${note}`);
  context.result(
    key,
    (k) => (context.isBrief ? newKeyText(k) : keyText(context, k, names)),
    ({ keyId }) => [keyId],
  );
  await printFirstUse(context, key);
}

async function listKeys(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const list = await client.invoke('GET /v1/keys');
  const members = await memberNames(context, client);
  context.result(
    list,
    (all) => keysText(all, members, context.full),
    (all) => all.map(({ keyId }) => keyId),
  );
  if (context.json || context.quiet) return;
  // Not a column, because scripts read the table and it has no room beside the public key.
  for (const key of list) {
    if (key.shadowed) {
      const { name, keyId, publicKey } = key;
      context.warn([
        `the name ${name} does not refer to key ${keyId}, whose public key starts with ${publicKey.slice(0, 8)}`,
      ]);
    }
    if (key.status === 'stopped' || (key.redundancy?.state ?? 'healthy') === 'healthy') continue;
    const name = visible(key.shadowed ? key.keyId : key.name);
    context.io.err.write(
      `warning: key ${name}: ${redundancyText(key)}; see \`bzzz key show ${name}\`\n`,
    );
  }
}

/**
 * Returns the serving host's view of a key, unless two other hosts contradict it. Users need this
 * command to diagnose outages and conflicts, so it only warns if no second host confirms the view.
 */
async function viewOf(client: ControlClient, name: string): Promise<KeyView> {
  const own = await client.viewOfKey(name);
  if (client.login === undefined) return own;
  const { confirmedKey, differenceOf } = await import('../../client/confirmed-key.ts');
  try {
    const confirmed = await confirmedKey(client, { path: { name } });
    const field = differenceOf(own, confirmed);
    if (field === undefined) return own;
    client.warn(`ignored the view of ${client.name}, because two hosts contradict it in: ${field}`);
    return confirmed;
  } catch (thrown) {
    const { code, message, details } = toBzzzError(thrown);
    if (code === 'INTERRUPTED' || details.pinnedKeyId || details.unverifiedHolders) throw thrown;
    if (own.owner !== undefined) {
      const { pinName } = await import('../../client/known-names.ts');
      await pinName(client, name, own, { isConfirmed: false }).catch((later: unknown) => {
        const error = toBzzzError(later);
        if (error.code !== 'NO_QUORUM') throw later;
        client.warn(`cannot verify the origin of key ${name}: ${error.message}`);
      });
    }
    client.warn(`no second host confirms the view of ${client.name}: ${message}`);
    return own;
  }
}

async function showKey(context: Context, name: string): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const key = await viewOf(client, name);
  const names = await memberNames(context, client);
  context.result(
    key,
    (k) => keyText(context, k, names, true),
    ({ keyId }) => [keyId],
  );
  if (!context.quiet) context.warn(key.ruleWarnings ?? []);
}

async function pinKey(context: Context, keyId: string): Promise<void> {
  const { acceptKey, isKeyId } = await import('../../client/known-names.ts');
  if (!isKeyId(keyId)) {
    throw new BzzzError('BAD_USAGE', `invalid key ID "${keyId}"`, {
      hint: 'specify all 64 digits of the ID, as `bzzz key ls --full` shows them',
    });
  }
  const client = await context.client({ waitForStart: true });
  if (client.login === undefined) {
    throw new BzzzError('BAD_USAGE', 'only a login pins keys', {
      hint: 'select the saved login with --login, or a login file with --token-file FILE',
    });
  }
  const key = await client.invoke('GET /v1/keys/{name}', { path: { name: keyId } });
  await acceptKey(client.login, key);
  const { name } = key;
  context.result({ name, keyId }, () => `${visible(`pinned the name ${name} to key ${keyId}`)}\n`);
}

export function addKeys(program: Command, act: Act): void {
  const key = program.command('key').description('Create and manage threshold keys');
  const creating = key
    .command('create')
    .description('Generate a threshold key; no host ever holds the full private key')
    .examples(
      'bzzz key create release',
      'bzzz key create release --threshold 2 --parties 3 --guard',
      'bzzz key create coins --suite secp256k1-tr --threshold 2 --participants attic,cellar,shed',
      'bzzz key create release --threshold 3 --parties 5 --approvals 2 --purpose releases',
      'bzzz key create ca --threshold 2 --parties 3 --allow ssh-cert:principal=deploy,max=8h',
      'bzzz key create treasury --suite ecdsa-secp256k1 --threshold 2 --parties 3',
      'bzzz key create backups --suite x25519 --threshold 2 --parties 3',
    )
    .argument('<name>', 'Name of the new key')
    .option('--suite <suite>', `Type of key: ${SUITES.join(', ')}`, DEFAULT_SUITE)
    .option(...THRESHOLD);
  addNewKeyOptions(creating)
    .addHelpText(
      'after',
      '\nBy default, three to five persistent hosts hold the key, and a majority of them must sign.\n' +
        'Without --participants, the host that serves the request normally becomes a holder.\n' +
        'If the cluster has users, the key is guarded, so that only they can use it. Any one\n' +
        'requester can use an unguarded key.\n' +
        'With --approvals, other users must also run `bzzz approve` for each request.\n' +
        'The suites secp256k1, p256 and ristretto255 create RFC 9591 Schnorr signatures, which\n' +
        'only `bzzz verify` and other implementations of that RFC can verify.\n' +
        'Keys of the suites tdh2 (Vault transit API) and x25519 (age) decrypt and never sign.\n' +
        'Their default --max-rate is 600. If such a key is lost, so is the data encrypted to it.',
    )
    .action(
      act<CreateOptions>((context, options, [name = '']) => createKey(context, name, options)),
    );
  key
    .command('ls')
    .alias('list')
    .description('List keys')
    .examples('bzzz key ls')
    .addHelpText(
      'after',
      `
The status of a key on this host is one of:
  active           This host has a usable share.
  pending          Not all holders have confirmed the key yet.
  public           This host is not a holder.
  lost, stale      The share is missing, damaged or from an earlier epoch, and needs a repair.
  too few holders  Too many holders were removed. Invite them again with their existing data,
                   undo the removal, or recover the key.
  stopped          The key is disabled on this host, by \`bzzz key stop\` or after a restore.
  retired          The key is permanently disabled on all hosts.`,
    )
    .action(act((context) => listKeys(context)));
  key
    .command('show')
    .description('Show the details of a key')
    .examples('bzzz key show release')
    .argument('<name>', 'Key name or ID')
    .action(act((context, _o, [name = '']) => showKey(context, name)));
  key
    .command('pin')
    .description('Accept a key for its name, in place of the one that this login has pinned')
    .examples('bzzz key pin 7c41e09b3d5a86f2c17e4b90a3d8f6251e0c9b7a4f83d265c0b1e7a9d4f35c82')
    .argument('<id>', 'ID of the key')
    .action(act((context, _o, [keyId = '']) => pinKey(context, keyId)));
  addKeyExchange(key, act);
  addKeyLifecycle(key, act);
  addKeyRecover(key, act);
  addKeyConflicts(key, act);
  addKeyPassphrase(key, act);
  groupCommands(key, {
    'Common commands': ['create', 'import', 'ls', 'show', 'export'],
    'Change a key': ['refresh', 'reshare', 'rules', 'repair', 'recover'],
    'Stop using a key': ['stop', 'start', 'retire', 'forget'],
    'Resolve conflicts': ['resolve', 'trust', 'pin'],
    'Other commands': ['share', 'passphrase'],
  });
}
