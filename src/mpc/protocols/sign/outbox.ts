/**
 * An outbox that keeps signing results (records of finished signatures) on disk until they are
 * published in the DHT. A client gets a signature only after it is in the outbox, so the signature
 * survives a crash of this process (invariant P2 in src/INVARIANTS.md). If the write
 * fails or is overdue, the other signers' copies take its place. Reads of a DHT address also consult
 * the outbox, so a result can be found as soon as the client has it.
 *
 * Rows are written without fsync. They survive a process crash, and other hosts have the result if
 * the whole host fails. The key of a row is the result's address, and its value is `rowSchema` in
 * DAG-CBOR.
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
  /**
   * An `author` made the result and publishes it. A `witness` received the result, and publishes it
   * only if the author fails.
   */
  role: z.enum(['author', 'witness']),
  record: field.bytesUpTo(LIMITS.recordBytes),
});

export interface HeldResult {
  readonly address: string;
  readonly role: 'author' | 'witness';
  readonly record: Uint8Array;
}

export interface OutboxDeps {
  /** A namespace for the outbox alone. */
  readonly kv: KeyValue;
  readonly log: Logger;
}

export class ResultOutbox {
  readonly #deps: OutboxDeps;
  /** All unpublished results, by the `seriesId` of their address. */
  readonly #held = new Map<string, HeldResult>();
  readonly #writing = new Map<string, Promise<void>>();
  #recovered: readonly HeldResult[] = [];

  private constructor(deps: OutboxDeps) {
    this.#deps = deps;
  }

  /**
   * Loads the results that the previous run did not publish. Corrupt rows are logged and deleted.
   * Rows from another version of bzzz are kept, in case the operator returns to that version.
   */
  static async open(deps: OutboxDeps): Promise<ResultOutbox> {
    const outbox = new ResultOutbox(deps);
    const left: HeldResult[] = [];
    for await (const [address, value] of deps.kv.entries()) {
      try {
        const { role, record } = decode('outbox entry', rowSchema, value, 2 * LIMITS.recordBytes);
        const held = { address, role, record: new Uint8Array(record) };
        outbox.#held.set(seriesId(address), held);
        left.push(held);
      } catch (thrown) {
        if (hasOtherVersion(value, VERSION)) {
          deps.log.warn({ address }, 'skipped a signature stored by a different version of bzzz');
          continue;
        }
        deps.log.error(
          {
            address,
            error: toBzzzError(thrown).message,
            hint: 'repeat the signing request to get the signature again',
          },
          'stored signature is corrupt',
        );
        await deps.kv.del(address);
      }
    }
    outbox.#recovered = left;
    return outbox;
  }

  /** Returns the results that `open` loaded. A second call returns none. */
  takeRecovered(): readonly HeldResult[] {
    const left = this.#recovered;
    this.#recovered = [];
    return left;
  }

  list(): readonly HeldResult[] {
    return [...this.#held.values()];
  }

  /** Looks up a result by the `seriesId` of its address. */
  at(id: string): HeldResult | undefined {
    return this.#held.get(id);
  }

  /** Stores a result. A disk error is only logged, because other hosts have the result too. */
  hold(result: HeldResult): void {
    const { address, role, record } = result;
    this.#held.set(seriesId(address), result);
    // The author's client waits for this write, so it must start before the result is sent to the
    // other hosts.
    const options = { immediate: role === 'author', retry: true };
    this.#write(address, () =>
      this.#deps.kv.put(address, encode({ v: VERSION, role, record }), options),
    );
  }

  /** Deletes a result after it has been published. */
  drop(address: string): void {
    this.#held.delete(seriesId(address));
    this.#write(address, () => this.#deps.kv.del(address, { retry: true }));
  }

  /** Ignores a result that this version cannot parse, but keeps its row for a version that can. */
  leave(address: string): void {
    this.#held.delete(seriesId(address));
  }

  /** Resolves when the pending writes for an address have finished. */
  async written(address: string): Promise<void> {
    await this.#writing.get(address);
  }

  /** Runs `work` after the earlier writes for the address, or synchronously if there are none. */
  #write(address: string, work: () => Promise<void>): void {
    const done: Promise<void> = (this.#writing.get(address)?.then(work) ?? work())
      .catch((thrown: unknown) => {
        const { code, message } = toBzzzError(thrown, 'DISK_FAILED');
        this.#deps.log.error(
          { address, code, hint: CHECK_DISK },
          `failed to store an unpublished signature: ${message}`,
        );
      })
      .finally(() => {
        if (this.#writing.get(address) === done) this.#writing.delete(address);
      });
    this.#writing.set(address, done);
  }
}
