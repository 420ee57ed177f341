/**
 * The `roster recover` command. It replaces the voters (the members that elect the leader and sign
 * membership changes) after a majority of them has been lost. If the old voters are in fact still
 * running, this causes a split brain. An operator must therefore confirm the command on each
 * surviving host by typing the cluster's name.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { RecoveryResponse, RosterResponse } from '../../schemas/schemas.ts';
import { type Prompt, requireName } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import { parseInteger } from '../terminal/input.ts';
import { refuseOptions } from '../terminal/option-rules.ts';
import { cutMiddle, fields, visible } from '../terminal/text.ts';
import {
  cancelRollback,
  type RollbackOptions,
  rollBack,
  warnOfSoleEndorser,
} from './roster-history.ts';

export interface RecoverOptions extends Partial<Omit<RollbackOptions, 'fromEpoch'>> {
  readonly fromEpoch?: string;
  readonly cancel?: boolean;
}

/** @throws BAD_USAGE if it is not confirmed, or the daemon's error. */
export async function recover(context: Context, options: RecoverOptions): Promise<void> {
  const { voters = [], without, readmit, dryRun } = options;
  if (options.cancel) {
    const unused = { voters: options.voters, fromEpoch: options.fromEpoch, without, readmit };
    refuseOptions({ ...unused, dryRun }, 'with --cancel');
    return cancelRollback(context);
  }
  if (voters.length === 0) {
    throw new BzzzError('BAD_USAGE', 'no voters specified with --voters', {
      hint: 'specify --voters HOST,...',
    });
  }
  const fromEpoch =
    options.fromEpoch === undefined ? undefined : parseInteger('--from-epoch', options.fromEpoch);
  if (fromEpoch !== undefined && fromEpoch < 0) {
    throw new BzzzError('BAD_USAGE', `--from-epoch must be at least 0, got ${fromEpoch}`);
  }
  if (fromEpoch === undefined && (without || readmit || dryRun)) {
    throw new BzzzError('BAD_USAGE', '--without, --readmit and --dry-run require --from-epoch', {
      hint: 'run `bzzz roster history` to find the last epoch to keep',
    });
  }
  if (options.yes === undefined && !context.interactive && !dryRun) {
    throw new BzzzError('BAD_USAGE', 'roster recovery requires confirmation', {
      why: 'cannot prompt for the cluster name without a terminal',
      hint: 'add --yes CLUSTER, where CLUSTER is the name of the cluster',
    });
  }
  if (fromEpoch !== undefined) return rollBack(context, { ...options, voters, fromEpoch });
  const client = await context.client({ waitForStart: true });
  const roster = await client.invoke('GET /v1/roster');
  if (roster.hardened) warnOfSoleEndorser(context, voters);
  await requireName(context, options.yes, recoveryPrompt(roster, voters));
  const body = { voters, confirm: roster.cluster };
  const done = await client.invoke('POST /v1/roster/recover', { body });
  context.result(done, (d) => recoveryText(d, roster));
}

/** Builds the confirmation prompt. */
function recoveryPrompt(roster: RosterResponse, voters: readonly string[]): Prompt {
  const list = (peers: readonly string[]): string => visible(peers.join(', '));
  const before = roster.members.filter(({ voter }) => voter).map(memberLabel);
  const text =
    `Current voters of cluster ${roster.cluster} (epoch ${roster.epoch}): ${list(before)}\n` +
    `New voters: ${list(voters)}\n` +
    'Continue only if a majority of the voters is permanently lost. If those voters are still\n' +
    'running, the cluster will split, and the new voters will reject hosts that follow the old ones.\n' +
    (roster.hardened
      ? 'Afterward, only the new voters approve changes of the members. To evict a voter that blocks its\nremoval, run this on every other host; that voter need not be stopped.\n'
      : '');
  return { text, subject: 'cluster', names: [roster.cluster] };
}

const memberLabel = ({ peerId, name }: RosterResponse['members'][number]): string =>
  name === undefined ? cutMiddle(peerId) : `${name} (${cutMiddle(peerId)})`;

/**
 * Formats the result and the command to run on the other hosts. Ids are printed in full, so that
 * the command can be copied.
 */
function recoveryText(done: RecoveryResponse, roster: RosterResponse): string {
  const command = `  bzzz roster recover --voters ${done.voters.join(',')}\n`;
  const named = new Map(roster.members.map((member) => [member.peerId, member.name]));
  const lines = (label: string, peers: readonly string[]): [string, string][] =>
    peers.map((peer) => [label, `${peer} ${named.get(peer) ?? ''}`.trimEnd()]);
  const state = fields([
    ['state', done.state],
    ['epoch', done.epoch],
    ...lines('voter', done.voters),
    ...lines('waiting for', done.waitingFor),
  ]);
  const next =
    done.state === 'waiting'
      ? '\nThe recovery completes automatically once the hosts listed under "waiting for" have run this\n' +
        `command and are connected. Run the command on every other surviving host as well:\n${command}`
      : `\nThe other surviving hosts follow the old voters until you run this command on them:\n${command}`;
  const rest =
    'Also run the command on hosts that come back online later. A host that is rejected with\n' +
    'ROSTER_FORK has a diverged roster. On that host, add --from-epoch with the epoch before the\n' +
    'recovery, which `bzzz roster history` shows.\n';
  return state + next + rest;
}
