/**
 * The `access` commands, which work on the access list as a whole: `init`, `link`, `export`, `apply`
 * and `quorum`.
 * @module
 */

import { isChange, isHistory, parseChange } from '../../../access/history-file.ts';
import type { SignedList } from '../../../access/list.ts';
import { findUser } from '../../../access/permissions.ts';
import type { ClusterId } from '../../../base/brands.ts';
import { joinNames } from '../../../base/counted.ts';
import { BzzzError } from '../../../base/errors.ts';
import { sourceName } from '../../../base/pipes-shell.ts';
import { differences } from '../../../client/admin/differences.ts';
import { listName, survey } from '../../../client/admin/survey.ts';
import type { AccessResponse } from '../../../schemas/access-schemas.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Act } from '../../terminal/command.ts';
import type { Context } from '../../terminal/context.ts';
import type { Command } from '../../terminal/examples.ts';
import { commaList, parseInteger } from '../../terminal/input.ts';
import { refuseOptions } from '../../terminal/option-rules.ts';
import { connectOne, listRequest } from './connect.ts';
import { type ApplyOptions, applyFile, cosign, setQuorum } from './edits.ts';
import { fileInstallation, firstInstallation, type Installation, type Target } from './install.ts';
import { checkCluster, parseListYaml } from './list-yaml.ts';
import { ALLOW, MAY, readGrants, readText, SSH_KEY, type UserOptions, usage } from './options.ts';
import { SKIP_PROVIDER_CHECK } from './providers.ts';
import {
  type ChangeOptions,
  confirmChange,
  DRY_RUN,
  differenceLines,
  linesText,
  requireLogin,
  runChange,
} from './run-change.ts';
import { exportList, omittedHosts, printLink } from './show.ts';

interface InitOptions
  extends Pick<UserOptions, 'sshKey' | 'may' | 'allow'>,
    Pick<ApplyOptions, 'restore'> {
  readonly from?: string;
  readonly yes?: boolean;
}

/** Reads the input before the daemon is contacted. */
async function readInstallation(
  context: Context,
  name: string | undefined,
  options: InitOptions,
): Promise<(target: Target) => Promise<Installation>> {
  const { from, sshKey, may, allow, restore } = options;
  if (from !== undefined) {
    if ((name ?? sshKey ?? may ?? allow) !== undefined)
      throw usage('--from cannot be combined with a user', 'add the user to the file instead');
    const text = await readText(context, from);
    return (target) => fileInstallation(target, text, sourceName(from), restore);
  }
  refuseOptions({ restore }, 'without --from');
  if (name === undefined || sshKey === undefined) {
    throw usage(
      "the first administrator's name and SSH public key are required",
      'run `bzzz access init NAME --ssh-key FILE`, or specify a whole list with --from FILE',
    );
  }
  const admin = { name, admin: true, ...(await readGrants(context, options)) };
  return (target) => firstInstallation(target, admin);
}

function otherHostWarnings(
  { members }: AccessResponse,
  chain: readonly SignedList[],
  { from }: InitOptions,
): readonly string[] {
  const repair =
    from === undefined
      ? 'have an administrator save the output of `bzzz access export --history` on their own machine, and run `bzzz access init --from FILE` on each host with the wrong list'
      : 'copy the same file from your own machine to every host, and run `bzzz access init --from FILE` there';
  const namesOf = (test: (hash: string | null) => boolean): string =>
    joinNames(members.filter(({ hash }) => test(hash)).map(({ name }) => name));
  const missing = namesOf((hash) => hash === null);
  const different = namesOf((hash) => hash !== null && !chain.some((one) => one.hash === hash));
  return [
    missing && `no access list was reported by ${missing}; run the same command there`,
    different && `the access list on ${different} differs; ${repair}`,
  ].filter((text) => text !== '');
}

/**
 * No signature protects the file, so the owner's review is its only check.
 * @throws BAD_USAGE if the owner declines; CONFLICT if the review is outdated.
 */
async function review(
  context: Context,
  client: ControlClient,
  current: SignedList | undefined,
  next: SignedList,
): Promise<void> {
  context.io.err.write(
    linesText([
      ...differenceLines(current, next),
      'Continue only if you expect every change, including each fingerprint and key ID.',
    ]),
  );
  await confirmChange(context, `Install ${listName(next)}?`);
  const { hash } = await client.invoke('GET /v1/access');
  if (hash === (current?.hash ?? null) || hash === next.hash) return;
  throw new BzzzError('CONFLICT', "this host's access list changed during the prompt", {
    why: 'the file would undo that change, so it was not installed',
    hint: 'repeat the command to see the new differences',
  });
}

