/**
 * Checks the chain of the audit log: finds rows that were changed, removed, moved or cut off, and
 * names them. Pure; it takes one row after the other, so a log of any length fits.
 * @module
 */
import { z } from 'zod';
import { time, type ViewOf } from '../base/api-schemas.ts';
import { type AuditRow, decodeRow, type Head, hashOf } from './row.ts';

export const fault = z.strictObject({
  line: z.int().min(1),
  /** The last one of several. */
  to: z.int().min(1).exactOptional(),
  what: z.enum(['changed', 'missing', 'moved', 'unreadable', 'rewritten']),
  /** `rewritten`: when the lines that stood here were sealed. */
  sealedAt: time.exactOptional(),
  /** `rewritten`, `missing`: who remembers the seal; absent if it is this host. */
  witness: z.string().exactOptional(),
});
export type Fault = ViewOf<typeof fault>;

/** A head that was signed once. @property witness the member that remembers it. */
export interface Proof extends Head {
  readonly timeMs: number;
  readonly witness?: string;
}

/** Faults that are named one by one; the rest only shows that there are more. */
const FAULTS = 100;

/** The result, when all rows were given. */
export interface Checked {
  readonly faults: readonly Fault[];
  readonly rows: number;
  readonly first: number;
  readonly last: number;
}

/** Checks the rows of one log, from the first to the last. */
export class ChainCheck {
  readonly #proofs = new Map<number, Proof[]>();
  readonly #faults: Fault[] = [];
  readonly #blamed = new Set<number>();
  readonly #begin: Head;
  #head: Head;
  #rows = 0;
  /** Rows in a row that do not name the hash of the one before. */
  #torn: { readonly from: number; readonly to: number } | undefined;
  /** The newest proof that a row agreed with. */
  #proven: number;
  /** The first proof that a row did not agree with. @property after the last good one. */
  #contradiction: (Proof & { readonly after: number }) | undefined;

  /** @param begin what comes before the first row. @param proofs seals of rows after it. */
  constructor(begin: Head, proofs: Iterable<Proof>) {
    this.#begin = begin;
    this.#head = begin;
    this.#proven = begin.seq;
    for (const proof of proofs) {
      if (proof.seq <= begin.seq) continue;
      this.#proofs.set(proof.seq, [...(this.#proofs.get(proof.seq) ?? []), proof]);
    }
  }

  /** Number of the line that should come now. */
  get next(): number {
    return this.#head.seq + 1;
  }

  /** The next stored row. @param at its place, in which it was found. */
  row(at: number, bytes: Uint8Array): void {
    const { seq } = this.#head;
    if (at <= seq) {
      this.#blame(at, 'moved');
      return;
    }
    const isNext = at === seq + 1;
    const row = read(bytes);
    const isTorn = isNext && row?.seq === at && row.prev !== this.#head.hash;
    if (isTorn) this.#torn = { from: this.#torn?.from ?? at, to: at };
    else this.#settle();
    if (!isNext) this.#add({ line: seq + 1, to: at - 1, what: 'missing' });
    if (row === undefined) this.#blame(at, 'unreadable');
    else if (row.seq !== at) this.#blame(at, 'moved');
    this.#rows++;
    this.#head = { seq: at, hash: hashOf(bytes) };
    this.#compare(this.#proofs.get(at) ?? []);
  }

  /** @param proof of the last row, where it comes after all rows. */
  end(proof?: Proof): Checked {
    if (proof !== undefined) this.#proofs.set(proof.seq, [proof]);
    if (proof?.seq === this.#head.seq) this.#compare([proof]);
    this.#settle();
    const { seq } = this.#head;
    const later = [...this.#proofs.values()].flat().filter((proof) => proof.seq > seq);
    const newest = later.reduce<Proof | undefined>(
      (a, b) => (a !== undefined && a.seq >= b.seq ? a : b),
      undefined,
    );
    const found = this.#contradiction;
    if (found !== undefined) {
      const line = found.after + 1;
      const sealedAt = new Date(found.timeMs).toISOString();
      this.#add({ line, to: found.seq, what: 'rewritten', sealedAt, ...witnessOf(found) });
    }
    if (newest !== undefined) {
      this.#add({ line: seq + 1, to: newest.seq, what: 'missing', ...witnessOf(newest) });
    }
    const faults = [...this.#faults].sort((a, b) => a.line - b.line);
    const first = this.#rows === 0 ? 0 : this.#begin.seq + 1;
    return { faults, rows: this.#rows, first, last: seq };
  }

  /**
   * Names the changed rows before a good link, and at the end. A changed row always breaks the link
   * of the next one, and its own if its `prev` was changed. So the row before several broken links
   * may be good; it is named too.
   */
  #settle(): void {
    if (this.#torn === undefined) return;
    const { from, to } = this.#torn;
    this.#torn = undefined;
    // Nothing stands before the first row: it belongs to another log, or was written anew.
    const line = Math.max(from - 1, this.#begin.seq + 1);
    // No row follows the last one, but a proof of it may tell.
    const last = Math.max(line, this.#contradiction?.seq === to ? to : to - 1);
    if (last === line) {
      this.#blame(line, 'changed');
      return;
    }
    for (let seq = line; seq <= last; seq++) this.#clear(seq);
    this.#add({ line, to: last, what: 'changed' });
  }

  #compare(proofs: readonly Proof[]): void {
    const { seq, hash } = this.#head;
    const other = proofs.find((proof) => proof.hash !== hash);
    if (other !== undefined && !this.#blamed.has(seq)) {
      this.#contradiction ??= { ...other, after: this.#proven };
    } else if (proofs.length > 0) this.#proven = seq;
  }

  #blame(line: number, what: Fault['what']): void {
    if (this.#blamed.has(line) || line <= this.#begin.seq) return;
    this.#clear(line);
    this.#add({ line, what });
  }

  /** The proof of a row that is named contradicts it for the same reason. */
  #clear(line: number): void {
    this.#blamed.add(line);
    if (this.#contradiction?.seq === line) this.#contradiction = undefined;
  }

  #add(fault: Fault): void {
    if (this.#faults.length < FAULTS) this.#faults.push(fault);
  }
}

const witnessOf = ({ witness }: Proof): { readonly witness?: string } =>
  witness === undefined ? {} : { witness };

function read(bytes: Uint8Array): AuditRow | undefined {
  try {
    return decodeRow(bytes);
  } catch {
    // The caller names the row.
    return undefined;
  }
}
