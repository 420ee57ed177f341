/**
 * What this node's operator said to requests for signatures of keys with policy `approve`. One
 * request may take many sessions (requests/sign.ts), and a restart of either host: the operator
 * answers once.
 *
 * | answer | next session of the request | asked again later | signed | after a day |
 * | ------ | --------------------------- | ----------------- | ------ | ----------- |
 * | none   | asks                        | asks              | none   | none        |
 * | yes    | signs at once               | signs at once (1) | none   | none        |
 * | no     | refuses at once             | asks              | none   | none        |
 *
 * (1) Not with `--fresh`: each such request is for one more signature, so it asks.
 *
 * An answer is for one question ({@link isSameQuestion}): one cluster, key, purpose and message,
 * which the request id stands for, one epoch and one requester. A yes is never used for another
 * one, and ends when new rules of the key drop the requester.
 *
 * A no wins over every yes to its question that has not left the host as a share: the stored one,
 * and those in sessions that run, whichever session's id the operator gave. So who uses a stored
 * yes reads it again after the last await before the session runs, where a no finds it.
 *
 * | key                          | value                                   |
 * | ---------------------------- | --------------------------------------- |
 * | `a/<request id>/<requester>` | DAG-CBOR, see `rowSchema`               |
 * @module
 */

import { z } from 'zod';
import { CHECK_DISK } from '../../base/advice.ts';
import type { KeyId, PeerId, RequestId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { textOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, Logger } from '../../base/ports.ts';
import { askingOf } from '../proposal.ts';
import type { KeyInfo, SignProposal } from '../types.ts';

/** Answers that are kept. An operator types each; the oldest give way, and are asked for again. */
const KEPT = 1_024;
const ROW_BYTES = 2_048;

const rowSchema = z.strictObject({
  v: z.literal(1),
  keyId: field.hash<KeyId>(),
  /** The request, see `askingOf`. */
  asking: field.text(32),
  keyEpoch: field.uint,
  fresh: z.boolean(),
  answer: z.enum(['yes', 'no']),
  /** With a no; may be empty. */
  reason: z.string().max(LIMITS.policyReasonBytes),
  atMs: field.uint,
});
type Row = Readonly<z.infer<typeof rowSchema>>;

/** An answer that counts. */
export type Verdict = Pick<Row, 'answer' | 'reason'>;

/** The answers of one node's operator. */
export class Verdicts {
  readonly #kv: KeyValue;
  /** Oldest first. */
  readonly #rows = new Map<string, Row>();

  private constructor(kv: KeyValue) {
    this.#kv = kv;
  }

  /** A damaged row is logged and left out: the operator is asked again. */
  static async open(kv: KeyValue, logger: Logger): Promise<Verdicts> {
    const verdicts = new Verdicts(kv);
    const rows: [string, Row][] = [];
    for await (const [key, bytes] of kv.entries('a/')) {
      try {
        rows.push([key, decode('answer of the operator', rowSchema, bytes, ROW_BYTES)]);
      } catch (error) {
        logger.warn(
          {
            key,
            error: textOf(error),
            hint: `nothing to do: the operator is asked again; ${CHECK_DISK}`,
          },
          'an answer to a request for a signature was damaged on the disk, and is left out',
        );
      }
    }
    for (const [key, row] of rows.sort(([, a], [, b]) => a.atMs - b.atMs)) {
      verdicts.#rows.set(key, row);
    }
    return verdicts;
  }

  /** What the operator said to this request; undefined when the operator has to be asked. */
  find(proposal: SignProposal, wallMs: number): Verdict | undefined {
    const row = this.#rows.get(keyOf(proposal));
    if (row === undefined || row.keyEpoch !== proposal.keyEpoch || row.fresh !== proposal.fresh) {
      return undefined;
    }
    // An answer from the future was given before the clock was set back: its age is not known.
    const isOld = wallMs < row.atMs || wallMs - row.atMs >= LIMITS.signRequestMs;
    // Who was told no may settle it with the operator, and ask again.
    const isOne = row.answer === 'no' || row.fresh;
    return isOld || (isOne && row.asking !== askingOf(proposal)) ? undefined : row;
  }

  /** Stores an answer durably; it replaces an earlier one. @throws DISK_FAILED. */
  async put(proposal: SignProposal, { answer, reason }: Verdict, wallMs: number): Promise<void> {
    const { keyId, keyEpoch, fresh } = proposal;
    const asking = askingOf(proposal);
    const row: Row = { v: 1, keyId, asking, keyEpoch, fresh, answer, reason, atMs: wallMs };
    const key = keyOf(proposal);
    this.#rows.delete(key);
    this.#rows.set(key, row);
    const over = [...this.#rows.keys()].slice(0, Math.max(0, this.#rows.size - KEPT));
    for (const old of over) this.#rows.delete(old);
    await this.#kv.batch(
      [
        { type: 'put', key, value: encode(row) },
        ...over.map((old) => ({ type: 'del' as const, key: old })),
      ],
      { sync: true },
    );
  }

  /** The request has its signature: drops the answers to it, whoever asked. */
  settle(requestId: RequestId): Promise<void> {
    return this.#drop((key) => key.startsWith(`a/${requestId}/`));
  }

  /** Drops the answers to hosts that may not ask for signatures of the key any more. */
  limit({ keyId, requesters }: KeyInfo): Promise<void> {
    const isAllowed = (key: string): boolean => requesters.some((peer) => key.endsWith(`/${peer}`));
    return this.#drop((key, row) => row.keyId === keyId && !isAllowed(key));
  }

  async #drop(isOver: (key: string, row: Row) => boolean): Promise<void> {
    const keys = [...this.#rows].flatMap(([key, row]) => (isOver(key, row) ? [key] : []));
    for (const key of keys) this.#rows.delete(key);
    if (keys.length > 0) await this.#kv.batch(keys.map((key) => ({ type: 'del', key })));
  }
}

/** Whether a yes to one proposal is a yes to the other. */
export const isSameQuestion = (a: SignProposal, b: SignProposal): boolean =>
  keyOf(a) === keyOf(b) &&
  a.keyEpoch === b.keyEpoch &&
  a.fresh === b.fresh &&
  (!a.fresh || askingOf(a) === askingOf(b));

const keyOf = ({
  requestId,
  proposer,
}: {
  readonly requestId: RequestId;
  readonly proposer: PeerId;
}): string => `a/${requestId}/${proposer}`;
