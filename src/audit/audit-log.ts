/**
 * A node's tamper-evident audit log: an append-only hash chain with signed checkpoints. Each audit
 * event becomes a *row* that contains the hash of the previous row. The *head* is the number and
 * hash of the last row. Rows are written promptly but asynchronously, because a slow or full disk
 * must never block signing.
 *
 * About once a minute the node's identity key signs the head. This *checkpoint* covers all rows so
 * far. After a crash, the next start signs the remaining rows and records how many there were. When
 * the log is full, its oldest rows leave the chain, and only some are kept (kept-rows.ts). The last row
 * that was dropped or archived is called the *floor*.
 * @module
 */

import { z } from 'zod';
import type { ClusterId } from '../base/brands.ts';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import type { Env, KeyValue, KeyValueOp, Signer } from '../base/ports.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import { Timer } from '../base/task.ts';
import { openCheckpoint, signCheckpoint } from './checkpoint.ts';
import { isBulk, isBulkRow, KeptRows } from './kept-rows.ts';
import { checkpointKey, entriesFrom, FLOOR_KEY, floorOf, KEY_BYTES, rowKey } from './layout.ts';
import { type AuditEvent, encodeRow, type Head, hash, hashOf } from './row.ts';
import { type AuditRetention, MAX_RETENTION_MS } from './schemas.ts';

export interface AuditLogOptions {
  /** The maximum total size of all rows. It is read on each use. @default LIMITS.auditLogBytes */
  readonly maxBytes?: number;
  /** The delay from the first unsigned row to the next checkpoint. @default 60,000 */
  readonly checkpointMs?: number;
}

export interface AuditLogDeps extends Pick<Env, 'clock' | 'log'> {
  /** The store's `audit` namespace. */
  readonly kv: KeyValue;
  /** The store's `node` namespace, which holds a second copy of the last checkpointed head. */
  readonly node: KeyValue;
  readonly clusterId: ClusterId;
  readonly signer: Signer;
  /** Called with each new signed checkpoint, to send it to the other members. Must not throw. */
  readonly onCheckpoint: (checkpoint: Uint8Array) => void;
}

export interface AuditState {
  /** The number of the last row in the store. */
  readonly last: number;
  /** The number of the last row that was archived or dropped. */
  readonly floor: number;
  /** The fraction of the capacity in use, from 0 to 1. */
  readonly used: number;
  /** Events that are queued because a write failed. */
  readonly waiting: number;
  /** Events discarded without being written, since the daemon started. */
  readonly lost: number;
  /**
   * Rows deleted because the log was full, since the daemon started or the log was last archived.
   */
  readonly dropped: number;
}

/** A full log deletes rows until 1/`DROP_DIVISOR` of its capacity is free. */
const DROP_DIVISOR = 8;
/** The time constant of the log's growth rate, an exponential moving average. */
const RATE_WINDOW_MS = 5 * 60_000;
/** The rows of the start are spread over at least this time. */
const MIN_UPTIME_MS = 60_000;
const DEFAULT_CHECKPOINT_MS = 60_000;
/**
 * Rows that record a signature are batched for this long. Writing each at once would delay the disk
 * writes that concurrent signing requests wait for.
 */
const BATCH_DELAY_MS = 20;
/** The delay before retrying a failed write. */
const RETRY_MS = 5_000;
/** Maximum queued rows. Further events are only counted. */
const MAX_QUEUED = 4_096;
/** Bulk rows leave room for the others while the disk is slow or failing. */
const MAX_QUEUED_BULK = MAX_QUEUED / 2;
/** Rows per database batch. */
const BATCH_SIZE = 512;
/** How many checkpoints of deleted rows are kept. */
const MAX_OLD_CHECKPOINTS = 65_536;

const HEAD_KEY = 'audit';
const stateSchema = z.object({
  v: z.literal(1),
  seq: field.uint,
  hash,
  /** The total size of the rows after `floor`, up to and including row `seq`. */
  bytes: field.uint,
  /** The part of `bytes` in bulk rows. If it is absent, the rows are counted again. */
  bulkBytes: field.uint.exactOptional(),
  floor: field.uint,
});

/** The size of a range of rows, and of the bulk rows among them. */
interface Size {
  readonly bytes: number;
  readonly bulkBytes: number;
}
const NO_ROWS: Size = { bytes: 0, bulkBytes: 0 };

function withRow(size: Size, row: Uint8Array, isOfBulk = isBulkRow(row)): Size {
  const bytes = row.length + KEY_BYTES;
  return { bytes: size.bytes + bytes, bulkBytes: size.bulkBytes + (isOfBulk ? bytes : 0) };
}

