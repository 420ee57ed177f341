/**
 * Error reporting and progress for the release programs.
 * @module
 */

export function progress(step: string): void {
  process.stderr.write(`${step}\n`);
}

/** Runs a program's main function. If it throws, prints the message and sets the exit code to 1. */
export async function runMain(main: () => void | Promise<void>): Promise<void> {
  try {
    await main();
  } catch (thrown) {
    process.stderr.write(`error: ${thrown instanceof Error ? thrown.message : thrown}\n`);
    process.exitCode = 1;
  }
}
