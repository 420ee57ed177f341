/**
 * Progress reporting for commands that wait for a session (one run of a threshold protocol). It
 * polls the daemon and prints who still has to approve, or which hosts have not
 * finished.
 * @module
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Subject } from '../../../access/statements.ts';
import { durationText } from '../../../base/duration-text.ts';
import { systemCode, toBzzzError } from '../../../base/errors.ts';
import type { DecisionView, SessionResponse, SignResponse } from '../../../mpc/api/responses.ts';
import type { StatusResponse } from '../../../schemas/schemas.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { fetchNames, type NameLookup, nameLookup } from '../../terminal/host-names.ts';
import { visible } from '../../terminal/text.ts';
import { SLOW_MS, whileWaiting } from '../../terminal/while-waiting.ts';
import { approversText, decisionText, isWaiting, shortId } from '../texts/approval-text.ts';

const isOpen = ({ endedAt, state }: SessionResponse): boolean =>
  endedAt === undefined && state !== 'completed';

/** The delay before retrying after the daemon has exited. */
const RETRY_MS = 2_000;
/** How long a host that does not respond can delay a progress report. */
const LOOKUP_MS = 5_000;

/**
 * Makes a request that may wait for hours, and repeats it if the daemon restarts.
 * @param timeoutMs the user's timeout. Without one, the request is made only once.
 * @param send receives the remaining time.
 */
export async function retryAcrossRestarts<T>(
  context: Context,
  timeoutMs: number | undefined,
  send: (leftMs: number | undefined) => Promise<T>,
): Promise<T> {
  if (timeoutMs === undefined) return send(undefined);
  const end = performance.now() + timeoutMs;
  let wasRunning = false;
  for (;;) {
    const leftMs = Math.ceil(end - performance.now());
    try {
      return await send(leftMs);
    } catch (thrown) {
      const { code, cause, details } = toBzzzError(thrown);
      const isGone = code === 'DAEMON_UNREACHABLE';
      wasRunning ||= isGone && !['ENOENT', 'ECONNREFUSED'].includes(systemCode(cause));
      const isRestarting = code === 'BUSY' && details.sent === false;
      const isOver = end - performance.now() < 2 * RETRY_MS;
      if (!(isGone || isRestarting) || !wasRunning || isOver) throw thrown;
      context.inform('the daemon has stopped; the request will resume when it restarts');
      await sleep(RETRY_MS, undefined, { signal: context.signal }).catch(() => {
        throw thrown;
      });
    }
  }
}

/** Prints the deadline of a request and the decisions on it, each only once. */
class ApprovalPrinter {
  readonly #context: Context;
  readonly #printed = new Set<string>();
  #deadlineMs = 0;

  constructor(context: Context) {
    this.#context = context;
  }

