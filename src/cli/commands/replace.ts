/**
 * The command `roster replace`, which moves every key of a lost host to a new one. The first
 * operator starts the replacement with it, and the others approve with the same command. The
 * daemons do the work, so the command can be interrupted and run again on any host.
 * @module
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { counted } from '../../base/counted.ts';
import { BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import type { ReplacementView } from '../../mpc/api/replacements.ts';
import type { RecoveryLine } from '../../mpc/protection/recovery-list.ts';
import { isUnderway } from '../../mpc/replacement/underway.ts';
import type { DataLoss } from '../../schemas/schemas.ts';
import { allHosts, askAll, askEach, type HostResponse } from '../terminal/all-hosts.ts';
import type { ControlClient } from '../terminal/client.ts';
import { requireName } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import { fetchMembers, fetchNames, type NameLookup, nameLookup } from '../terminal/host-names.ts';
import { refuseOptions } from '../terminal/option-rules.ts';
import { lostFilesText } from './content/unreadable.ts';
import { type DepartureFlags, riskText, warnOfLoss, withHandover } from './departure.ts';
import { unconfirmedText } from './texts/key-changes.ts';
import {
  commandText,
  omissionWarnings,
  planText,
  progressText,
  resultText,
} from './texts/replacement-text.ts';

export interface ReplaceOptions extends DepartureFlags {
  readonly dryRun?: boolean;
  readonly deny?: boolean;
  readonly reason?: string;
  readonly recovery?: string;
  readonly wait: boolean;
}

type Hosts = { readonly old: string; readonly new: string };

/** Without `--timeout`, the command stops waiting after this long without progress. */
const IDLE_MS = { terminal: 3_600_000, script: 300_000 } as const;
/** The command pauses 20 times as long as a poll took, so that long lists do not slow the daemon. */
const POLL = { minMs: 1_000, maxMs: 15_000, factor: 20 } as const;
/** How often, and how many times, the command checks whether the holders have confirmed. */
const CONFIRMATION = { everyMs: 500, polls: 10 } as const;

/** While waiting, the command tolerates these errors for this long, as during a restart. */
const OUTAGE = { ms: 120_000, codes: ['DAEMON_UNREACHABLE', 'TIMEOUT', 'BUSY', 'DRAINING'] };

/** Loaded on demand, because it would slow down the start of every `roster` command. */
const listChecks = () => import('./replace-list.ts');

const fetchPlan = (client: ControlClient, query: Hosts): Promise<ReplacementView> =>
  client.invoke('GET /v1/replacements/plan', { query });

/** Names the hosts by peer ID, so that a later request cannot resolve a name differently. */
const hostsOf = ({ hosts }: ReplacementView): Hosts => ({
  old: hosts.map((pair) => pair.old).join(),
  new: hosts.map((pair) => pair.new).join(),
});

const oldHostsOf = ({ hosts }: ReplacementView): string[] => hosts.map(({ old }) => old);

/** What the removal of the old hosts loses, in complete lines. */
const lossesText = async (
  client: ControlClient,
  plan: ReplacementView,
  force?: boolean,
): Promise<string> =>
  (await lostFilesText(client, oldHostsOf(plan))) +
  (await riskText(client, oldHostsOf(plan), force));

type Outcome = ReplacementView & { readonly loss?: DataLoss | undefined };

/**
 * Sends a denial to every host.
 * @throws unless it succeeded on all of them, because the others could still approve.
 */
async function denyOnAll<T>(
  context: Context,
  deny: (client: ControlClient) => Promise<T>,
): Promise<HostResponse<T>> {
  const { responses, failures } = await askEach(await allHosts(context), deny);
  const [first] = responses;
  if (first !== undefined && failures.length === 0) return first;
  const cause = failures[0]?.value;
  if (cause === undefined || first === undefined) throw cause;
  const names = (all: readonly HostResponse<unknown>[]) => all.map(({ client }) => client.name);
  const reasons = failures.map(({ client, value }) => `${client.name}: ${errorText(value)}`);
  throw new BzzzError(cause.code, `the request was not denied on ${names(failures).join(', ')}`, {
    why: `${reasons.join('; ')}; it was denied on ${names(responses).join(', ')}`,
    hint: 'the request can still be approved there; repeat the command, or ask their operators to deny it',
    details: { denied: names(responses), notDenied: names(failures) },
  });
}

