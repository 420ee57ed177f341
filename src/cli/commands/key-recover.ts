/**
 * `bzzz key recover`: reshares keys from the newest epoch of which the participants have enough
 * shares. The owner of each participant reviews the plan and consents to it.
 * @module
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { counted } from '../../base/counted.ts';
import { durationText } from '../../base/duration-text.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { KeyView, RecoveryReview, ResolveResponse } from '../../mpc/api/responses.ts';
import { resolveMember } from '../../roster/reference.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import { confirm, YES } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { fetchNames } from '../terminal/host-names.ts';
import { commaList, repeated } from '../terminal/input.ts';
import { visible } from '../terminal/text.ts';
import { recoveryPlanText, recoveryResultText } from './texts/key-recovery.ts';
import { PIPING_HELP, SEVERAL_KEYS_HELP } from './texts/recovery-key-help.ts';

interface Options {
  readonly all?: boolean;
  readonly participants: readonly string[];
  readonly from?: readonly string[];
  readonly identity?: readonly string[];
  readonly passphraseFile?: readonly string[];
  readonly plan?: readonly string[];
  readonly dryRun?: boolean;
  readonly yes?: string;
}

interface Failure {
  readonly key: KeyView;
  readonly error: BzzzError;
}

/** Errors that concern one key. With `--all`, any other error would only repeat for every key. */
const KEY_ERRORS: ReadonlySet<string> = new Set([
  'INSUFFICIENT_PARTIES',
  'REFUSED_BY_POLICY',
  'CONFLICT',
  'NOT_FOUND',
  'STALE_EPOCH',
  'SESSION_FAILED',
  'TOO_LARGE',
]);

/** How long a host that has supplied a backup file waits for the other participants' files. */
const FILES_WAIT_MS = 60_000;
const POLL_MS = 2_000;

const lacksShares = (thrown: unknown): boolean =>
  toBzzzError(thrown).code === 'INSUFFICIENT_PARTIES';

/** Retries a review until the participants have enough shares, or the deadline has passed. */
async function waitForShares(
  review: () => Promise<void>,
  untilMs: number,
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    try {
      return await review();
    } catch (thrown) {
      const leftMs = untilMs - performance.now();
      if (!lacksShares(thrown) || leftMs <= 0) throw thrown;
      await sleep(Math.min(POLL_MS, leftMs), undefined, { signal });
    }
  }
}

function checkUsage(
  name: string | undefined,
  { all = false, from, passphraseFile, identity }: Options,
): void {
  if ((name === undefined) !== all) {
    throw new BzzzError('BAD_USAGE', 'specify either a key or --all', {
      hint: 'for example, run `bzzz key recover release --participants attic,cellar`',
    });
  }
  if (identity !== undefined && from === undefined) {
    throw new BzzzError('BAD_USAGE', '--identity requires --from', {
      hint: 'specify the snapshot with --from FILE, or run `bzzz recovery unlock -i - < KEY` instead',
    });
  }
  if (passphraseFile !== undefined && from === undefined) {
    throw new BzzzError('BAD_USAGE', '--passphrase-file requires --from', {
      hint: 'specify the backup file with --from FILE',
    });
  }
}

async function selectKeys(
  client: ControlClient,
  name: string | undefined,
  participants: readonly string[],
): Promise<readonly KeyView[]> {
  if (name !== undefined) return [await client.invoke('GET /v1/keys/{name}', { path: { name } })];
  const keys = await client.invoke('GET /v1/keys');
  return keys.filter(
    ({ status, waitingFor, parties }) =>
      status !== 'pending' &&
      (status !== 'retired' || waitingFor !== undefined) &&
      parties.some(({ peerId }) => participants.includes(peerId)),
  );
}

/**
 * Whether a plan has a holder that the operator may not have meant. A faulty voter can take a
 * holder's name or give it to another host, and `--all` combines the holders of different keys.
 */
function hasUncheckedHolder(
  { config, localConfig, firstNames = {} }: RecoveryReview,
  { all = false, participants }: Options,
): boolean {
  const holders = localConfig.parties.map(({ peerId }) => peerId);
  const omitsHolder = holders.some((peer) => !config.parties.some(({ peerId }) => peerId === peer));
  return config.parties.some(({ peerId }) => {
    const isByName = !participants.includes(peerId);
    if (!holders.includes(peerId)) return isByName || all;
    return isByName && omitsHolder && !participants.includes(firstNames[peerId] ?? peerId);
  });
}

