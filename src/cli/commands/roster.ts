/**
 * The commands that show and change the cluster's membership list: `roster`, `roster promote`,
 * `roster demote`, `roster remove`, `roster approve`, `roster deny`, `roster replace`,
 * `roster history`, `roster recover` and `harden`.
 * @module
 */

import type { RosterResponse } from '../../schemas/schemas.ts';
import { distrustsHosts, PROBE_MS } from '../terminal/all-hosts.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import { confirmLoss, YES } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { commaList } from '../terminal/input.ts';
import { fields, table, visible } from '../terminal/text.ts';
import { type DepartureFlags, FORCE, warnOfLoss, withHandover } from './departure.ts';
import { removePrompt, witnessedRemovePrompt } from './prompts.ts';
import { type ReplaceOptions, replace } from './replace.ts';
import {
  approve,
  approvedInvitationLine,
  changeAsAdministrator,
  deny,
  harden,
  pendingLine,
} from './roster-approvals.ts';
import { history } from './roster-history.ts';
import { type RecoverOptions, recover } from './roster-recover.ts';

function removedText(context: Context, { removed }: RosterResponse): string {
  const rows = removed.map(({ peerId, name = '' }) => [context.id(peerId), name]);
  return rows.length === 0 ? '' : `\n${table(['REMOVED PEER', 'NAME'], rows, context.tableWidth)}`;
}

async function fetchRoster(
  context: Context,
  client: ControlClient,
): Promise<{ readonly roster: RosterResponse; readonly from?: string }> {
  if (!(await distrustsHosts(client))) return { roster: await client.invoke('GET /v1/roster') };
  const reported = await (await import('../terminal/remote.ts')).confirmedRoster(client);
  if (!reported.isConfirmed) {
    context.warnAlways([
      `no other host confirms this roster of ${reported.from}; compare \`bzzz roster --endpoint HOST\` for each host before you rely on it`,
    ]);
  }
  return reported;
}

async function roster(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const { roster: document, from } = await fetchRoster(context, client);
  context.result(
    document,
    (r) =>
      fields([
        ['cluster', `${r.cluster} (${r.clusterId})`],
        ['epoch', r.epoch],
        ['term', r.term],
        ['head', r.head],
        ...(r.hardened ? [] : [['hardened', 'no; run `sudo bzzz harden`'] as const]),
      ]) +
      '\n' +
      table(
        ['PEER', 'NAME', 'ROLE', 'VOTER', 'SINCE EPOCH'],
        r.members.map((m) => [
          context.id(m.peerId),
          m.name ?? '',
          m.role,
          m.voter ? 'yes' : '',
          String(m.since),
        ]),
        context.tableWidth,
      ) +
      removedText(context, r),
    (r) => r.members.map(({ peerId }) => peerId),
  );
  const source = from === undefined ? '' : `${from} reports: `;
  context.warn(document.pending.map((change) => source + pendingLine(change)));
  for (const one of document.approvedInvitations ?? [])
    context.inform(visible(source + approvedInvitationLine(one)));
}

async function removeAsAdministrator(
  context: Context,
  who: string,
  { yes, force }: DepartureFlags,
): Promise<void> {
  const { confirmedPeerId } = await import('../terminal/remote.ts');
  const timeoutMs = context.timeoutMs ?? PROBE_MS;
  const client = await context.client({ waitForStart: true, timeoutMs });
  const peerId = await confirmedPeerId(client, who);
  await confirmLoss(context, yes, () => witnessedRemovePrompt(context, client, peerId, force));
  const done = await changeAsAdministrator(context, 'remove', peerId, force);
  context.result(done, ({ epoch }) => fields([['removed at epoch', epoch]]));
  warnOfLoss(context, done.loss);
  context.warn([
    'any shares of the removed host stay valid until you reshare their keys; see `bzzz roster replace --help`',
  ]);
}

