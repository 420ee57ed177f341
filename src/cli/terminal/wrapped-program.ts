/**
 * Runs the user's program in the foreground, and forwards signals to it. This process outlives it,
 * because the program may need it while shutting down: OpenTofu encrypts its state after Ctrl-C.
 * @module
 */
import { jobState } from '../../system/foreground.ts';
import { Program } from '../../system/program.ts';
import { FATAL_SIGNALS } from './fatal-signals.ts';
import { cannotRun, exitCodeOf } from './user-program.ts';

/** The terminal sends these to the program itself, which may take a second one as an order to abort. */
const isFromTerminal = (signal: NodeJS.Signals): boolean =>
  (signal === 'SIGINT' || signal === 'SIGQUIT') && jobState() === 'foreground';

function forward(program: Program, signal: NodeJS.Signals): void {
  if (!program.signal(signal)) void program.stop();
}

/** Returns the exit code, as a shell would. @throws BAD_USAGE if the program cannot be run. */
export async function runWrapped(
  [file = '', ...args]: readonly string[],
  env: NodeJS.ProcessEnv,
): Promise<number> {
  let program: Program | undefined;
  let early: NodeJS.Signals | undefined;
  const onSignal = (signal: NodeJS.Signals): void => {
    if (program === undefined) early = signal;
    else if (!isFromTerminal(signal)) forward(program, signal);
  };
  for (const signal of FATAL_SIGNALS) process.on(signal, onSignal);
  try {
    const onStart = (started: Program): void => {
      program = started;
      if (early !== undefined) forward(started, early);
    };
    return exitCodeOf(await Program.run(file, args, { env, leftovers: 'keep' }, onStart));
  } catch (thrown) {
    throw cannotRun(file, thrown);
  } finally {
    for (const signal of FATAL_SIGNALS) process.off(signal, onSignal);
  }
}
