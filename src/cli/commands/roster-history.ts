/**
 * The commands that list and undo the roster's entries: `roster history`, and `roster recover` with
 * `--from-epoch` or `--cancel`.
 * @module
 */
import { COMPARE_HASHES } from '../../base/hints.ts';
import { recoverCommand } from '../../roster/recover-command.ts';
import type { Named } from '../../roster/reference.ts';
import type { RollbackResponse, RosterEntryView } from '../../schemas/schemas.ts';
import { requireName } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import { fields, table } from '../terminal/text.ts';

/** Always shows a part of the peer ID, because hosts choose their own names. */
const hostList = (context: Context, hosts: readonly Named[]): string =>
  hosts
    .map(({ peerId, name }) => (name === undefined ? peerId : `${name} (${context.id(peerId)})`))
    .join(', ') || 'none';

const entryTable = (context: Context, entries: readonly RosterEntryView[]): string =>
  table(
    ['EPOCH', 'HASH', 'TIME', 'TERM', 'CHANGE', 'HOSTS'],
    entries.map(({ epoch, hash, time, term, change, hosts }) => [
      String(epoch),
      context.id(hash),
      time,
      String(term),
      change,
      hostList(context, hosts),
    ]),
    context.tableWidth,
  );

export async function history(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const entries: RosterEntryView[] = [];
  for (;;) {
    const query = { after: entries.length };
    const page = await client.invoke('GET /v1/roster/history', { query });
    if (page.length === 0) break;
    entries.push(...page);
  }
  context.result(
    entries,
    () => entryTable(context, entries),
    () => entries.map(({ epoch }) => String(epoch)),
  );
}

const membersAmong = ({ members }: RollbackResponse, peers: readonly string[]): readonly Named[] =>
  members.filter(({ peerId }) => peers.includes(peerId));

function planText(context: Context, plan: RollbackResponse): string {
  const { undone, undoneCount, members, excluded, voters } = plan;
  const more = undoneCount - undone.length;
  return (
    (undoneCount === 0
      ? 'No roster entries will be undone on this host.\n'
      : `These roster entries will be undone:\n${entryTable(context, undone)}`) +
    (more > 0 ? `and ${more} more, which \`bzzz roster history\` lists\n` : '') +
    `\nNew voters: ${hostList(context, membersAmong(plan, voters))}\n` +
    `Members: ${hostList(context, members)}\n` +
    `Excluded: ${hostList(context, excluded)}\n` +
    (undone.some(({ change }) => change === 'harden')
      ? 'The cluster will no longer be hardened. Run `bzzz harden` again afterwards.\n'
      : '') +
    (undoneCount > 0 && plan.without.length === 0
      ? 'If you no longer trust the host that made these changes, add --without HOST.\n'
      : '')
  );
}

function resultText(context: Context, result: RollbackResponse): string {
  const { state, epoch, voters, waitingFor } = result;
  const summary = fields([
    ['state', state],
    ['epoch', epoch],
    ['voters', hostList(context, membersAmong(result, voters))],
    ['waiting for', hostList(context, membersAmong(result, waitingFor))],
  ]);
  const waiting =
    'The recovery completes once all new voters have run the command with the same arguments and\n' +
    'are connected. Until then, you can run it again with other arguments, or with --cancel.\n' +
    `If it keeps waiting, ${COMPARE_HASHES}.\n`;
  return (
    `${summary}\n${state === 'waiting' ? waiting : ''}` +
    `Run this command on every member on which you have not run it yet:\n  ${recoverCommand(result)}\n`
  );
}

export interface RollbackOptions {
  readonly voters: readonly string[];
  readonly fromEpoch: number;
  readonly without?: readonly string[];
  readonly readmit?: readonly string[];
  readonly dryRun?: boolean;
  readonly yes?: string;
}

export async function rollBack(context: Context, options: RollbackOptions): Promise<void> {
  const { voters, fromEpoch, without = [], readmit = [], dryRun, yes } = options;
  const client = await context.client({ waitForStart: true });
  const { cluster, hardened } = await client.invoke('GET /v1/roster');
  const common = { fromEpoch, confirm: cluster };
  const plan = await client.invoke('POST /v1/roster/rollback', {
    body: { ...common, voters, without, readmit, dryRun: true },
  });
  if (hardened) warnOfSoleEndorser(context, voters);
  if (dryRun) return context.result(plan, () => planText(context, plan));
  const isSilent = yes !== undefined && (context.json || context.quiet);
  if (!isSilent) context.io.err.write(planText(context, plan));
  const text =
    "Continue only if you trust every member. This host's invitations will be revoked, and hosts\n" +
    'that do not run the same command will be left with a conflicting roster.\n';
  await requireName(context, yes, { text, subject: 'cluster', names: [cluster] });
  // Send the reviewed peer IDs, because a name may refer to another host by now.
  const body = { ...common, voters: plan.voters, without: plan.without, readmit: plan.readmit };
  const result = await client.invoke('POST /v1/roster/rollback', { body });
  context.result(result, () => resultText(context, result));
}

/** Only the voters of a recovery remain endorsers. */
export function warnOfSoleEndorser(context: Context, voters: readonly string[]): void {
  if (new Set(voters).size > 1) return;
  context.warnAlways([
    `${voters[0]} will be the sole endorser, and can then admit and remove hosts alone; name at least two voters, unless you are evicting the other host or no other can vote`,
  ]);
}

export async function cancelRollback(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const result = await client.invoke('DELETE /v1/roster/rollback');
  context.result(result, ({ epoch }) => fields([['back at epoch', epoch]]));
}
