/**
 * Trust on first use for the names of keys, as in SSH's `known_hosts`. A login remembers the key ID
 * that two hosts have confirmed for a name. A change only causes a warning, because the name of a
 * retired key can be reused. For an owned key it is an error, because a program reads no warnings.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { escapeText } from '../base/escape.ts';
import type { HostClient, LoginState } from './host-client.ts';

/** Follows the remembered ID of an owned key. */
const OWNED = ' owned';

export function knownKeyId(
  login: Pick<LoginState, 'recall'> | undefined,
  name: string,
): string | undefined {
  const keyId = login?.recall(`name ${name}`);
  if (typeof keyId === 'string') return keyId.replace(OWNED, '');
  // Release 0.5 stored only the key's state (confirmed-key.ts), which starts with its name and ID.
  return /^\[\["[^"]*","([\da-f]{64})"/.exec(String(login?.recall(`key ${name}`)))?.[1];
}

const changedNameText = (name: string, before: string, keyId: string): string =>
  escapeText(
    `the name ${name} now refers to key ${keyId}, but two hosts earlier confirmed key ${before}; unless an administrator has replaced the key, a host may be compromised, so use the earlier ID instead of the name`,
  );

/**
 * Warns if a name has another key than before.
 * @param isConfirmed whether two hosts agree on the key. Only then is it remembered.
 * @throws CONFLICT if the earlier key was an owned key.
 */
export async function checkName(
  client: Pick<HostClient, 'login' | 'warn'>,
  name: string,
  keyId: string,
  isConfirmed = true,
  isOwned = false,
): Promise<void> {
  if (name === keyId) return;
  const before = knownKeyId(client.login, name) ?? keyId;
  if (client.login?.recall(`name ${name}`) === before + OWNED) {
    if (before === keyId) return;
    throw new BzzzError('CONFLICT', `the name ${name} now refers to another key`, {
      why: escapeText(`two hosts earlier confirmed key ${before}, and the response has ${keyId}`),
      hint: 'use a key ID instead of the name; unless an administrator has replaced the key, a host may be compromised',
    });
  }
  if (before !== keyId) client.warn(changedNameText(name, before, keyId));
  if (isConfirmed) await client.login?.remember(`name ${name}`, isOwned ? keyId + OWNED : keyId);
}

/** For each login, the key ID that each name had when this process last listed it. */
const listedBy = new WeakMap<LoginState, Map<string, string>>();

/**
 * Like {@link checkName}, for a list whose names two hosts have confirmed. It warns once per process,
 * and never replaces a remembered key: the warning of a background program may go unread, so the next
 * command that uses the name must warn too.
 * @param maxRemembered how many of the first keys to remember if their names are new.
 */
export async function checkListedNames(
  client: Pick<HostClient, 'login' | 'warn'>,
  keys: readonly { readonly name: string; readonly keyId: string }[],
  maxRemembered = 0,
): Promise<void> {
  const { login } = client;
  if (login === undefined) return;
  const listed = listedBy.get(login) ?? new Map<string, string>();
  listedBy.set(login, listed);
  let facts: Pick<LoginState, 'recall'> | undefined;
  for (const [i, { name, keyId }] of keys.entries()) {
    if (name === keyId || listed.get(name) === keyId) continue;
    facts ??= login.indexFacts();
    const before = knownKeyId(facts, name) ?? listed.get(name);
    listed.set(name, keyId);
    if (before === undefined) {
      if (i < maxRemembered) await login.remember(`name ${name}`, keyId);
    } else if (before !== keyId) client.warn(changedNameText(name, before, keyId));
  }
}
