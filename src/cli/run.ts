/**
 * Runs one `bzzz` command. It parses the arguments with commander, executes the command, and
 * converts its result or error to output and an exit code. main.ts and the tests call it.
 * @module
 */

import { CommanderError, Option } from 'commander';
import { BzzzError } from '../base/errors.ts';
import { COMMAND_MODULES, moduleFor } from './commands/index.ts';
import type { Act } from './terminal/command.ts';
import { createAct } from './terminal/command.ts';
import type { Context, Io } from './terminal/context.ts';
import { addExamples, Command, pathOf } from './terminal/examples.ts';
import { failureJson, failureLines } from './terminal/failure-text.ts';
import { HELP_COMMAND } from './terminal/help-groups.ts';
import { enforceOptionRules } from './terminal/option-rules.ts';
import { normalizeArgs, usageError, withVersionCommand } from './terminal/usage.ts';

/** The grace period after Ctrl-C. The demo needs a longer one to stop its daemons. */
const INTERRUPT_MS = 500;
const INTERRUPT_DEMO_MS = 15_000;
/** Commands that handle signals themselves, as `agent --transit` does too. */
const HANDLE_SIGNALS: ReadonlySet<string> = new Set(['daemon', 'dev', 'edit', 'run']);

/**
 * Defines the global options and the commands.
 * @param argv a command line. If it is given, commands that it does not need may be left out.
 */
export async function buildProgram(
  act: Act,
  io: Io,
  argv: readonly string[] = [],
): Promise<Command> {
  const program = new Command('bzzz')
    .description('Peer-to-peer storage, messaging and threshold signing, without a central server')
    .examples(
      'bzzz dev -- bash',
      'bzzz key create release',
      'bzzz sign release --file app.tar.gz --out app.sig',
    )
    .option('--json', 'Print JSON (one document per line for streams)')
    .option('--socket <path>', "Path of the daemon's control socket")
    .option(
      '--endpoint <url>',
      'Host to use: its name with a login, or a URL such as https://attic:4750',
    )
    .option(
      '--token-file <file>',
      'Login file or host tokens (default: BZZZ_TOKEN or BZZZ_TOKEN_FILE)',
    )
    .option('--login', 'Use the saved login instead of your local daemon')
    .option('--data-dir <dir>', 'Data directory')
    .option('--config <file>', 'Configuration file')
    .option('--timeout <duration>', 'Timeout, such as 5m, 30s or 250ms')
    .option('--full', 'Show all details, and full IDs')
    .option('-q, --quiet', 'Print only the result, such as an ID, address or signature')
    .option('-V, --version', 'Print the version')
    .addOption(new Option('-v').hideHelp())
    .helpOption('-h, --help', 'Show help')
    .helpCommand(...HELP_COMMAND)
    .exitOverride()
    .configureOutput({
      writeOut: (text) => void io.out.write(text),
      writeErr: (text) => void io.err.write(text),
      outputError: () => undefined,
    });
  addExamples(program);
  if (argv.length === 1 && argv.every(isHelpWord)) return withHelp(program);
  const named = moduleFor(program, argv);
  const modules = named === undefined ? COMMAND_MODULES : [named];
  for (const add of await Promise.all(modules.map(([, load]) => load()))) add(program, act);
  for (const command of program.commands) addExamples(command);
  // A command with subcommands prints its help if none is given.
  const mayPrintHelp =
    named === undefined ||
    argv.some(isHelpWord) ||
    program.commands.some(({ commands }) => commands.length > 0);
  return mayPrintHelp ? withHelp(program, named === undefined) : program;
}

const isHelpWord = (word: string): boolean => /^(?:help|--help|-[a-z]*h)$/.test(word);

async function withHelp(program: Command, hasAllCommands = false): Promise<Command> {
  (await import('./terminal/help.ts')).addHelp(program, hasAllCommands);
  return program;
}

/**
 * Aborts the command on Ctrl-C, and exits the process if the command does not finish within a grace
 * period.
 */
class Interrupt {
  readonly #abort = new AbortController();
  #listener: (() => void) | undefined;

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  listen(graceMs: number): void {
    this.#listener = () => {
      this.#abort.abort(interruption());
      setTimeout(() => process.exit(130), graceMs).unref();
    };
    process.once('SIGINT', this.#listener);
  }

  release(): void {
    if (this.#listener !== undefined) process.off('SIGINT', this.#listener);
  }
}

/**
 * Runs one command.
 * @param words the arguments after the program name.
 * @returns the exit code, and whether to exit immediately instead of waiting for the event loop to
 * drain. A stopped libp2p node leaves timers behind for about a second.
 */
export async function run(
  words: readonly string[],
  io: Io,
): Promise<{ readonly code: number; readonly exitNow: boolean }> {
  let code = 0;
  let exitNow = false;
  let started: Started | undefined;
  const interrupt = new Interrupt();
  const signal = (command: {
    name(): string;
    getOptionValue(key: string): unknown;
  }): AbortSignal => {
    const isDaemon = command.name() === 'daemon';
    // `doctor` may have pending calls to a disk or name server that never responds.
    exitNow = isDaemon || ['rehearse', 'doctor'].includes(command.name());
    if (!HANDLE_SIGNALS.has(command.name()) && !command.getOptionValue('transit')) {
      interrupt.listen(command.name() === 'demo' ? INTERRUPT_DEMO_MS : INTERRUPT_MS);
    }
    return interrupt.signal;
  };
  const program = await buildProgram(
    createAct(
      io,
      signal,
      (given) => {
        code = given;
      },
      (context, command) => {
        const hasStale = command.options.some(({ long }) => long === '--stale');
        started = { context, path: pathOf(command), hasStale };
      },
    ),
    io,
    withVersionCommand(words),
  );
  enforceOptionRules(program);
  const argv = normalizeArgs(words, program);
  try {
    const topic = words.includes('help')
      ? await (await import('./terminal/help.ts')).topicHelp(program, words)
      : undefined;
    if (topic === undefined) await program.parseAsync(argv, { from: 'user' });
    else io.out.write(topic);
    return { code, exitNow };
  } catch (thrown) {
    if (thrown instanceof CommanderError && thrown.exitCode === 0)
      return { code: 0, exitNow: false };
    const error = interrupt.signal.aborted
      ? interruption()
      : await forCaller(usageError(thrown, program, argv), started, argv);
    // The words after `--` are not options of bzzz.
    const isJson = argv.find((word) => word === '--json' || word === '--') === '--json';
    return { code: report(error, isJson, io), exitNow };
  } finally {
    interrupt.release();
  }
}

/** The command whose handler has begun to run. */
interface Started {
  readonly context: Context;
  readonly path: string;
  readonly hasStale: boolean;
}

async function forCaller(
  error: BzzzError,
  started: Started | undefined,
  argv: readonly string[],
): Promise<BzzzError> {
  if (started === undefined) return error;
  try {
    const { withCallerHints } = await import('./terminal/caller-hints.ts');
    return await withCallerHints(error, started.context, started.path, argv, started.hasStale);
  } catch {
    // The settings may be invalid, or an upgrade may have deleted the module. Neither may hide the error.
    return error;
  }
}

const interruption = (): BzzzError => new BzzzError('INTERRUPTED', 'interrupted');

function report(error: BzzzError, json: boolean, io: Io): number {
  if (error.code === 'INTERRUPTED') return error.exit;
  const colour = io.err.isTTY === true && (io.env.NO_COLOR ?? '') === '';
  io.err.write(failureLines(error, colour));
  if (json) io.out.write(failureJson(error));
  return error.exit;
}