/** A script cannot review new rules or holders, so it accepts them only if it names their plan. */
function checkReviewed(
  context: Context,
  { name }: KeyView,
  review: RecoveryReview,
  options: Options,
): void {
  const { plan, yes } = options;
  if (review.state === 'done' || plan?.includes(review.planHash)) return;
  const refusal = (message: string, why: string): BzzzError =>
    new BzzzError('CONFLICT', message, {
      why,
      hint: `if the plan is correct, run the command again with --plan ${review.planHash}`,
      details: { review },
    });
  const isPrompted = yes === undefined && context.interactive && !context.json;
  if (!isPrompted && review.changesRules) {
    throw refusal(
      `the recovery would change the rules of key ${name} on this host`,
      'another participant or a snapshot supplied rules that this host has not accepted',
    );
  }
  if (!isPrompted && hasUncheckedHolder(review, options)) {
    throw refusal(
      `the recovery would give key ${name} to a new or renamed host`,
      'a host name can change hands, so the peer ID of that host must be checked',
    );
  }
  if (plan !== undefined) {
    throw refusal(
      `the plan for key ${name} does not match --plan`,
      'its shares, holders or rules have changed since the review',
    );
  }
}

async function recover(
  context: Context,
  name: string | undefined,
  options: Options,
): Promise<void> {
  checkUsage(name, options);
  const { client: timeoutMs, server } = context.sessionTimeouts();
  const client = await context.client({ waitForStart: true });
  const { members } = await client.invoke('GET /v1/roster');
  const participants = options.participants.map((host) => resolveMember(members, host));
  const nameOf = await fetchNames(context, client);
  const keys = await selectKeys(client, name, participants);
  const { from } = options;
  const supplied =
    from &&
    (await (
      await import('../offline/own-shares.ts')
    ).readOwnShares(context, client, { ...options, from }, keys));

  const failures: Failure[] = [];
  const forKey = (key: KeyView, work: () => Promise<void>): Promise<void> =>
    work().catch((thrown: unknown) => {
      const error = toBzzzError(thrown);
      if (name !== undefined || !KEY_ERRORS.has(error.code)) throw thrown;
      failures.push({ key, error });
    });

  const reviews = new Map<KeyView, RecoveryReview>();
  const reviewKey = async (key: KeyView, backups?: readonly string[]): Promise<void> => {
    const review = await client.invoke('POST /v1/keys/{name}/recover/review', {
      path: { name: key.keyId },
      body: { participants, backups },
      timeoutMs,
    });
    if (review.state === 'needed' && !context.json)
      context.io.err.write(recoveryPlanText(context, key, review, nameOf));
    if (!options.dryRun) checkReviewed(context, key, review, options);
    reviews.set(key, review);
  };
  // Supply the shares of all keys before waiting for any, so that hosts never wait for each other.
  const incomplete: KeyView[] = [];
  for (const key of keys) {
    const backups = supplied?.get(key.keyId);
    await forKey(key, () =>
      reviewKey(key, backups).catch((thrown: unknown) => {
        if (!backups?.length || !lacksShares(thrown)) throw thrown;
        incomplete.push(key);
      }),
    );
  }
  const waitMs = context.timeoutMs ?? FILES_WAIT_MS;
  const untilMs = performance.now() + waitMs;
  if (incomplete.length > 0 && !context.json && !context.quiet) {
    context.io.err.write(
      `Not enough shares yet. Waiting up to ${durationText(waitMs)} for other participants to run the command with --from FILE...\n`,
    );
  }
  for (const key of incomplete)
    await forKey(key, () => waitForShares(() => reviewKey(key), untilMs, context.signal));
  if (options.dryRun) {
    const plans = [...reviews].map(([{ name, keyId }, review]) => ({ name, keyId, ...review }));
    if (failures.length === 0) {
      context.result(
        name === undefined ? { keys: plans } : plans[0],
        () =>
          `${counted(plans.filter(({ state }) => state === 'needed').length, 'key')} would be recovered.\n`,
        () => plans.map(({ planHash }) => planHash),
      );
    }
    return throwFailures(failures, plans);
  }
  await confirm(context, options.yes, async () => {
    const [key] = [...reviews].find(([, { state }]) => state === 'needed') ?? [];
    if (key === undefined) return undefined;
    return name === undefined
      ? { text: 'To recover every key above, enter "all".\n', subject: 'selection', names: ['all'] }
      : { text: '', subject: 'key', names: [key.name, key.keyId] };
  });

  const results: ResolveResponse[] = [];
  for (const [key, { planHash, state }] of reviews) {
    const path = { name: key.keyId };
    const body = { participants, planHash, timeoutMs: server };
    await forKey(key, async () => {
      results.push(
        state === 'done'
          ? {
              state,
              waitingFor: [],
              key: await client.invoke('GET /v1/keys/{name}', { path }),
            }
          : await client.invoke('POST /v1/keys/{name}/recover', {
              path,
              body,
              timeoutMs,
            }),
      );
    });
  }
  const waitingFor = [...new Set(results.flatMap((result) => result.waitingFor))];
  const isWaiting = results.some(({ state }) => state === 'waiting');
  // With --json, the error is the only document, and contains the results.
  if ((failures.length === 0 && !isWaiting) || (!context.json && results.length > 0)) {
    context.result(name === undefined ? { keys: results } : results[0], () =>
      recoveryResultText(results, nameOf),
    );
  }
  throwFailures(failures, results);
  if (!isWaiting) return;
  const command = `bzzz key recover ${name ?? '--all'} --participants ${options.participants.join(',')}`;
  throw new BzzzError('SESSION_EXPIRED', 'more participants must consent to the recovery', {
    why: `this host has consented, but these have not: ${waitingFor.map(nameOf).sort().join(', ')}`,
    hint: `within an hour, run this on each of those hosts: ${visible(command)}`,
    details: { waitingFor, keys: results },
  });
}