  decisions(decisions: readonly DecisionView[], nameOf: NameLookup): void {
    for (const decision of decisions) {
      const id = JSON.stringify(decision);
      if (!this.#printed.has(id)) this.#context.io.err.write(`${decisionText(decision, nameOf)}\n`);
      this.#printed.add(id);
    }
  }

  deadline({ deadline }: SessionResponse): void {
    const atMs = Date.parse(deadline ?? '');
    // A request that is repeated after a restart has a slightly different deadline.
    if (!(Math.abs(atMs - this.#deadlineMs) > DEADLINE_JITTER_MS)) return;
    this.#deadlineMs = atMs;
    const left = durationText(Math.max(0, atMs - Date.now()));
    this.#context.inform(`the request expires at ${deadline} (in ${left})`);
  }
}

const DEADLINE_JITTER_MS = 5_000;

/** Recognizes the subject of a signing request. @param messageHash SHA-256, in hex. */
export const isSigning =
  (key: string, messageHash: string, path?: string) =>
  (subject: Subject, keyName: string): boolean =>
    subject.action === 'sign' &&
    (subject.key === key || keyName === key) &&
    (path === undefined || (subject.path ?? 'm') === path) &&
    Buffer.from(subject.messageHash).toString('hex') === messageHash;

/** Returns the logged-in user's request that waits for approval by other users, if there is one. */
export async function ownRequest(
  context: Context,
  isOwn: (subject: Subject, keyName: string) => boolean,
  signal: AbortSignal,
): Promise<SessionResponse | undefined> {
  const login = await context.login();
  if (login === undefined) return undefined;
  const { findOwnRequest } = await import('../../approver/own-request.ts');
  const hosts = await context.clients({ waitForStart: false, timeoutMs: LOOKUP_MS });
  return findOwnRequest(
    login,
    hosts.map((host) => host.until(signal)),
    isOwn,
  );
}

/**
 * Waits for a request, and prints the decisions on it. If it needs approval by users, this also
 * prints its ID and who can still approve it.
 */
export async function whileDeciding<T extends Pick<SignResponse, 'decisions'>>(
  context: Context,
  client: ControlClient,
  request: Promise<T>,
  isOwn: (subject: Subject, keyName: string) => boolean,
): Promise<T> {
  const printer = new ApprovalPrinter(context);
  let lastText = '';
  const check = async (over: AbortSignal): Promise<boolean> => {
    const login = await context.login();
    if (login === undefined) return true;
    const session = await ownRequest(context, isOwn, over);
    if (session === undefined || over.aborted) return false;
    printer.decisions(session.decisions ?? [], nameLookup(login.link.hosts));
    const text = waitingLine(session, (user) => user, session.sessionId);
    if (text !== lastText) context.io.err.write(`${text}\n`);
    lastText = text;
    printer.deadline(session);
    return false;
  };
  // The last decision usually ends the request before the next poll.
  const printLast = async (decisions: unknown): Promise<void> => {
    if (!Array.isArray(decisions) || context.json) return;
    printer.decisions(decisions, await fetchNames(context, client));
  };
  try {
    const response = await whileWaiting(context, 'the request', request, check);
    await printLast(response.decisions);
    return response;
  } catch (thrown) {
    await printLast(toBzzzError(thrown).details.decisions);
    throw thrown;
  }
}

/** Waits for a signature, and prints who has approved or denied it and who still has to. */
export function whileApproving<T extends Pick<SignResponse, 'decisions'>>(
  context: Context,
  client: ControlClient,
  { key, message }: { readonly key: string; readonly message: Uint8Array },
  request: Promise<T>,
): Promise<T> {
  // Most requests end before the first poll, and then the command never loads node:crypto.
  let hash: string | undefined;
  const messageHash = (): string =>
    (hash ??= process
      .getBuiltinModule('node:crypto')
      .createHash('sha256')
      .update(message)
      .digest('hex'));
  const isOwn = (session: SessionResponse): boolean =>
    (session.items ?? [session]).some((item) => item.messageHash === messageHash());
  const running = whileRunning(context, client, 'the signature', request, isOwn);
  const isOwnSubject = (subject: Subject, keyName: string): boolean =>
    isSigning(key, messageHash())(subject, keyName);
  return whileDeciding(context, client, running, isOwnSubject);
}

/**
 * Waits for a request that runs a session, and prints what it is waiting for whenever that changes.
 * Instructions for operators are printed even without a terminal.
 * @param isOwn identifies this request's session among the open ones.
 */
export function whileRunning<T>(
  context: Context,
  client: ControlClient,
  what: string,
  request: Promise<T>,
  isOwn: (session: SessionResponse) => boolean,
): Promise<T> {
  const printer = new ApprovalPrinter(context);
  const since = performance.now();
  let lastText = '';
  let self: string | undefined;
  return whileWaiting(context, what, request, async (over) => {
    const sessions = await client.invoke('GET /v1/sessions').catch(async (thrown: unknown) => {
      // Most users may sign without the permission to read.
      if (toBzzzError(thrown).code === 'UNAUTHORISED' && (await context.login())) return undefined;
      throw thrown;
    });
    if (sessions === undefined) return true;
    const session = sessions.find((one) => isOpen(one) && isOwn(one));
    if (session === undefined) return false;
    const needsApproval = isWaiting(session);
    if (!needsApproval && performance.now() - since < SLOW_MS) return false;
    const nameOf = await fetchNames(context, client);
    const peers = await client.invoke('GET /v1/peers');
    self ??= ((await client.invoke('GET /v1/status')) as StatusResponse).peerId;
    const connected = new Set([self, ...peers.flatMap((p) => (p.connected ? [p.peerId] : []))]);
    const host: NameLookup = (peer) =>
      `${nameOf(peer)}${connected.has(peer) ? '' : ' (not connected)'}`;
    const id = shortId(context, session.sessionId);
    const text = needsApproval ? waitingLine(session, host, id) : workingLine(session, host, self);
    if (over.aborted) return false;
    printer.decisions(session.decisions ?? [], nameOf);
    if (text !== lastText && text !== '') {
      lastText = text;
      if (needsApproval) context.io.err.write(`${visible(text)}\n`);
      else context.inform(text);
    }
    return false;
  });
}

const waitingLine = (session: SessionResponse, host: NameLookup, id: string): string =>
  `waiting for approval from ${approversText(session, host)}; approvers run: bzzz session approve ${id}`;

/**
 * Lists the other hosts that have not finished. Returns `''` once enough operators have approved.
 */
function workingLine({ parties, needs }: SessionResponse, host: NameLookup, self: string): string {
  if (needs === 0) return '';
  const others = parties.filter(({ peerId, state }) => peerId !== self && WORKING.has(state));
  if (others.length === 0) return '';
  return `waiting for ${others
    .map(({ peerId }) => host(peerId))
    .sort()
    .join(', ')}`;
}

const WORKING: ReadonlySet<string> = new Set(['invited', 'joined', 'running']);
