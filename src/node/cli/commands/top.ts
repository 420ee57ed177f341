/**
 * The command `top`: the overview of the cluster at a terminal, kept up to date.
 * @module
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { counted } from '../../../base/counted.ts';
import { durationText } from '../../../base/duration-text.ts';
import type { Detail } from '../../../mpc/review/detail.ts';
import type { OverviewDocument } from '../../control/overview-schemas.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import { durationMs } from '../terminal/input.ts';
import { naming } from '../terminal/naming.ts';
import { table, visible } from '../terminal/text.ts';
import { fetchAllDetails, listedDetailsText } from './texts/details-text.ts';
import { metaLine } from './texts/sessions-text.ts';

interface TopOptions {
  readonly find?: string;
  readonly every?: string;
  readonly once?: boolean;
}

const EVERY_MS = 2_000;
/** Moves to the first line, and clears what is below. */
const AGAIN = '\u001b[H\u001b[J';

async function top(context: Context, options: TopOptions): Promise<void> {
  const { find, every, once = false } = options;
  const everyMs = every === undefined ? EVERY_MS : durationMs('--every', every);
  const client = await context.client({ patient: true });
  const isKept = !once && !context.json && context.io.out.isTTY === true;
  let details: ReadonlyMap<string, readonly Detail[]> = new Map();
  for (;;) {
    const seen = await client.call<OverviewDocument>('GET', '/v1/overview', { query: { find } });
    const pending = context.json || context.quiet ? [] : seen.questions;
    const ids = pending.flatMap(({ sessionId, message }) => (message === null ? [] : sessionId));
    // A session's message never changes, so the details are fetched only for a new list.
    if (ids.some((id) => !details.has(id))) details = await fetchAllDetails(client, ids);
    if (isKept) context.data(AGAIN);
    context.result(
      seen,
      (one) => overviewText(one, details, context),
      ({ keys }) => keys.rows.map(({ name }) => name),
    );
    if (!isKept) return;
    await sleep(everyMs, undefined, { signal: context.signal });
  }
}

/** What a key can do, such as `signs, 1 host to spare`. */
function outlookText({ spare, own }: OverviewDocument['keys']['rows'][number]): string {
  const here = own === null ? '' : `; its share here is ${own}`;
  if (spare < 0) return `cannot sign: ${counted(-spare, 'host')} missing${here}`;
  return `signs, ${spare === 0 ? 'no host' : counted(spare, 'host')} to spare${here}`;
}

function overviewText(
  seen: OverviewDocument,
  decoded: ReadonlyMap<string, readonly Detail[]>,
  { tableWidth: width, columns }: Context,
): string {
  const called = naming(seen.hosts);
  const since = (time: string): string =>
    durationText(Math.max(0, Date.parse(seen.at) - Date.parse(time)));
  const { keys, questions, hosts, leader, warnings, signatures } = seen;
  const more = keys.found - keys.rows.length;
  const leads = leader === null ? 'nobody leads' : `${called(leader.peerId)} leads`;
  return [
    `${seen.cluster}: ${counted(hosts.length, 'host')}, ${leads}, ${counted(keys.total, 'key')}\n`,
    ...warnings.map(({ text, command }) => {
      const more = command === null || text.includes(command) ? '' : `: ${command}`;
      return `! ${visible(text + more)}\n`;
    }),
    ...questions.map(
      ({ key, purpose, asker, sessionId, message, meta, details }) =>
        `? ${visible(key)}${purpose === '' ? '' : `, for "${visible(purpose)}"`}, asked by ` +
        `${called(asker)}: bzzz session approve ${sessionId.slice(0, 16)}\n` +
        textLine(message?.text) +
        metaLine(meta) +
        listedDetailsText(details ?? decoded.get(sessionId) ?? [], columns, sessionId.slice(0, 16)),
    ),
    '\n',
    table(
      ['KEY', 'CAN IT SIGN', 'HOLDERS'],
      keys.rows.map((key) => [
        ...[key.name, outlookText(key)],
        key.holders
          .map(({ peerId, state }) => called(peerId) + (state === 'signs' ? '' : ` (${state})`))
          .join(', '),
      ]),
      width,
    ),
    more > 0 ? `and ${more} more, with more hosts to spare: --find NAME\n` : '',
    '\n',
    table(
      ['HOST', 'STATE', 'ROLE', 'VERSION', 'RTT', 'SEEN', 'NEEDED FOR'],
      hosts.map((host) => [
        ...[`${called(host.peerId)}${host.self ? ' (here)' : ''}`, host.state, host.role],
        host.version ?? '',
        host.rttMs === null ? '' : `${host.rttMs.toFixed(1)}ms`,
        host.lastSeen === null ? 'not yet' : `${since(host.lastSeen)} ago`,
        neededText(host.neededFor),
      ]),
      width,
    ),
    signatures.length === 0 ? '' : '\n',
    table(
      [],
      signatures
        .slice(0, 5)
        .map(({ time, key, asker, purpose, what, outcome, reason }) => [
          ...[`${since(time)} ago`, key, `by ${called(asker)}`, purpose],
          ...[outcome === 'ok' ? 'signed' : (reason ?? outcome), what ?? ''],
        ]),
      width,
    ),
  ].join('');
}

const textLine = (text: string | undefined): string =>
  text === undefined ? '' : `  ${visible(text)}\n`;

const neededText = ({ count, names }: OverviewDocument['hosts'][number]['neededFor']): string =>
  names.join(', ') + (count > names.length ? ` and ${count - names.length} more` : '');

/** Adds the command. */
export function addTop(program: Command, act: Act): void {
  program
    .command('top')
    .description('which keys can sign, what waits for you, who is there; kept up to date')
    .option('--find <name>', 'only keys whose name or id contains it')
    .option('--every <duration>', 'how often to look (default 2s)')
    .option('--once', 'print it once')
    .action(act<TopOptions>(top));
}