/** @param results the outcomes of the keys that did not fail. */
function throwFailures(failures: readonly Failure[], results: readonly object[]): void {
  const [first] = failures;
  if (first === undefined) return;
  const reasons = failures.map(
    ({ key, error }) => `${key.name}: ${error.message}${error.reason ? ` (${error.reason})` : ''}`,
  );
  const failed = failures.map(({ key, error }) => ({ keyId: key.keyId, error: error.toShape() }));
  throw new BzzzError(
    first.error.code,
    `cannot recover ${failures.length} of ${counted(failures.length + results.length, 'key')}`,
    {
      why: reasons.join('; '),
      hint: first.error.hint,
      details: { failed, keys: results },
    },
  );
}

/** Adds the subcommand to the `key` command. */
export function addKeyRecover(key: Command, act: Act): void {
  key
    .command('recover')
    .description('Make a key usable again from older shares, a snapshot or backups')
    .examples(
      'bzzz key recover release --participants attic,cellar',
      'bzzz key recover --all --participants attic,cellar --from lab.snap -i - --dry-run < attic.key',
      'bzzz key recover --all --participants attic,cellar --from attic.backup',
    )
    .argument('[name]', 'Key name or ID')
    .option('--all', 'Recover every key that has a participant among its holders')
    .requiredOption(
      '--participants <hosts>',
      'Hosts that take part and become the holders, separated by commas',
      commaList,
    )
    .option(
      '--from <file>',
      "Also use this host's shares in a snapshot or backup (repeatable)",
      repeated,
    )
    .option(
      '-i, --identity <file>',
      "This host's recovery key for a snapshot, or - for stdin",
      repeated,
    )
    .option('--passphrase-file <file>', 'Passphrase of all backups, or repeated for each', repeated)
    .option('--plan <hash>', 'Accept only this plan, including new rules or holders', commaList)
    .option('--dry-run', 'Show the plan without consenting to it')
    .option(...YES)
    .addHelpText(
      'after',
      '\nRun the command on every participant, in any order, within an hour.\n' +
        'It exits with 6 until all have consented.\n' +
        'Without a terminal, the command does not ask for confirmation.\n' +
        '--all includes keys that still work, and gives every key the same holders.\n' +
        "With --from, a host waits a minute (--timeout) for the other hosts' files, and keeps\n" +
        'the shares of its own file for an hour. A key that you stopped stays stopped.',
    )
    .addHelpText('after', PIPING_HELP)
    .addHelpText('after', SEVERAL_KEYS_HELP)
    .action(act<Options>((context, options, [name]) => recover(context, name, options)));
}
