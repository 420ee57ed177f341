/**
 * The `bzzz` program. bin/start.mjs runs it with the compile cache on.
 * @module
 */
import { run } from './run.ts';

// A reader such as `head` may close the pipe early. That is no error.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
  process.exit(0);
});
// If stderr is closed, the exit code must stay the same, and a daemon must go on.
process.stderr.on('error', () => undefined);

const { code, exitNow } = await run(process.argv.slice(2), {
  out: process.stdout,
  err: process.stderr,
  // Opened only when it is read, because an open stdin keeps the process running.
  get stdin() {
    return process.stdin;
  },
  env: process.env,
  startupMs: performance.now(),
});
process.exitCode = code;
if (exitNow) process.exit();