const needsApproval = ({ requested, keys, additions }: ReplacementView): boolean =>
  !requested || additions !== undefined || keys.some(({ answer }) => answer === 'waiting');

/**
 * Fetches the plan for review. A thief of the new host's identity could present its own recovery key,
 * so the approval covers that key only if the operator sees it, or if `--recovery` lists it.
 */
async function fetchReview(
  client: ControlClient,
  hosts: Hosts,
  isReviewed: boolean,
  expected: readonly RecoveryLine[] | undefined,
): Promise<ReplacementView> {
  const { additions = [], ...plan } = await fetchPlan(client, hosts);
  const { checkPresentedLine } = await listChecks();
  const covered = additions.flatMap(({ recoveryKey: key, ...rest }) => {
    if (key !== undefined && expected !== undefined) checkPresentedLine(rest, key, expected);
    if (key !== undefined && (expected || isReviewed)) return { ...rest, recoveryKey: key };
    return rest.admit ? rest : [];
  });
  return { ...plan, ...(covered.length > 0 && { additions: covered }) };
}

/** @returns the exit code. */
export async function replace(
  context: Context,
  hosts: Hosts,
  options: ReplaceOptions,
): Promise<number> {
  const { yes, recovery, force } = options;
  if (options.deny) refuseOptions({ recovery, force }, 'with --deny');
  if (options.deny && !options.dryRun) return deny(context, hosts, options.reason ?? '');
  const expected =
    recovery === undefined
      ? undefined
      : await (await import('../terminal/recovery-list-file.ts')).readRecoveryListFile(
          recovery,
          context,
        );
  const plans = await askAll(context, await allHosts(context), (one) =>
    fetchReview(one, hosts, yes === undefined, expected),
  );
  // An approval goes to only one host, because each approval counts toward a key's threshold.
  const { client, value: plan } = plans.find(({ value }) => needsApproval(value)) ?? plans[0];
  if (expected !== undefined) {
    const list = await client.invoke('GET /v1/recovery');
    context.warnAlways((await listChecks()).ownListWarnings(expected, plan, list));
  }
  if (options.dryRun) {
    const known = await fetchMembers(context, client);
    const files = context.json ? '' : await lossesText(client, plan, force);
    await show(context, client, plan, (view, nameOf) => {
      const progress = view.requested ? `${progressText(view, nameOf)}\n` : '';
      return reviewText(view, known, nameOf) + files + progress;
    });
    return 0;
  }
  let view: Outcome = needsApproval(plan)
    ? await approve(context, client, plan, hosts, options)
    : plan;
  const { loss } = view;
  warnOfLoss(context, loss);
  await reportWaitingRemovals(context, client, view);
  if (options.wait) {
    view = await waitForKeys(context, client, view);
    view = await waitForConfirmation(context, client, view);
  }
  await show(context, client, { ...view, ...(loss && { loss }) }, resultText);
  context.inform('next: run `bzzz status`, which lists any remaining steps');
  const failure = failureOf(view, options.wait);
  // With --json, the result must be the only document on stdout.
  if (failure !== undefined && !context.json) throw failure;
  return failure?.exit ?? 0;
}

/** The removal needs a second owner even if no key needs one. */
async function reportWaitingRemovals(
  context: Context,
  client: ControlClient,
  { hosts, keys }: ReplacementView,
): Promise<void> {
  if (context.json || keys.some(({ state }) => state === 'approval')) return;
  const { pending } = await client.invoke('GET /v1/roster');
  const removals = pending.filter(
    ({ change, host }) => change === 'remove' && hosts.some(({ old }) => old === host?.peerId),
  );
  context.warn(removals.map(({ text, remedy }) => `${text}: ${remedy}`));
}

