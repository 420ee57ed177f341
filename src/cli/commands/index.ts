/**
 * The index of the top-level commands. Loading and defining all of them takes longer than most
 * commands run, so a command line loads only the module that defines the command it names.
 * @module
 */
import type { Act } from '../terminal/command.ts';
import type { Command } from '../terminal/examples.ts';

type AddCommands = (program: Command, act: Act) => void;

/** The names and aliases of a module's commands, and the function that loads the module. */
export type CommandModule = readonly [names: readonly string[], load: () => Promise<AddCommands>];

export const COMMAND_MODULES: readonly CommandModule[] = [
  [
    ['init', 'join', 'invite', 'leave', 'daemon'],
    async () => (await import('./setup.ts')).addSetup,
  ],
  [['status', 'peers', 'health', 'events'], async () => (await import('./node.ts')).addNode],
  [['top'], async () => (await import('./top.ts')).addTop],
  [['ui'], async () => (await import('./ui.ts')).addUi],
  [['doctor'], async () => (await import('./doctor.ts')).addDoctor],
  [['dht'], async () => (await import('./dht.ts')).addDht],
  [['bundle'], async () => (await import('./bundle.ts')).addBundle],
  [['notify'], async () => (await import('./notify.ts')).addNotify],
  [['leader'], async () => (await import('./leader.ts')).addLeader],
  [['roster', 'harden'], async () => (await import('./roster.ts')).addRoster],
  [['key'], async () => (await import('./keys.ts')).addKeys],
  [['recovery'], async () => (await import('./recovery.ts')).addRecovery],
  [['sign', 'verify'], async () => (await import('./signing/signing.ts')).addSigning],
  [['encrypt', 'decrypt'], async () => (await import('./encryption/encryption.ts')).addEncryption],
  [['cert'], async () => (await import('./certificates/cert.ts')).addCertificates],
  [['agent'], async () => (await import('./agent.ts')).addAgent],
  [['git-sign'], async () => (await import('./signing/git-sign.ts')).addGitSign],
  [['session', 'approve', 'deny'], async () => (await import('./sessions.ts')).addSessions],
  [['get', 'rm', 'resolve'], async () => (await import('./records.ts')).addRecords],
  [['edit'], async () => (await import('./content/edit.ts')).addEditing],
  [['put'], async () => (await import('./content/put.ts')).addPut],
  [['history'], async () => (await import('./content/versions.ts')).addVersions],
  [['compact'], async () => (await import('./content/compact.ts')).addCompact],
  [['lock'], async () => (await import('./lock.ts')).addLock],
  [['diff'], async () => (await import('./content/diff.ts')).addDiff],
  [
    ['ls', 'list', 'discover', 'watch'],
    async () => (await import('./content/discover.ts')).addFinding,
  ],
  [['links'], async () => (await import('./decisions.ts')).addDecisions],
  [['channel'], async () => (await import('./channel.ts')).addChannel],
  [['job'], async () => (await import('./jobs.ts')).addJobs],
  [['backend', 'isolate', 'metrics'], async () => (await import('./backends.ts')).addBackends],
  [['backup', 'restore'], async () => (await import('./backup.ts')).addBackup],
  [['salvage'], async () => (await import('./salvage.ts')).addSalvage],
  [['offline'], async () => (await import('./offline.ts')).addOffline],
  [['snapshot'], async () => (await import('./snapshot.ts')).addSnapshot],
  [['audit'], async () => (await import('./audit.ts')).addAudit],
  [['login', 'logout', 'whoami'], async () => (await import('./login.ts')).addLogin],
  [['access'], async () => (await import('./users/access.ts')).addAccess],
  [['user'], async () => (await import('./users/user.ts')).addUsers],
  [['token'], async () => (await import('./tokens.ts')).addTokens],
  [['resume'], async () => (await import('./resume.ts')).addResume],
  [['queue'], async () => (await import('./queue.ts')).addQueue],
  [['mcp'], async () => (await import('./mcp.ts')).addMcp],
  [['config'], async () => (await import('./config.ts')).addConfig],
  [['dev'], async () => (await import('./dev.ts')).addDev],
  [['demo'], async () => (await import('./demo.ts')).addDemo],
  [['completion'], async () => (await import('./completion.ts')).addCompletion],
  [['version'], async () => (await import('./version.ts')).addVersion],
];

/**
 * Returns the module of the command that `argv` names. Returns undefined if all commands are
 * needed: for the help topics, for the suggestions after a typing mistake, and for shell completion.
 * @param program the root command, which has the global options.
 */
export function moduleFor(program: Command, argv: readonly string[]): CommandModule | undefined {
  let at = 0;
  for (;;) {
    const word = argv[at] ?? '';
    const [flag] = word.split('=', 1);
    const option = program.options.find(({ long, short }) => flag === long || flag === short);
    if (option === undefined) {
      return word === 'completion'
        ? undefined
        : COMMAND_MODULES.find(([names]) => names.includes(word));
    }
    at += option.required && flag === word ? 2 : 1;
  }
}