/** The rows may have been modified since they were counted. */
const without = (size: Size, part: Size): Size => ({
  bytes: Math.max(0, size.bytes - part.bytes),
  bulkBytes: Math.max(0, size.bulkBytes - part.bulkBytes),
});

const isSignature = ({ action }: AuditEvent): boolean =>
  action === 'key.sign' || action === 'key.signed';

interface SavedHead extends Head, Omit<z.output<typeof stateSchema>, keyof Head> {
  /** Whether a matching checkpoint is in the store. */
  readonly hasCheckpoint: boolean;
}

/** Loads the last checkpointed head. If it is unreadable, all rows count as unsigned. */
async function loadSavedHead(deps: AuditLogDeps): Promise<SavedHead | undefined> {
  const bytes = await deps.node.get(HEAD_KEY);
  try {
    const saved = bytes && decode('audit log head', stateSchema, bytes, 512);
    return saved && { ...saved, hasCheckpoint: await hasCheckpoint(deps, saved) };
  } catch {
    return undefined;
  }
}

async function hasCheckpoint(
  { kv, clusterId, signer }: AuditLogDeps,
  head: Head,
): Promise<boolean> {
  const stored = await kv.get(checkpointKey(head.seq));
  try {
    const checkpoint = openCheckpoint(clusterId, stored ?? new Uint8Array());
    return (
      checkpoint.signer === signer.peerId &&
      checkpoint.seq === head.seq &&
      checkpoint.hash === head.hash
    );
  } catch {
    // The checkpoint is missing or corrupt.
    return false;
  }
}

/** The write side of the audit log. `AuditReader` is the read side. */
export class AuditLog {
  readonly kept: KeptRows;
  readonly #deps: AuditLogDeps;
  readonly #options: AuditLogOptions;
  readonly #checkpointMs: number;
  #head: Head;
  #checkpointed: Head;
  #floor: number;
  /** All rows up to this one have been deleted. It lags behind `#floor` during a deletion. */
  #cleared: number;
  #size = NO_ROWS;
  /** The total size of the rows up to the last checkpoint. */
  #checkpointedSize = NO_ROWS;
  readonly #openedAt: number;
  /** The size of the rows appended up to `#grownAt`, each weighted by its age at that time. */
  #growth = 0;
  #grownAt: number;
  #queued: KeyValueOp[] = [];
  #lost = 0;
  /** Lost events that no `audit.lost` row has reported yet. */
  #unreported = 0;
  #dropped = 0;
  #writing: Promise<void> | undefined;
  /** Whether an urgent row arrived during a write. If so, the next write starts without delay. */
  #isUrgent = false;
  readonly #retryTimer: Timer;
  readonly #batchTimer: Timer;
  readonly #checkpointTimer: Timer;
  #isClosed = false;
  /** Serializes checkpoints and deletions. */
  readonly #maintenance = new SerialQueue();

  private constructor(
    options: AuditLogOptions,
    deps: AuditLogDeps,
    head: Head,
    floor: number,
    kept: KeptRows,
  ) {
    this.kept = kept;
    this.#deps = deps;
    this.#options = options;
    this.#openedAt = this.#grownAt = deps.clock.now();
    this.#checkpointMs = options.checkpointMs ?? DEFAULT_CHECKPOINT_MS;
    this.#retryTimer = new Timer(deps.clock);
    this.#batchTimer = new Timer(deps.clock);
    this.#checkpointTimer = new Timer(deps.clock);
    this.#head = head;
    this.#checkpointed = head;
    this.#floor = this.#cleared = floor;
  }