/** @returns the exit code. */
async function deny(context: Context, hosts: Hosts, reason: string): Promise<number> {
  const { client, value: view } = await denyOnAll(context, async (one) => {
    const path = { id: (await fetchPlan(one, hosts)).id };
    return one.invoke('POST /v1/replacements/{id}/deny', { path, body: { reason } });
  });
  await show(context, client, view, resultText);
  const some = (...states: readonly string[]): boolean =>
    view.keys.some(({ state }) => states.includes(state));
  const hasFinished = some('done') && !some('denied', 'approval');
  if (!some('moving', 'offline') && !hasFinished) return 0;
  const failure = new BzzzError('CONFLICT', 'the denial did not stop the replacement', {
    why: hasFinished ? 'its keys have moved' : 'other hosts have given enough approvals',
    hint: hasFinished
      ? 'to move a key to other holders, run `bzzz key reshare`'
      : 'ask their operators to deny it too',
  });
  if (!context.json) throw failure;
  return failure.exit;
}

async function show(
  context: Context,
  client: ControlClient,
  view: ReplacementView,
  format: typeof planText,
): Promise<void> {
  const nameOf = await fetchNames(context, client);
  context.result(view, () => format(view, nameOf));
  context.warn(omissionWarnings(view, nameOf));
}

/** The list of key changes, followed by the old hosts that are still members. */
function reviewText(
  plan: ReplacementView,
  known: Awaited<ReturnType<typeof fetchMembers>>,
  nameOf: NameLookup,
): string {
  const removals = known
    .filter(({ peerId, isRemoved }) => !isRemoved && plan.hosts.some(({ old }) => old === peerId))
    .map(({ peerId }) => `${nameOf(peerId)} will be removed from the cluster first.\n`);
  return planText(plan, nameOf) + removals.join('');
}

/** The daemon refuses users too, but only after they have reviewed and confirmed the change. */
export function refuseLogin({ login }: ControlClient, what: string): void {
  if (!login) return;
  throw new BzzzError('UNAUTHORISED', `${what} is not available to users`, {
    why: "it changes which hosts can use key shares, and the hosts' owners decide that",
    hint: 'run the command on a host as its owner, without a login',
  });
}

/** Shows the list, asks the operator, and approves exactly the changes on that list. */
async function approve(
  context: Context,
  client: ControlClient,
  plan: ReplacementView,
  typed: Hosts,
  { yes, force, reason = '' }: ReplaceOptions,
): Promise<Outcome> {
  refuseLogin(client, 'replacing a host');
  const known = await fetchMembers(context, client);
  const nameOf = nameLookup(known, context.full);
  const isSilent = yes !== undefined && (context.json || context.quiet);
  if (!isSilent) {
    const files = await lossesText(client, plan, force);
    context.io.err.write(reviewText(plan, known, nameOf) + files);
    const waiting = plan.additions?.filter(({ admit }) => admit).length ?? 0;
    await (await import('./earlier-invitations.ts')).warnOfSpareInvitations(
      context,
      client,
      waiting,
    );
    const { warnOfUnusedApprovals } = await import('./unused-approvals.ts');
    await warnOfUnusedApprovals(
      context,
      client,
      plan.hosts.map((pair) => pair.new),
    );
  }
  await requireName(context, yes, { text: '', subject: 'old host', names: [typed.old] });
  const { keys, additions } = plan;
  const body = {
    changes: keys.flatMap(({ changes }) => changes),
    additions,
    reason,
    ...(force && { force }),
  };
  const view = await withHandover(context, (call) =>
    plan.requested
      ? client.invoke('POST /v1/replacements/{id}/approve', {
          ...call,
          path: { id: plan.id },
          body,
        })
      : client.invoke('POST /v1/replacements', { ...call, body: { ...body, ...hostsOf(plan) } }),
  );
  if (!isSilent && view.keys.some(({ state }) => state === 'approval'))
    context.io.err.write(`other operators approve with: ${commandText(view, known)}\n`);
  return view;
}

