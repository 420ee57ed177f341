/**
 * The entry point of the `bzzz` program. bin/start.mjs runs it with the compile cache enabled.
 * @module
 */
import { run } from './run.ts';

// A reader such as `head` may close the pipe early, which is not an error.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
  process.exit(0);
});
// A closed stderr must neither change the exit code nor stop a daemon.
process.stderr.on('error', () => undefined);

const { code, exitNow } = await run(process.argv.slice(2), {
  out: process.stdout,
  err: process.stderr,
  // Open stdin lazily, because an open stdin keeps the process alive.
  get stdin() {
    return process.stdin;
  },
  env: process.env,
  startupMs: process.uptime() * 1_000,
});
process.exitCode = code;
if (exitNow) process.exit();
