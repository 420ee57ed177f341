/**
 * The cluster's copy of a CA's latest revocation list, which is kept in the file store. It lets a
 * stale file catch up. Writes are compare-and-swap, so two hosts never publish different lists with
 * one number. Every member can write to the address, so only the CA's signature makes a copy count.
 * @module
 */

import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { withOtherPermission } from '../../../access/advice.ts';
import { sha256, toHex } from '../../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { comparableName } from '../../../ca/x509/names.ts';
import type { ControlClient } from '../../terminal/client.ts';
import { collectChunks, streamContent, withPin } from '../content/read.ts';
import { MAX_FILE_BYTES } from './x509-files.ts';

/** A token needs `write:` for this pattern to update the copies. */
const PATTERN = 'ucxl://shared:crl@bzzz:ca/**';
/** How many versions are searched for a list if the latest one is not a list. */
const HISTORY_DEPTH = 20;
/** Voters can refuse a write for a moment while they catch up. */
const QUORUM_RETRY = { attempts: 3, ms: 500 } as const;

interface Version {
  readonly version: number;
  /** Null for a deletion. */
  readonly pin: string | null;
  readonly size: number;
}

export interface CopyState<List> {
  /** The versions without a successor. There are several after a network partition. */
  readonly heads: readonly Version[];
  readonly lists: readonly List[];
  readonly warnings: readonly string[];
}

export class ClusterCopy {
  #client: ControlClient;
  #isOffline = false;
  readonly #address: string;

  /** A key has a separate list for each of its names. */
  constructor(client: ControlClient, publicKey: Uint8Array, issuer: Uint8Array) {
    const id = sha256(Buffer.concat([publicKey, Buffer.from(comparableName(issuer))]));
    this.#client = client;
    this.#address = PATTERN.replace('**', `${toHex(id.subarray(0, 16))}.crl`);
  }

  /**
   * @param verify returns undefined unless the bytes are a list that the CA signed.
   * @throws the daemon's error if a copy exists and cannot be read, because it may have entries
   * that the caller lacks. Deleting the copy overrides this, so that lost content cannot block
   * revocations forever.
   */
  async read<List>(verify: (bytes: Uint8Array) => List | undefined): Promise<CopyState<List>> {
    const load = async (version: Version): Promise<List | undefined> => {
      const bytes = await this.#contentOf(version);
      return bytes && verify(bytes);
    };
    const heads = await this.#heads();
    const lists: List[] = [];
    for (const head of heads) {
      const list = await load(head);
      if (list !== undefined) lists.push(list);
    }
    if (lists.length === heads.length) return { heads, lists, warnings: [] };
    const isDeleted = heads.every(({ pin }) => pin === null);
    let hasGap = false;
    for (const version of await this.#history(HISTORY_DEPTH)) {
      try {
        const list = await load(version);
        if (list !== undefined) lists.push(list);
      } catch (thrown) {
        if (!isDeleted || toBzzzError(thrown).code === 'INTERRUPTED') throw thrown;
        hasGap = true;
      }
    }
    const outcome =
      lists.length > 0 && !hasGap ? 'earlier versions were used' : 'revocations may be missing';
    const warning = `the cluster's copy of the list at ${this.#address} was deleted or overwritten; ${outcome}`;
    return { heads, lists, warnings: [warning] };
  }