/** Polls until no key can move any more, or until the timeout. */
async function waitForKeys(
  context: Context,
  client: ControlClient,
  first: ReplacementView,
): Promise<ReplacementView> {
  const nameOf = await fetchNames(context, client);
  const { timeoutMs, signal } = context;
  const patienceMs = timeoutMs ?? IDLE_MS[context.interactive ? 'terminal' : 'script'];
  let untilMs = performance.now() + patienceMs;
  let [view, lastText, pauseMs]: [ReplacementView, string, number] = [first, '', POLL.minMs];
  let respondedMs = performance.now();
  while (view.keys.some(isUnderway) && performance.now() < untilMs) {
    const text = progressText(view, nameOf);
    if (text !== lastText) {
      if (!context.json && !context.quiet) context.io.err.write(`${text}\n`);
      context.warn(omissionWarnings(view, nameOf));
      if (timeoutMs === undefined) untilMs = performance.now() + patienceMs;
      lastText = text;
    }
    // After Ctrl-C, the next request reports the interruption.
    await sleep(pauseMs, undefined, { signal }).catch(() => {});
    const startMs = performance.now();
    try {
      view = await fetchPlan(client, hostsOf(first));
    } catch (thrown) {
      const { code, message } = toBzzzError(thrown);
      if (!OUTAGE.codes.includes(code) || startMs - respondedMs > OUTAGE.ms) throw thrown;
      context.inform(`${message}; retrying`);
      continue;
    }
    respondedMs = performance.now();
    const tookMs = respondedMs - startMs;
    pauseMs = Math.min(POLL.maxMs, Math.max(POLL.minMs, POLL.factor * tookMs));
  }
  return view;
}

/** Waits briefly until the holders of the moved keys have confirmed, and warns if some have not. */
async function waitForConfirmation(
  context: Context,
  client: ControlClient,
  first: ReplacementView,
): Promise<ReplacementView> {
  let view = first;
  const missing = (): string[] => [...new Set(view.keys.flatMap((key) => key.unconfirmedBy ?? []))];
  for (let poll = 0; poll < CONFIRMATION.polls && missing().length > 0; poll++) {
    await sleep(CONFIRMATION.everyMs);
    view = await fetchPlan(client, hostsOf(first));
  }
  if (missing().length > 0 && !context.json)
    context.io.err.write(unconfirmedText(missing(), await fetchNames(context, client)));
  return view;
}

/** Returns an error if the command waited in vain, or if keys cannot move. */
function failureOf({ keys }: ReplacementView, hasWaited: boolean): BzzzError | undefined {
  const underway = keys.filter(isUnderway).length;
  if (hasWaited && underway > 0) {
    return new BzzzError('SESSION_EXPIRED', `timed out waiting for ${counted(underway, 'key')}`, {
      why: 'the replacement continues in the background until the approvals expire after 24 hours',
      hint: 'run the command again to keep waiting',
    });
  }
  const failed = keys.filter(({ state }) => state === 'blocked' || state === 'denied').length;
  if (failed === 0) return undefined;
  return new BzzzError('CONFLICT', `${counted(failed, 'key')} could not be moved`, {
    hint: 'fix the causes in the list above, then run the command again',
  });
}

/** The lines that `session ls` prints for replacements that wait for this operator. */
export async function pendingReplacementsText(
  context: Context,
  clients: readonly ControlClient[],
): Promise<string> {
  const lines = new Set<string>();
  for (const client of context.json || context.quiet ? [] : clients) {
    const all = await client.invoke('GET /v1/replacements');
    for (const view of all.filter(({ pending }) => pending))
      lines.add(`pending approval: ${commandText(view, await fetchMembers(context, client))}\n`);
  }
  return [...lines].join('');
}
