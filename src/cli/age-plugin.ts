/**
 * The entry point of `age-plugin-bzzz`, which age runs when it uses the identity of an `x25519` key.
 * It connects the plugin to the standard streams and to the daemon. age waits for the plugin to start
 * for every file, so this is a separate program that loads none of the commands.
 * @module
 */
import { flushCompileCache } from 'node:module';
import { errorLine } from '../base/error-line.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { PluginChannel } from '../frontends/age-plugin/channel.ts';
import { APPROVAL_MS, runPlugin, STATE_MACHINES } from '../frontends/age-plugin/plugin.ts';
import { Context } from './terminal/context.ts';
import { failureLines } from './terminal/failure-text.ts';
import { visible } from './terminal/text.ts';

/** The client waits longer than the daemon, whose error names the missing approvers. */
const CALL_MS = APPROVAL_MS + 5_000;

function send(text: string): void {
  // age ends the plugin with SIGINT, so Node never saves the compile cache at exit.
  flushCompileCache();
  process.stdout.write(text);
}

async function serve(argument: string): Promise<void> {
  const machine = STATE_MACHINES.get(argument);
  if (machine === undefined) {
    throw new BzzzError('BAD_USAGE', 'age-plugin-bzzz must be started by age', {
      why: 'the plugin supports only --age-plugin=identity-v1 and --age-plugin=recipient-v1',
      hint: 'save the output of `bzzz key export NAME --format age-identity` in a file, and run `age --decrypt --identity FILE`',
    });
  }
  const { stdin, stdout: out, stderr: err, env } = process;
  const channel = new PluginChannel(stdin, send);
  const io = { stdin, out, err, env, startupMs: performance.now() };
  const context = new Context({}, new Map(), channel.closed, io);
  await runPlugin(machine, channel, {
    async unwrap(identity, stanzas, onTokenFailover) {
      const client = await context.client({
        waitForStart: true,
        timeoutMs: CALL_MS,
        onTokenFailover,
      });
      const body = { identity, stanzas, timeoutMs: APPROVAL_MS };
      const { fileKey } = await client.invoke('POST /v1/decrypt/age', { body });
      return fileKey === null ? undefined : Buffer.from(fileKey, 'base64');
    },
    describe: (error) => visible(errorLine(error)),
  });
}

// If age has exited, nobody needs the result.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
  process.exit(0);
});
// A closed stderr must not change the exit code.
process.stderr.on('error', () => undefined);

try {
  // The first argument is `age-plugin`, with which bin/bzzz selects this program.
  await serve(process.argv.slice(3).join(' '));
} catch (thrown) {
  const error = toBzzzError(thrown);
  process.stderr.write(failureLines(error, false));
  process.exitCode = error.exit;
}
