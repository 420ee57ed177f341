/**
 * The commands that manage an existing key: `key refresh`, `reshare`, `rules`, `repair`, `stop`
 * and `start`.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import type { Act } from '../terminal/command.ts';
import { confirm, YES } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { fetchNames } from '../terminal/host-names.ts';
import { commaList, parseInteger } from '../terminal/input.ts';
import {
  ALLOW,
  APPROVALS,
  GUARD,
  type GuardOptions,
  guardOf,
  namedTokensOption,
  policyOption,
  REQUIRE_PROGRAM,
  type RuleOptions,
  ruleList,
} from '../terminal/key-options.ts';
import { addKeyRetire } from './key-retire.ts';
import { resharePrompt } from './prompts.ts';
import { whileRunning } from './signing/session-progress.ts';
import { unconfirmedText, whileAwaitingConsent } from './texts/key-changes.ts';
import { printKey, reportConfirmation } from './texts/key-result.ts';

async function change(
  context: Context,
  name: string,
  verb: 'refresh' | 'reshare' | 'repair' | 'rules',
  body: object,
): Promise<void> {
  const { client: timeoutMs, server } = context.sessionTimeouts();
  const client = await context.client({ waitForStart: true });
  const request = client.invoke(`POST /v1/keys/{name}/${verb}`, {
    path: { name },
    body: { ...body, timeoutMs: server },
    timeoutMs,
  });
  const waits = verb === 'reshare' || verb === 'rules';
  const changed = waits ? whileAwaitingConsent(context, client, name, request) : request;
  const key = await whileRunning(context, client, `key ${name}`, changed, (session) => {
    const isForKey = session.key === name || session.keyId === name;
    return isForKey && session.kind !== 'sign' && session.change === undefined;
  });
  if (key.unconfirmedBy !== undefined && !context.json)
    context.io.err.write(unconfirmedText(key.unconfirmedBy, await fetchNames(context, client)));
  if (verb === 'rules') context.warn(key.ruleWarnings ?? []);
  if (verb === 'rules') await reportConfirmation(context, client, key);
  await printKey(context, client, key);
}

async function stopOrStart(context: Context, name: string, verb: 'stop' | 'start'): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const key = await client.invoke(`POST /v1/keys/{name}/${verb}`, { path: { name } });
  await printKey(context, client, key);
  const { threshold, parties } = key;
  if (verb === 'stop' && parties.length > threshold) {
    context.warn([
      `key ${key.name} is stopped only on this host; it works until it is stopped on ${parties.length - threshold + 1} of its ${parties.length} holders`,
    ]);
  }
}

interface RulesOptions extends RuleOptions, GuardOptions {
  readonly requester?: readonly string[];
  readonly policy?: string;
  readonly maxMessage?: string;
  readonly maxRate?: string;
  readonly namedTokens?: boolean;
  readonly requirePolicyProgram?: boolean;
}

/** Parses a limit. `none` removes it. */
const limitOf = (option: string, text: string): number | null =>
  text === 'none' ? null : parseInteger(option, text);

function rulesOf({
  requester,
  policy,
  maxMessage,
  maxRate,
  namedTokens,
  requirePolicyProgram: policyProgram,
  allow,
  ...rest
}: RulesOptions): object {
  const isHolders = requester?.length === 1 && requester[0] === 'holders';
  const isAnything = allow?.length === 1 && allow[0] === 'anything';
  const limits = {
    ...(maxMessage === undefined ? {} : { messageBytes: limitOf('--max-message', maxMessage) }),
    ...(maxRate === undefined ? {} : { perMinute: limitOf('--max-rate', maxRate) }),
    ...(namedTokens === undefined ? {} : { namedTokens }),
    ...(policyProgram === undefined ? {} : { policyProgram }),
  };
  const guard = guardOf(rest);
  const rules = {
    ...(requester === undefined ? {} : { requesters: isHolders ? null : requester }),
    ...(policy === undefined ? {} : { policy }),
    ...(Object.keys(limits).length === 0 ? {} : { limits }),
    ...(allow === undefined ? {} : { allow: isAnything ? null : allow }),
    ...(guard === undefined ? {} : { guard }),
  };
  if (Object.keys(rules).length > 0) return rules;
  throw new BzzzError('BAD_USAGE', 'no change specified', {
    hint: 'specify --requester, --max-message, --max-rate, --guard, --approvals or --allow; see `bzzz key show`',
  });
}

