/**
 * The audit log of a node: writes acts to the store, seals them, and makes room. Acts are written
 * at once, but nobody waits for them: neither a slow nor a full disk may stop a signature.
 *
 * A signature by the identity key covers all rows of a minute. What a crash leaves without one is
 * sealed by the next start, which notes how many rows that were.
 * @module
 */

import { z } from 'zod';
import type { ClusterId } from '../base/brands.ts';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import type { Cancel, Clock, KeyValue, KeyValueOp, Logger, Signer } from '../base/ports.ts';
import { type Act, encodeRow, type Head, hash, hashOf } from './row.ts';
import { entriesFrom, FLOOR, floorOf, rowKey, sealKey } from './rows.ts';
import { openSeal, sealHead } from './seal.ts';

export interface AuditLogOptions {
  /** Size of all rows. @default 256 MiB */
  readonly roomBytes?: number;
  /** Time between the first row without a seal and the next seal. @default 60,000 */
  readonly sealMs?: number;
}

export interface AuditLogDeps {
  /** The `audit` namespace. */
  readonly kv: KeyValue;
  /** The `node` namespace, which has the last sealed head as well. */
  readonly node: KeyValue;
  readonly clusterId: ClusterId;
  readonly signer: Signer;
  readonly clock: Clock;
  readonly log: Logger;
  /** Called with each new seal, for the other members. Must not throw. */
  readonly sealed: (seal: Uint8Array) => void;
}

export interface AuditState {
  /** Number of the last row that the store has. */
  readonly last: number;
  /** Number of the last row that was archived or dropped. */
  readonly floor: number;
  /** Used part of the room, 0 to 1. */
  readonly used: number;
  /** Acts that the disk has not taken yet. */
  readonly waiting: number;
  /** Acts that were not written at all since the start. */
  readonly lost: number;
  /** Rows that were dropped because the room was full, since the start or the last archive. */
  readonly dropped: number;
}

const ROOM_BYTES = 256 * 1_048_576;
/** Part of the room that a full log gives up. */
const DROPPED_PART = 8;
const SEAL_MS = 60_000;
/**
 * Signatures are written down together, this much later: a write for each would delay the writes
 * that other signatures wait for.
 */
const GATHER_MS = 20;
/** Pause after the disk refused a write. */
const RETRY_MS = 5_000;
/** Acts that wait for a disk that refuses them. Further ones are counted. */
const WAITING = 4_096;
/** Rows in one write. */
const BATCH = 512;
/** Seals that stay when their rows are moved away. */
const SEALS = 65_536;
/** What a row takes beside its content. */
const KEY_BYTES = 24;

const HEAD = 'audit';
const stateSchema = z.object({
  v: z.literal(1),
  seq: field.uint,
  hash,
  /** Size of the rows after `floor`, up to this one. */
  bytes: field.uint,
  floor: field.uint,
});

const isSignature = ({ action }: Act): boolean => action === 'key.sign' || action === 'key.signed';

interface KnownHead extends Head {
  readonly bytes: number;
  readonly floor: number;
  /** Whether its seal is in the store too. */
  readonly isSealed: boolean;
}

/** The last sealed head. Without a readable one, all rows count as not sealed yet. */
async function knownHead(deps: AuditLogDeps): Promise<KnownHead | undefined> {
  const bytes = await deps.node.get(HEAD);
  try {
    const known = bytes && decode('head of the audit log', stateSchema, bytes, 512);
    return known && { ...known, isSealed: await hasSeal(deps, known) };
  } catch {
    return undefined;
  }
}

async function hasSeal({ kv, clusterId, signer }: AuditLogDeps, head: Head): Promise<boolean> {
  const stored = await kv.get(sealKey(head.seq));
  try {
    const seal = openSeal(clusterId, stored ?? new Uint8Array());
    return seal.signer === signer.peerId && seal.seq === head.seq && seal.hash === head.hash;
  } catch {
    // Missing or damaged.
    return false;
  }
}

