/**
 * The `session` commands: `ls`, `show`, `watch`, `approve`, `deny`, `cancel` and `join`. A session
 * is one run of a threshold protocol, such as a signature or a key generation.
 * @module
 */

import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { SessionResponse } from '../../mpc/api/responses.ts';
import type { Detail } from '../../mpc/review/detail.ts';
import type { ShownSession } from '../approver/session-view.ts';
import { allHosts, askAll, type HostResponse } from '../terminal/all-hosts.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import { joinSession } from '../terminal/enrollment.ts';
import { eventLine } from '../terminal/event-text.ts';
import { type Command, pathOf } from '../terminal/examples.ts';
import { fetchNames, type NameLookup, streamNames } from '../terminal/host-names.ts';
import { visible } from '../terminal/text.ts';
import { type ApproveOptions, confirmApproval } from './approval.ts';
import { addEventFilter, type EventFilterOptions } from './event-filter.ts';
import { userApprovals } from './load-user-approvals.ts';
import { pendingReplacementsText } from './replace.ts';
import { sessionsText, sessionText, waitsForYou } from './texts/sessions-text.ts';
import type { UserApprovals } from './user-approvals.ts';

/** Drops a host's `approval`, which could pass for a request that this client has decoded. */
function forUser({ approval: _unverified, ...session }: ShownSession): SessionResponse {
  if (/^[\da-f]{64}$/.test(session.sessionId)) return session;
  throw new BzzzError('BAD_MESSAGE', 'the host sent a session with an invalid ID');
}

/** Merges the hosts' lists, newest first. A key change is taken from a host on which it is pending. */
function mergeSessions(
  lists: readonly HostResponse<readonly SessionResponse[]>[],
): readonly SessionResponse[] {
  const merged = new Map<string, SessionResponse>();
  for (const session of lists.flatMap(({ value }) => value)) {
    const known = merged.get(session.sessionId);
    if (known === undefined || (waitsForYou(session) && !waitsForYou(known)))
      merged.set(session.sessionId, session);
  }
  const all = [...merged.values()];
  if (lists.length === 1) return all;
  return all.sort((a, b) => Date.parse(b.createdAt) - Date.parse(a.createdAt));
}

/** Among several hosts, returns the one that started a session, or else the first that knows it. */
async function hostOf(context: Context, id: string): Promise<ControlClient> {
  const clients = await allHosts(context);
  if (clients.length === 1) return context.client({ waitForStart: true });
  const all = await askAll(context, clients, async (client) => {
    const { initiator } = await client.invoke('GET /v1/sessions/{id}', { path: { id } });
    return initiator === (await client.invoke('GET /v1/status')).peerId;
  });
  return (all.find(({ value }) => value) ?? all[0]).client;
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
    [...requests, ...mergeSessions(lists)],
    (sessions) => sessionsText(context, sessions, user.nameOf, Date.now(), details, requests),
    (sessions) => sessions.map(({ sessionId }) => sessionId),
  );
}

async function list(context: Context): Promise<void> {
  const user = await userApprovals(context);
  if (user !== undefined) return listForUser(context, user);
  const hosts = await allHosts(context);
  const lists = await askAll(context, hosts, (client) => client.invoke('GET /v1/sessions'));
  const nameOf = await namesFor(context, lists[0].client);
  const replacements = await pendingReplacementsText(
    context,
    lists.map(({ client }) => client),
  );
  const members = await memberChangesText(context, lists[0].client);
  context.result(
    mergeSessions(lists),
    (sessions) => sessionsText(context, sessions, nameOf, Date.now()) + replacements + members,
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
  context.result(session, (s) => sessionText(context, s, nameOf));
}

const onlyForUsers = (option: string): BzzzError =>
  new BzzzError('BAD_USAGE', `${option} applies only to requests for keys with --approvals`, {
    hint: `omit ${option}, or log in as one of the key's approvers`,
  });

async function inspect(context: Context, id: string, out: string | undefined): Promise<void> {
  const user = await userApprovals(context);
  const pending = await (out === undefined ? user?.find(id) : user?.get(id));
  if (user && pending) return user.show(pending, out);
  if (out !== undefined) throw onlyForUsers('--out');
  const client = await hostOf(context, id);
  const session = await client.invoke('GET /v1/sessions/{id}', { path: { id } });
  await show(context, client, user ? forUser(session) : session);
}

async function cancel(context: Context, id: string): Promise<void> {
  const user = await userApprovals(context);
  const pending = await user?.find(id);
  if (user && pending) return user.deny(pending, id, 'canceled');
  const client = await hostOf(context, id);
  const session = await client.invoke('POST /v1/sessions/{id}/cancel', { path: { id } });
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
  const client = await context.client({ waitForStart: true });
  const call = { path: { id }, body: { reason } };
  await show(context, client, await client.invoke('POST /v1/sessions/{id}/deny', call));
}

async function approve(context: Context, id: string, options: ApproveOptions): Promise<void> {
  const user = await userApprovals(context);
  if (user) return user.approve(await user.get(id), id, options);
  if (options.file !== undefined) throw onlyForUsers('--file');
  const client = await context.client({ waitForStart: true });
  const path = { id: await confirmApproval(context, client, id, options.yes) };
  const query = { reason: options.reason };
  const session = await client.invoke('POST /v1/sessions/{id}/approve', { path, query });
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
    .description("Approve a user's request or a key change (prompts only on a terminal)")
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
    .description("Deny a user's request or a key change")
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
    .option('--out <file>', 'Write the message to be signed to a new file (keys with --approvals)')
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
