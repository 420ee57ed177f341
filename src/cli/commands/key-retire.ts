/**
 * The `key retire` command.
 * @module
 */

import { isDecryptionSuite } from '../../mpc/types.ts';
import type { Act } from '../terminal/command.ts';
import { confirm, YES } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { fetchNames } from '../terminal/host-names.ts';
import { printKey, reportConfirmation } from './key-result.ts';
import { retirePrompt } from './prompts.ts';
import { waitingText } from './texts/key-changes.ts';

interface RetireOptions {
  readonly wipe?: boolean;
  readonly yes?: string;
}

async function retire(
  context: Context,
  name: string,
  { wipe = false, yes }: RetireOptions,
): Promise<void> {
  const client = await context.client({ waitForStart: true });
  await confirm(context, yes, () => retirePrompt(client, name, wipe));
  const json = { wipe };
  const key = await client.invoke('POST /v1/keys/:name/retire', { params: { name }, json });
  const open = key.changes?.filter(({ retires }) => retires) ?? [];
  // A script or `--yes` skips the prompt, which has the same warning.
  if (!context.json && isDecryptionSuite(key.suite))
    context.io.err.write(`warning: all data encrypted to key ${name} is lost once it is retired\n`);
  if (!context.json && open.length > 0) {
    const nameOf = await fetchNames(context, client);
    const text = open.map((one) => `${waitingText(context, one, nameOf)}\n`).join('');
    context.io.err.write(
      `key ${name} is stopped on this host; retiring it requires approval from other holders\n${text}` +
        `to cancel before they approve, run: bzzz key start ${name}\n`,
    );
  }
  if (key.waitingFor === undefined) await reportConfirmation(context, client, key);
  await printKey(context, client, key);
}

export function addKeyRetire(key: Command, act: Act): void {
  key
    .command('retire')
    .description('Stop a key on this host and ask its holders to retire it permanently')
    .examples('bzzz key retire release', 'bzzz key retire release --wipe --yes release')
    .argument('<name>', 'Key name or ID')
    .option('--wipe', "Also delete this host's share immediately")
    .option(...YES)
    .action(act<RetireOptions>((context, options, [name = '']) => retire(context, name, options)));
}