/** Appends acts. Reading is in `reader.ts`. */
export class AuditLog {
  readonly #deps: AuditLogDeps;
  readonly #roomBytes: number;
  readonly #sealMs: number;
  #head: Head;
  #sealed: Head;
  #floor: number;
  /** The floor up to which all rows are deleted. */
  #cleared: number;
  #bytes = 0;
  /** Size of the rows up to the sealed head. */
  #sealedBytes = 0;
  #waiting: KeyValueOp[] = [];
  #lost = 0;
  /** Those of them that no row tells of yet. */
  #untold = 0;
  #dropped = 0;
  #writing: Promise<void> | undefined;
  /** Whether rows that came during a write have to follow at once. */
  #isUrgent = false;
  #retry: Cancel | undefined;
  #soon: Cancel | undefined;
  #timer: Cancel | undefined;
  #isClosed = false;
  #upkeep: Promise<unknown> = Promise.resolve();

  private constructor(options: AuditLogOptions, deps: AuditLogDeps, head: Head, floor: number) {
    this.#deps = deps;
    this.#roomBytes = options.roomBytes ?? ROOM_BYTES;
    this.#sealMs = options.sealMs ?? SEAL_MS;
    this.#head = head;
    this.#sealed = head;
    this.#floor = this.#cleared = floor;
  }