  /**
   * Replaces the versions that `read` found.
   * @returns a warning if other hosts may not get the list.
   * @throws CONFLICT if another command wrote first.
   */
  async write(list: Uint8Array, heads: readonly Version[]): Promise<readonly string[]> {
    // An attempt that fails with NO_QUORUM may still be applied, so all attempts share a key.
    const request = toHex(randomBytes(16));
    const put = (condition: {
      ifVersion?: number;
      replaces?: string;
      ack?: 'local';
    }): Promise<unknown> => {
      const query = { address: this.#address, type: 'application/pkix-crl', request, ...condition };
      return this.#client.invoke('POST /v1/records/put', { query, octets: list });
    };
    // This condition needs no quorum, and leaves concurrent versions for the next `read` to merge.
    const replaces = heads.map(({ version, pin }) => `${version}:${pin ?? ''}`).join(',') || '0:';
    const condition = heads.length > 1 ? { replaces } : { ifVersion: heads[0]?.version ?? 0 };
    let error = await failureOf(put(condition));
    const isUnwritten = (): boolean => error?.code === 'NO_QUORUM' && !error.details.version;
    for (let i = 1; i < QUORUM_RETRY.attempts && isUnwritten(); i++) {
      await sleep(QUORUM_RETRY.ms);
      error = await failureOf(put(condition));
    }
    if (error === undefined) return [];
    if (error.code === 'NO_QUORUM') {
      if (isUnwritten()) error = await failureOf(put({ replaces, ack: 'local' }));
      if (error === undefined || error.code === 'NO_QUORUM') {
        return [
          'a majority of the voters did not confirm the list, so it may lack revocations from unreachable hosts and repeat their CRL number; renew it when they are back',
        ];
      }
    }
    const reason =
      error.code === 'UNAUTHORISED' ? `you lack the permission write:${PATTERN}` : error.message;
    return [
      `the list was not saved in the cluster (${reason}), so renewing another copy can lose its revocations and repeat its CRL number`,
    ];
  }

  async #heads(): Promise<readonly Version[]> {
    const query = { address: `${this.#address}?siblings` };
    try {
      const found = await this.#client.invoke('GET /v1/records/resolve', { query });
      const { version, pin, size, siblings = [] } = found;
      return [{ version: version ?? 0, pin, size }, ...siblings];
    } catch (thrown) {
      const { code, details, hint } = toBzzzError(thrown);
      if (code === 'NO_QUORUM' && !this.#isOffline) {
        // A revocation must not wait for a quorum. `write` reports that it had none.
        this.#isOffline = true;
        this.#client = this.#client.withConsistency(false);
        return this.#heads();
      }
      // If this host merely has not heard of the copy, the conditional write fails.
      if (code === 'NOT_FOUND' || code === 'NO_QUORUM') return [];
      // The daemon suggests `read:`, but the copy is also updated. A user's `write:` includes both.
      if (code === 'UNAUTHORISED' && details.scope === 'read' && this.#client.login) {
        throw new BzzzError(code, "no permission for the cluster's copy of the revocation list", {
          why: 'the command reads and updates that copy',
          hint: withOtherPermission(hint, `write:${PATTERN}`),
          details: { scope: 'write' },
        });
      }
      if (code !== 'GONE') throw thrown;
      return [...(await this.#history(1)), ...((details.siblings ?? []) as readonly Version[])];
    }
  }

  #history(limit: number): Promise<readonly Version[]> {
    const query = { address: this.#address, limit };
    return this.#client.invoke('GET /v1/records/history', { query });
  }

  async #contentOf({ pin, size }: Version): Promise<Uint8Array | undefined> {
    if (pin === null || size > MAX_FILE_BYTES) return undefined;
    const query = { address: withPin(this.#address, pin) };
    try {
      return Buffer.concat(await collectChunks(streamContent(this.#client, query, true)));
    } catch (cause) {
      const { code, message, details } = toBzzzError(cause);
      if (code === 'GONE' && details.lost !== true) return undefined;
      if (code === 'INTERRUPTED') throw cause;
      throw new BzzzError(code, `cannot read the cluster's copy of the list at ${this.#address}`, {
        why: message,
        hint: `start the hosts that store it; if it is lost, run \`bzzz rm ${this.#address}\` and use the newest file`,
        cause,
      });
    }
  }
}

/** Returns the error of a write, unless it must end the attempt. */
async function failureOf(write: Promise<unknown>): Promise<BzzzError | undefined> {
  try {
    await write;
    return undefined;
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (error.code === 'CONFLICT' || error.code === 'INTERRUPTED') throw thrown;
    return error;
  }
}
