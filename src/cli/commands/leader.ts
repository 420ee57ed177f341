/**
 * The `leader` commands, which show the elected leader, move leadership to another voting member,
 * and run a program on the leader.
 * @module
 */

import { LIMITS } from '../../base/limits.ts';
import { distrustsHosts } from '../terminal/all-hosts.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import { durationMs } from '../terminal/duration.ts';
import type { Command } from '../terminal/examples.ts';
import { idWithName, membersToShow, nameLookup, namesOrIds } from '../terminal/host-names.ts';
import { fields, table } from '../terminal/text.ts';
import { programWords } from '../terminal/user-program.ts';

async function leader(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const document = await client.invoke('GET /v1/leader');
  const members = await membersToShow(context, client);
  const nameOf = nameLookup(context.full ? [] : members, context.full);
  context.result(
    document,
    (l) =>
      fields([
        ['leader', idWithName(members, l.peerId, ...(l.self ? ['this host'] : []))],
        ['term', l.term],
        ['since', l.since],
        ['epoch', l.epoch],
        ['votes', l.votes.map(nameOf).join(' ') || 'unknown'],
      ]),
    (l) => [l.peerId],
  );
}

async function history(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const terms = await client.invoke('GET /v1/leader/history');
  const nameOf = await namesOrIds(context, client);
  context.result(terms, (all) =>
    table(
      ['TERM', 'LEADER', 'SINCE', 'UNTIL', 'TRIGGER'],
      all.map((t) => [String(t.term), nameOf(t.leader), t.since, t.until ?? 'now', t.trigger]),
      context.tableWidth,
    ),
  );
}

async function transfer(context: Context, to: string | undefined): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const next = (await distrustsHosts(client))
    ? await (await import('./host-requests.ts')).transferOnAny(context, client, to)
    : await client.invoke('POST /v1/leader/transfer', {
        body: to === undefined ? {} : { to },
      });
  const members = await membersToShow(context, client);
  context.result(
    next,
    (n) =>
      fields([
        ['leader', idWithName(members, n.peerId)],
        ['term', n.term],
      ]),
    (n) => [n.peerId],
  );
}

async function stepDown(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const ended = await client.invoke('POST /v1/leader/step-down');
  context.result(ended, (e) => fields([['ended term', e.term]]));
}

async function run(context: Context, grace: string, words: readonly string[]): Promise<number> {
  const [file = '', ...args] = words;
  const graceMs = Math.min(LIMITS.timerMs, durationMs('--grace', grace));
  const { runAsLeader } = await import('./leader-run.ts');
  return runAsLeader(context, { file, args, graceMs });
}

export function addLeader(program: Command, act: Act): void {
  const command = program
    .command('leader')
    .description('Show or change the leader (exit code 5 if there is no leader)')
    .examples('bzzz leader', 'bzzz leader --history')
    .option('--history', 'List the terms that this host has seen, with their leaders')
    .addHelpText('after', '\nSINCE is when this host learned of the leader.')
    .action(
      act<{ history?: boolean }>((context, options) =>
        options.history === true ? history(context) : leader(context),
      ),
    );
  command
    .command('transfer')
    .description('Transfer leadership to another voter')
    .examples('bzzz leader transfer', 'bzzz leader transfer cellar')
    .argument('[host]', 'Host name or peer ID (default: the most suitable voter)')
    .action(act((context, _options, [peer]) => transfer(context, peer)));
  command
    .command('step-down')
    .description('Make the leader step down; it has the lowest priority in the next election')
    .examples('bzzz leader step-down')
    .action(act((context) => stepDown(context)));
  command
    .command('run')
    .description('Run a program only while this host is the leader, with the term in BZZZ_TERM')
    .usage('[options] -- <program...>')
    .examples('bzzz leader run -- ./scheduler', 'bzzz leader run --grace 10s -- ./worker --verbose')
    .argument('<program...>', 'The program and its arguments, after --')
    .option(
      '--grace <duration>',
      'Time between SIGTERM and SIGKILL; use the same on all hosts',
      '1s',
    )
    .addHelpText(
      'after',
      `
Leadership moves to a voter on which this command waits, and which runs all other working
programs too. Hosts compare programs by their file names, which all members can see.
Another voter takes over:
  - 2 seconds after the program exits with an error or is killed
  - 6 seconds after the command is stopped or its program exits with 0, unless it has restarted
  - if the command never ran on the leader, even after \`bzzz leader transfer\`
A leader always keeps its term for election.min_term. After a failure, a host does not take
leadership back for a minute, unless the leader lacks the command. This backoff doubles with each
further term in which the program fails, up to 15 minutes. If the program fails everywhere, it
is thus mostly restarted on the same leader.

With --token-file, the command follows the token's host, and the program does not receive the
token. The scope read is enough to follow, but failover needs operate.

If the host loses leadership or its daemon stops responding, the command stops the program, and
waits until the host leads again. On Ctrl-C, SIGTERM, SIGHUP or SIGQUIT, it stops the program
and exits. It ignores Ctrl-Z.

When the program exits, the command stops its descendants, and exits with its code, or 128
plus its signal. If the command is killed, a watchdog process stops the program.`,
    )
    .action(
      act<{ grace: string }>((context, { grace }, args) =>
        run(context, grace, programWords(program, 'leader run', args)),
      ),
    );
}