async function remove(context: Context, peer: string, flags: DepartureFlags): Promise<void> {
  const { yes, force } = flags;
  const client = await context.client({ waitForStart: true });
  if (client.login) return removeAsAdministrator(context, peer, flags);
  await confirmLoss(context, yes, () => removePrompt(client, peer, force));
  const done = await withHandover(context, (call) =>
    client.invoke('POST /v1/roster/remove', { ...call, body: { peer, ...(force && { force }) } }),
  );
  context.result(done, (d) =>
    fields([
      ['removed at epoch', d.epoch],
      ['shares it still holds', d.keysStillHeld.join(' ') || 'none'],
    ]),
  );
  warnOfLoss(context, done.loss);
  if (done.keysStillHeld.length > 0) {
    context.warn([
      'the shares of the removed host stay valid until you reshare these keys; see `bzzz roster replace --help`',
    ]);
  }
}

async function changeVote(
  context: Context,
  verb: 'promote' | 'demote',
  peer: string,
): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const done = client.login
    ? await changeAsAdministrator(context, verb, peer)
    : await client.invoke(`POST /v1/roster/${verb}`, { body: { peer } });
  context.result(done, (d) => fields([[`${verb}d at epoch`, d.epoch]]));
}

export function addRoster(program: Command, act: Act): void {
  const members = program
    .command('roster')
    .description('List and manage the members of the cluster')
    .examples('bzzz roster')
    .action(act((context) => roster(context)));
  members
    .command('approve')
    .description('Approve a host that wants to join')
    .examples('bzzz roster approve 12D3KooWQYhTNQdmr3ArTeUHRYzFg94BKyTkoWBDWez9kSCVe2Xo')
    .argument('<peer-id>', 'Full peer ID, as printed by `bzzz join` on the new host')
    .option('--role <role>', 'Role that the host must have (default: the one that it asks for)')
    .addHelpText(
      'after',
      '\nTo approve a removal, a promotion or a demotion, run that command on a second host.\n' +
        'To approve hosts that join unattended, use `bzzz invite approve`.',
    )
    .action(
      act<{ role?: string }>((context, { role }, [peer = '']) => approve(context, peer, role)),
    );
  members
    .command('deny')
    .description("Withdraw this host's approval of a change that is still waiting")
    .examples('bzzz roster deny cellar')
    .argument('<host>', 'Host name or peer ID')
    .action(act((context, _options, [peer = '']) => deny(context, peer)));
  members
    .command('promote')
    .description('Promote a host to voter')
    .examples('bzzz roster promote cellar')
    .argument('<host>', 'Host name or peer ID')
    .action(act((context, _options, [peer = '']) => changeVote(context, 'promote', peer)));
  members
    .command('demote')
    .description('Demote a voter to a non-voting member')
    .examples('bzzz roster demote cellar')
    .addHelpText('after', "\nThe host's open invitations do not work while it is not a voter.")
    .argument('<host>', 'Host name or peer ID')
    .action(act((context, _options, [peer = '']) => changeVote(context, 'demote', peer)));
  members
    .command('remove')
    .description(
      'Remove a host from the cluster, and list the keys for which it still holds shares',
    )
    .examples('bzzz roster remove cellar', 'bzzz roster remove ..nQ7vQb --yes cellar')
    .argument('<host>', 'Host name or peer ID')
    .option(...YES)
    .option(...FORCE)
    .addHelpText(
      'after',
      `
The command waits while an online host hands over its data. Without --force, it fails if the
removal would lose content, the last reader of an encrypted file or a key's threshold.
After Ctrl-C or --timeout the removal continues, and \`bzzz roster deny HOST\` cancels it.
An approval that the leader has already collected stays valid until the roster changes.

With --json, the field \`loss\` is present if data may be lost:
  count, files  The files whose latest content no online host has, and up to 100 addresses
  complete      False if the search for them timed out
  writes        The recent writes that may be missing: none, below-quorum or any`,
    )
    .action(act<DepartureFlags>((context, flags, [peer = '']) => remove(context, peer, flags)));
  members
    .command('replace')
    .description('Remove a lost host and move all its keys to a new host')
    .examples('bzzz roster replace office shed --dry-run', 'bzzz roster replace office shed')
    .argument('<old>', 'Name or peer ID of the lost host (comma-separated for several)')
    .argument('<new>', 'Name or peer ID of the new host (one for each lost host)')
    .option('--dry-run', 'List the changes without making them')
    .option('--deny', "Deny the replacement, or withdraw this host's approval")
    .option('--reason <text>', 'Reason to show to the other operators')
    .option('--no-wait', 'Exit after approving, without waiting for the keys to move')
    .option('--recovery <file>', "Recovery list to check the new host's line against")
    .option(...YES)
    .option(...FORCE)
    .addHelpText(
      'after',
      '\nThe operators of the other holders approve by running the same command. The daemons\n' +
        'continue if the command is interrupted. Run it again on any host to see the progress.',
    )
    .action(
      act<ReplaceOptions>((context, options, [old = '', next = '']) =>
        replace(context, { old, new: next }, options),
      ),
    );
  members
    .command('history')
    .description('List all membership changes')
    .examples('bzzz roster history')
    .action(act((context) => history(context)));
  members
    .command('recover')
    .description('Replace the voters after a loss of quorum, or undo membership changes')
    .examples(
      'bzzz roster recover --voters cellar,attic,shed',
      'bzzz roster recover --voters attic,cellar --from-epoch 7 --without office',
    )
    .option('--voters <hosts>', 'New voters, by name or peer ID (comma-separated)', commaList)
    .option('--from-epoch <epoch>', 'Undo all membership changes after this roster epoch')
    .option('--without <hosts>', 'Hosts to block and remove (with --from-epoch)', commaList)
    .option('--readmit <hosts>', 'Removed non-voters to let back in (with --from-epoch)', commaList)
    .option('--dry-run', 'List the effects of --from-epoch without changing anything')
    .option('--cancel', 'Cancel a recovery with --from-epoch that is still waiting')
    .option('--yes <cluster>', 'Skip the confirmation prompt by specifying the cluster name')
    .addHelpText(
      'after',
      `
With --from-epoch, a host that is:
  In --without                 Is blocked immediately, and then removed.
  Removed after the epoch,     Must be listed in --without, --voters or --readmit.
  or readmitted before it
  Admitted after the epoch     Is excluded. To bring it back with its shares, run the same
                               command on it, and then invite it.
  Readmitted with another role Needs an epoch before its removal. Unset BZZZ_PARTY_ROLE if its
                               daemon does not start.
  Any other member             Follows the old roster until you run the command on it. It needs
                               \`bzzz roster promote\` to become a voter.

The recovery waits until all new voters have given the same arguments. Until then, run the
command again to correct them. With a single voter, it completes at once. To replace a
completed recovery, run the command on every host with other voters or another epoch.`,
    )
    .action(act<RecoverOptions>((context, options) => recover(context, options)));
  program
    .command('harden')
    .description('Make an older cluster require two hosts to approve each change of the members')
    .examples('bzzz harden', 'bzzz harden --yes lab')
    .option('--yes <cluster>', 'Skip the confirmation prompt by specifying the cluster name')
    .option('--cancel', "Withdraw this host's approval while it waits for a second host")
    .addHelpText(
      'after',
      `
A new cluster is hardened from the start. Any other admits and removes no hosts until you run
this command on two persistent hosts, or on the only one. It cannot be undone.

If only one of several persistent hosts is left, first exclude the lost ones on it with
\`bzzz roster recover --voters HOST --from-epoch EPOCH --without LOST,...\` and the current epoch.`,
    )
    .action(
      act<{ yes?: string; cancel?: boolean }>((context, options) => harden(context, options)),
    );
}