  /**
   * Continues the previous run's log, and records how many rows that run left unsigned. A tampered
   * or corrupt log is continued too, because it must not keep the node from starting.
   */
  static async open(options: AuditLogOptions, deps: AuditLogDeps): Promise<AuditLog> {
    const { kv, clusterId, signer } = deps;
    const floor = await floorOf(kv, clusterId, signer.peerId);
    const saved = await loadSavedHead(deps);
    const isNewer = saved !== undefined && saved.seq > floor.seq;
    const { seq, hash } = isNewer && saved.hasCheckpoint ? saved : floor;
    const log = new AuditLog(options, deps, { seq, hash }, floor.seq, await KeptRows.open(deps));
    const isIntact = !isNewer || (saved.hasCheckpoint && (await log.#has(saved)));
    await log.#readEnd(saved?.floor === floor.seq ? saved : undefined);
    const details = { unsealed: log.#head.seq - seq, ...(isIntact ? {} : { changed: true }) };
    if (!isIntact)
      deps.log.error({}, 'the audit log was modified; run `bzzz audit verify` for details');
    log.append({ actor: 'self', action: 'node.started', outcome: 'ok', details });
    await log.checkpoint().catch((thrown: unknown) => log.#retryCheckpoint(thrown));
    return log;
  }

  /**
   * Finds the last row and the total size of all rows.
   * @param counted the saved head, with the total size of the rows up to that head. Without it,
   * this method first completes any deletion that a crash may have interrupted.
   */
  async #readEnd(counted: SavedHead | undefined): Promise<void> {
    const { seq } = this.#checkpointed;
    if (counted === undefined) await this.#deleteRows(this.#floor);
    const { bytes = 0, bulkBytes } = counted ?? {};
    const isKnown = counted?.seq === seq && bulkBytes !== undefined;
    this.#size = this.#checkpointedSize = isKnown ? { bytes, bulkBytes } : NO_ROWS;
    for await (const [at, row] of entriesFrom(
      this.#deps.kv,
      'r',
      (isKnown ? seq : this.#floor) + 1,
    )) {
      this.#size = withRow(this.#size, row);
      if (at <= seq) this.#checkpointedSize = this.#size;
      else this.#head = { seq: at, hash: hashOf(row) };
    }
  }

  /**
   * Appends an event. It is written shortly afterwards, and from then on survives a killed process.
   */
  append(event: AuditEvent, wallMs: number = this.#deps.clock.wallMs()): void {
    if (this.#isClosed || this.#queued.length >= (isBulk(event) ? MAX_QUEUED_BULK : MAX_QUEUED)) {
      this.#lost++;
      this.#unreported++;
      return;
    }
    const { row, bytes } = encodeRow(this.#head, event, wallMs);
    this.#head = { seq: row.seq, hash: hashOf(bytes) };
    this.#size = withRow(this.#size, bytes, isBulk(row));
    this.#grow(bytes.length + KEY_BYTES);
    this.#queued.push({ type: 'put', key: rowKey(row.seq), value: bytes });
    // A host that signed for a peer is writing the session's result right now, so a row that is
    // written at once shares that commit.
    const sharesCommit = event.action === 'key.signed' && event.actor !== 'self' && !this.#writing;
    if (isSignature(event) && !sharesCommit && this.#queued.length < BATCH_SIZE) this.#writeSoon();
    else this.#writeNow();
    this.#scheduleCheckpoint();
  }

  get state(): AuditState {
    return {
      last: this.#written,
      floor: this.#floor,
      used: this.#size.bytes / this.#maxBytes,
      waiting: this.#retryTimer.isPending ? this.#queued.length : 0,
      lost: this.#lost,
      dropped: this.#dropped,
    };
  }

  /** How long a row is kept at least, if the log goes on growing at its present rate. */
  retention(): AuditRetention {
    this.#grow(0);
    const uptimeMs = Math.max(this.#grownAt - this.#openedAt, MIN_UPTIME_MS);
    const windowMs = RATE_WINDOW_MS * (1 - Math.exp(-uptimeMs / RATE_WINDOW_MS));
    const keptBytes = this.#maxBytes * (1 - 1 / DROP_DIVISOR);
    const retentionMs = Math.min(MAX_RETENTION_MS, (keptBytes / this.#growth) * windowMs);
    return { capacityBytes: this.#maxBytes, retentionMs: Math.round(retentionMs) };
  }

  #grow(bytes: number): void {
    const now = this.#deps.clock.now();
    this.#growth = this.#growth * Math.exp((this.#grownAt - now) / RATE_WINDOW_MS) + bytes;
    this.#grownAt = now;
  }

  get #maxBytes(): number {
    return this.#options.maxBytes ?? LIMITS.auditLogBytes;
  }

  /** Writes the queued rows now. If that fails, they stay queued and {@link state} reports them. */
  async flush(): Promise<void> {
    await this.#writeUpTo(this.#head.seq);
  }

  /**
   * Writes the queued rows and signs a checkpoint that covers them.
   * @throws DISK_FAILED.
   */
  checkpoint(): Promise<void> {
    return this.#maintenance.run(async () => {
      this.#checkpointTimer.clear();
      await this.#enforceCapacity();
      const [head, size] = [this.#head, this.#size];
      const isWritten = await this.#writeUpTo(head.seq);
      if (!isWritten) this.#scheduleCheckpoint();
      if (!isWritten || head.seq === this.#checkpointed.seq) return;
      const checkpoint = this.#sign(head);
      // Write the checkpoint first, so that a saved head without a checkpoint indicates tampering.
      await this.#deps.kv.put(checkpointKey(head.seq), checkpoint, { sync: true });
      await this.#saveHead(head, size);
      this.#checkpointed = head;
      this.#checkpointedSize = size;
      this.#deps.onCheckpoint(checkpoint);
    });
  }

  /**
   * Deletes all rows up to and including `through`, after checking that row's hash. It becomes the
   * new floor.
   * @param keptTo also deletes the kept rows up to this one.
   * @returns the number of rows deleted.
   */
  moveFloor(through: Head, keptTo = 0): Promise<number> {
    return this.#maintenance.run(async () => {
      const isOnlyKept = keptTo > 0 && through.seq <= this.#floor;
      const deleted = isOnlyKept ? 0 : await this.#moveFloor(through);
      const kept = await this.kept.deleteThrough(keptTo);
      this.#dropped = 0;
      return deleted + kept;
    });
  }

  /** Writes the remaining rows and signs a final checkpoint. Later events are lost. */
  async close(): Promise<void> {
    this.append({ actor: 'self', action: 'node.stopped', outcome: 'ok' });
    // Cancel the retry delay, so that a failed disk gets one more attempt.
    this.#stopTimers();
    this.#writeNow();
    this.#isClosed = true;
    await this.checkpoint().catch((thrown: unknown) => this.#logFailure(thrown));
    this.#stopTimers();
  }

  #stopTimers(): void {
    this.#checkpointTimer.clear();
    this.#retryTimer.clear();
    this.#batchTimer.clear();
  }

  async #has({ seq, hash }: Head): Promise<boolean> {
    const row = await this.#deps.kv.get(rowKey(seq));
    return row !== undefined && hashOf(row) === hash;
  }

  #sign(head: Head, use?: 'floor'): Uint8Array {
    const { clusterId, signer, clock } = this.#deps;
    return signCheckpoint(clusterId, signer, { ...head, timeMs: clock.wallMs() }, use);
  }

  #saveHead({ seq, hash }: Head, size: Size): Promise<void> {
    const state = { v: 1, seq, hash, ...size, floor: this.#cleared };
    return this.#deps.node.put(HEAD_KEY, encode(state), { sync: true });
  }

  #scheduleCheckpoint(): void {
    if (this.#isClosed || this.#checkpointTimer.isPending) return;
    this.#checkpointTimer.set(this.#checkpointMs, () => {
      this.checkpoint().catch((thrown: unknown) => this.#retryCheckpoint(thrown));
    });
  }

  #retryCheckpoint(thrown: unknown): void {
    this.#logFailure(thrown);
    this.#scheduleCheckpoint();
  }

  #writeSoon(): void {
    if (!this.#batchTimer.isPending) this.#batchTimer.set(BATCH_DELAY_MS, () => this.#writeNow());
  }

  #writeNow(): void {
    if (this.#retryTimer.isPending || this.#queued.length === 0) return;
    if (this.#writing === undefined) this.#writing = this.#write();
    else this.#isUrgent = true;
  }

  /** The number of the last row in the store. */
  get #written(): number {
    return this.#head.seq - this.#queued.length;
  }

  /** @returns false if the write fails. */
  async #writeUpTo(seq: number): Promise<boolean> {
    while (this.#written < seq) {
      this.#writeNow();
      if (this.#writing === undefined) return false;
      await this.#writing;
    }
    return true;
  }

  /**
   * Writes only the rows queued so far. If it also wrote rows that arrive meanwhile, it might never
   * finish on a busy host.
   */
  async #write(): Promise<void> {
    // Batch the events that are appended in the same tick.
    await Promise.resolve();
    this.#isUrgent = false;
    try {
      for (let left = this.#queued.length; left > 0;) {
        const rows = this.#queued.slice(0, Math.min(left, BATCH_SIZE));
        await this.#deps.kv.batch(rows);
        this.#queued.splice(0, rows.length);
        left -= rows.length;
      }
    } catch (thrown) {
      this.#logFailure(thrown);
      this.#retryTimer.set(RETRY_MS, () => this.#writeNow());
      return;
    } finally {
      this.#writing = undefined;
    }
    if (this.#isUrgent) this.#writeNow();
    this.#reportLost();
  }

  #reportLost(): void {
    const count = this.#unreported;
    if (count === 0 || this.#isClosed) return;
    this.#unreported = 0;
    const details = { count };
    this.append({ actor: 'self', action: 'audit.lost', outcome: 'failed', details });
  }

  #logFailure(thrown: unknown): void {
    const { code, message } = toBzzzError(thrown);
    this.#deps.log.warn({ code, hint: CHECK_DISK }, `failed to write the audit log: ${message}`);
  }

  async #enforceCapacity(): Promise<void> {
    // Finish a deletion that a failed write interrupted, or its rows would count as live.
    if (this.#cleared < this.#floor) await this.#clearBelowFloor();
    if (this.#size.bytes > this.#maxBytes) await this.#dropOldest();
    // Trim even if the chain has room. Otherwise the bulk rows that fill it would cause the deletion.
    const { bytes, bulkBytes } = this.#size;
    this.#dropped += await this.kept.trim(this.#maxBytes, bytes - bulkBytes);
  }

  /** Deletes the oldest rows of the chain, and records that in a new row. */
  async #dropOldest(): Promise<void> {
    const { kv, clusterId, signer } = this.#deps;
    const target = this.#size.bytes - this.#maxBytes + this.#maxBytes / DROP_DIVISOR;
    let through: Head | undefined;
    let size = 0;
    for await (const [seq, row] of entriesFrom(kv, 'r', this.#floor + 1)) {
      if (size >= target || seq > this.#checkpointed.seq) break;
      size += row.length + KEY_BYTES;
      through = { seq, hash: hashOf(row) };
    }
    if (through === undefined) return;
    const details = { from: this.#floor + 1, to: through.seq };
    const event: AuditEvent = { actor: 'self', action: 'audit.dropped', outcome: 'ok', details };
    const floor = await floorOf(kv, clusterId, signer.peerId);
    const kept = await this.kept.keep(floor, through.seq, this.#maxBytes);
    this.#dropped += Math.max(0, (await this.#moveFloor(through, event)) - kept);
    this.#deps.log.warn(details, 'audit log is full; dropped the oldest entries');
  }

  /**
   * @param event records the reason. It is appended first, because the deletion may take a long
   * time.
   */
  async #moveFloor(through: Head, event?: AuditEvent): Promise<number> {
    const { kv } = this.#deps;
    if (through.seq > this.#checkpointed.seq || !(await this.#has(through))) {
      throw new BzzzError('CONFLICT', `cannot delete audit log entries up to ${through.seq}`, {
        why: 'the entry was already deleted, was modified, or is not covered by a checkpoint yet',
        hint: 'run `bzzz audit verify`, then create the archive again',
      });
    }
    // Store the signed floor first. Otherwise, after a crash, the deleted rows would look like
    // tampering.
    await kv.put(FLOOR_KEY, this.#sign(through, 'floor'), { sync: true });
    this.#floor = through.seq;
    if (event !== undefined) this.append(event);
    return this.#clearBelowFloor();
  }

  async #clearBelowFloor(): Promise<number> {
    const count = await this.#deleteRows(this.#floor);
    this.#cleared = this.#floor;
    await this.#saveHead(this.#checkpointed, this.#checkpointedSize);
    await this.#pruneCheckpoints();
    return count;
  }

  async #deleteRows(through: number): Promise<number> {
    const { kv } = this.#deps;
    let count = 0;
    let size = NO_ROWS;
    const ops: KeyValueOp[] = [];
    const flush = async (): Promise<void> => {
      await kv.batch(ops.splice(0));
      // Subtract only now. After a failed write, the next call counts these rows again.
      this.#size = without(this.#size, size);
      this.#checkpointedSize = without(this.#checkpointedSize, size);
      size = NO_ROWS;
    };
    for await (const [seq, row] of entriesFrom(kv, 'r', 0)) {
      if (seq > through) break;
      ops.push({ type: 'del', key: rowKey(seq) });
      size = withRow(size, row);
      count++;
      if (ops.length === BATCH_SIZE) await flush();
    }
    if (ops.length > 0) await flush();
    return count;
  }

  /**
   * Deletes the oldest checkpoints. Checkpoints are kept longer than their rows, because they prove
   * what the deleted rows contained.
   */
  async #pruneCheckpoints(): Promise<void> {
    const { kv } = this.#deps;
    const old: KeyValueOp[] = [];
    for await (const [seq] of entriesFrom(kv, 's', 0)) {
      if (seq <= this.#floor) old.push({ type: 'del', key: checkpointKey(seq) });
    }
    if (old.length > MAX_OLD_CHECKPOINTS)
      await kv.batch(old.slice(0, old.length - MAX_OLD_CHECKPOINTS));
  }
}
