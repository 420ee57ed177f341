/**
 * The commands that manage an existing key: `key refresh`, `reshare`, `rules`, `repair`, `stop`,
 * `start` and `retire`.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import type { KeyView } from '../../mpc/api/responses.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import { confirm, YES } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { fetchNames } from '../terminal/host-names.ts';
import { commaList, parseInteger } from '../terminal/input.ts';
import { ALLOW, ruleList, warnAboutRules } from './key-options.ts';
import { resharePrompt, retirePrompt } from './prompts.ts';
import { whileRunning } from './signing/session-progress.ts';
import { waitingText, whileAwaitingConsent } from './texts/key-changes.ts';
import { keyText, memberNames } from './texts/keys-text.ts';

async function show(context: Context, client: ControlClient, key: KeyView): Promise<void> {
  const names = await memberNames(context, client);
  context.result(key, (k) => keyText(context, k, names));
}

async function change(
  context: Context,
  name: string,
  verb: 'refresh' | 'reshare' | 'repair' | 'rules',
  body: object,
): Promise<void> {
  const { client: timeoutMs, server } = context.sessionTimeouts();
  const json = { ...body, ...(server === undefined ? {} : { timeoutMs: server }) };
  const client = await context.client({ waitForStart: true });
  const request = client.invoke(`POST /v1/keys/:name/${verb}`, {
    params: { name },
    json,
    timeoutMs,
  });
  const waits = verb === 'reshare' || verb === 'rules';
  const changed = waits ? whileAwaitingConsent(context, client, name, request) : request;
  const key = await whileRunning(context, client, `key ${name}`, changed, (session) => {
    const isForKey = session.key === name || session.keyId === name;
    return isForKey && session.kind !== 'sign' && session.change === undefined;
  });
  await show(context, client, key);
}

async function stopOrStart(context: Context, name: string, verb: 'stop' | 'start'): Promise<void> {
  const client = await context.client({ waitForStart: true });
  await show(
    context,
    client,
    await client.invoke(`POST /v1/keys/:name/${verb}`, { params: { name } }),
  );
}

interface RetireOptions {
  readonly wipe?: boolean;
  readonly yes?: string;
}

async function retire(
  context: Context,
  name: string,
  { wipe = false, yes }: RetireOptions,
): Promise<void> {
  const client = await context.client({ waitForStart: true });
  await confirm(context, yes, () => retirePrompt(client, name, wipe));
  const json = { wipe };
  const key = await client.invoke('POST /v1/keys/:name/retire', { params: { name }, json });
  const open = key.changes?.filter(({ retires }) => retires) ?? [];
  if (!context.json && open.length > 0) {
    const nameOf = await fetchNames(context, client);
    const text = open.map((one) => `${waitingText(context, one, nameOf)}\n`).join('');
    context.io.err.write(
      `key ${name} is stopped here; operators have to agree to its end\n${text}` +
        `until then this takes it back: bzzz key start ${name}\n`,
    );
  }
  await show(context, client, key);
}

interface RulesOptions {
  readonly requester?: readonly string[];
  readonly policy?: string;
  readonly maxMessage?: string;
  readonly maxRate?: string;
  readonly allow?: readonly string[];
}

/** Parses a limit. `none` removes it. */
const limitOf = (option: string, text: string): number | null =>
  text === 'none' ? null : parseInteger(option, text);

function rulesOf({ requester, policy, maxMessage, maxRate, allow }: RulesOptions): object {
  const isHolders = requester?.length === 1 && requester[0] === 'holders';
  const isAnything = allow?.length === 1 && allow[0] === 'anything';
  const limits = {
    ...(maxMessage === undefined ? {} : { messageBytes: limitOf('--max-message', maxMessage) }),
    ...(maxRate === undefined ? {} : { perMinute: limitOf('--max-rate', maxRate) }),
  };
  const rules = {
    ...(requester === undefined ? {} : { requesters: isHolders ? null : requester }),
    ...(policy === undefined ? {} : { policy }),
    ...(Object.keys(limits).length === 0 ? {} : { limits }),
    ...(allow === undefined ? {} : { allow: isAnything ? null : allow }),
  };
  if (Object.keys(rules).length > 0) return rules;
  throw new BzzzError('BAD_USAGE', 'no rule is given', {
    hint: 'give --requester, --policy, --max-message, --max-rate or --allow; see `bzzz key show`',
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
    .description('new shares for the same holders; old copies of shares become worthless')
    .examples('bzzz key refresh release')
    .argument('<name>')
    .action(act((context, _o, [name = '']) => change(context, name, 'refresh', {})));
  key
    .command('reshare')
    .description('hand the key on to other holders, or with another threshold')
    .examples('bzzz key reshare release --threshold 2 --participants attic,cellar,shed')
    .argument('<name>')
    .requiredOption('--threshold <t>', 'so many of the new holders sign')
    .requiredOption('--participants <peers>', 'the new holders, separated by commas', commaList)
    .option(...YES)
    .addHelpText(
      'after',
      '\nOperators on as many present holders as sign have to agree. The command says what to\n' +
        'type where; when its time is up, the same command waits on.\n' +
        'Holders that are left out wipe their shares when they hear of it. Backups keep theirs:\n' +
        'threshold many old shares still make the key.',
    )
    .action(
      act<ReshareOptions>((context, options, [name = '']) => reshare(context, name, options)),
    );
  key
    .command('rules')
    .description('change who may ask for signatures, for which ones, the policy or the limits')
    .examples(
      'bzzz key rules release --policy approve',
      'bzzz key rules release --requester attic,cellar --max-rate 10',
    )
    .argument('<name>')
    .option('--requester <peers>', 'who may ask, separated by commas; or: holders', commaList)
    .option('--policy <policy>', 'auto or approve')
    .option('--max-message <bytes>', 'longest message that holders sign; or: none')
    .option('--max-rate <n>', 'requests of one requester in a minute; or: none')
    .option('--allow <rule>', `${ALLOW}; or: anything`, ruleList)
    .addHelpText('after', '\nOperators on as many present holders as sign have to agree.')
    .action(
      act<RulesOptions>((context, options, [name = '']) => {
        warnAboutRules(context, options.allow);
        return change(context, name, 'rules', rulesOf(options));
      }),
    );
  key
    .command('repair')
    .description('have the others rebuild the share that a holder has lost')
    .examples('bzzz key repair release cellar')
    .argument('<name>')
    .argument('<peer>', 'the holder, by peer id or name')
    .action(act((context, _o, [name = '', peer]) => change(context, name, 'repair', { peer })));
  key
    .command('stop')
    .description('this host takes no part in the key any more, until `key start`')
    .examples('bzzz key stop release')
    .argument('<name>')
    .action(act((context, _o, [name = '']) => stopOrStart(context, name, 'stop')));
  key
    .command('start')
    .description('take a `key stop` back')
    .examples('bzzz key start release')
    .argument('<name>')
    .action(act((context, _o, [name = '']) => stopOrStart(context, name, 'start')));
  key
    .command('retire')
    .description('stop the key here, and ask its holders to end it for good')
    .examples('bzzz key retire release', 'bzzz key retire release --wipe --yes release')
    .argument('<name>')
    .option('--wipe', 'also destroy the share on this host, at once')
    .option(...YES)
    .action(act<RetireOptions>((context, options, [name = '']) => retire(context, name, options)));
}
