/**
 * The `session` commands: `ls`, `show`, `watch`, `approve`, `deny`, `cancel` and `join`. A session
 * is one run of a threshold protocol, such as a signature or a key generation.
 * @module
 */

import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { DecisionView, SessionResponse } from '../../mpc/api/responses.ts';
import type { Detail } from '../../mpc/review/detail.ts';
import { allHosts, askAll } from '../terminal/all-hosts.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import { joinSession } from '../terminal/enrollment.ts';
import { eventLine } from '../terminal/event-text.ts';
import { type Command, pathOf } from '../terminal/examples.ts';
import { fetchNames, type NameLookup, streamNames } from '../terminal/host-names.ts';
import { visible } from '../terminal/text.ts';
import { type ApproveOptions, confirmApproval, writeMessage } from './approval.ts';
import { denySession, hostToApprove, hostToCancel, mergeSessions } from './approval-hosts.ts';
import { addEventFilter, type EventFilterOptions } from './event-filter.ts';
import { userApprovals } from './load-user-approvals.ts';
import { pendingReplacementsText } from './replace.ts';
import { fetchDetails } from './texts/details-text.ts';
import { sessionsText, sessionText } from './texts/sessions-text.ts';
import type { UserApprovals } from './user-approvals.ts';

/**
 * Users cannot approve for a host. Its unverified description of a message is dropped, so that it
 * cannot pass for a request that this client has decoded.
 */
function forUser({ approval: _unverified, ...session }: SessionResponse): SessionResponse {
  if (/^[\da-f]{64}$/.test(session.sessionId)) return session;
  throw new BzzzError('BAD_MESSAGE', 'the host sent a session with an invalid ID');
}

async function listForUser(context: Context, user: UserApprovals): Promise<void> {
  const details = new Map<string, readonly Detail[]>();
  const { sessions: requests, skipped } = await user.list(details);
  const lists = await askAll(context, await allHosts(context), async (client) => {
    try {
      if (skipped.includes(client.name)) return [];
      return (await client.invoke('GET /v1/sessions')).map(forUser);
    } catch (thrown) {
      // An approver needs no permission to read.
      if (toBzzzError(thrown).code === 'UNAUTHORISED') return [];
      throw thrown;
    }
  });
  context.result(
    [...requests, ...mergeSessions(lists).map(({ value }) => value)],
    (sessions) => sessionsText(context, sessions, user.nameOf, Date.now(), details, requests),
    (sessions) => sessions.map(({ sessionId }) => sessionId),
  );
}

async function list(context: Context): Promise<void> {
  const user = await userApprovals(context);
  if (user !== undefined) return listForUser(context, user);
  const hosts = await allHosts(context);
  const lists = await askAll(context, hosts, (client) => client.invoke('GET /v1/sessions'));
  const all = mergeSessions(lists);
  const nameOf = await namesFor(context, lists[0].client);
  const details = new Map<string, readonly Detail[]>();
  for (const { client, value } of context.json || context.quiet ? [] : all) {
    if (value.approval?.state !== 'waiting') continue;
    details.set(value.sessionId, await fetchDetails(client, value.sessionId));
  }
  const replacements = await pendingReplacementsText(
    context,
    lists.map(({ client }) => client),
  );
  const members = await memberChangesText(context, lists[0].client);
  context.result(
    all.map(({ value }) => value),
    (sessions) =>
      sessionsText(context, sessions, nameOf, Date.now(), details) + replacements + members,
    (sessions) => sessions.map(({ sessionId }) => sessionId),
  );
}

/**
 * Lists the membership changes that wait for approval. Their lines must not start with
 * `pending approval:`, because scripts run the command that follows those words.
 */
async function memberChangesText(context: Context, client: ControlClient): Promise<string> {
  if (context.json || context.quiet) return '';
  const { pending = [] } = await client.invoke('GET /v1/roster').catch((thrown: unknown) => {
    // The sessions are listed even for a caller who may not read the roster.
    if (toBzzzError(thrown).code === 'UNAUTHORISED') return { pending: [] };
    throw thrown;
  });
  return pending
    .map(({ text, remedy }) => `\npending membership change: ${visible(`${text}: ${remedy}`)}\n`)
    .join('');
}

/** JSON output contains only ids, so the names are not fetched for it. */
const namesFor = async (context: Context, client: ControlClient): Promise<NameLookup> =>
  context.json ? (peerId) => peerId : fetchNames(context, client);

async function show(
  context: Context,
  client: ControlClient,
  session: SessionResponse,
): Promise<void> {
  const nameOf = await namesFor(context, client);
  const isPending = session.approval?.state === 'waiting' && !context.json && !context.quiet;
  const details = isPending ? await fetchDetails(client, session.sessionId) : [];
  context.result(session, (s) => sessionText(context, s, nameOf, details));
}

async function inspect(context: Context, id: string, out: string | undefined): Promise<void> {
  const user = await userApprovals(context);
  const pending = await (out === undefined ? user?.find(id) : user?.get(id));
  if (user && pending) return user.show(pending, out);
  const client = await hostToApprove(context, id);
  const session = await client.invoke('GET /v1/sessions/:id', { params: { id } });
  if (out !== undefined) {
    const params = { id: session.sessionId };
    const { message, shown } = await client.invoke('GET /v1/sessions/:id/message', { params });
    const attached = shown === null ? undefined : Buffer.from(shown, 'hex');
    await writeMessage(context, out, Buffer.from(message, 'hex'), attached);
  }
  await show(context, client, user ? forUser(session) : session);
}

