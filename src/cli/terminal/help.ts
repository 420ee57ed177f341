/**
 * The top-level help. `bzzz --help` shows the common commands and the global options on one screen.
 * `bzzz help all` and the help topics describe the other commands, or print a reference table.
 * @module
 */
import { type Command, Help, type HelpConfiguration } from 'commander';
import { namesOf } from './examples.ts';
import { groupCommands, type HelpGroups } from './help-groups.ts';
import type { HELP_TABLES } from './help-tables.ts';

const WIDTH = 100;

/** The rows of `bzzz --help`. */
const COMMON: HelpGroups = {
  'Try it': ['dev', 'demo'],
  'Set up hosts': ['init', 'invite', 'join', 'daemon'],
  'Use the network': ['peers', 'leader', 'channel', 'dht', 'discover', 'resolve'],
  'Store files': ['put', 'get', 'ls', 'watch'],
  'Manage people': ['login', 'whoami', 'user', 'access'],
  'Use keys': ['key', 'sign', 'verify', 'encrypt', 'decrypt', 'cert', 'agent', 'approve'],
  'Back up': ['recovery', 'snapshot'],
  Operate: ['status', 'doctor', 'top', 'ui', 'roster', 'audit', 'config'],
};

/** The sections of `bzzz help all`, which have every command once. */
const GROUPS = {
  'Get started': ['dev', 'demo', 'init', 'invite', 'join', 'daemon'],
  'Peer-to-peer network': ['peers', 'leader', 'channel', 'dht', 'job', 'backend', 'isolate'],
  'Files and UCXL records': [
    'put',
    'get',
    'ls',
    'edit',
    'rm',
    'history',
    'compact',
    'diff',
    'watch',
    'lock',
    'resolve',
    'discover',
    'links',
  ],
  'People and programs': ['login', 'logout', 'whoami', 'user', 'access', 'token'],
  'Keys, signing and encryption': [
    'key',
    'sign',
    'verify',
    'encrypt',
    'decrypt',
    'cert',
    'agent',
    'approve',
    'deny',
    'session',
  ],
  'Manage the cluster': ['roster', 'harden', 'leave', 'config'],
  'Monitor and troubleshoot': [
    'status',
    'doctor',
    'top',
    'ui',
    'audit',
    'events',
    'health',
    'metrics',
    'notify',
    'bundle',
  ],
  'Back up and recover': [
    'recovery',
    'snapshot',
    'salvage',
    'resume',
    'offline',
    'backup',
    'restore',
  ],
  'Other commands': ['mcp', 'queue', 'completion', 'version'],
} as const satisfies HelpGroups;

interface Topic {
  readonly summary: string;
  readonly groups: HelpGroups;
  readonly notes: readonly string[];
}

const only = (heading: keyof typeof GROUPS): HelpGroups => ({ [heading]: GROUPS[heading] });

const TOPICS: Readonly<Record<string, Topic>> = {
  all: {
    summary: 'Every command, with a description',
    groups: GROUPS,
    notes: ['Run `bzzz help COMMAND` for the options and examples of a command.'],
  },
  network: {
    summary: 'Peers, the leader, channels and the DHT',
    groups: only('Peer-to-peer network'),
    notes: [
      'Hosts find each other through mDNS, the DHT and the bootstrap hosts in dht.bootstrap_nodes.',
      'See docs/how-to/configure-network.md.',
    ],
  },
  files: {
    summary: 'Versioned files and UCXL addresses',
    groups: only('Files and UCXL records'),
    notes: [
      'A path such as handbook/page.md names the same file on every host. Every host can read it,',
      'unless you encrypt it with the option --for. See docs/how-to/store-files.md.',
    ],
  },
  recovery: {
    summary: 'Recovery keys, snapshots and lost hosts',
    groups: {
      ...only('Back up and recover'),
      'After a failure': ['roster replace', 'key repair', 'key recover', 'roster recover'],
    },
    notes: [
      '`bzzz status` lists the remaining steps of a restore or replacement.',
      '`backup` and `restore` only read existing host backups.',
      'See docs/how-to/back-up.md and docs/how-to/restore.md.',
    ],
  },
};

/** The summaries of the topics that print a table. */
const TABLES: Readonly<Record<keyof typeof HELP_TABLES, string>> = {
  settings: 'Every setting, with its variable and default',
  errors: 'Error codes, with their exit codes and remedies',
  findings: 'The IDs of doctor findings and warnings',
  prometheus: 'Every Prometheus metric',
  json: 'The output of commands with --json',
  'session-events': 'The kinds and fields of session events',
  'audit-actions': 'The actions in the audit log',
};

