/**
 * The `backend`, `isolate` and `metrics` commands. They show and switch the backend (local, network
 * or hybrid) of each component, and print per-backend request metrics.
 * @module
 */

import { backendAlias } from '../../base/backend-names.ts';
import type { BackendView } from '../../schemas/schemas.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { parseInteger } from '../terminal/input.ts';
import type { RouteArgs, RouteName } from '../terminal/routes.ts';
import { fields, table } from '../terminal/text.ts';

const shareText = (percent: number): string => (percent === 100 ? '' : `${percent} %`);

function showText(context: Context, all: readonly BackendView[]): string {
  return table(
    ['COMPONENT', 'BACKEND', 'PERCENT', 'ACTIVE', 'ISOLATED', 'PREVIOUS'],
    all.map((b) => [
      b.component,
      backendAlias(b.backend),
      shareText(b.percent),
      backendAlias(b.active),
      b.isolated ? 'yes' : '',
      b.previous
        .map(({ backend, percent }) => `${backendAlias(backend)} ${shareText(percent)}`.trim())
        .join(', '),
    ]),
    context.tableWidth,
  );
}

async function show(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const all = await client.invoke('GET /v1/backends');
  context.result(all, (list) => showText(context, list));
}

async function change<Name extends Extract<RouteName, `POST /v1/backends/${string}`>>(
  context: Context,
  route: Name,
  ...input: RouteArgs<Name>
): Promise<void> {
  const client = await context.client({ waitForStart: true });
  context.result(await client.invoke(route, ...input), (b) => showText(context, [b]));
}

async function metrics(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const all = await client.invoke('GET /v1/metrics');
  context.result(all, (list) =>
    list.map((one) => fields(Object.entries(one).map(([k, v]) => [k, String(v)]))).join('\n'),
  );
}

export function addBackends(program: Command, act: Act): void {
  const backend = program.command('backend').description('Show or switch component backends');
  backend
    .command('show')
    .description('Show the backend of each component')
    .examples('bzzz backend show')
    .action(act((context) => show(context)));
  backend
    .command('set')
    .description('Switch the backend of a component without a restart')
    .examples('bzzz backend set dht local', 'bzzz backend set dht hybrid --percent 50')
    .argument('<component>', 'Component name: dht, discovery, resolver or sync')
    .argument('<backend>', 'Backend name: local, dht or hybrid')
    .option(
      '--percent <n>',
      'Percentage of records that use this backend; the rest use the local backend',
      '100',
    )
    .action(
      act<{ percent: string }>((context, options, [name = '', word = '']) =>
        change(context, 'POST /v1/backends/{component}', {
          path: { component: name },
          body: {
            backend: word,
            percent: parseInteger('--percent', options.percent),
          },
        }),
      ),
    );
  backend
    .command('rollback')
    .description('Undo the last backend change')
    .examples('bzzz backend rollback')
    .argument('[component]', 'Component name (default: the most recently changed component)')
    .action(
      act((context, _o, [name]) =>
        change(context, 'POST /v1/backends/rollback', { body: { component: name } }),
      ),
    );
  program
    .command('isolate')
    .description('Use the local backend for a component until the next backend change')
    .examples('bzzz isolate dht')
    .argument('<component>', 'Component name: dht, discovery, resolver or sync')
    .action(
      act((context, _o, [name = '']) =>
        change(context, 'POST /v1/backends/{component}/isolate', { path: { component: name } }),
      ),
    );
  program
    .command('metrics')
    .description('Show request, latency, error and fallback metrics for each backend')
    .examples('bzzz metrics')
    .action(act((context) => metrics(context)));
}
