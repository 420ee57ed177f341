/**
 * Groups the subcommands in `--help` by task, with the common ones first.
 * @module
 */
import type { Command } from 'commander';

/** The subcommands under each heading, in the order in which `--help` lists them. */
export type HelpGroups = Readonly<Record<string, readonly string[]>>;

export type HelpRow = readonly [term: string, text: string];

/** The content of a help topic that is a reference table. */
export interface HelpTable {
  readonly sections: readonly (readonly [heading: string, rows: readonly HelpRow[]])[];
  readonly notes: readonly string[];
}

export const HELP_COMMAND = ['help [command]', 'Show help for a command'] as const;

/**
 * Call this after all subcommands have been added. The `help` command joins the last group. A
 * subcommand that is in no group is listed under commander's default heading.
 */
export function groupCommands(parent: Command, groups: HelpGroups): void {
  const rest = new Map(parent.commands.map((command) => [command.name(), command]));
  const sorted: Command[] = [];
  for (const [heading, names] of Object.entries(groups)) {
    parent.commandsGroup(`${heading}:`);
    for (const name of names) {
      const command = rest.get(name);
      if (command === undefined) throw new Error(`unknown command ${name} in a help group`);
      sorted.push(command.helpGroup(`${heading}:`));
      rest.delete(name);
    }
  }
  parent.helpCommand(...HELP_COMMAND);
  // Commander lists groups and commands in the order of this array, and has no API to change it.
  Object.assign(parent, { commands: [...sorted, ...rest.values()] });
}
