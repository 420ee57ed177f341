/**
 * The commands for hosts that disagree about a key's configuration (its share holders, threshold
 * and signing rules): `key resolve`, `key trust` and `key forget`. See docs/concepts/key-history.md.
 * @module
 */

import { counted } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import type { KeyView } from '../../mpc/api/responses.ts';
import { resolveMember } from '../../roster/reference.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import { confirmLoss, type Prompt, requireName, YES } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { fetchNames, nameLookup } from '../terminal/host-names.ts';
import { visible } from '../terminal/text.ts';
import { conflictText } from './texts/key-conflicts.ts';
import { fetchUsageText } from './texts/key-usage.ts';
import { keyText } from './texts/keys-text.ts';
import { memberNames } from './texts/member-names.ts';

async function show<T>(
  context: Context,
  client: ControlClient,
  result: T,
  key: KeyView,
): Promise<void> {
  const names = await memberNames(context, client);
  context.result(result, () => keyText(context, key, names));
}

/** Adopting a configuration in which the key is retired retires it here too, which no argument says. */
async function confirmAdoption(
  context: Context,
  client: ControlClient,
  {
    key,
    adopted,
  }: { key: KeyView; adopted: NonNullable<KeyView['conflicts']>[number] | undefined },
  yes: string | undefined,
  text: string,
): Promise<void> {
  const prompt: Prompt = { text, subject: 'key', names: [key.name, key.keyId] };
  if (adopted?.terms !== null) return confirmLoss(context, yes, async () => prompt);
  await requireName(context, yes, { ...prompt, text: text + (await fetchUsageText(client, key)) });
}

interface ResolveOptions {
  readonly with: string;
  readonly from?: string;
  readonly yes?: string;
}

async function resolve(context: Context, name: string, options: ResolveOptions): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const { members } = await client.invoke('GET /v1/roster');
  const nameOf = nameLookup(members, context.full);
  const peerId = resolveMember(members, options.with);
  const key = await client.invoke('GET /v1/keys/{name}', { path: { name } });
  const conflict = key.conflicts?.find((one) => one.peerId === peerId);
  const difference =
    conflict === undefined
      ? `This host already has that configuration.\n${(key.conflicts ?? []).map((other) => conflictText(context, key, other, nameOf)).join('')}`
      : conflictText(context, key, conflict, nameOf);
  const text = `You are consenting to apply the configuration from ${nameOf(peerId)} to all holders of key ${visible(key.name)}.\n${difference}`;
  await confirmAdoption(context, client, { key, adopted: conflict }, options.yes, text);
  // Send the hash of the configuration that the operator saw, so that the daemon cannot sign an
  // approval of a different one.
  const body = {
    with: peerId,
    from: options.from,
    configHash: conflict?.configHash ?? key.configHash,
  };
  const result = await client.invoke('POST /v1/keys/{name}/resolve', {
    path: { name },
    body,
  });
  if (result.state === 'done') return show(context, client, result, result.key);
  const hosts = result.waitingFor.map(nameOf).sort().join(', ');
  throw new BzzzError(
    'SESSION_EXPIRED',
    `more holders must consent to resolve the fork of key ${key.name}`,
    {
      why: `a threshold of holders must consent; this host has consented, but these have not: ${hosts}`,
      hint: `run this command on each of those hosts until it succeeds: bzzz key resolve ${key.name} --with ${peerId}`,
      details: { waitingFor: result.waitingFor },
    },
  );
}

async function trust(
  context: Context,
  name: string,
  typed: string,
  yes: string | undefined,
): Promise<void> {
  const configHash = typed.trim().toLowerCase();
  if (!/^[0-9a-f]{64}$/.test(configHash)) {
    throw new BzzzError('BAD_USAGE', `invalid configuration hash "${typed}"`, {
      why: 'a configuration hash has 64 hexadecimal digits',
      hint: `copy the full \`config hash\` from \`bzzz key show ${name}\` on a holder that you trust`,
    });
  }
  const client = await context.client({ waitForStart: true });
  const before = await client.invoke('GET /v1/keys/{name}', { path: { name } });
  const adopted = before.conflicts?.find((one) => one.configHash === configHash);
  const text =
    `This host will adopt a different configuration of key ${visible(before.name)} without verifying the holders' consent.\n` +
    (adopted === undefined
      ? ''
      : conflictText(context, before, adopted, await fetchNames(context, client))) +
    'Continue only if you copied the hash from `bzzz key show` on a holder that you trust.\n';
  await confirmAdoption(context, client, { key: before, adopted }, yes, text);
  const key = await client.invoke('POST /v1/keys/{name}/trust', {
    path: { name },
    body: { configHash },
  });
  await show(context, client, key, key);
}