  /**
   * Continues the log of the last run, and notes what that run left without a seal. A log that was
   * changed or damaged is continued too: it must not keep the node from its work.
   */
  static async open(options: AuditLogOptions, deps: AuditLogDeps): Promise<AuditLog> {
    const { kv, clusterId, signer } = deps;
    const floor = await floorOf(kv, clusterId, signer.peerId);
    const known = await knownHead(deps);
    const isNewer = known !== undefined && known.seq > floor.seq;
    const { seq, hash } = isNewer && known.isSealed ? known : floor;
    const log = new AuditLog(options, deps, { seq, hash }, floor.seq);
    const isWhole = !isNewer || (known.isSealed && (await log.#has(known)));
    await log.#readEnd(known?.floor === floor.seq ? known : undefined);
    const details = { unsealed: log.#head.seq - seq, ...(isWhole ? {} : { changed: true }) };
    if (!isWhole) deps.log.error({}, 'the audit log was changed: `bzzz audit verify`');
    log.append({ actor: 'self', action: 'node.started', outcome: 'ok', details });
    await log.seal().catch((thrown: unknown) => log.#retrySeal(thrown));
    return log;
  }

  /**
   * Finds the last row, and the size of all.
   * @param counted absent after a crash that interrupted a deletion: its end is made up for.
   */
  async #readEnd(counted: KnownHead | undefined): Promise<void> {
    const { seq } = this.#sealed;
    if (counted === undefined) await this.#deleteRows(this.#floor);
    const isKnown = counted !== undefined && counted.seq === seq;
    this.#bytes = this.#sealedBytes = isKnown ? counted.bytes : 0;
    for await (const [at, row] of entriesFrom(
      this.#deps.kv,
      'r',
      (isKnown ? seq : this.#floor) + 1,
    )) {
      this.#bytes += row.length + KEY_BYTES;
      if (at <= seq) this.#sealedBytes = this.#bytes;
      else this.#head = { seq: at, hash: hashOf(row) };
    }
  }

  /** Adds an act. It is written soon after, and survives if the process is killed then. */
  append(act: Act, wallMs: number = this.#deps.clock.wallMs()): void {
    if (this.#isClosed || this.#waiting.length >= WAITING) {
      this.#lost++;
      this.#untold++;
      return;
    }
    const { row, bytes } = encodeRow(this.#head, act, wallMs);
    this.#head = { seq: row.seq, hash: hashOf(bytes) };
    this.#bytes += bytes.length + KEY_BYTES;
    this.#waiting.push({ type: 'put', key: rowKey(row.seq), value: bytes });
    if (isSignature(act) && this.#waiting.length < BATCH) this.#writeSoon();
    else this.#writeNow();
    this.#sealSoon();
  }

  get state(): AuditState {
    return {
      last: this.#written,
      floor: this.#floor,
      used: this.#bytes / this.#roomBytes,
      waiting: this.#retry === undefined ? 0 : this.#waiting.length,
      lost: this.#lost,
      dropped: this.#dropped,
    };
  }

  /** Signs all rows that are on the disk. @throws DISK_FAILED. */
  seal(): Promise<void> {
    return this.#inTurn(async () => {
      this.#timer?.();
      this.#timer = undefined;
      await this.#makeRoom();
      const [head, bytes] = [this.#head, this.#bytes];
      const isWritten = await this.#writeUpTo(head.seq);
      if (!isWritten) this.#sealSoon();
      if (!isWritten || head.seq === this.#sealed.seq) return;
      const seal = this.#sign(head);
      // First, so that a head without a seal was changed.
      await this.#deps.kv.put(sealKey(head.seq), seal, { sync: true });
      await this.#saveHead(head, bytes);
      this.#sealed = head;
      this.#sealedBytes = bytes;
      this.#deps.sealed(seal);
    });
  }

  /**
   * Deletes the rows up to `through`, whose hash is `hash`. The chain goes on from there.
   * @returns how many were deleted.
   */
  moveFloor(through: Head): Promise<number> {
    return this.#inTurn(async () => {
      const deleted = await this.#moveFloor(through);
      this.#dropped = 0;
      return deleted;
    });
  }

  /** Writes and seals what is left. Acts that come later are lost. */
  async close(): Promise<void> {
    this.append({ actor: 'self', action: 'node.stopped', outcome: 'ok' });
    // A disk that refused gets one more chance.
    this.#stopTimers();
    this.#writeNow();
    this.#isClosed = true;
    await this.seal().catch((thrown: unknown) => this.#failed(thrown));
    this.#stopTimers();
  }

  #stopTimers(): void {
    this.#timer?.();
    this.#retry?.();
    this.#soon?.();
    this.#timer = this.#retry = this.#soon = undefined;
  }

  async #has({ seq, hash }: Head): Promise<boolean> {
    const row = await this.#deps.kv.get(rowKey(seq));
    return row !== undefined && hashOf(row) === hash;
  }

  #sign(head: Head, use?: 'floor'): Uint8Array {
    const { clusterId, signer, clock } = this.#deps;
    return sealHead(clusterId, signer, { ...head, timeMs: clock.wallMs() }, use);
  }

  #saveHead({ seq, hash }: Head, bytes: number): Promise<void> {
    const state = { v: 1, seq, hash, bytes, floor: this.#cleared };
    return this.#deps.node.put(HEAD, encode(state), { sync: true });
  }

  #sealSoon(): void {
    if (this.#isClosed) return;
    this.#timer ??= this.#deps.clock.after(this.#sealMs, () => {
      this.seal().catch((thrown: unknown) => this.#retrySeal(thrown));
    });
  }

  #retrySeal(thrown: unknown): void {
    this.#failed(thrown);
    this.#sealSoon();
  }

