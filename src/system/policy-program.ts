/**
 * Runs the policy program, the operator's executable that approves or refuses signing requests
 * (docs/how-to/policy-program.md).
 *
 * Each request starts one process, which reads the request from standard input and responds with
 * its exit code. It runs in the root directory with an empty environment. After 2 s it is killed
 * along with its children. The check fails closed: any error counts as a refusal, and so does a file
 * that is damaged or that changes during the run.
 * @module
 */

import { stat } from 'node:fs/promises';
import { toBzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Clock, Logger } from '../base/ports.ts';
import { sentenceOf } from '../base/warning.ts';
import type { PolicyDecision, PolicyHook } from '../mpc/policy/policy-program.ts';
import { checkPolicyProgram, policyProgramWarnings } from './policy-program-check.ts';
import { failureOf, Program } from './program.ts';

const TIMEOUT_MS = 2_000;
/** How much of the program's standard error is kept. */
const STDERR_BYTES = 4_096;

interface ProgramDeps {
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Logs a warning if the program is already unusable.
 * @returns a policy check that runs the program at `path`. Its promise never rejects.
 */
export function policyProgram(path: string, { clock, log }: ProgramDeps): PolicyHook {
  void policyProgramWarnings(path).then(([found]) => {
    if (found !== undefined)
      log.warn({ path, hint: sentenceOf(found) }, 'policy program needs attention');
  });
  let isLogged = false;
  return async (request) => {
    let stderr = Buffer.alloc(0);
    let program: Program;
    const checked = await versionOf(path);
    try {
      await checkPolicyProgram(path);
      program = await Program.start(path, [], {
        requiresProc: true,
        input: `${JSON.stringify(request)}\n`,
        stdout: 'ignore',
        stderr: (chunk) => {
          if (stderr.length < STDERR_BYTES) stderr = Buffer.concat([stderr, chunk]);
        },
        cwd: '/',
        env: 'empty',
        isolated: true,
        leftovers: 'kill',
      });
    } catch (thrown) {
      return refuse(`cannot run the program: ${toBzzzError(thrown).message}`);
    }
    const timeout = Promise.withResolvers<undefined>();
    const cancel = clock.after(TIMEOUT_MS, () => timeout.resolve(undefined));
    const exit = await Promise.race([program.exited, timeout.promise]);
    const failure = exit && failureOf(exit);
    // The rest of the standard error may still be in the pipe.
    if (failure !== undefined) await Promise.race([program.drained, timeout.promise]);
    cancel();
    program.kill();
    program.closePipes();
    // Failing to kill a process is only logged, and does not change the decision.
    if (program.killError !== undefined && !isLogged) {
      isLogged = true;
      log.warn(
        { path, err: program.killError, hint: 'check whether the program is still running' },
        'policy program timed out and could not be killed',
      );
    }
    if (exit === undefined) return refuse(`timed out after ${TIMEOUT_MS} ms`);
    if (failure !== undefined) return refuse(firstLine(stderr) ?? failure);
    // An interpreter exits with 0 if its script is truncated under it, as `cp` does for a moment.
    const isUnchanged = checked !== undefined && checked === (await versionOf(path));
    return isUnchanged ? { ok: true } : refuse('its file changed while it was running; try again');
  };
}

/** Identifies the file's content. Undefined if the file is inaccessible. */
const versionOf = (path: string): Promise<string | undefined> =>
  stat(path, { bigint: true }).then(
    ({ ino, size, mtimeNs }) => `${ino} ${size} ${mtimeNs}`,
    () => undefined,
  );

const refuse = (reason: string): PolicyDecision => ({ ok: false, reason });

/** @returns the printable part of the first line, up to 200 bytes, or undefined if it is empty. */
function firstLine(bytes: Buffer): string | undefined {
  const [line = ''] = bytes.subarray(0, STDERR_BYTES).toString('utf8').split('\n');
  let text = line.replaceAll(/\p{C}/gu, '').trim();
  while (Buffer.byteLength(text) > LIMITS.policyReasonBytes) text = text.slice(0, -1);
  return text === '' ? undefined : text;
}