const isTable = (name: string): name is keyof typeof TABLES => Object.hasOwn(TABLES, name);

function section(heading: string, rows: readonly (readonly [string, string])[], width = 0): string {
  const help = Object.assign(new Help(), { helpWidth: WIDTH });
  const column = Math.max(width, ...rows.map(([term]) => term.length));
  const items = rows.map(([term, text]) => help.formatItem(term, column, text, help));
  return [`${heading}:`, ...items].join('\n');
}

/** Needs no command to be defined, so `bzzz --help` loads none. */
function overview(program: Command, help: Help): string {
  const sections = [
    'Usage: bzzz [options] <command>',
    program.description(),
    section(
      'Common commands',
      Object.entries(COMMON).map(([task, names]) => [task, names.join(', ')]),
    ),
    section('More help', [
      ['bzzz help COMMAND', 'The options and examples of a command'],
      ...Object.entries(TOPICS).map(
        ([name, { summary }]) => [`bzzz help ${name}`, summary] as const,
      ),
      ...Object.entries(TABLES).map(([name, summary]) => [`bzzz help ${name}`, summary] as const),
    ]),
    section(
      'Global options',
      help.visibleOptions(program).map(({ flags, description }) => [flags, description]),
    ),
  ];
  return `${sections.join('\n\n')}\n`;
}

const HELP_CONFIGURATION: HelpConfiguration = {
  helpWidth: WIDTH,
  subcommandTerm: (command) => namesOf(command).join(', '),
  // A subcommand also takes its parent's options, as in `audit verify --since`. Commander calls
  // those global too. The root's own options are listed only in the overview.
  showGlobalOptions: true,
  visibleGlobalOptions: ({ parent }) =>
    parent?.parent ? parent.options.filter(({ hidden }) => !hidden) : [],
  formatItemList: (heading, items, help) => {
    const title = heading === 'Global Options:' ? 'Options of the parent command:' : heading;
    return Help.prototype.formatItemList.call(help, title, items, help);
  },
  formatHelp: (command, help) =>
    command.parent === null
      ? overview(command, help)
      : Help.prototype.formatHelp.call(help, command, help),
};

/** The last line of the help of every command except the root. */
const helpFooter = ({ command }: { readonly command: Command }): string =>
  command.parent === null ? '' : '\nRun `bzzz --help` for the global options, such as --json.';

/** Lays out the help of the program and of its commands. Call it after they have been added. */
export function addHelp(program: Command, hasAllCommands: boolean): void {
  const configure = (command: Command): void => {
    for (const child of command.configureHelp(HELP_CONFIGURATION).commands) configure(child);
  };
  configure(program.addHelpText('afterAll', helpFooter));
  if (hasAllCommands) groupCommands(program, GROUPS);
}

function describeCommand(program: Command, path: string): readonly [string, string] {
  const command = path
    .split(' ')
    .reduce<Command | undefined>(
      (parent, name) => parent?.commands.find((one) => one.name() === name),
      program,
    );
  if (command === undefined) throw new Error(`unknown command ${path} in a help topic`);
  return [[path, ...command.aliases()].join(', '), command.description()];
}

async function tableHelp(name: keyof typeof TABLES): Promise<string> {
  const { HELP_TABLES } = await import('./help-tables.ts');
  const { sections, notes } = await HELP_TABLES[name]();
  const texts = sections.map(([heading, rows]) => section(heading, rows));
  return `${[...texts, notes.join('\n')].join('\n\n')}\n`;
}

/**
 * Returns the text for `bzzz help TOPIC`, or undefined for any other command line. If a command has
 * the topic's name, its own help comes first.
 */
export async function topicHelp(
  program: Command,
  argv: readonly string[],
): Promise<string | undefined> {
  const [first, name = '', ...rest] = argv.filter((word) => !word.startsWith('-'));
  if (first !== 'help' || rest.length > 0) return undefined;
  if (isTable(name)) return tableHelp(name);
  const topic = Object.hasOwn(TOPICS, name) ? TOPICS[name] : undefined;
  if (topic === undefined) return undefined;
  const groups = Object.entries(topic.groups).map(
    ([heading, paths]) => [heading, paths.map((path) => describeCommand(program, path))] as const,
  );
  const width = Math.max(...groups.flatMap(([, rows]) => rows.map(([term]) => term.length)));
  const namesake = program.commands.find((command) => command.name() === name);
  const sections = [
    ...(namesake === undefined ? [] : [namesake.helpInformation().trimEnd()]),
    ...groups.map(([heading, rows]) => section(heading, rows, width)),
    topic.notes.join('\n'),
  ];
  return `${sections.join('\n\n')}\n`;
}
