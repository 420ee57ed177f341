/**
 * The commands that report on the local node: `status`, `peers`, `health` and `events`.
 * @module
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { learnerPercent } from '../../base/learner-text.ts';
import type { PeerResponse } from '../../schemas/schemas.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import { eventLine } from '../terminal/event-text.ts';
import type { Command } from '../terminal/examples.ts';
import { membersToShow, streamNames } from '../terminal/host-names.ts';
import { refuseOptions } from '../terminal/option-rules.ts';
import { table } from '../terminal/text.ts';
import { addEventFilter, type EventFilterOptions } from './event-filter.ts';
import { healthText, lostText, statusText, summaryText } from './texts/status-text.ts';

const WATCH_MS = 1_000;
const CLEAR = '\u001b[H\u001b[2J';

interface StatusOptions {
  readonly watch?: boolean;
  readonly ready?: boolean;
  readonly lost?: string;
}

async function status(context: Context, { watch, ready, lost }: StatusOptions): Promise<number> {
  if (watch === true) refuseOptions({ ready }, 'with --watch');
  // Do not wait for a daemon that is starting, because scripts poll with this command.
  const client = await context.client({ waitForStart: false });
  const fetch = () => client.invoke('GET /v1/status', { query: { lost } });
  const briefText = lost === undefined ? summaryText : lostText;
  const text = context.isBrief ? briefText : statusText;
  for (let now = await fetch(); ; now = await client.refresh(fetch)) {
    const members = now.peerId === null ? [] : await membersToShow(context, client);
    const terminal = watch === true && !context.json && context.io.out.isTTY === true;
    if (terminal && !context.quiet) context.data(CLEAR);
    context.result(now, (s) => context.advice(text(s, members)));
    if (watch !== true) return ready === true && !now.ready ? 1 : 0;
    await sleep(WATCH_MS, undefined, { signal: context.signal });
  }
}

async function peers(context: Context, { can }: { readonly can?: string }): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const list = await client.invoke('GET /v1/peers', { query: { can } });
  const number = (n: number | null): string => (n === null ? '' : String(n));
  // The sources of addresses are shown only with `--full`.
  const last = (sources: string): string[] => (context.full ? [sources] : []);
  context.result(
    list,
    (all) =>
      table(
        [
          'PEER',
          'NAME',
          'ROLE',
          'VOTER',
          'STATE',
          'RTT',
          'TERM',
          'LAG',
          'ADDRESS',
          ...last('SOURCES'),
        ],
        all.map((p) => [
          context.id(p.peerId),
          p.name ?? '',
          p.role,
          p.learner ? `learner ${learnerPercent(p.learner)}%` : p.voter ? 'yes' : '',
          peerState(p),
          p.rttMs === null ? '' : `${p.rttMs.toFixed(1)}ms`,
          number(p.term),
          number(p.lag),
          p.addrs[0] ?? '',
          ...last(p.sources.join(',')),
        ]),
        context.tableWidth,
      ),
    (all) => all.map(({ peerId }) => peerId),
  );
}

function peerState({ connected, disk, slow, ready }: PeerResponse): string {
  if (!connected) return 'offline';
  if (disk !== undefined) return `disk ${disk}`;
  return slow ? 'slow' : ready ? 'ready' : 'connected';
}

interface EventsOptions extends EventFilterOptions {
  readonly follow?: boolean;
}

async function events(
  context: Context,
  { follow = false, kind, session, state, role }: EventsOptions,
): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const only = { kind, session, state, role };
  const namesIn = streamNames(context, client);
  for await (const event of client.events({ after: '0.0', follow, only })) {
    context.data(eventLine(event, context, await namesIn(event)));
  }
}

export function addNode(program: Command, act: Act): void {
  program
    .command('status')
    .description('Show the status of this host')
    .examples('bzzz status', 'bzzz status --full', 'bzzz status --lost office')
    .option('--watch', 'Refresh the output every second')
    .option('--ready', 'Exit with code 1 if this host is not ready')
    .option('--lost <hosts>', 'Also list the steps that replace these hosts (comma-separated)')
    .addHelpText(
      'after',
      `
A new host starts out ready, so an orchestrator can start hosts one at a time. A host stops being
ready after 45 seconds connected to no other host, or to fewer than half of the online persistent
hosts. docs/how-to/troubleshooting.md lists the other checks.`,
    )
    .action(act<StatusOptions>((context, options) => status(context, options)));
  program
    .command('peers')
    .description('List the other hosts and their connection state')
    .examples('bzzz peers', 'bzzz peers --full')
    .option(
      '--can <features>',
      'Show only hosts that have all of these suites, roles or protocols (comma-separated)',
    )
    .addHelpText(
      'after',
      `
TERM is the highest election term that a host has reported, and LAG is the number of roster
epochs by which it is behind.

A host retries a lost connection at intervals of up to 15 seconds, or up to a minute in a
cluster of more than five.`,
    )
    .action(act<{ can?: string }>((context, options) => peers(context, options)));

  program
    .command('health')
    .description('Show the health of each component')
    .examples('bzzz health')
    .addHelpText(
      'after',
      `
A component is healthy when:
  network         The host has an address that other hosts can reach.
  discovery       All hosts are connected.
  announce        Announcements are acknowledged, and those of connected hosts are current.
  roster          The host is a member of the cluster.
  election        There is a leader, or elections are disabled and there is one voter.
  dht             A test record can be written, read and deleted on this and other hosts.
  resolver, sync  A majority of hosts is connected, or the backend does not require one.
  mpc             The host's keys, disk, clock and network allow it to sign.`,
    )
    .action(
      act(async (context) => {
        const client = await context.client({ waitForStart: false });
        const list = await client.invoke('GET /v1/health');
        context.result(list, healthText);
        return list.some((h) => h.status === 'failed') ? 1 : 0;
      }),
    );
  addEventFilter(
    program
      .command('events')
      .description('Show recent events on this host')
      .examples('bzzz events --follow'),
  )
    .option('--kind <kind>', 'Filter by event name prefix, such as `session.`')
    .option('-f, --follow', 'Keep printing new events')
    .action(act<EventsOptions>((context, options) => events(context, options)));
}
