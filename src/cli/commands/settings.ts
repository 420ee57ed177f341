/**
 * The commands `config set`, `config unset` and `config diff`.
 * @module
 */

import { HIDDEN } from '../../base/setting-values.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import type { SettingChange } from '../../config/change.ts';
import { SETTING_LIST, SETTINGS } from '../../config/config.ts';
import { ELECTION_TIMING } from '../../config/shared.ts';
import { shortNameOf } from '../../roster/reference.ts';
import type { SettingChangeResponse } from '../../schemas/setting-schemas.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { fetchMembers, nameLookup } from '../terminal/host-names.ts';
import { readSecretText } from '../terminal/secret-input.ts';
import { table, visible } from '../terminal/text.ts';
import { serviceEnv, serviceSettingsOfRoot } from './local-node.ts';

interface SetOptions {
  readonly afterRestart?: boolean;
  readonly temporary?: boolean;
}

const isSecret = (key: string): boolean =>
  SETTING_LIST.some(([, { yaml, env, type }]) => type.isSecret && [yaml, env].includes(key));

/** A secret on standard input stays out of the process list and the shell's history. */
async function readValue({ io }: Context): Promise<string> {
  const options = { what: 'value', maxBytes: 8_192, hint: 'pass only the value', stdin: io.stdin };
  return (await readSecretText('-', options)).trim();
}

async function change(context: Context, body: SettingChange): Promise<SettingChangeResponse> {
  const isLocal = !body.temporary && !(await context.isRemote());
  if (isLocal && (await serviceSettingsOfRoot(context)) !== undefined) {
    const { changeServiceSetting } = await import('../service/setting-change.ts');
    const load = (fileText?: string) => context.settings(serviceEnv(), fileText);
    const changed = await changeServiceSetting(context, body, load);
    if (changed !== undefined) return changed;
  }
  const client = await context.client({ waitForStart: true });
  return client.invoke('POST /v1/config', { body });
}

/** @param given undefined resets the setting to its default. */
async function set(
  context: Context,
  options: SetOptions,
  key: string,
  given?: string,
): Promise<void> {
  const value = given === '-' && isSecret(key) ? await readValue(context) : given;
  const { afterRestart = false, temporary = false } = options;
  const changed = await change(context, { key, value: value ?? null, afterRestart, temporary });
  context.result(changed, (done) => {
    const text = value === undefined ? unsetText(done) : setText(done);
    const isWritten = done.file !== null && (value !== undefined || done.wasInFile);
    return isWritten ? `${text}\n${undoText(done, afterRestart)}\n` : `${text}\n`;
  });
  const isTiming = ELECTION_TIMING.some((name) => SETTINGS[name].yaml === changed.key);
  if (isTiming && changed.now !== 'auto')
    context.inform(`note: while ${changed.key} is set, ${TIMING_EFFECTS}`);
}

const TIMING_EFFECTS =
  'idle hosts use more CPU time, and this host does not extend its election timeout under overload';

const UNTIL = 'until the next restart or reload';

function setText({ key, file, needsRestart }: SettingChangeResponse): string {
  if (file === null) return `changed ${key} ${UNTIL}`;
  return needsRestart
    ? `saved ${key} to ${file}; the change takes effect after a restart`
    : `changed ${key} and saved it to ${file}`;
}

function unsetText(done: SettingChangeResponse): string {
  const { key, file, needsRestart, wasInFile } = done;
  const now = visible(done.now);
  if (file === null) return `${key} is ${now} ${UNTIL}`;
  const when = needsRestart ? `will be ${now} after a restart` : `is now ${now}`;
  return wasInFile
    ? `removed ${key} from ${file}; the value ${when}`
    : `${key} is not set in ${file}; the value ${when}`;
}

