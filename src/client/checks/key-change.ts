/**
 * Has two hosts confirm the change of a key.
 * @module
 */

import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { ENDPOINT_OPTION } from '../../base/hints.ts';
import { pause } from '../../base/pause.ts';
import { configOf, differenceOf, type Key, type Lookup } from '../confirmed-key.ts';
import type { HostClient } from '../host-client.ts';
import { hostClock } from '../host-clock.ts';
import { viewOfKey } from '../known-names.ts';
import { quorumRead } from '../quorum-read.ts';

export const falseResult = (message: string, hint: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', message, {
    hint: `${hint}; tell an administrator, because the host may be compromised`,
  });

/** Hosts that took no part in a change learn of it a moment later. */
const CATCH_UP = { attempts: 10, ms: 200 } as const;

/**
 * Reads a key after a change, until two hosts agree on it and it `isCurrent`.
 * @param what names the key in an error.
 * @returns the last agreed key, even if it is not current.
 */
export async function keyAfterChange(
  client: HostClient,
  what: string,
  name: string,
  factOf: (key: Key) => unknown,
  isCurrent: (key: Key) => boolean = () => true,
): Promise<Key> {
  const read = (host: HostClient) => viewOfKey(host, { path: { name } });
  for (let attempt = 1; ; attempt++) {
    const isLast = attempt === CATCH_UP.attempts;
    try {
      const key = await quorumRead(client, read, factOf);
      if (isLast || isCurrent(key)) return key;
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (error.code === 'INTERRUPTED') throw error;
      if (isLast || (error.code !== 'NOT_FOUND' && error.code !== 'CONFLICT')) {
        throw new BzzzError(error.code, `cannot confirm ${what} with a second host`, {
          why: error.message,
          hint: `do not rely on it until \`bzzz key show ${name}\` shows it without a warning`,
        });
      }
    }
    await pause(hostClock, CATCH_UP.ms);
  }
}

/**
 * Runs a refresh or a repair, neither of which changes the configuration. A host that only pretended
 * to refresh a key would keep its stolen shares valid.
 * @param epochs how far the key's epoch must advance.
 */
export async function changeKey(
  client: HostClient,
  { path }: Lookup,
  epochs: number,
  send: () => Promise<Key>,
): Promise<Key> {
  if ((await client.witnesses()) === undefined) return send();
  const factOf = (key: Key): unknown => [configOf(key), key.epoch];
  const before = await quorumRead(
    client,
    (host) => host.unchecked('GET /v1/keys/{name}', { path }),
    factOf,
  );
  const result = await send();
  const what = `the change of key ${before.name}`;
  const isCurrent = ({ epoch }: Key): boolean =>
    epoch >= Math.max(before.epoch + epochs, result.epoch);
  const after = await keyAfterChange(client, what, before.keyId, factOf, isCurrent);
  const field = differenceOf(result, after) ?? (isCurrent(after) ? undefined : 'epoch');
  if (field === undefined) return result;
  throw falseResult(
    `the other hosts do not confirm ${what}, and differ in: ${field}`,
    `repeat the command on another host with ${ENDPOINT_OPTION}`,
  );
}
