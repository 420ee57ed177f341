/**
 * Formats proposed changes to a key's configuration. A change needs approval from the operators of
 * the hosts that hold the key's shares. The operators must see every changed field, and the
 * requester sees whose approval is missing.
 * @module
 */

import type { KeyView, SessionResponse } from '../../../mpc/api/responses.ts';
import { changeDetails } from '../../../mpc/review/change.ts';
import type { StatusResponse } from '../../../schemas/schemas.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { fetchNames, type NameLookup } from '../../terminal/host-names.ts';
import { visible } from '../../terminal/text.ts';
import { whileWaiting } from '../../terminal/while-waiting.ts';
import { approversText, shortId } from './approval-text.ts';
import { detailsText } from './details-text.ts';

/** Shows who requested a key change, and every difference that it makes. */
export function changeText(
  context: Context,
  { initiator, change }: SessionResponse,
  nameOf: NameLookup,
): string {
  if (change === undefined) return '';
  return (
    `  change to key ${visible(change.key)}, requested by ${nameOf(initiator)}\n` +
    detailsText(changeDetails(change, nameOf), context.columns) +
    (change.reason === undefined ? '' : `  ${visible(change.reason)}\n`)
  );
}

type Open = NonNullable<KeyView['changes']>[number];

/** Names the hosts whose operators have yet to decide, and the command that they should run. */
export function waitingText(
  context: Context,
  { sessionId, state, waitingFor, needs, reason }: Open,
  nameOf: NameLookup,
): string {
  if (state === 'agreed') {
    return `approved, but the new shares have not been generated yet${reason === undefined ? '' : `: ${reason}`}`;
  }
  if (waitingFor.length === 0) return 'no other holder is left to approve this change';
  const id = shortId(context, sessionId);
  const who = approversText({ waitingFor, needs }, nameOf);
  const note = reason === undefined ? '' : `\n${visible(reason)}`;
  return `waiting for approval from ${who}; approvers run: bzzz session approve ${id}${note}`;
}

/** Waits for a key change, and prints the pending approvers whenever they change. */
export function whileAwaitingConsent<T>(
  context: Context,
  client: ControlClient,
  name: string,
  request: Promise<T>,
): Promise<T> {
  let lastText = '';
  let self: string | undefined;
  return whileWaiting(context, `key ${name}`, request, async (over) => {
    self ??= ((await client.invoke('GET /v1/status')) as StatusResponse).peerId;
    const key = await client.viewOfKey(name);
    // Ignore changes that other hosts requested.
    const changes = (key.changes ?? []).filter(
      ({ answer, initiator }) => answer === 'approved' || (answer === 'none' && initiator === self),
    );
    if (changes.length === 0) return false;
    const nameOf = await fetchNames(context, client);
    const text = changes.map((one) => `${waitingText(context, one, nameOf)}\n`).join('');
    if (text !== lastText && !over.aborted) context.io.err.write(text);
    lastText = text;
    return false;
  });
}

/** The warning after a refresh or reshare whose new shares some holders have not confirmed. */
export const unconfirmedText = (holders: readonly string[], nameOf: NameLookup): string =>
  `warning: the new shares are not confirmed by ${holders.map((peer) => nameOf(peer)).join(', ')}; ` +
  'the old shares stay on disk until every holder has confirmed\n';
