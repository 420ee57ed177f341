/**
 * Suggests a command for one that does not exist. It knows the words that other tools use. They
 * are deliberately not aliases, because the guess may be wrong.
 * @module
 */
import type { Command } from 'commander';
import { namesOf, pathOf } from './examples.ts';

const READ = ['ls', 'list', 'show', 'get', 'info', 'describe', 'status'];
const ADD = ['add', 'create', 'new', 'generate', 'keygen', 'issue'];
const VERBS: readonly (readonly string[])[] = [
  READ,
  ADD,
  ['remove', 'rm', 'delete', 'del', 'revoke', 'drop', 'clear', 'cancel', 'unset'],
  ['edit', 'set', 'update', 'modify', 'change'],
];

/** Other names for the commands that manage hosts. */
const HOST_NOUNS = ['host', 'hosts', 'node', 'nodes', 'member', 'cluster'];

const OTHER_NAMES: ReadonlyMap<string, string> = new Map([
  ...ADD.map((verb) => [`roster ${verb}`, 'invite'] as const),
  ...READ.map((verb) => [`access ${verb}`, 'access export'] as const),
  ['roster join', 'join'],
  ['roster init', 'init'],
  ['snapshot create', 'snapshot save'],
  ['ca', 'cert'],
  ['certificate', 'cert'],
  ['cat', 'get'],
  ['log', 'audit'],
  ['logs', 'audit'],
  ['keygen', 'key create'],
  ['serve', 'daemon'],
  ['server', 'daemon'],
  ['start', 'daemon'],
]);

/** The groups that print their state without a subcommand. */
const SELF_LISTING = ['roster', 'leader', 'audit'];

const childrenOf = (group: Command): readonly Command[] =>
  group.createHelp().visibleCommands(group);

const childNamed = (group: Command, word: string): Command | undefined =>
  childrenOf(group).find((child) => namesOf(child).includes(word));

/**
 * Returns the complete name of the command that means the same, such as `user remove` for the
 * words `delete bob` after `user`.
 */
export function synonymOf(group: Command, words: readonly string[]): string | undefined {
  const [word = '', ...rest] = words;
  const path = pathOf(group);
  const known = OTHER_NAMES.get(`${path} ${word}`.trim());
  if (known !== undefined) return known;
  if (group.parent === null) {
    const roster = HOST_NOUNS.includes(word) ? childNamed(group, 'roster') : undefined;
    if (roster !== undefined) {
      const exact = childNamed(roster, rest[0] ?? '');
      return exact ? pathOf(exact) : (synonymOf(roster, rest) ?? 'roster');
    }
    // A subcommand without its group, such as `reshare`.
    const found = childrenOf(group).flatMap((one) => childNamed(one, word) ?? []);
    return found[0] && found.length === 1 ? pathOf(found[0]) : undefined;
  }
  if (READ.includes(word) && SELF_LISTING.includes(path)) return path;
  const verbs = VERBS.find((one) => one.includes(word)) ?? [];
  // With an argument, `key get release` means `show`, and not `ls`.
  const preferred = verbs === READ && rest.length > 0 ? ['show', ...verbs] : verbs;
  const [meant] = preferred.flatMap((verb) => childNamed(group, verb) ?? []);
  return meant && pathOf(meant);
}
