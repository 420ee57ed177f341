/**
 * The `top` command, a full-screen view of the cluster overview that refreshes periodically.
 * Without a terminal it prints the overview once.
 * @module
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Detail } from '../../mpc/review/detail.ts';
import type { OverviewResponse } from '../../schemas/overview-schemas.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import { durationMs } from '../terminal/duration.ts';
import type { Command } from '../terminal/examples.ts';
import { refuseOptions } from '../terminal/option-rules.ts';
import { Screen } from '../terminal/screen.ts';
import { visible } from '../terminal/text.ts';
import { userApprovals } from './load-user-approvals.ts';
import { type Decoded, overviewScreen, overviewText, type TopView } from './texts/overview-text.ts';
import { waitsForYou } from './texts/sessions-text.ts';
import type { UserApprovals } from './user-approvals.ts';

interface TopOptions {
  readonly find?: string;
  readonly every?: string;
  readonly once?: boolean;
}

interface Snapshot {
  readonly overview: TopView;
  readonly decoded: Decoded;
}

const EVERY_MS = 2_000;

async function top(context: Context, { find, every, once = false }: TopOptions): Promise<void> {
  const everyMs = every === undefined ? EVERY_MS : durationMs('--every', every);
  if (!once && !context.json && context.io.out.isTTY === true) {
    return follow(context, find, everyMs);
  }
  refuseOptions({ every }, 'when the overview is printed only once');
  const client = await context.client({ waitForStart: true });
  const { overview, decoded } = await snapshot(context, client, await userApprovals(context), find);
  const { tableWidth, columns } = context;
  context.result(overview, (one) => overviewText(one, decoded, tableWidth, columns), keyNames);
}

/** Refreshes a full-screen view until the user quits. */
async function follow(context: Context, find: string | undefined, everyMs: number): Promise<void> {
  const screen = new Screen(context.io);
  let last: Snapshot | undefined;
  const signal = AbortSignal.any([context.signal, screen.signal]);
  // A warning on stderr would corrupt the screen, so it replaces the outdated view instead.
  const write = (text: string): unknown =>
    last === undefined ? context.io.err.write(text) : screen.show(() => [text.trimEnd()]);
  const onScreen = context
    .withSignal(signal)
    .withErrors({ write, isTTY: context.io.err.isTTY === true });
  const client = await onScreen.client({ waitForStart: true });
  const user = await userApprovals(onScreen);
  try {
    for (;;) {
      const fetch = (): Promise<Snapshot> => snapshot(context, client, user, find);
      last = await (last === undefined ? fetch() : client.refresh(fetch));
      const { overview, decoded } = last;
      screen.show((size) =>
        context.quiet ? keyNames(overview).map(visible) : overviewScreen(overview, decoded, size),
      );
      await sleep(everyMs, undefined, { signal });
    }
  } catch (thrown) {
    if (!screen.hasQuit) throw screen.signal.reason ?? thrown;
  } finally {
    screen.close();
  }
}

async function snapshot(
  { quiet }: Context,
  client: ControlClient,
  user: UserApprovals | undefined,
  find: string | undefined,
): Promise<Snapshot> {
  const overview = await client.invoke('GET /v1/overview', { query: { find } });
  if (user !== undefined && !quiet) return withUserApprovals(overview, user);
  return { overview, decoded: new Map() };
}

/** Adds the requests that wait for the user on any host, as `session ls` lists them. */
async function withUserApprovals(
  overview: OverviewResponse,
  user: UserApprovals,
): Promise<Snapshot> {
  const decoded = new Map<string, readonly Detail[]>();
  const { sessions, skipped } = await user.list(decoded, () => {
    // A warning would replace the screen, so the view names the skipped hosts itself.
  });
  const waiting = { sessions: sessions.filter(waitsForYou), skipped };
  return { overview: { ...overview, userApprovals: waiting }, decoded };
}

const keyNames = ({ keys }: OverviewResponse): string[] => keys.rows.map(({ name }) => name);

export function addTop(program: Command, act: Act): void {
  program
    .command('top')
    .description('Show a live overview of keys, hosts and pending approvals')
    .examples('bzzz top', 'bzzz top --once --find release')
    .option('--find <name>', 'Show only keys whose name or ID contains this text')
    .option('--every <duration>', 'Refresh interval (default: 2s)')
    .option('--once', 'Print the overview once and exit')
    .addHelpText(
      'after',
      `
A user sees the requests that wait for them on any host. A host's operator sees the
key changes and membership changes that wait for that host.`,
    )
    .action(act<TopOptions>(top));
}
