/**
 * The `channel publish` and `channel subscribe` commands, which exchange short messages between
 * programs on different hosts.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import {
  CHANNEL_MESSAGE_BYTES,
  type ChannelEvent,
  type ChannelMessage,
  checkChannelName,
  messageTooLarge,
  notText,
} from '../../base/channel-message.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { escapeText } from '../../base/escape.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { checkProgram, type ExecProgram, runProgram } from '../terminal/exec-program.ts';
import { readFileOrStdin } from '../terminal/input.ts';
import { visible } from '../terminal/text.ts';

async function readMessage({ io }: Context, given: string | undefined): Promise<string> {
  if (given !== undefined && given !== '-') return given;
  const bytes =
    given === undefined && io.stdin.isTTY === true
      ? new Uint8Array()
      : await readFileOrStdin('-', io.stdin, CHANNEL_MESSAGE_BYTES, messageTooLarge);
  // Empty input usually means a forgotten argument or a failed command earlier in the pipeline.
  if (bytes.length === 0) {
    throw new BzzzError('BAD_USAGE', 'no message specified', {
      hint: 'pass the message as an argument ("" for an empty one), or pipe it into the command',
    });
  }
  if (!isUtf8(bytes)) throw notText();
  return Buffer.from(bytes).toString();
}

async function publish(context: Context, channel: string, given?: string): Promise<void> {
  checkChannelName(channel);
  const message = await readMessage(context, given);
  const client = await context.client({ waitForStart: true });
  const published = await client.invoke('POST /v1/channels/publish', {
    body: { channel, message },
  });
  context.result(
    published,
    ({ recipients }) =>
      `Published to ${channel} on this host and ${counted(recipients.length, 'other host')}.\n`,
  );
  context.warn(published.warnings);
}

/** The line break that `echo` appends is not worth showing. */
const shown = (message: string): string => message.replace(/\n$/, '');

const messageLine = ({ time, sender, message }: ChannelMessage): string =>
  `${visible(`${time}  ${sender}`)}  ${escapeText(shown(message))}\n`;

function lossText({ missed, upstream }: Extract<ChannelEvent, { kind: 'lagged' }>): string {
  if (missed !== undefined) {
    return `lost ${counted(missed, 'message')}, because this subscriber is too slow`;
  }
  const cause = upstream
    ? 'delivery from another host was interrupted'
    : 'reconnected to the daemon';
  return `${cause}; messages may have been lost`;
}

/** Runs the program for one message, and reports a failure. */
async function handle(context: Context, program: ExecProgram, one: ChannelMessage): Promise<void> {
  const env = {
    ...context.io.env,
    BZZZ_CHANNEL: one.channel,
    BZZZ_SENDER: one.sender,
    BZZZ_SENDER_ID: one.peerId,
  };
  const fault = await runProgram(program, env, one.message).catch(errorText);
  if (fault === undefined || context.signal.aborted) return;
  const text = `error: message from ${one.sender}: ${program.name}: ${fault}`;
  context.io.err.write(`${visible(text)}\n`);
}

async function subscribe(
  context: Context,
  channel: string,
  exec: string | undefined,
  args: readonly string[],
): Promise<void> {
  checkChannelName(channel);
  if (exec === undefined && args.length > 0) {
    throw new BzzzError('BAD_USAGE', `unexpected argument ${args[0]}`, {
      hint: 'specify one channel; further arguments are for the --exec program',
    });
  }
  const program = exec === undefined ? undefined : { name: exec, args };
  if (program !== undefined) await checkProgram(program, context.io.env.PATH);
  const client = await context.client({ waitForStart: true });
  // The stream is not read while the program runs, so the backlog stays in the daemon's queue.
  for await (const event of client.subscribe(channel)) {
    context.signal.throwIfAborted();
    if (event.kind === 'subscribed') context.inform(`Waiting for messages on ${channel}...`);
    else if (event.kind === 'lagged') {
      context.result(event, () => '');
      context.warn([lossText(event)]);
    } else if (program !== undefined) await handle(context, program, event);
    else context.result(event, messageLine, ({ message }) => [shown(message)]);
  }
}

export function addChannel(program: Command, act: Act): void {
  const channel = program
    .command('channel')
    .description('Send and receive messages that are not stored');
  channel
    .command('publish')
    .description("Send a message to a channel's current subscribers on all hosts")
    .examples('bzzz channel publish deploy "web 1.4.2"', 'bzzz channel publish deploy -- --dry-run')
    .argument('<name>', 'Channel name')
    .argument('[message]', 'Text of up to 8 KiB (default: read from stdin)')
    .action(act((context, _, [name = '', message]) => publish(context, name, message)));
  channel
    .command('subscribe')
    .description("Print a channel's messages as they arrive, or run a program for each")
    .examples('bzzz channel subscribe deploy', 'bzzz channel subscribe deploy --exec ./on-deploy')
    .argument('<name>', 'Channel name')
    .argument('[args...]', 'Arguments for the --exec program')
    .option('--exec <program>', 'Program to run for each message, with the message on stdin')
    .addHelpText(
      'after',
      `
A warning about lost messages does not run the --exec program. A host cannot know the channel
of a lost message, so it warns all its subscribers, and a delayed message can still arrive
after the warning. If no later message follows, the warning comes within about 3 seconds, once
the two hosts are connected.

In JSON, upstream means that a message did not reach this host in time, or that another host
restarted or was removed. A subscription that begins before its daemon has connected to the
other hosts can also get a warning.`,
    )
    .action(
      act<{ readonly exec?: string }>((context, { exec }, [name = '', ...args]) =>
        subscribe(
          context,
          name,
          exec,
          args.flat().filter((word) => word !== undefined),
        ),
      ),
    );
}