  /** Seals and deletions follow one another. */
  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const run = this.#upkeep.then(work);
    // A failure is reported to its caller.
    this.#upkeep = run.catch(() => {});
    return run;
  }

  #writeSoon(): void {
    this.#soon ??= this.#deps.clock.after(GATHER_MS, () => {
      this.#soon = undefined;
      this.#writeNow();
    });
  }

  #writeNow(): void {
    if (this.#retry !== undefined || this.#waiting.length === 0) return;
    if (this.#writing === undefined) this.#writing = this.#write();
    else this.#isUrgent = true;
  }

  /** Number of the last row that the store has. */
  get #written(): number {
    return this.#head.seq - this.#waiting.length;
  }

  /** @returns false if the disk refuses the rows. */
  async #writeUpTo(seq: number): Promise<boolean> {
    while (this.#written < seq) {
      this.#writeNow();
      if (this.#writing === undefined) return false;
      await this.#writing;
    }
    return true;
  }

  /** Writes what waits now. On a busy host a write that took later rows too would never end. */
  async #write(): Promise<void> {
    // Acts of the same turn of the event loop are written together.
    await Promise.resolve();
    this.#isUrgent = false;
    try {
      for (let left = this.#waiting.length; left > 0; ) {
        const rows = this.#waiting.slice(0, Math.min(left, BATCH));
        await this.#deps.kv.batch(rows);
        this.#waiting.splice(0, rows.length);
        left -= rows.length;
      }
    } catch (thrown) {
      this.#failed(thrown);
      this.#retry = this.#deps.clock.after(RETRY_MS, () => {
        this.#retry = undefined;
        this.#writeNow();
      });
      return;
    } finally {
      this.#writing = undefined;
    }
    if (this.#isUrgent) this.#writeNow();
    this.#tellLost();
  }

  #tellLost(): void {
    const count = this.#untold;
    if (count === 0 || this.#isClosed) return;
    this.#untold = 0;
    const details = { count };
    this.append({ actor: 'self', action: 'audit.lost', outcome: 'failed', details });
  }

  #failed(thrown: unknown): void {
    const { code, message } = toBzzzError(thrown);
    this.#deps.log.warn({ code, hint: CHECK_DISK }, `the audit log was not written: ${message}`);
  }

  /** A full log gives up its oldest rows, and says so in a new one. */
  async #makeRoom(): Promise<void> {
    if (this.#bytes <= this.#roomBytes) return;
    const { kv } = this.#deps;
    const most = this.#bytes - this.#roomBytes + this.#roomBytes / DROPPED_PART;
    let through: Head | undefined;
    let size = 0;
    for await (const [seq, row] of entriesFrom(kv, 'r', this.#floor + 1)) {
      if (size >= most || seq > this.#sealed.seq) break;
      size += row.length + KEY_BYTES;
      through = { seq, hash: hashOf(row) };
    }
    if (through === undefined) return;
    const details = { from: this.#floor + 1, to: through.seq };
    const act: Act = { actor: 'self', action: 'audit.dropped', outcome: 'ok', details };
    this.#dropped += await this.#moveFloor(through, act);
    this.#deps.log.warn(details, 'the audit log was full and gave up its oldest lines');
  }

  /** @param act tells why. It is written before the rows go, which may take long. */
  async #moveFloor(through: Head, act?: Act): Promise<number> {
    const { kv } = this.#deps;
    if (through.seq > this.#sealed.seq || !(await this.#has(through))) {
      throw new BzzzError('CONFLICT', `line ${through.seq} of the audit log cannot go`, {
        why: 'it is gone already, was changed, or was written just now',
        hint: 'see `bzzz audit verify`, then archive again',
      });
    }
    // First, so that after a crash the missing rows are explained.
    await kv.put(FLOOR, this.#sign(through, 'floor'), { sync: true });
    this.#floor = through.seq;
    if (act !== undefined) this.append(act);
    const count = await this.#deleteRows(through.seq);
    this.#cleared = through.seq;
    await this.#saveHead(this.#sealed, this.#sealedBytes);
    await this.#forgetSeals();
    return count;
  }

  async #deleteRows(through: number): Promise<number> {
    const { kv } = this.#deps;
    let count = 0;
    let ops: KeyValueOp[] = [];
    for await (const [seq, row] of entriesFrom(kv, 'r', 0)) {
      if (seq > through) break;
      ops.push({ type: 'del', key: rowKey(seq) });
      const size = row.length + KEY_BYTES;
      this.#bytes -= size;
      this.#sealedBytes -= size;
      count++;
      if (ops.length < BATCH) continue;
      await kv.batch(ops);
      ops = [];
    }
    if (ops.length > 0) await kv.batch(ops);
    return count;
  }

  /** Seals prove what rows stood here, so they outlive them. */
  async #forgetSeals(): Promise<void> {
    const { kv } = this.#deps;
    const old: KeyValueOp[] = [];
    for await (const [seq] of entriesFrom(kv, 's', 0)) {
      if (seq <= this.#floor) old.push({ type: 'del', key: sealKey(seq) });
    }
    if (old.length > SEALS) await kv.batch(old.slice(0, old.length - SEALS));
  }
}
