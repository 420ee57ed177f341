/**
 * Reads the revocation list that a key may have in the file store from before its adoption. Every
 * member can write to the address, so only the CA's signature makes a copy count.
 * @module
 */

import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { listCopyAddress, readEarlierList } from '../../../ca/key/adoption.ts';
import type { SignedList } from '../../../ca/state/revocations.ts';
import type { X509Key } from '../../../ca/x509/templates.ts';
import type { ControlClient } from '../../terminal/client.ts';
import { collectChunks, streamContent, withPin } from '../content/read.ts';
import { MAX_FILE_BYTES } from './x509-files.ts';

/** How many versions are searched for a list if the latest one is not a list. */
const HISTORY_DEPTH = 20;

interface Version {
  /** Null for a deletion. */
  readonly pin: string | null;
  readonly size: number;
}

const historyOf = (
  client: ControlClient,
  address: string,
  limit: number,
): Promise<readonly Version[]> =>
  client.invoke('GET /v1/records/history', { query: { address, limit } });

/** Returns the versions without a successor. There are several after a network partition. */
async function headsOf(client: ControlClient, address: string): Promise<readonly Version[]> {
  const query = { address: `${address}?siblings` };
  try {
    const { pin, size, siblings = [] } = await client.invoke('GET /v1/records/resolve', { query });
    return [{ pin, size }, ...siblings];
  } catch (thrown) {
    const { code, details } = toBzzzError(thrown);
    if (code === 'NOT_FOUND') return [];
    if (code !== 'GONE') throw thrown;
    const siblings = (details.siblings ?? []) as readonly Version[];
    return [...(await historyOf(client, address, 1)), ...siblings];
  }
}

async function contentOf(
  client: ControlClient,
  address: string,
  { pin, size }: Version,
): Promise<Uint8Array | undefined> {
  if (pin === null || size > MAX_FILE_BYTES) return undefined;
  const query = { address: withPin(address, pin) };
  try {
    return Buffer.concat(await collectChunks(streamContent(client, query, true)));
  } catch (cause) {
    const { code, message, details } = toBzzzError(cause);
    if (code === 'GONE' && details.lost !== true) return undefined;
    if (code === 'INTERRUPTED') throw cause;
    throw new BzzzError(code, `cannot read the cluster's copy of the list at ${address}`, {
      why: message,
      hint: `start the hosts that store it; if it is lost, run \`bzzz rm ${address}\` and use the newest file`,
      cause,
    });
  }
}

/**
 * @throws the daemon's error if a copy may exist and cannot be read, because it may have entries
 * that the caller lacks. Deleting the copy overrides this, so that lost content cannot block an
 * adoption forever.
 */
export async function readClusterCopy(
  client: ControlClient,
  key: X509Key,
): Promise<{ readonly lists: readonly SignedList[]; readonly warnings: readonly string[] }> {
  const address = listCopyAddress(key);
  const lists: SignedList[] = [];
  const load = async (version: Version): Promise<void> => {
    const bytes = await contentOf(client, address, version);
    const list = bytes && readEarlierList(key, bytes, "the cluster's copy of the revocation list");
    if (list !== undefined) lists.push(list);
  };
  const heads = await headsOf(client, address);
  for (const head of heads) await load(head);
  if (lists.length === heads.length) return { lists, warnings: [] };
  const isDeleted = heads.every(({ pin }) => pin === null);
  let hasGap = false;
  for (const version of await historyOf(client, address, HISTORY_DEPTH)) {
    try {
      await load(version);
    } catch (thrown) {
      if (!isDeleted || toBzzzError(thrown).code === 'INTERRUPTED') throw thrown;
      hasGap = true;
    }
  }
  const outcome =
    lists.length > 0 && !hasGap ? 'earlier versions were used' : 'revocations may be missing';
  const warning = `the cluster's copy of the list at ${address} was deleted or overwritten; ${outcome}`;
  return { lists, warnings: [warning] };
}