async function cancel(context: Context, id: string): Promise<void> {
  const user = await userApprovals(context);
  const pending = await user?.find(id);
  if (user && pending) return user.deny(pending, id, 'canceled');
  const client = await hostToCancel(context, id);
  const session = await client.invoke('POST /v1/sessions/:id/cancel', { params: { id } });
  const isOwn = async (): Promise<boolean> =>
    session.initiator === (await client.invoke('GET /v1/status')).peerId;
  // A key generation needs every holder, so one withdrawal ends it.
  const isOver = session.state === 'cancelled' || session.kind === 'keygen';
  if (!isOver && !context.json && !(await isOwn())) {
    const initiator = (await fetchNames(context, client))(session.initiator);
    context.io.err.write(
      `warning: only this host has withdrawn; to stop the request, cancel it on ${initiator}\n`,
    );
  }
  await show(context, client, session);
}

async function deny(context: Context, id: string, reason: string): Promise<void> {
  const user = await userApprovals(context);
  if (user) return user.deny(await user.get(id), id, reason);
  const [first, ...others] = await denySession(context, id, reason);
  // Each host responds before it hears of the other denials.
  const decisions = [first, ...others].flatMap(({ value }) => value.decisions ?? []);
  const byHost = new Map(decisions.toSorted(deniedLast).map((one) => [one.peerId, one]));
  const merged = byHost.size === 0 ? {} : { decisions: [...byHost.values()] };
  await show(context, first.client, { ...first.value, ...merged });
}

const deniedLast = (a: DecisionView, b: DecisionView): number =>
  Number(a.state === 'denied') - Number(b.state === 'denied');

async function approve(context: Context, id: string, options: ApproveOptions): Promise<void> {
  const user = await userApprovals(context);
  if (user) return user.approve(await user.get(id), id, options);
  if (options.file !== undefined) {
    throw new BzzzError('BAD_USAGE', '--file applies only to requests for keys with --approvals', {
      hint: 'omit --file, and compare the hash in `bzzz session show ID` with your copy',
    });
  }
  const client = await hostToApprove(context, id);
  const params = { id: await confirmApproval(context, client, id, options.yes) };
  const send = (distinct: 1 | undefined): Promise<SessionResponse> =>
    client.invoke('POST /v1/sessions/:id/approve', {
      params,
      query: { reason: options.reason, distinct },
    });
  const session = await send(1).catch((thrown: unknown) => {
    // Older releases reject the parameter.
    if (toBzzzError(thrown).code === 'BAD_REQUEST') return send(undefined);
    throw thrown;
  });
  const { change } = session;
  const isAgreed = change?.state === 'agreed' || change?.state === 'done';
  if (isAgreed && change.after === null) {
    context.inform(`key ${change.key} is retired and can no longer sign`);
  }
  await show(context, client, session);
}

async function watch(context: Context, only: EventFilterOptions): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const { session, state, role } = only;
  const events = client.events({ follow: true, only: { kind: 'session.', session, state, role } });
  const namesIn = streamNames(context, client);
  for await (const event of events) context.data(eventLine(event, context, await namesIn(event)));
}

/** Adds `approve` and `deny`, which exist both at the top level and below `session`. */
function addApproveAndDeny(parent: Command, act: Act): void {
  const prefix = `bzzz ${pathOf(parent)}`.trim();
  parent
    .command('approve')
    .description('Approve a signing request or key change (prompts only on a terminal)')
    .examples(`${prefix} approve 5f0c2b9a41d3e877`)
    .argument('<id>', 'Session ID or a unique prefix')
    .option(
      '--yes [name]',
      'Skip the prompt; specify the key name if the change retires the key or removes your share',
    )
    .option('--reason <text>', 'Reason to show to the requester')
    .option('--file <file>', 'Approve only if the message is this file (keys with --approvals)')
    .action(act<ApproveOptions>((context, options, [id = '']) => approve(context, id, options)));
  parent
    .command('deny')
    .description('Deny a request or key change on this host, or on all hosts of a token file')
    .examples(`${prefix} deny 5f0c2b9a41d3e877 --reason untested`)
    .argument('<id>', 'Session ID or a unique prefix')
    .option('--reason <text>', 'Reason to show to the requester', '')
    .action(act<{ reason: string }>((context, { reason }, [id = '']) => deny(context, id, reason)));
}

export function addSessions(program: Command, act: Act): void {
  const session = program
    .command('session')
    .description('Inspect and manage signing and key generation sessions');
  session
    .command('ls')
    .alias('list')
    .description('List current and past sessions of this host')
    .examples('bzzz session ls')
    .action(act((context) => list(context)));
  session
    .command('show')
    .description('Show the details of a session')
    .examples(
      'bzzz session show 5f0c2b9a41d3e877',
      'bzzz session show 5f0c2b9a41d3e877 --out message',
    )
    .argument('<id>', 'Session ID or a unique prefix')
    .option('--out <file>', 'Write the message to be signed to a new file')
    .action(act<{ out?: string }>((context, { out }, [id = '']) => inspect(context, id, out)));
  addEventFilter(
    session
      .command('watch')
      .description('Print session events as they occur')
      .examples('bzzz session watch'),
  ).action(act<EventFilterOptions>((context, options) => watch(context, options)));
  session
    .command('cancel')
    .description('Cancel a session that this host started, or a stuck key creation')
    .examples('bzzz session cancel 5f0c2b9a41d3e877')
    .argument('<id>', 'Session ID or a unique prefix')
    .action(act((context, _o, [id = '']) => cancel(context, id)));
  addApproveAndDeny(session, act);
  addApproveAndDeny(program, act);
  session
    .command('join')
    .description('Join a key generation that is waiting for holders on another host')
    .examples('bzzz session join bzzz-join1abc')
    .argument('<token>', 'Join token printed by `bzzz key create`')
    .action(act((context, _o, [token = '']) => joinSession(context, token)));
}
