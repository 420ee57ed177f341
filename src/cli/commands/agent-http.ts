/**
 * The parts of `bzzz agent` that the transit agent and the API agent share.
 * @module
 */
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BzzzError, errorText } from '../../base/errors.ts';
import { failureOf, Program } from '../../system/program.ts';
import type { Context } from '../terminal/context.ts';
import { FATAL_SIGNALS } from '../terminal/fatal-signals.ts';
import { fields, visible } from '../terminal/text.ts';

export interface HttpAgentOptions {
  readonly listen?: string;
  readonly state?: string;
}

/** Returns a function that prints failed requests. A program prints its own errors. */
export const reporter =
  ({ io }: Context, hasProgram: boolean) =>
  (text: string): void => {
    if (!hasProgram) io.err.write(`${visible(text)}\n`);
  };

/** Lets systemd start the units that follow this one. Node cannot write to its datagram socket. */
async function notifySystemd({ io: { env, err } }: Context): Promise<void> {
  if (!env.NOTIFY_SOCKET) return;
  const failure = await Program.run('systemd-notify', ['--ready'], {
    env,
    input: '',
    leftovers: 'kill',
  }).then(failureOf, errorText);
  if (failure !== undefined) err.write(`warning: cannot notify systemd: ${failure}\n`);
}

export async function serveUntilStopped(
  context: Context,
  address: string,
  { tokenFile, certificateFile }: { readonly tokenFile: string; readonly certificateFile?: string },
): Promise<number> {
  const { promise: stopped, resolve: stop } = Promise.withResolvers<unknown>();
  for (const signal of FATAL_SIGNALS) process.on(signal, stop);
  // The output often goes to a log, so it omits the token.
  context.result(
    { address, tokenFile, certificateFile },
    () =>
      fields([
        ['address', address],
        ['token file', tokenFile],
        ...(certificateFile ? [['CA certificate', certificateFile] as const] : []),
      ]),
    () => [address],
  );
  context.inform('the agent is running; press Ctrl-C to stop it');
  await notifySystemd(context);
  await stopped;
  for (const signal of FATAL_SIGNALS) process.off(signal, stop);
  return 0;
}

export const temporaryDir = (hint: string): Promise<string> =>
  mkdtemp(join(tmpdir(), 'bzzz-agent-')).catch((cause: unknown) => {
    throw new BzzzError('DISK_FAILED', `cannot create a directory in ${tmpdir()}`, {
      hint,
      cause,
    });
  });
