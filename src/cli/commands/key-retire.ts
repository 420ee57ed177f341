/**
 * The `key retire` command.
 * @module
 */

import type { KeyView } from '../../mpc/api/responses.ts';
import { verbOf } from '../../mpc/types.ts';
import { dataLossRows } from '../../status/key-usage-details.ts';
import type { Act } from '../terminal/command.ts';
import { confirmLoss, YES } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { fetchNames } from '../terminal/host-names.ts';
import { visible } from '../terminal/text.ts';
import { waitingText } from './texts/key-changes.ts';
import { printKey, reportConfirmation } from './texts/key-result.ts';
import { fetchUsage, usageText } from './texts/key-usage.ts';

interface RetireOptions {
  readonly wipe?: boolean;
  readonly dryRun?: boolean;
  readonly yes?: string;
}

/** The status is also `retired` while this host waits for the consent of other holders. */
const isRetired = ({ status, waitingFor, changes = [] }: KeyView): boolean =>
  status === 'retired' && waitingFor === undefined && !changes.some(({ retires }) => retires);

function lastShareText({ threshold, parties, redundancy }: KeyView): string {
  if (threshold === parties.length)
    return 'The key needs every share, so it is lost even if the others do not approve.\n';
  return (redundancy?.spare ?? 1) > 0
    ? ''
    : 'The key has no spare holder at present, so it may be lost even if the others do not approve.\n';
}

function effectText(key: KeyView, wipe: boolean): string {
  const { suite } = key;
  const name = visible(key.name);
  const wiping = wipe ? "This host's share will be deleted immediately.\n" : '';
  if (isRetired(key)) return `Key ${name} is already retired.\n${wiping}`;
  return (
    `Key ${name} will be stopped on this host. Once enough of its holders approve, the key\n` +
    `can no longer ${verbOf(suite)} and its name cannot be reused. This cannot be undone.\n` +
    wiping +
    (wipe ? lastShareText(key) : '')
  );
}

async function retire(
  context: Context,
  name: string,
  { wipe = false, dryRun = false, yes }: RetireOptions,
): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const before = await client.invoke('GET /v1/keys/{name}', { path: { name } });
  const usage = isRetired(before) && !dryRun ? undefined : await fetchUsage(client, before);
  const text = effectText(before, wipe) + (usage === undefined ? '' : usageText(before, usage));
  if (dryRun) return context.result(usage, () => `${text}Dry run: nothing was changed.\n`);
  const names = [before.name, before.keyId] as const;
  await confirmLoss(context, yes, async () => ({ text, subject: 'key', names }));
  if (context.quiet) context.warn(dataLossRows(before).flatMap(({ values }) => values));
  const body = { wipe };
  const key = await client.invoke('POST /v1/keys/{name}/retire', { path: { name }, body });
  const open = key.changes?.filter(({ retires }) => retires) ?? [];
  if (!context.json && open.length > 0) {
    const nameOf = await fetchNames(context, client);
    const waiting = open.map((one) => `${waitingText(context, one, nameOf)}\n`).join('');
    context.io.err.write(
      `key ${name} is stopped on this host; retiring it requires approval from other holders\n${waiting}` +
        `to cancel before they approve, run: bzzz key start ${name}\n`,
    );
  }
  if (key.waitingFor === undefined) await reportConfirmation(context, client, key);
  const result = { ...key, usage };
  await printKey(context, client, result);
}

export function addKeyRetire(key: Command, act: Act): void {
  key
    .command('retire')
    .description('Stop a key on this host and ask its holders to retire it permanently')
    .examples(
      'bzzz key retire release --dry-run',
      'bzzz key retire release',
      'bzzz key retire release --wipe --yes release',
    )
    .argument('<name>', 'Key name or ID')
    .option('--wipe', "Also delete this host's share immediately")
    .option('--dry-run', 'Show what still depends on the key, and change nothing')
    .option(...YES)
    .addHelpText(
      'after',
      `
The report of --dry-run lists the key's users, API tokens, pending requests, and unexpired
certificates and JWTs, including revoked ones.`,
    )
    .action(act<RetireOptions>((context, options, [name = '']) => retire(context, name, options)));
}
