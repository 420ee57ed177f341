/**
 * Guards the new keys and CAs of a hardened cluster, and points out unguarded ones elsewhere.
 * @module
 */
import { toBzzzError } from '../../base/errors.ts';
import type { KeyView } from '../../mpc/api/responses.ts';
import type { ControlClient } from './client.ts';
import type { Context } from './context.ts';
import type { GuardOptions } from './key-options.ts';

export async function isHardened(client: ControlClient): Promise<boolean> {
  return (await import('../../client/checks/key-defaults.ts')).isHardened(client);
}

const isChosen = ({ guard, approvals }: GuardOptions): boolean =>
  (guard ?? approvals) !== undefined;

/** Returns the request field that the options leave to the cluster's kind. */
export async function defaultGuard(
  client: ControlClient,
  options: GuardOptions,
): Promise<{ readonly guard?: { readonly approvals: number } }> {
  if (isChosen(options)) return {};
  const guard = await (await import('../../client/checks/key-defaults.ts')).defaultGuard(client);
  return guard ? { guard } : {};
}

async function hasUsers(client: ControlClient): Promise<boolean> {
  if (client.login !== undefined) return true;
  try {
    return typeof (await client.invoke('GET /v1/access')).list === 'string';
  } catch (thrown) {
    if (toBzzzError(thrown).code === 'INTERRUPTED') throw thrown;
    return false; // The key exists, so missing advice must not fail the command.
  }
}

/** Warns if the cluster has users, unless the options have asked for an unguarded key. */
export async function warnIfUnguarded(
  context: Context,
  client: ControlClient,
  { name, guard }: Pick<KeyView, 'name' | 'guard'>,
  options: GuardOptions,
): Promise<void> {
  if (guard !== undefined || isChosen(options) || context.json || !(await hasUsers(client))) return;
  context.warn([
    `key ${name} is unguarded, so its requesters can use it without a user's permission; guard it with \`bzzz key rules ${name} --guard\`, and specify --guard or --no-guard for new keys`,
  ]);
}
