/**
 * Warns about options that have no effect, or probably not the intended one. They are not errors,
 * because scripts override an option by repeating it, and pass empty variables to get the default.
 * @module
 */
import type { Command, Option } from 'commander';
import type { Context, SharedOptions } from './context.ts';

/**
 * @param warn is called before the command runs. Its text has no values other than durations, since
 * they may be secret.
 */
export function watchIgnoredOptions(program: Command, warn: (text: string) => void): void {
  const warnings = new Set<string>();
  const watch = (command: Command, option: Option): void => {
    const values = new Set<string>();
    // This listener runs after commander's own, which stores the value.
    command.on(`option:${option.name()}`, (text: string) => {
      const value: unknown = command.getOptionValue(option.attributeName());
      if (typeof value !== 'object' && values.add(text).size > 1)
        warnings.add(`${option.long} is repeated, and only its last value is used`);
      if (Array.isArray(value) && /^[\s,]*$/.test(text))
        warnings.add(`${option.long} has an empty value`);
      if (/<(?:duration|time)>/.test(option.flags) && /^[\d.]+$/.test(text) && Number(text) > 0)
        warnings.add(
          `${option.long} ${text} means ${text} milliseconds; add a unit, as in ${text}ms or ${text}s`,
        );
    });
  };
  const visit = (command: Command): void => {
    for (const option of command.options) if (option.required) watch(command, option);
    for (const child of command.commands) visit(child);
  };
  visit(program);
  program.hook('preAction', (_, command) => {
    const { socket, endpoint, tokenFile } = command.optsWithGlobals<SharedOptions>();
    if (socket !== undefined && (endpoint ?? tokenFile) !== undefined)
      warnings.add('--socket is ignored with --endpoint or --token-file');
    for (const text of warnings) warn(text);
  });
}

/**
 * Warns about options that the command does not use in this combination, also with `--json`.
 * @param options maps attribute names, such as `ifVersion`, to their values. Undefined ones are skipped.
 * @param when completes the sentence, as in `with --list`.
 */
export function warnIgnored({ io }: Context, options: object, when: string): void {
  for (const [name, value] of Object.entries(options)) {
    const flag = name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    if (value !== undefined) io.err.write(`warning: --${flag} is ignored ${when}\n`);
  }
}
