/**
 * The `roster recover` command. It replaces the voters (the members that elect the leader and sign
 * membership changes) after a majority of them has been lost. If the old voters are in fact still
 * running, this causes a split brain. An operator must therefore confirm the command on each
 * surviving host by typing the cluster's name.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { RecoveryResponse, RosterResponse } from '../../node/schemas/schemas.ts';
import { type Prompt, requireName } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import { cutMiddle, fields, visible } from '../terminal/text.ts';

export interface RecoverOptions {
  readonly voters: readonly string[];
  /** The cluster's name, which confirms the command without a prompt. */
  readonly yes?: string;
}

/** @throws BAD_USAGE if it is not confirmed, or the daemon's error. */
export async function recover(context: Context, options: RecoverOptions): Promise<void> {
  if (options.voters.length === 0) {
    throw new BzzzError('BAD_USAGE', 'no voter is named', { hint: 'give --voters PEER,...' });
  }
  if (options.yes === undefined && !context.interactive) {
    throw new BzzzError('BAD_USAGE', 'the recovery of a roster must be confirmed', {
      why: 'this is no terminal, so nobody can type the name of the cluster',
      hint: 'add --yes CLUSTER, with the name of the cluster',
    });
  }
  const client = await context.client({ waitForStart: true });
  const roster = await client.invoke('GET /v1/roster');
  await requireName(context, options.yes, recoveryPrompt(roster, options.voters));
  const json = { voters: options.voters, confirm: roster.cluster };
  const done = await client.invoke('POST /v1/roster/recover', { json });
  context.result(done, (d) => recoveryText(d, roster));
}

/** Builds the confirmation prompt. */
function recoveryPrompt(roster: RosterResponse, voters: readonly string[]): Prompt {
  const list = (peers: readonly string[]): string => visible(peers.join(', '));
  const before = roster.members.filter(({ voter }) => voter).map(memberLabel);
  const text =
    `The voters of cluster ${roster.cluster} at epoch ${roster.epoch}: ${list(before)}\n` +
    `From here on: ${list(voters)}\n` +
    'Do this only when a majority of the voters is gone for good. If they run on somewhere,\n' +
    'the cluster parts in two: hosts that kept to the old voters are refused by the new ones.\n';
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
      ? '\nIt takes effect, by itself, when the same was typed on the hosts that it waits for\n' +
        `and they are connected. The other surviving hosts need it as well:\n${command}`
      : `\nEvery other survivor keeps to the old voters until the same is typed there:\n${command}`;
  const rest =
    'It also brings in hosts that come back later. One that is refused with ROSTER_FORK went on\n' +
    'without this host, and joins anew: a new invitation, an empty data directory.\n' +
    'Keep its old one, which has its shares.\n';
  return state + next + rest;
}
