/**
 * Points out a public key or CA certificate that no second host has confirmed.
 * @module
 */
import { toBzzzError } from '../../base/errors.ts';
import type { ControlClient } from './client.ts';
import type { Context } from './context.ts';

async function isUnconfirmed(client: ControlClient): Promise<boolean> {
  try {
    // A quorum read has its own warning if only one witness responds.
    if ((await client.witnesses()) !== undefined) return false;
    // Without users, there is no login with which two hosts could confirm it.
    return (
      client.login !== undefined || typeof (await client.invoke('GET /v1/access')).list === 'string'
    );
  } catch (thrown) {
    if (toBzzzError(thrown).code === 'INTERRUPTED') throw thrown;
    return false; // The result is already written, so missing advice must not fail the command.
  }
}

/** Call this after writing a trust anchor. It prints only on a terminal, in a cluster with users. */
export async function noteIfUnconfirmed(context: Context, client: ControlClient): Promise<void> {
  if (!context.showsProgress || !(await isUnconfirmed(client))) return;
  context.inform(
    'note: only one host vouches for this key; to have two confirm it, create and export keys and CAs on your own machine, with a login and without --endpoint',
  );
}