async function init(
  context: Context,
  name: string | undefined,
  options: InitOptions,
): Promise<void> {
  const choose = await readInstallation(context, name, options);
  const deps = await connectOne(context);
  const { client, access: before } = deps;
  const { clusterName: cluster, hardened } = await client.invoke('GET /v1/whoami');
  const past = before.list === null ? [] : (await survey(deps)).past;
  const chosen = await choose({ deps, past, clusterId: before.clusterId as ClusterId });
  const status = chosen.list.hash === before.hash ? 'unchanged' : 'installed';
  const asks = options.from !== undefined && !options.yes && context.interactive && !context.json;
  if (asks && status === 'installed') await review(context, client, past.at(-1), chosen.list);
  const after = await client.invoke('POST /v1/access/init', { body: listRequest(chosen.list) });
  // The host may have fetched later changes from the others at once.
  const { base, past: chain } = await survey(deps);
  const { link } = after;
  const changes = differences(past.at(-1)?.list, base.list);
  const removed = (past.at(-1)?.list.users ?? []).filter((one) => !findUser(base.list, one.name));
  const hasCa = removed.length > 0 && (await client.invoke('GET /v1/keys')).some(({ ca }) => ca);
  const warnings = [
    ...(hasCa ? removed : []).map(
      (one) =>
        `the certificates of ${one.name} remain valid; revoke them with \`bzzz cert revoke --ca KEY --user ${one.name}\``,
    ),
    ...chosen.warnings,
    ...after.warnings,
    ...otherHostWarnings(after, chain, options),
    ...omittedHosts(after),
  ];
  context.result(
    { cluster, status, hash: base.hash, serial: base.list.serial, changes, link, warnings },
    () =>
      linesText([
        `${status === 'unchanged' ? 'this host already has' : 'installed'} ${listName(base)} of cluster ${cluster}`,
        ...changes.map((line) => `  ${line}`),
        ...(link === null
          ? []
          : hardened && after.members.length > 1
            ? [
                "to log in, run `bzzz login LINK LINK` on your own machine, with another host's link and this one:",
                `  ${link}`,
              ]
            : ['to log in, run this on your own machine:', `  bzzz login ${link}`]),
      ]),
    () => (link === null ? [] : [link]),
  );
  context.warn(warnings);
}

type ApplyFlags = ApplyOptions & ChangeOptions & { readonly yes?: boolean };

async function apply(context: Context, path: string, options: ApplyFlags): Promise<number> {
  const [text, file] = [await readText(context, path), sourceName(path)];
  if (isHistory(text)) {
    throw usage(
      `${file} is a history file`,
      'pass it to `bzzz resume` or `bzzz access init --from FILE` on a host, or export the list without --history',
    );
  }
  const parsed = isChange(text) ? undefined : await parseListYaml(text, file);
  const login = await requireLogin(context);
  const { clusterId } = login.link;
  if (parsed !== undefined) checkCluster(parsed, clusterId);
  const isUnconfirmed = !options.yes && !options.dryRun && (context.json || !context.interactive);
  const edit = parsed
    ? applyFile(parsed, { ...options, isUnconfirmed })
    : cosign(parseChange(text, clusterId, file));
  return runChange(context, login, edit, { ...options, asks: !options.yes, leavers: (all) => all });
}

const RESTORE = [
  '--restore <users>',
  'Let the file give these users back access that was withdrawn (comma-separated)',
  commaList,
] as const;

export function addAccess(program: Command, act: Act): void {
  const access = program
    .command('access')
    .description("Set up, export and apply the cluster's list of users");
  access
    .command('init')
    .description('Install the first administrator on this host, or replace its access list')
    .examples('bzzz access init ada --ssh-key ada.pub', 'bzzz access init --from team.yaml')
    .argument('[name]', 'Name of the first administrator')
    .option(...SSH_KEY)
    .option(...MAY)
    .option(...ALLOW)
    .option('--from <file>', 'Install the list in a YAML or history file, without signatures')
    .option(...RESTORE)
    .option('--yes', 'Do not ask before installing a file')
    .action(act<InitOptions>((context, options, [name]) => init(context, name, options)));
  access
    .command('link')
    .description('Print the link with which users log in')
    .examples('bzzz access link')
    .action(act(printLink));
  access
    .command('export')
    .description('Print the access list as YAML')
    .examples('bzzz access export', 'bzzz access export --history')
    .option('--history', 'Print all signed lists instead, for `resume` or `access init --from`')
    .action(act(exportList));
  access
    .command('apply')
    .description("Make the access list match a YAML file, or sign another administrator's change")
    .examples('bzzz access apply team.yaml', 'bzzz access apply --merge team.yaml')
    .argument('<file>', 'YAML file or change file, or - for stdin')
    .option('--merge', 'Replace all conflicting lists that the hosts have')
    .option(...RESTORE)
    .option(...SKIP_PROVIDER_CHECK)
    .option(...DRY_RUN)
    .option('--yes', 'Do not ask before signing')
    .action(act<ApplyFlags>((context, options, [file = '']) => apply(context, file, options)));
  access
    .command('quorum')
    .description('Set how many administrators must sign a change')
    .examples('bzzz access quorum 2')
    .argument('<n>', 'Number of administrators')
    .option(...DRY_RUN)
    .action(
      act<ChangeOptions>(async (context, options, [n = '']) => {
        const edit = setQuorum(parseInteger('the number of required signers', n));
        return runChange(context, await requireLogin(context), edit, options);
      }),
    );
}
