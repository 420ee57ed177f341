/**
 * The read side of the audit log: paginated queries for `bzzz audit`, verification of the hash
 * chain, and selection of rows to archive. Rows are read in batches, so that the daemon keeps
 * signing during a long scan.
 *
 * A *checkpoint* is this host's signature over a row's number and hash. Other members, the
 * *witnesses*, store copies of the checkpoints. The *floor* is the last row that was archived or
 * dropped.
 * @module
 */
import type { ClusterId } from '../base/brands.ts';
import { openEnvelope, readStoredEnvelope } from '../base/envelope.ts';
import type { Clock, KeyValue, Signer } from '../base/ports.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import type { AuditLog } from './audit-log.ts';
import { ChainVerifier, type Fault, type Proof } from './chain.ts';
import { archiveAfter, openCheckpoint, signCheckpoint } from './checkpoint.ts';
import { type AuditFilter, matches, mayMatch } from './filter.ts';
import { attempt, BULK_PREFIXES } from './kept-rows.ts';
import { type KeyDirectory, type KeyIdentity, keyFilter } from './key-references.ts';
import { blocksBefore, entriesFrom, floorOf, keptBlocksBefore, type StoredRow } from './layout.ts';
import { type AuditRow, decodeRow, type Head, hashOf } from './row.ts';
import type { AuditPage, AuditPart, AuditQuery, AuditVerified } from './schemas.ts';
import type { Witness } from './witness.ts';

export interface AuditReaderDeps {
  readonly kv: KeyValue;
  readonly clusterId: ClusterId;
  readonly signer: Signer;
  readonly clock: Clock;
  readonly log: AuditLog;
  readonly witness: Pick<Witness, 'collect'>;
  readonly keys: KeyDirectory;
}

const DEFAULT_PAGE_SIZE = 50;
/**
 * Clocks can be set back, so rows are not strictly ordered by time. A backward scan therefore stops
 * only at a block of rows that is this much older than the query's `since`.
 */
const CLOCK_SLACK_MS = 3_600_000;
/** How many of the newest local checkpoints have their signatures verified. */
const VERIFIED_CHECKPOINTS = 64;

/** Skips an unreadable row. `verify` reports it. */
const read = ([, bytes]: StoredRow): readonly AuditRow[] => attempt(() => [decodeRow(bytes)]) ?? [];

/** Whether a query can match the rows that a full log does not keep. */
const coversBulk = ({ key, action = '' }: AuditQuery): boolean =>
  key === undefined &&
  BULK_PREFIXES.some((prefix) => prefix.startsWith(action) || action.startsWith(prefix));

