/**
 * Help, progress and error reporting for the programs that npm scripts run.
 * @module
 */
import { readFileSync } from 'node:fs';
import { exitOnUsageError, isHelp } from './subcommands.ts';

export function progress(step: string): void {
  process.stderr.write(`${step}\n`);
}

/** Returns the comment at the top of a program, which serves as its help. */
export function topComment(path: string): string {
  const source = readFileSync(path, 'utf8');
  return source
    .slice('/**'.length, source.indexOf('*/'))
    .replaceAll(/^ \* ?|@module/gm, '')
    .trim();
}

/**
 * Runs a program's main function, or prints its help. If the function throws, prints the message and
 * sets the exit code to 1.
 */
export async function runMain(meta: ImportMeta, main: () => void | Promise<void>): Promise<void> {
  try {
    if (process.argv.some(isHelp)) console.log(topComment(meta.filename));
    else await main();
  } catch (thrown) {
    exitOnUsageError(thrown);
    process.stderr.write(`error: ${thrown instanceof Error ? thrown.message : thrown}\n`);
    process.exitCode = 1;
  }
}
