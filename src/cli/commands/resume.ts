/**
 * The `resume` command, which shows what a restore left suspended and reactivates it.
 * @module
 */
import { existsSync } from 'node:fs';
import { counted } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { readLine } from '../terminal/input.ts';
import { fields, visible, warningLines } from '../terminal/text.ts';

interface Options {
  readonly list?: boolean;
  readonly yes?: boolean;
}

type Item = Readonly<Record<'kind' | 'id' | 'name' | 'detail', string>> & {
  readonly parts?: readonly string[] | undefined;
};

/** The default timeout. Each item takes a synced write. */
const RESUME_MS = 120_000;

/** By kind of item, the warning for a resume without a prompt. */
const UNREVIEWED = {
  access:
    'the access list may lack recent removals; check its users, and repeat any `bzzz user remove` that is missing',
  ca: 'a CA may lack recent revocations; pass any later list to `bzzz resume FILE`, or repeat `bzzz cert revoke`',
} as const;

const labelOf = ({ kind, name }: Item): string => `${kind}:${name}`;

/** Unlike a table, this never truncates the permissions that the owner is reviewing. */
const itemsText = (state: string, items: readonly Item[]): string =>
  items
    .flatMap((item) => [
      `${state} ${labelOf(item)} (${item.detail})`,
      ...(item.parts ?? []).map((part) => `  ${part}`),
    ])
    .map((line) => `${visible(line)}\n`)
    .join('');

function select(all: readonly Item[], labels: readonly string[]): readonly Item[] {
  const known = new Set(all.map(labelOf));
  const unknown = labels.find((label) => !known.has(label));
  if (unknown !== undefined) {
    throw new BzzzError('NOT_FOUND', `no file or suspended item is named ${unknown}`, {
      why: 'nothing was resumed',
      hint: 'specify history files, revocation lists, or items as `bzzz resume --list` shows them, such as token:ci',
    });
  }
  return labels.length === 0 ? all : all.filter((item) => labels.includes(labelOf(item)));
}

async function confirmAll(
  context: Context,
  items: readonly Item[],
  warnings: readonly string[],
): Promise<void> {
  const count = counted(items.length, 'item');
  if (!context.json) {
    context.io.err.write(itemsText('suspended', items) + warningLines(warnings));
    if (context.interactive) {
      context.io.err.write(`Resume ${count}? [y/N] `);
      if (/^y(?:es)?$/i.test(await readLine(context.io.stdin))) return;
    }
  }
  throw new BzzzError('BAD_USAGE', `resuming ${count} requires confirmation`, {
    why: 'nothing was resumed',
    hint: 'review `bzzz resume --list`, then name the items to resume, or add --yes to resume all',
  });
}

async function resume(
  context: Context,
  { list, yes }: Options,
  args: readonly string[],
): Promise<void> {
  if (list && (yes || args.length > 0)) {
    throw new BzzzError(
      'BAD_USAGE',
      '--list cannot be combined with --yes or with files or items',
      {
        hint: 'omit --list to resume items',
      },
    );
  }
  const client = await context.client({ waitForStart: true });
  let state = await client.invoke('GET /v1/resume');
  const known = new Set(state.suspended.map(labelOf));
  const files = args.filter((arg) => !known.has(arg) && (arg === '-' || existsSync(arg)));
  const labels = args.filter((arg) => !files.includes(arg));
  let chosen = list ? [] : select(state.suspended, labels);
  let counts = { applied: 0, merged: 0 };
  if (files.length > 0) {
    counts = await (await import('./resume-files.ts')).applyFiles(context, client, files);
    state = await client.invoke('GET /v1/resume');
    // An item may have caught up in the meantime.
    chosen = state.suspended.filter(
      (item) => labels.length === 0 || labels.includes(labelOf(item)),
    );
  }
  if (chosen.length > 0) {
    if (!yes && labels.length === 0) await confirmAll(context, chosen, state.warnings);
    else {
      for (const [kind, warning] of Object.entries(UNREVIEWED))
        if (chosen.some((item) => item.kind === kind)) context.warn([warning]);
    }
    const body = { items: chosen.map(({ kind, id }) => ({ kind, id })) };
    await client.invoke('POST /v1/resume', {
      body,
      timeoutMs: context.timeoutMs ?? RESUME_MS,
    });
    state = await client.invoke('GET /v1/resume');
  }
  context.result(
    { resumed: chosen, ...counts, ...state },
    ({ resumed, suspended, warnings, restore }) =>
      itemsText('resumed', resumed) +
      (itemsText('suspended', suspended) || 'nothing is suspended\n') +
      warningLines(warnings) +
      (restore.length === 0
        ? 'no roster or key recovery is pending from a restore\n'
        : fields(restore.map(({ step, done, detail }) => [step, done ? 'finished' : detail]))),
    ({ resumed, suspended }) => (list ? suspended : resumed).map(labelOf),
  );
  if (chosen.some(({ kind }) => kind === 'access'))
    context.inform(
      'if the addresses have changed, users need new links from `bzzz access link` on two hosts',
    );
  if (!list) context.inform('next: run `bzzz status`, which lists any remaining steps');
}

export function addResume(program: Command, act: Act): void {
  program
    .command('resume')
    .description('Review and reactivate the users, API tokens and CAs that a restore suspended')
    .examples(
      'bzzz resume',
      'bzzz resume --list',
      'bzzz resume team.history tls.crl',
      'bzzz resume token:vault token:ci',
    )
    .argument(
      '[items...]',
      'Items to resume, such as token:ci (default: all, after a prompt), and files to apply first: revocation lists, or the output of `access export --history`',
    )
    .option('--list', 'Only show the suspended items and the progress of the restore')
    .option('--yes', 'Resume all items without a prompt')
    .action(
      act<Options>((context, options, args) =>
        resume(
          context,
          options,
          args.flatMap((items) => items ?? []),
        ),
      ),
    );
}
