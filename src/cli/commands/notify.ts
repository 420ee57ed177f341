/**
 * The `notify test` command.
 * @module
 */
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { EVENTS_HELP } from './texts/notify-help.ts';

async function test(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  context.result(
    await client.invoke('POST /v1/notifications/test'),
    ({ format, status }) =>
      `The receiver accepted a test notification (format ${format}, HTTP status ${status}).\n` +
      'Check that it is displayed: some services accept messages that they cannot show.\n',
    ({ id }) => [id],
  );
}

export function addNotify(program: Command, act: Act): void {
  program
    .command('notify')
    .description('Test notifications')
    .command('test')
    .description("Send a test notification to this host's webhook")
    .examples('bzzz notify test')
    .addHelpText('after', EVENTS_HELP)
    .action(act((context) => test(context)));
}