/** Any method may take seconds on a long log. */
export class AuditReader {
  readonly #deps: AuditReaderDeps;
  /** A cache of the deleted keys that `key.forgotten` rows name, complete up to row `through`. */
  #forgotten: { readonly keys: readonly KeyIdentity[]; readonly through: number } = {
    keys: [],
    through: 0,
  };
  /** Concurrent searches wait for one scan of the log, instead of each making its own. */
  readonly #scans = new SerialQueue();

  constructor(deps: AuditReaderDeps) {
    this.#deps = deps;
  }

  /**
   * Returns matching rows in order: those after `query.after`, or else the newest.
   * @throws CONFLICT if `key` is a prefix of several key ids.
   */
  async page(query: AuditQuery & Pick<AuditFilter, 'client' | 'orUser'>): Promise<AuditPage> {
    const { since, until, limit = DEFAULT_PAGE_SIZE, after, before, key, ...fields } = query;
    const { keys, log } = this.#deps;
    // Read-your-writes: the row of a signature that the client has just received may be queued.
    await log.flush();
    const filter: AuditFilter = {
      ...fields,
      before,
      key:
        key === undefined
          ? undefined
          : keyFilter(key, keys, await this.#scans.run(() => this.#forgottenKeys())),
      sinceMs: since === undefined ? undefined : Date.parse(since),
      untilMs: until === undefined ? undefined : Date.parse(until),
    };
    const isBackward = after === undefined;
    const page = await (isBackward
      ? this.#newest(filter, limit)
      : this.#after(after, filter, limit));
    // Read the floor only now, because a full log may drop rows during the scan.
    const floor = coversBulk(query) ? log.state.floor : log.kept.completeAfter(log.state.floor);
    // Without a start, a full page of the newest rows covers only the time of those rows.
    const isRecent = isBackward && since === undefined && page.rows.length >= limit;
    if (floor <= (after ?? 0) || isRecent) return page;
    const deletedBefore = await this.#oldestTime(floor);
    return (filter.sinceMs ?? 0) > Date.parse(deletedBefore) ? page : { ...page, deletedBefore };
  }

  /** The time of the first readable row after the floor, or else the present time. */
  async #oldestTime(floor: number): Promise<string> {
    for await (const stored of this.#searchable(floor)) {
      const [row] = read(stored);
      if (row !== undefined) return row.time;
    }
    return new Date(this.#deps.clock.wallMs()).toISOString();
  }

  /**
   * Verifies the chain against the local checkpoints and those that other members have stored.
   * @param since ignore other members' checkpoints from before this time.
   */
  async verify(since = 0): Promise<AuditVerified> {
    const { log, signer, witness } = this.#deps;
    await log.checkpoint();
    const { proofs, witnesses } = await witness.collect();
    const witnessed = proofs.filter(({ timeMs }) => timeMs >= since);
    const own = await this.#ownProofs();
    const kept = await log.kept.verify(log.state.floor, since);
    for (;;) {
      const floor = await this.#floor();
      const check = new ChainVerifier(floor, [...own, ...witnessed]);
      for await (const [seq, bytes] of this.#rowsAfter(floor.seq)) check.row(seq, bytes);
      // Start over if a full log dropped rows in the meantime.
      if ((await this.#floor()).seq !== floor.seq) continue;
      const checked = check.end();
      const faults = [...kept, ...rewrittenBelowFloor(witnessed, own, floor), ...checked.faults];
      return { valid: faults.length === 0, peerId: signer.peerId, ...checked, faults, witnesses };
    }
  }

  /** Selects the rows from before `beforeMs` for an archive, and signs that range. */
  async part(beforeMs: number): Promise<AuditPart> {
    const { clusterId, signer, clock, log } = this.#deps;
    await log.checkpoint();
    const begin = await this.#floor();
    const timeMs = clock.wallMs();
    const msOf = (stored: StoredRow): number => Date.parse(read(stored)[0]?.time ?? '') || 0;
    // Rows with a future date (from a wrong clock) must not block the archiving of later rows.
    const isRecent = (ms: number): boolean => ms >= beforeMs && ms <= timeMs;
    const kept = await log.kept.archivable(begin.seq, (stored) => !isRecent(msOf(stored)));
    let last: StoredRow | undefined;
    for await (const stored of this.#rowsAfter(begin.seq)) {
      const rowMs = msOf(stored);
      if (isRecent(rowMs)) break;
      if (rowMs < beforeMs) last = stored;
    }
    const end = last === undefined ? begin : { seq: last[0], hash: hashOf(last[1]) };
    const signed = signCheckpoint(
      clusterId,
      signer,
      { ...end, timeMs },
      archiveAfter(begin, kept.hash),
    );
    const seal = Buffer.from(signed).toString('base64');
    const sealedAt = new Date(timeMs).toISOString();
    return {
      peerId: signer.peerId,
      clusterId,
      begin,
      end,
      ...(kept.hash !== '' && { keptTo: kept.to }),
      seal,
      sealedAt,
    };
  }

  /**
   * Returns the keys that were deleted from this host. It scans the whole log on the first call,
   * and only new rows afterwards.
   */
  async #forgottenKeys(): Promise<readonly KeyIdentity[]> {
    const { keys: earlier, through } = this.#forgotten;
    const filter = { action: 'key.forgotten' };
    const { rows, next } = await this.#after(through, filter, Number.POSITIVE_INFINITY);
    const later = rows.flatMap(({ key: name, details }) =>
      name !== undefined && typeof details?.keyId === 'string'
        ? { name, keyId: details.keyId }
        : [],
    );
    this.#forgotten = { keys: [...earlier, ...later], through: next };
    return this.#forgotten.keys;
  }

  async #newest(filter: AuditFilter, limit: number): Promise<AuditPage> {
    const { last } = this.#deps.log.state;
    const prefilter = mayMatch(filter);
    const found: AuditRow[] = [];
    const start = Math.min(last, (filter.before ?? Number.POSITIVE_INFINITY) - 1);
    for await (const block of this.#blocksBefore(start)) {
      const rows = block.filter(([, bytes]) => prefilter(bytes)).flatMap(read);
      found.unshift(...rows.filter((row) => matches(row, filter)));
      // Use the later of the block's first and last timestamps. Either may say 1970 on a host
      // without an RTC battery.
      const ends = [...block.slice(0, 1), ...block.slice(-1)].flatMap(read);
      const newestMs = Math.max(...ends.map(({ time }) => Date.parse(time)));
      const isOlder = ends.length > 0 && newestMs < (filter.sinceMs ?? 0) - CLOCK_SLACK_MS;
      if (found.length >= limit || isOlder) break;
    }
    return { rows: found.slice(-limit), next: last };
  }

  async #after(after: number, filter: AuditFilter, limit: number): Promise<AuditPage> {
    const prefilter = mayMatch(filter);
    const rows: AuditRow[] = [];
    let next = after;
    for await (const [seq, bytes] of this.#searchable(after)) {
      next = seq;
      if (!prefilter(bytes)) continue;
      rows.push(...read([seq, bytes]).filter((row) => matches(row, filter)));
      if (rows.length >= limit) break;
    }
    return { rows, next };
  }

  /** The rows of the chain, and then the kept rows before it, newest block first. */
  async *#blocksBefore(start: number): AsyncGenerator<readonly StoredRow[]> {
    const { kv, log } = this.#deps;
    let to = start;
    for await (const block of blocksBefore(kv, start, log.state.floor)) {
      to = (block[0]?.[0] ?? to + 1) - 1;
      yield block;
    }
    yield* keptBlocksBefore(kv, Math.min(to, log.state.floor));
  }

  /** The kept rows, and then those of the chain. A full log can move rows during the scan. */
  async *#searchable(after: number): AsyncGenerator<StoredRow> {
    const { kv, log } = this.#deps;
    let last = after;
    const kept = async function* (to: number): AsyncGenerator<StoredRow> {
      for await (const stored of entriesFrom(kv, 'k', last + 1)) {
        if (stored[0] > to) return;
        yield stored;
      }
    };
    for await (const stored of this.#rowsAfter(after)) {
      if (stored[0] > last + 1) yield* kept(Math.min(stored[0] - 1, log.state.floor));
      last = stored[0];
      yield stored;
    }
    if (last < log.state.floor) yield* kept(log.state.floor);
  }

  /**
   * Yields the rows that are stored now. Rows written during the scan are excluded, because the
   * scan might see only some of them.
   */
  async *#rowsAfter(seq: number): AsyncGenerator<StoredRow> {
    const { kv, log } = this.#deps;
    const { last } = log.state;
    for await (const stored of entriesFrom(kv, 'r', seq + 1)) {
      if (stored[0] > last) return;
      yield stored;
    }
  }

  #floor(): Promise<Head> {
    const { kv, clusterId, signer } = this.#deps;
    return floorOf(kv, clusterId, signer.peerId);
  }

  /**
   * Loads the local checkpoints, skipping unreadable ones. Only the signatures of the newest ones
   * are verified, which is enough because a checkpoint covers all earlier rows.
   */
  async #ownProofs(): Promise<readonly Proof[]> {
    const { kv, clusterId } = this.#deps;
    const checkpoints = await Array.fromAsync(entriesFrom(kv, 's', 0), ([, bytes]) => bytes);
    return checkpoints.flatMap((bytes, i) => {
      const open =
        i < checkpoints.length - VERIFIED_CHECKPOINTS ? readStoredEnvelope : openEnvelope;
      try {
        const { signer, seq, hash, timeMs } = openCheckpoint(clusterId, bytes, { open });
        return signer === this.#deps.signer.peerId ? [{ seq, hash, timeMs }] : [];
      } catch {
        return [];
      }
    });
  }
}

/**
 * Checks the rows below the floor, of which only the checkpoints remain. If a witness holds a
 * different checkpoint for such a row, the log was rewritten before that row was removed.
 */
function rewrittenBelowFloor(
  witnessed: readonly Proof[],
  own: readonly Proof[],
  floor: Head,
): readonly Fault[] {
  const [oldest] = own;
  const known = new Map(own.map(({ seq, hash }) => [seq, hash]));
  const other = witnessed.find(
    ({ seq, hash }) => seq <= floor.seq && seq >= (oldest?.seq ?? 0) && known.get(seq) !== hash,
  );
  if (other === undefined) return [];
  const sealedAt = new Date(other.timeMs).toISOString();
  const { seq: line, witness } = other;
  return [{ line, what: 'rewritten', sealedAt, ...(witness === undefined ? {} : { witness }) }];
}
