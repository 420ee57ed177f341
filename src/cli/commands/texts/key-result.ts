/**
 * Prints the result of a command that changes a key.
 * @module
 */

import { BzzzError } from '../../../base/errors.ts';
import type { KeyView } from '../../../mpc/api/responses.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { fetchNames } from '../../terminal/host-names.ts';
import { lastChangeText } from './key-notices.ts';
import { keyText } from './keys-text.ts';
import { memberNames } from './member-names.ts';

export async function printKey(
  context: Context,
  client: ControlClient,
  key: KeyView,
): Promise<void> {
  const names = await memberNames(context, client);
  context.result(key, (k) => keyText(context, k, names));
}

/**
 * Reports whether the holders have confirmed a rule change or retirement.
 * @throws SESSION_EXPIRED if the key is protected and too few have.
 */
export async function reportConfirmation(
  context: Context,
  client: ControlClient,
  key: KeyView,
): Promise<void> {
  if (key.lastChange === undefined) return;
  const { confirmed, waitingFor, needsProofs } = key.lastChange;
  if (needsProofs && !confirmed) {
    const hosts = waitingFor.map(await fetchNames(context, client)).join(', ');
    throw new BzzzError('SESSION_EXPIRED', `the change to key ${key.name} is not confirmed`, {
      why: `it is in effect on this host, but fewer than ${key.threshold} holders have confirmed it with their shares`,
      hint: `start ${hosts || 'the other holders'}, then check \`bzzz key show ${key.name}\``,
      details: { waitingFor },
    });
  }
  if (context.json) return;
  if (confirmed)
    context.inform(
      `the change is confirmed by ${waitingFor.length === 0 ? 'every holder' : 'a threshold of holders'}`,
    );
  const text = lastChangeText(key, await fetchNames(context, client));
  if (text !== undefined) context.io.err.write(`warning: ${text}\n`);
}