interface ReshareOptions {
  readonly threshold: string;
  readonly participants: readonly string[];
  readonly yes?: string;
}

async function reshare(context: Context, name: string, options: ReshareOptions): Promise<void> {
  const { participants } = options;
  const threshold = parseInteger('--threshold', options.threshold);
  const client = await context.client({ waitForStart: true });
  await confirm(context, options.yes, () => resharePrompt(client, name, participants));
  await change(context, name, 'reshare', { threshold, participants });
}

/** Adds the subcommands to the `key` command. */
export function addKeyLifecycle(key: Command, act: Act): void {
  key
    .command('refresh')
    .alias('rotate')
    .description('Rotate the shares of a key, keeping the same holders and public key')
    .examples('bzzz key refresh release')
    .argument('<name>', 'Key name or ID')
    .addHelpText(
      'after',
      `
If a refresh or reshare is interrupted, for example by a holder's restart, the holders converge
on either the old or the new epoch when they reconnect.`,
    )
    .action(act((context, _o, [name = '']) => change(context, name, 'refresh', {})));
  key
    .command('reshare')
    .description('Change the holders or the threshold of a key')
    .examples('bzzz key reshare release --threshold 2 --participants attic,cellar,shed')
    .argument('<name>', 'Key name or ID')
    .requiredOption('--threshold <t>', 'Number of holders required after the reshare')
    .requiredOption('--participants <hosts>', 'New holders (comma-separated)', commaList)
    .option(...YES)
    .addHelpText(
      'after',
      '\nA threshold and a majority of the holders must approve the change. The command\n' +
        'prints what to run on those hosts. If it times out, run it again to keep waiting.\n' +
        'If a departing holder refuses or does not respond, the reshare is retried without it.\n' +
        'Removed holders delete their shares when they receive the change. Backups still contain\n' +
        'the old shares, and a threshold of old shares can still reconstruct the private key.',
    )
    .action(
      act<ReshareOptions>((context, options, [name = '']) => reshare(context, name, options)),
    );
  key
    .command('rules')
    .description('Change the requesters, signing rules, approvals or limits of a key')
    .examples(
      'bzzz key rules release --guard',
      'bzzz key rules release --approvals 2',
      'bzzz key rules release --requester attic,cellar --max-rate 10',
    )
    .argument('<name>', 'Key name or ID')
    .option(...GUARD)
    .option('--no-guard', 'Remove the guard and its approvals')
    .option(...APPROVALS)
    .option('--allow <rule>', `${ALLOW}; \`anything\` removes all rules`, ruleList)
    .option(
      '--requester <hosts>',
      'Hosts that may use the key (comma-separated), or `holders`',
      commaList,
    )
    .option('--max-message <bytes>', 'Maximum message size, or `none`')
    .option('--max-rate <n>', 'Maximum requests per minute, on all hosts together, or `none`')
    .option(...REQUIRE_PROGRAM)
    .option('--no-require-policy-program', 'Let holders without a policy program use the key')
    .addOption(policyOption())
    .addOption(namedTokensOption())
    .option('--no-named-tokens', 'Convert a key that accepts only named tokens')
    .addHelpText('after', '\nA threshold and a majority of the holders must approve the change.')
    .action(
      act<RulesOptions>((context, options, [name = '']) =>
        change(context, name, 'rules', rulesOf(options)),
      ),
    );
  key
    .command('repair')
    .description("Rebuild a holder's lost share with the help of the other holders")
    .examples('bzzz key repair release cellar')
    .argument('<name>', 'Key name or ID')
    .argument('<host>', 'Name or peer ID of the holder that lost its share')
    .action(act((context, _o, [name = '', peer]) => change(context, name, 'repair', { peer })));
  key
    .command('stop')
    .description('Stop using a key on this host until `key start`')
    .examples('bzzz key stop release')
    .argument('<name>', 'Key name or ID')
    .action(act((context, _o, [name = '']) => stopOrStart(context, name, 'stop')));
  key
    .command('start')
    .description('Resume using a stopped key on this host')
    .examples('bzzz key start release')
    .argument('<name>', 'Key name or ID')
    .action(act((context, _o, [name = '']) => stopOrStart(context, name, 'start')));
  addKeyRetire(key, act);
}
