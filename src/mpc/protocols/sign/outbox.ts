/**
 * Stores signatures on disk until they are published at their record address. A client gets a
 * signature only after it is here, so the signature survives a crash of this process (P2). Reads of
 * an address also look here, so a result can be found as soon as the client has it.
 *
 * Rows are written without a disk sync: they survive the process, and other holders have the result
 * in case the host fails.
 *
 * | key     | value                      |
 * | ------- | -------------------------- |
 * | address | DAG-CBOR {v, role, record} |
 * @module
 */

import { z } from 'zod';
import { decode, encode, field } from '../../../base/codec.ts';
import { toBzzzError } from '../../../base/errors.ts';
import { CHECK_DISK } from '../../../base/hints.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { KeyValue, Logger } from '../../../base/ports.ts';
import { hasOtherVersion } from '../../../base/row-version.ts';
import { seriesId } from '../../../ucxl/address.ts';

const VERSION = 1;

const rowSchema = z.strictObject({
  v: z.literal(VERSION),
  /** The author publishes the result; a witness does so if the author cannot. */
  role: z.enum(['author', 'witness']),
  record: field.bytesUpTo(LIMITS.recordBytes),
});

/** A result that is not published yet. */
export interface HeldResult {
  readonly address: string;
  readonly role: 'author' | 'witness';
  readonly record: Uint8Array;
}

export interface OutboxDeps {
  /** A namespace that nothing else uses. */
  readonly kv: KeyValue;
  readonly logger: Logger;
}

/** The unpublished results of one node. */
export class Outbox {
  readonly #deps: OutboxDeps;
  /** All results, by `seriesId` of their address. */
  readonly #held = new Map<string, HeldResult>();
  readonly #writing = new Map<string, Promise<void>>();
  #recovered: readonly HeldResult[] = [];

  private constructor(deps: OutboxDeps) {
    this.#deps = deps;
  }

  /**
   * Reads the results that the last run left. Damaged rows are logged and deleted. Rows of another
   * program version stay, in case the operator returns to that version.
   */
  static async open(deps: OutboxDeps): Promise<Outbox> {
    const outbox = new Outbox(deps);
    const left: HeldResult[] = [];
    for await (const [address, value] of deps.kv.entries()) {
      try {
        const { role, record } = decode('held result', rowSchema, value, 2 * LIMITS.recordBytes);
        const held = { address, role, record: new Uint8Array(record) };
        outbox.#held.set(seriesId(address), held);
        left.push(held);
      } catch (thrown) {
        if (hasOtherVersion(value, VERSION)) {
          deps.logger.warn(
            { address },
            'a signature that another version of bzzz stored is left as it is',
          );
          continue;
        }
        deps.logger.error(
          {
            address,
            error: toBzzzError(thrown).message,
            hint: 'ask for it again: the same request gives the same signature',
          },
          'a stored signature was damaged on the disk',
        );
        await deps.kv.del(address);
      }
    }
    outbox.#recovered = left;
    return outbox;
  }

  /** The results that the last run left. A second call returns none. */
  takeRecovered(): readonly HeldResult[] {
    const left = this.#recovered;
    this.#recovered = [];
    return left;
  }

  /** The result for an address. @param place `seriesId` of the address. */
  at(place: string): HeldResult | undefined {
    return this.#held.get(place);
  }

  /** Stores a result. A disk error is only logged, because other holders have the result too. */
  hold(result: HeldResult): void {
    const { address, role, record } = result;
    this.#held.set(seriesId(address), result);
    this.#write(address, () => this.#deps.kv.put(address, encode({ v: VERSION, role, record })));
  }

  /** Deletes a result, because it was published. */
  drop(address: string): void {
    this.#held.delete(seriesId(address));
    this.#write(address, () => this.#deps.kv.del(address));
  }

  /** Ignores a result that this version cannot read, but leaves its row for one that can. */
  leave(address: string): void {
    this.#held.delete(seriesId(address));
  }

  /** Resolves when all writes for an address have ended. */
  async written(address: string): Promise<void> {
    await this.#writing.get(address);
  }

  #write(address: string, work: () => Promise<void>): void {
    const before = this.#writing.get(address) ?? Promise.resolve();
    const done: Promise<void> = before
      .then(work)
      .catch((thrown: unknown) => {
        const { code, message } = toBzzzError(thrown, 'DISK_FAILED');
        this.#deps.logger.error(
          { address, code, hint: CHECK_DISK },
          `a signature that is not published yet could not be stored: ${message}`,
        );
      })
      .finally(() => {
        if (this.#writing.get(address) === done) this.#writing.delete(address);
      });
    this.#writing.set(address, done);
  }
}
