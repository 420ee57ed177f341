/**
 * The `config` commands that need a running daemon: `config set`, `config unset` and `config diff`.
 * @module
 */

import { shellQuote } from '../../base/shell-quote.ts';
import { shortNameOf } from '../../net/members/reference.ts';
import type { SettingChangeResponse } from '../../node/schemas/setting-schemas.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { table, visible } from '../terminal/text.ts';

interface SetOptions {
  readonly afterRestart?: boolean;
  readonly temporary?: boolean;
}

/** @param value undefined resets the setting to its default. */
async function set(
  context: Context,
  options: SetOptions,
  key: string,
  value?: string,
): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const { afterRestart = false, temporary = false } = options;
  const changed = await client.invoke('POST /v1/config', {
    json: { key, value: value ?? null, afterRestart, temporary },
  });
  context.result(changed, (done) => {
    const text = value === undefined ? unsetText(done) : setText(done);
    const isWritten = done.file !== null && (value !== undefined || done.wasInFile);
    return isWritten ? `${text}\n${undoText(done, afterRestart)}\n` : `${text}\n`;
  });
}

const UNTIL = 'until the next start or reload';

function setText({ key, file, needsRestart }: SettingChangeResponse): string {
  if (file === null) return `${key} is changed ${UNTIL}`;
  return needsRestart
    ? `${key} is written to ${file} and changes with the next start`
    : `${key} is changed, and written to ${file}`;
}

function unsetText(done: SettingChangeResponse): string {
  const { key, file, needsRestart, wasInFile } = done;
  const now = visible(done.now);
  if (file === null) return `${key} is ${now} ${UNTIL}`;
  const when = needsRestart ? `will be ${now} with the next start` : `is ${now} now`;
  return wasInFile
    ? `${key} is taken out of ${file}, and ${when}`
    : `${key} is not in ${file}, and ${when}`;
}

/** Describes the previous value, and the command that restores it. */
function undoText({ key, ...before }: SettingChangeResponse, afterRestart: boolean): string {
  const { was, wasDefault, wasInFile } = before;
  const usual = wasDefault ? ', the default' : '';
  const what = was === '' ? 'it had no value' : `it was ${visible(was)}${usual}`;
  const command = wasInFile ? `set ${key} ${shellQuote(was)}` : `unset ${key}`;
  const back = `bzzz config ${command}${afterRestart ? ' --after-restart' : ''}`;
  return `before, ${what}; to go back: ${visible(back)}`;
}

async function diff(context: Context, all: boolean): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const found = await client.invoke('GET /v1/config/diff');
  if (context.json) return context.result(found, () => '');
  const { members } = await client.invoke('GET /v1/roster');
  const nameOf = (hosts: readonly string[]): string =>
    hosts.map((peer) => (context.full ? peer : shortNameOf(members, peer))).join(' ');
  const rows = found.settings
    .filter(({ same }) => all || !same)
    .flatMap(({ key, values }) =>
      values.map(({ value, hosts }, i) => [i === 0 ? key : '', value, nameOf(hosts)]),
    );
  // Never truncate the host names, because they tell the operator where to look.
  if (rows.length > 0) context.data(table(['KEY', 'VALUE', 'HOSTS'], rows, 1_000));
  else context.data('no setting differs that should be the same on every host\n');
  if (found.unknown.length > 0) context.data(`not known: ${nameOf(found.unknown)}\n`);
}

/** Adds the subcommands to the `config` command. */
export function addSettings(config: Command, act: Act): void {
  config
    .command('set')
    .description('change a setting of the running daemon, and write it to its file')
    .examples(
      'bzzz config set log.level debug',
      'bzzz config set dht.replication 3 --after-restart',
    )
    .argument('<key>', 'as `config show` names it')
    .argument('<value>')
    .option('--after-restart', 'also write a setting that takes a restart')
    .option('--temporary', 'until the next start or reload; write nothing')
    .action(
      act<SetOptions>((context, options, [key = '', value = '']) =>
        set(context, options, key, value),
      ),
    );
  config
    .command('unset')
    .description('take a setting out of the file of the running daemon, so that its default holds')
    .examples('bzzz config unset log.level')
    .argument('<key>', 'as `config show` names it')
    .option('--after-restart', 'also take out a setting that takes a restart')
    .option('--temporary', 'until the next start or reload; write nothing')
    .action(act<SetOptions>((context, options, [key = '']) => set(context, options, key)));
  config
    .command('diff')
    .description('settings that should be the same on every host, and are not')
    .examples('bzzz config diff', 'bzzz config diff --all')
    .option('--all', 'also those that are the same')
    .action(act<{ all?: boolean }>((context, options) => diff(context, options.all === true)));
}
