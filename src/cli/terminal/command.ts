/**
 * Adapts command handlers to the commander library: each handler gets a `Context`, and its return
 * value becomes the exit code.
 * @module
 */
import { type Command, Option } from 'commander';
import { BzzzError } from '../../base/errors.ts';
import type { SettingKey } from '../../config/config.ts';
import type { RawValue } from '../../config/values.ts';
import { Context, type Io, type SharedOptions } from './context.ts';
import { withPlainPaths } from './file-arguments.ts';
import { withNames } from './host-names.ts';
import { resolveDashOutput } from './output-arguments.ts';

/**
 * The implementation of a command. If it returns a number, that is the exit code. Otherwise the
 * exit code is 0.
 */
export type Handler<O> = (
  context: Context,
  options: O,
  args: readonly (string | undefined)[],
) => Promise<unknown>;

/** Wraps a handler for commander: `program.command('x').action(act(async (context) => ...))`. */
export type Act = <O = object>(handler: Handler<O>) => (...all: unknown[]) => Promise<void>;

/** The flag of a setting. Other options may have the same name, such as `agent --listen`. */
export class SettingOption extends Option {
  readonly key: SettingKey;

  constructor(key: SettingKey, flag: string, description: string) {
    super(`${flag} <value>`, description);
    this.key = key;
  }
}

/** Returns the settings that were given to `command` as flags. */
function settingFlags(command: Command): Map<SettingKey, RawValue> {
  const flags = new Map<SettingKey, RawValue>();
  for (const option of command.options) {
    const value = command.getOptionValue(option.attributeName());
    if (option instanceof SettingOption && typeof value === 'string') flags.set(option.key, value);
  }
  return flags;
}

/** The commands that take a value from another host, with its placeholder and its name. */
const PASTED: Readonly<Record<string, readonly [string, string]>> = {
  'bzzz join': ['INVITATION', 'invitation'],
  'bzzz login': ['LINK', 'link'],
  'roster approve': ['PEER-ID', 'peer ID'],
  'roster deny': ['PEER-ID', 'peer ID'],
  'roster replace': ['PEER-ID', 'peer ID'],
};

const WRITES_DATA_DIR = [
  'bzzz init',
  'bzzz join',
  'bzzz daemon',
  'bzzz restore',
  'snapshot restore',
];

/** A write below an empty mount point succeeds, so a scheduled job would not notice it. */
async function requireDisk(context: Context, command: Command, name: string): Promise<void> {
  let path: unknown = command.getOptionValue('out');
  if (name === 'snapshot save') path ??= command.processedArgs[0];
  // The command itself reports invalid settings.
  if (WRITES_DATA_DIR.includes(name))
    path = (await context.settings().catch(() => undefined))?.config.dataDir;
  if (typeof path !== 'string' || path === '-') return;
  const mountPoint = await (await import('../../system/mounts.ts')).missingMount(path);
  if (mountPoint === undefined) return;
  throw new BzzzError('DISK_FAILED', `${path} is not on its usual disk`, {
    why: `${mountPoint} is in /etc/fstab, but is not mounted`,
    hint: 'mount the disk, or remove its line from /etc/fstab',
  });
}

/** Spares the other commands from loading the check. A pipe or terminal is a socket, which has `ref`. */
const mayWriteFile = (command: Command, { out }: Io): boolean =>
  command.options.some(({ long }) => long === '--out') &&
  (command.getOptionValue('out') !== undefined || !('ref' in out));

/**
 * Creates the {@link Act} for one run.
 * @param finish receives the exit code.
 * @param onStart is called before the handler.
 */
export const createAct =
  (
    io: Io,
    signal: (command: Command) => AbortSignal,
    finish: (code: number) => void,
    onStart?: (context: Context, command: Command) => void,
  ): Act =>
  <O>(handler: Handler<O>) =>
  async (...all) => {
    const command = all.at(-1) as Command;
    resolveDashOutput(command);
    const shared = command.optsWithGlobals<SharedOptions>();
    const context = new Context(shared, settingFlags(command), signal(command), io);
    onStart?.(context, command);
    const name = `${command.parent?.name()} ${command.name()}`;
    const pasted = PASTED[name];
    const args = pasted
      ? await (await import('./pasted-values.ts')).withPastedValues(
          context,
          command.processedArgs,
          pasted,
        )
      : [...command.processedArgs];
    await requireDisk(context, command, name);
    if (mayWriteFile(command, io))
      await (await import('./own-input.ts')).protectInputs(
        context,
        command.getOptionValue('out') ?? '-',
        command,
      );
    const code = await handler(context, command.opts<O & object>(), args).catch(async (thrown) => {
      throw withPlainPaths(context, await withNames(context, thrown));
    });
    finish(typeof code === 'number' ? code : 0);
  };