interface ForgetOptions {
  readonly creator?: string;
  readonly undo?: boolean;
  readonly yes?: string;
}

/** `--undo` restores a forgotten key, but not the shares that a former holder had retained. */
async function forgetPrompt(
  context: Context,
  client: ControlClient,
  name: string,
): Promise<Prompt | undefined> {
  const key = await client.invoke('GET /v1/keys/{name}', { path: { name } });
  const unconfirmed = key.redundancy?.retainedFor;
  if (unconfirmed === undefined || key.status !== 'public') return undefined;
  const hosts = unconfirmed.map(await fetchNames(context, client)).join(', ');
  const text =
    `This host will erase its old share of key ${visible(key.name)}. This cannot be undone.\n` +
    `The share may be needed to recover the key, because the new shares are not confirmed by ${hosts}.\n` +
    (await fetchUsageText(client, key));
  return { text, subject: 'key', names: [key.name, key.keyId] };
}

async function forget(
  context: Context,
  key: string | undefined,
  { creator, undo, yes }: ForgetOptions,
): Promise<void> {
  if ((key === undefined) === (creator === undefined)) {
    throw new BzzzError('BAD_USAGE', 'specify either a key or --creator', {
      hint: 'run `bzzz key forget NAME` or `bzzz key forget --creator HOST`',
    });
  }
  const client = await context.client({ waitForStart: true });
  if (key !== undefined && undo !== true) {
    const prompt = await forgetPrompt(context, client, key);
    if (prompt !== undefined) await requireName(context, yes, prompt);
  }
  const body = { key, creator, undo };
  const result = await client.invoke('POST /v1/keys/forget', { body });
  context.result(result, ({ forgotten, kept }) => {
    if (undo === true) return 'This host will accept these keys again.\n';
    const target = creator === undefined ? forgotten.join('') : `--creator ${visible(creator)}`;
    return [
      `Forgot ${counted(forgotten.length, 'key')}.`,
      ...(kept.length === 0
        ? []
        : [`Kept ${counted(kept.length, 'key')} for which this host holds a share.`]),
      `To undo: bzzz key forget --undo ${target}\n`,
    ].join('\n');
  });
}

/** Adds the subcommands to the `key` command. */
export function addKeyConflicts(key: Command, act: Act): void {
  key
    .command('resolve')
    .description("Resolve a fork by applying one host's key configuration to all holders")
    .examples('bzzz key resolve release --with cellar')
    .argument('<name>', 'Key name or ID')
    .requiredOption('--with <host>', 'Host whose key configuration to keep')
    .option(
      '--from <host>',
      'A host on the branch to discard, if there is more than one other branch',
    )
    .option(...YES)
    .addHelpText('after', '\nRun the same command on at least a threshold of the holders.')
    .action(
      act<ResolveOptions>((context, options, [name = '']) => resolve(context, name, options)),
    );
  key
    .command('trust')
    .description("Replace this host's configuration of a key with another host's")
    .examples(
      'bzzz key trust release 5b0e7d1c9a4f38e2b6d07c51a9e3f4826d1b0c7e95a3f28d4c6b1e0f7a92d358',
    )
    .argument('<name>', 'Key name or ID')
    .argument(
      '<hash>',
      'Configuration hash, as shown by `bzzz key show` on a holder that you trust',
    )
    .option(...YES)
    .action(
      act<{ readonly yes?: string }>((context, { yes }, [name = '', hash = '']) =>
        trust(context, name, hash, yes),
      ),
    );
  key
    .command('forget')
    .description('Delete and ignore keys for which this host holds no share')
    .examples('bzzz key forget old-release', 'bzzz key forget --creator shed')
    .argument('[name]', 'Key name or ID')
    .option('--creator <host>', 'Forget all current and future keys created by this host')
    .option('--undo', 'Stop ignoring the key ID or the creator')
    .option(...YES)
    .addHelpText(
      'after',
      '\nOn a former holder, naming a key also erases its retained shares.\n' +
        'A blocked creator can still select this host as a holder.',
    )
    .action(act<ForgetOptions>((context, options, [name]) => forget(context, name, options)));
}
