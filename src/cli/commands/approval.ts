/**
 * The confirmation prompt of `session approve`. On a terminal, it shows the key change or the user's
 * request, and asks for confirmation.
 * @module
 */

import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { SessionResponse } from '../../mpc/api/responses.ts';
import type { ControlClient } from '../terminal/client.ts';
import { confirmLoss, requireName } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import { fetchNames } from '../terminal/host-names.ts';
import { readLine } from '../terminal/input.ts';
import { writeOutput } from '../terminal/output-file.ts';
import { visible } from '../terminal/text.ts';
import { approvePrompt } from './prompts.ts';
import { shortId } from './texts/approval-text.ts';
import { changeText } from './texts/key-changes.ts';

export interface ApproveOptions {
  readonly yes?: string | true;
  readonly reason?: string;
  readonly file?: string;
}

/** Saves a message for review in `out`, and any attached content in `out.shown`. */
export async function writeMessage(
  context: Context,
  out: string,
  message: Uint8Array,
  shown: Uint8Array | undefined,
): Promise<void> {
  const options = { secret: true, create: true };
  await writeOutput(context, out, message, options);
  context.inform(`wrote the message to ${visible(out)}`);
  if (shown === undefined) return;
  await writeOutput(context, `${out}.shown`, shown, options);
  context.inform(`wrote the data that was hashed for the message to ${visible(out)}.shown`);
}

/**
 * Describes the key change for the operator.
 * @throws CONFLICT if the session needs no approval on this host.
 */
async function requestText(
  context: Context,
  client: ControlClient,
  session: SessionResponse,
): Promise<string> {
  const { sessionId, state, change } = session;
  const nameOf = await fetchNames(context, client);
  const isOpen = change?.state === 'open' || change?.state === 'agreed';
  if (isOpen && (change.answer === 'waiting' || change.answer === 'denied')) {
    return changeText(context, session, nameOf);
  }
  throw new BzzzError(
    'CONFLICT',
    `session ${sessionId} is ${state} and does not need approval on this host`,
    {
      hint: 'run `bzzz session ls` to list pending approvals',
    },
  );
}

/**
 * Asks the operator, unless there is no terminal or `--yes` was given. To approve a change that
 * retires the key or removes this host's share, the operator must type the key's name. A request's
 * ID does not show that it retires a key, so a script must then pass the name too.
 * @param yes the value of `--yes`, or true if the option was given without a value.
 * @returns the ID to approve. After a prompt it is the full ID of the session that was shown.
 * @throws BAD_USAGE if the operator declines; CONFLICT if there is nothing to approve.
 */
export async function confirmApproval(
  context: Context,
  client: ControlClient,
  id: string,
  yes: string | true | undefined,
): Promise<string> {
  if (typeof yes === 'string' || context.json || !context.interactive) {
    const name = yes === true ? undefined : yes;
    const loss = await approvePrompt(client, id).catch((thrown: unknown) => {
      // The approval itself then fails, with an error that names the right cause.
      if (toBzzzError(thrown).code !== 'UNAUTHORISED') throw thrown;
    });
    if (loss?.retires) await requireName(context, name, loss);
    else if (loss) await confirmLoss(context, name, async () => loss);
    return id;
  }
  const session = await client.invoke('GET /v1/sessions/{id}', { path: { id } });
  const { sessionId, change } = session;
  // Other operators were quicker, so nothing is left to confirm.
  if (change?.state === 'done') return sessionId;
  const loss = await approvePrompt(client, sessionId);
  if (yes === true && loss === undefined) return sessionId;
  context.io.err.write(`${await requestText(context, client, session)}\n`);
  if (loss === undefined) await askToApprove(context, session);
  else await requireName(context, undefined, loss);
  return sessionId;
}

/** Asks about a request that has just been displayed. @throws BAD_USAGE if the user declines. */
export async function askToApprove(context: Context, session: SessionResponse): Promise<void> {
  const { sessionId, change, key = change?.key ?? '' } = session;
  const use = session.kind === 'decrypt' ? 'Allow this decryption with' : 'Sign this with';
  const action = change === undefined ? use : 'Approve this change to';
  context.io.err.write(`${action} key ${visible(key)}? [y/N] `);
  if (/^y(es)?$/i.test(await readLine(context.io.stdin))) return;
  throw new BzzzError('BAD_USAGE', 'the request was not approved', {
    why: 'the request is still pending',
    hint: `to deny the request, run: bzzz session deny ${shortId(context, sessionId)}`,
  });
}
