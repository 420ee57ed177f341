/** Tests that verifying the audit log's hash chain detects and locates every kind of tampering. */
import { describe, expect, it } from 'vitest';
import { ChainVerifier, type Fault, type Proof } from '../../src/audit/chain.ts';
import { decodeRow, encodeRow, type Head, hashOf } from '../../src/audit/row.ts';
import { encode } from '../../src/base/codec.ts';
import { event } from './world.ts';

const BEGIN: Head = { seq: 0, hash: '00'.repeat(32) };
const TIME = Date.UTC(2026, 0, 1);

type Row = readonly [at: number, bytes: Uint8Array];

function chainOf(length: number, begin = BEGIN, name = 'key.sign'): Row[] {
  const rows: Row[] = [];
  let head = begin;
  for (let i = 0; i < length; i++) {
    const { row, bytes } = encodeRow(head, event(name, { details: { i } }), TIME + i);
    head = { seq: row.seq, hash: hashOf(bytes) };
    rows.push([row.seq, bytes]);
  }
  return rows;
}

const proofOf = ([seq, bytes]: Row, witness?: string): Proof => ({
  seq,
  hash: hashOf(bytes),
  timeMs: TIME,
  ...(witness === undefined ? {} : { witness }),
});

function faultsOf(rows: readonly Row[], proofs: readonly Proof[]): readonly Fault[] {
  const check = new ChainVerifier(BEGIN, proofs);
  for (const [at, bytes] of rows) check.row(at, bytes);
  return check.end().faults;
}

/** Returns the row with some fields changed. */
const altered = ([at, bytes]: Row, change: object): Row => [
  at,
  encode({ ...decodeRow(bytes), ...change }),
];

describe('verifying the audit chain', () => {
  const rows = chainOf(9);
  const proofs = [proofOf(rows[4]!), proofOf(rows[8]!)];

  it('finds no fault in an intact log', () => {
    expect(faultsOf(rows, proofs)).toEqual([]);
    expect(faultsOf([], [])).toEqual([]);
  });

  it.each([1, 2, 5, 8])('reports row %i if any of its fields was changed', (line) => {
    const faultsWith = (change: object) =>
      faultsOf(
        rows.map((one) => (one[0] === line ? altered(one, change) : one)),
        proofs,
      );
    for (const change of [{ outcome: 'refused' }, { actor: 'group' }]) {
      expect(faultsWith(change)).toEqual([{ line, what: 'changed' }]);
    }
    const before = line === 1 ? { line } : { line: line - 1, to: line };
    expect(faultsWith({ prev: 'ff'.repeat(32) })).toEqual([{ ...before, what: 'changed' }]);
  });

  it('reports each of several changed rows', () => {
    const changed = rows.map((one) =>
      [3, 4, 5, 7].includes(one[0]) ? altered(one, { outcome: 'refused' }) : one,
    );
    expect(faultsOf(changed, proofs)).toEqual([
      { line: 3, to: 5, what: 'changed' },
      { line: 7, what: 'changed' },
    ]);
  });

  it('reports all rows since the previous checkpoint if the last row was changed', () => {
    const changed = rows.with(8, altered(rows[8]!, { outcome: 'refused' }));
    expect(faultsOf(changed, proofs)).toMatchObject([{ line: 6, to: 9, what: 'rewritten' }]);
    const torn = rows.with(8, altered(rows[8]!, { prev: 'ff'.repeat(32) }));
    expect(faultsOf(torn, proofs)).toEqual([{ line: 8, to: 9, what: 'changed' }]);
  });

  it.each([1, 5, 9])('reports row %i if it is missing or unreadable', (line) => {
    const without = rows.filter(([at]) => at !== line);
    expect(faultsOf(without, proofs)).toEqual([{ line, to: line, what: 'missing' }]);
    const garbled = rows.map((one): Row => (one[0] === line ? [line, Uint8Array.of(7)] : one));
    expect(faultsOf(garbled, proofs)).toEqual([{ line, what: 'unreadable' }]);
  });

  it('reports two swapped rows', () => {
    const [fifth, sixth] = [rows[4]!, rows[5]!];
    const swapped = rows.with(4, [5, sixth[1]]).with(5, [6, fifth[1]]);
    expect(faultsOf(swapped, proofs)).toEqual([
      { line: 5, what: 'moved' },
      { line: 6, what: 'moved' },
    ]);
  });

  it('detects truncation by a checkpoint, and names its witness', () => {
    const known = [...proofs, proofOf(rows[8]!, 'shelf')];
    expect(faultsOf(rows.slice(0, 6), known)).toEqual([
      expect.objectContaining({ line: 7, to: 9, what: 'missing' }),
    ]);
  });

  it('detects a rewritten tail by an earlier checkpoint', () => {
    const head = { seq: 6, hash: hashOf(rows[5]![1]) };
    const rewritten = [...rows.slice(0, 6), ...chainOf(5, head, 'key.export')];
    expect(faultsOf(rewritten, [proofOf(rows[4]!)])).toEqual([]);
    expect(faultsOf(rewritten, [proofOf(rows[4]!), proofOf(rows[8]!, 'shelf')])).toEqual([
      { line: 6, to: 9, what: 'rewritten', sealedAt: '2026-01-01T00:00:00.000Z', witness: 'shelf' },
    ]);
  });

  it('detects rows that belong to another log', () => {
    const other = { seq: 0, hash: 'ee'.repeat(32) };
    expect(faultsOf(chainOf(3, other), [])).toEqual([{ line: 1, what: 'changed' }]);
  });

  it('can start from an archived row', () => {
    const head = { seq: 4, hash: hashOf(rows[3]![1]) };
    const check = new ChainVerifier(head, proofs);
    for (const [at, bytes] of rows.slice(4)) check.row(at, bytes);
    expect(check.end()).toEqual({ faults: [], rows: 5, first: 5, last: 9 });
    expect(faultsOf(rows.slice(4), proofs)).toEqual([{ line: 1, to: 4, what: 'missing' }]);
  });
});

describe('an audit row', () => {
  it('never contains an invitation, in any field', () => {
    const invitation = `bzzz1${'q2f7'.repeat(100)}`;
    const details = { id: invitation, reason: `see ${invitation}`, hosts: [invitation] };
    const { row } = encodeRow(
      BEGIN,
      event('invitation.revoke', { key: invitation, details }),
      TIME,
    );
    expect(JSON.stringify(row)).not.toContain('q2f7');
  });

  it('has a bounded size, and truncation does not split characters', () => {
    const long = '\u{1F41D}'.repeat(5_000);
    const details = Object.fromEntries(Array.from({ length: 99 }, (_, i) => [`${i}`, long]));
    const { bytes } = encodeRow(BEGIN, event(long, { key: long, details }), TIME);
    expect(bytes.length).toBeLessThan(4_096);
    expect(decodeRow(bytes).key).not.toContain('\uFFFD');
  });
});

it('marks a row whose list was cut', () => {
  const marks = [16, 17].map((length) => {
    const details = { hosts: Array<string>(length).fill('attic') };
    return encodeRow({ seq: 0, hash: '' }, event('a', { details }), TIME).row.details?.truncated;
  });
  expect(marks).toEqual([undefined, true]);
});