/** Describes the previous value, and the command that restores it. */
function undoText({ key, ...before }: SettingChangeResponse, afterRestart: boolean): string {
  const { was, wasDefault, wasInFile } = before;
  if (was === HIDDEN) return 'the previous value is secret and is not shown';
  const usual = wasDefault ? ' (default)' : '';
  const what = was === '' ? 'none' : `${visible(was)}${usual}`;
  const command = wasInFile ? `set ${key} ${shellQuote(was)}` : `unset ${key}`;
  const back = `bzzz config ${command}${afterRestart ? ' --after-restart' : ''}`;
  return `previous value: ${what}; to undo, run: ${visible(back)}`;
}

const DIFF_WORDS = {
  same: 'no differences in cluster-wide settings',
  unknown: 'settings not available from',
};
/** Do not reword these. Scripts match them in the output of `--quiet`. */
const QUIET_DIFF_WORDS = {
  same: 'no setting differs that should be the same on every host',
  unknown: 'not known',
};

async function diff(context: Context, all: boolean): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const found = await client.invoke('GET /v1/config/diff');
  if (context.json) return context.result(found, () => '');
  const members = await fetchMembers(context, client);
  const named = context.full ? [] : members.filter(({ isRemoved }) => !isRemoved);
  // Scripts pass the output of `--quiet` to other commands, so it has one word for each host.
  const hostName = context.quiet
    ? (peer: string) => shortNameOf(named, peer)
    : nameLookup(named, context.full);
  const nameOf = (hosts: readonly string[]): string => hosts.map(hostName).join(' ');
  const rows = found.settings
    .filter(({ same }) => all || !same)
    .flatMap(({ key, values }) =>
      values.map(({ value, hosts }, i) => [i === 0 ? key : '', value, nameOf(hosts)]),
    );
  const words = context.quiet ? QUIET_DIFF_WORDS : DIFF_WORDS;
  // Never truncate the host names, because they tell the operator where to look.
  if (rows.length > 0) context.data(table(['KEY', 'VALUE', 'HOSTS'], rows, 1_000));
  else context.data(`${words.same}\n`);
  for (const { key, explicitDefault } of context.quiet ? [] : found.settings) {
    if (explicitDefault === undefined) continue;
    const hosts = explicitDefault.map(hostName).join(', ');
    const effect =
      'which keeps heartbeats from slowing down while the cluster is idle; run `bzzz doctor` for details';
    context.data(`note: ${key} is not auto on ${hosts}, ${effect}\n`);
  }
  if (found.unknown.length > 0) context.data(`${words.unknown}: ${nameOf(found.unknown)}\n`);
}

/** Adds the subcommands to the `config` command. */
export function addSettings(config: Command, act: Act): void {
  config
    .command('set')
    .description('Change a setting and save it to the configuration file (as root for the service)')
    .examples(
      'bzzz config set log.level debug',
      'bzzz config set dht.replication 3 --after-restart',
    )
    .argument('<key>', 'Setting name, as shown by `config show`')
    .argument('<value>', 'New value, or - to read a secret such as notify.url from stdin')
    .option('--after-restart', 'Allow changing a setting that only takes effect after a restart')
    .option('--temporary', 'Apply the change until the next restart or reload, without saving it')
    .action(
      act<SetOptions>((context, options, [key = '', value = '']) =>
        set(context, options, key, value),
      ),
    );
  config
    .command('unset')
    .description('Reset a setting and remove it from the configuration file')
    .examples('bzzz config unset log.level')
    .argument('<key>', 'Setting name, as shown by `config show`')
    .option('--after-restart', 'Allow resetting a setting that only takes effect after a restart')
    .option('--temporary', 'Apply the change until the next restart or reload, without saving it')
    .action(act<SetOptions>((context, options, [key = '']) => set(context, options, key)));
  config
    .command('diff')
    .description('Show cluster-wide settings that differ between hosts')
    .examples('bzzz config diff', 'bzzz config diff --all')
    .option('--all', 'Also show settings that are the same on all hosts')
    .action(act<{ all?: boolean }>((context, options) => diff(context, options.all === true)));
}
