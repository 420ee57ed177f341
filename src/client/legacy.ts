/**
 * Reads the state that earlier releases of the client have left on this machine: the key pins of a
 * login, and queued writes.
 * @module
 */
import { canonicalJson } from '../base/canonical-json.ts';
import { toBzzzError } from '../base/errors.ts';
import type { LoginState } from './host-client.ts';
import { type Base, classifyFailure, type QueuedWrite } from './outbox-policy.ts';
import { goneVersion } from './seen-versions.ts';

const MIGRATED = 'pins migrated';
/** Positions in a key's stored state (`stateOf` in confirmed-key.ts). */
const PURPOSE = 10;
const OWNER = 16;

/**
 * Release 0.5 stored only the state of a key, and 0.6 also the ID for its name. This derives the
 * missing pins (known-names.ts) from the states, once for each link. They take effect before the
 * promise resolves.
 * @param stored returns the facts of all of the login's links. Their subjects are not stored.
 */
export async function migratePins(
  login: Pick<LoginState, 'recall' | 'remember'>,
  stored: () => readonly unknown[],
): Promise<void> {
  if (login.recall(MIGRATED) !== undefined) return;
  const facts = stored();
  const writes: Promise<void>[] = [];
  const add = (subject: string, fact: string): void => {
    if (login.recall(subject) === undefined) writes.push(login.remember(subject, fact));
  };
  for (const state of facts) {
    if (typeof state !== 'string' || !state.startsWith('[["')) continue;
    const [fields] = JSON.parse(state);
    const [name, keyId, suite, publicKey] = fields;
    const isByName = login.recall(`key ${name}`) === state;
    if (!isByName && login.recall(`key ${keyId}`) !== state) continue;
    const owner = fields[OWNER];
    if (isByName) add(`name ${name}`, owner ? `${keyId} owned` : keyId);
    add(`id ${keyId}`, canonicalJson([name, keyId, suite, publicKey, fields[PURPOSE], owner]));
  }
  await Promise.all(writes);
  if (facts.length > 0) await login.remember(MIGRATED, 'yes');
}

/**
 * Release 0.7 queued a write without its base version. Such a write may replace the version that
 * existed when it was queued.
 */
export async function baseOfQueuedWrite(
  { address, time }: QueuedWrite,
  versionAt: (address: string) => Promise<{ version: number | null; pin: string | null }>,
): Promise<Base> {
  const then = address.replace(/^\w+:\/\/[^/]+/, `$&/*@${time.replace(/[-:]/g, '')}`);
  try {
    const { version, pin } = await versionAt(then);
    return { ifVersion: version ?? 0, ifPin: pin };
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (classifyFailure(error) === 'retry') throw error;
    return { ifVersion: goneVersion(error) ?? 0 };
  }
}
