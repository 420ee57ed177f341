/**
 * OT extension: turns an OT setup into 512 random OTs with one message from the receiver. It is
 * SoftSpokenOT with k = 1 (https://eprint.iacr.org/2022/192), which equals the revised KOS protocol
 * (https://eprint.iacr.org/2015/546), with a Fiat-Shamir challenge.
 *
 * A matrix has 128 columns of 640 bits. The last 128 bits of each column mask the receiver's
 * choices in the consistency check, and are then discarded. No branch or index depends on a secret.
 * @module
 */
import { timingSafeEqual } from 'node:crypto';
import type { Random } from '../../base/ports.ts';
import { asBytes, asWords, bit, type Fields } from './bytes.ts';
import { digest, expand, expandEach } from './hash.ts';
import { BASE_OTS, type OtSetup, SEED_BYTES } from './ot-setup.ts';

/** The number of OTs in one multiplication, ξ. README.md explains the value. */
export const OTS = 512;
export const ROW_BYTES = BASE_OTS / 8;
/** The length of an element of GF(2^128), in 32-bit words. */
const BLOCK = 4;
/** The words of a column that become OTs. */
const USED = OTS / 32;
const COLUMN = USED + BLOCK;

/** The receiver's message: a salt, the matrix U, and the check values f(β) and f(t⁰ᵢ). */
export const EXTENSION = {
  salt: 32,
  matrix: BASE_OTS * COLUMN * 4,
  choiceSum: BLOCK * 4,
  columnSums: BASE_OTS * BLOCK * 4,
} as const;
export type ExtensionMessage = Fields<typeof EXTENSION>;

/** The receiver's secret output: its choice bits β, and the row that it gets from each OT. */
export interface ReceiverOts {
  readonly choices: Uint8Array;
  readonly rows: Uint8Array;
}

/** The sender's secret output: both rows of each OT. They differ by Δ, so hash them before use. */
export type SenderOts = readonly [Uint8Array, Uint8Array];

const expandSeeds = (context: Uint8Array, salt: Uint8Array, seeds: Uint8Array): Int32Array =>
  asWords(expandEach(digest('extension/columns', context, salt), seeds, SEED_BYTES, COLUMN * 4));

/**
 * Returns the value that each bit of a column adds to the check: the challenge of its block times
 * x^i, modulo x^128 + x^7 + x^2 + x + 1.
 */
export function challengeMultiples(challenge: Int32Array): Int32Array {
  const table = new Int32Array(OTS * BLOCK);
  for (let j = 0, at = 0; j < OTS; j++, at += BLOCK) {
    if (j % 128 === 0) {
      table.set(challenge.subarray(j / 32, j / 32 + BLOCK), at);
      continue;
    }
    table[at] = ((table[at - 4] ?? 0) << 1) ^ (((table[at - 1] ?? 0) >> 31) & 0x87);
    for (let w = 1; w < BLOCK; w++) {
      table[at + w] = ((table[at + w - 4] ?? 0) << 1) | ((table[at + w - 5] ?? 0) >>> 31);
    }
  }
  return table;
}

/** Computes f for each column: its first four blocks times their challenges, plus its last block. */
export function checkSums(multiples: Int32Array, columns: Int32Array): Int32Array {
  const sums = new Int32Array((columns.length / COLUMN) * BLOCK);
  for (let from = 0, to = 0; from < columns.length; from += COLUMN, to += BLOCK) {
    let s0 = columns[from + USED] ?? 0;
    let s1 = columns[from + USED + 1] ?? 0;
    let s2 = columns[from + USED + 2] ?? 0;
    let s3 = columns[from + USED + 3] ?? 0;
    for (let j = 0; j < OTS; j++) {
      const mask = -(((columns[from + (j >> 5)] ?? 0) >>> (j & 31)) & 1) | 0;
      s0 ^= (multiples[4 * j] ?? 0) & mask;
      s1 ^= (multiples[4 * j + 1] ?? 0) & mask;
      s2 ^= (multiples[4 * j + 2] ?? 0) & mask;
      s3 ^= (multiples[4 * j + 3] ?? 0) & mask;
    }
    sums[to] = s0;
    sums[to + 1] = s1;
    sums[to + 2] = s2;
    sums[to + 3] = s3;
  }
  return sums;
}

const challengeOf = (context: Uint8Array, salt: Uint8Array, matrix: Uint8Array): Int32Array =>
  challengeMultiples(asWords(expand(USED * 4, 'extension/challenge', context, salt, matrix)));

/** Transposes a square of 32 by 32 bits in place, by swapping ever smaller quadrants. */
function transposeSquare(square: Int32Array): void {
  for (let size = 16, mask = 0xffff; size > 0; size >>= 1, mask ^= mask << size) {
    for (let k = 0; k < 32; k = (k + size + 1) & ~size) {
      const upper = square[k] ?? 0;
      const lower = square[k + size] ?? 0;
      const swap = ((upper >>> size) ^ lower) & mask;
      square[k] = upper ^ (swap << size);
      square[k + size] = lower ^ swap;
    }
  }
}

/** Returns the first 512 rows of a matrix. */
export function transpose(columns: Int32Array): Uint8Array {
  const rows = new Int32Array(OTS * BLOCK);
  const square = new Int32Array(32);
  for (let across = 0; across < BLOCK; across++) {
    for (let down = 0; down < USED; down++) {
      for (let k = 0; k < 32; k++) square[k] = columns[(32 * across + k) * COLUMN + down] ?? 0;
      transposeSquare(square);
      for (let k = 0; k < 32; k++) rows[(32 * down + k) * BLOCK + across] = square[k] ?? 0;
    }
  }
  return asBytes(rows);
}

/**
 * Runs the receiver's side with random choices.
 * @throws Abort if the setup was wiped.
 */
export function extendAsReceiver(
  setup: OtSetup,
  context: Uint8Array,
  random: Random,
): { readonly ots: ReceiverOts; readonly message: ExtensionMessage } {
  const { seeds } = setup.secrets();
  const salt = random.bytes(EXTENSION.salt);
  const drawn = random.bytes(COLUMN * 4);
  // The copy is aligned for `asWords`.
  const choices = new Uint8Array(drawn);
  drawn.fill(0);
  const choiceWords = asWords(choices);
  const columns = expandSeeds(context, salt, seeds[0]);
  const masked = expandSeeds(context, salt, seeds[1]);
  for (let k = 0; k < masked.length; k++) {
    masked[k] = (masked[k] ?? 0) ^ (columns[k] ?? 0) ^ (choiceWords[k % COLUMN] ?? 0);
  }
  const matrix = asBytes(masked);
  const multiples = challengeOf(context, salt, matrix);
  const choiceSum = asBytes(checkSums(multiples, choiceWords));
  const columnSums = asBytes(checkSums(multiples, columns));
  const rows = transpose(columns);
  columns.fill(0);
  return { ots: { choices, rows }, message: { salt, matrix, choiceSum, columnSums } };
}

/** XORs `length` words of `source` into `target` if `mask` is all ones, without branching. */
function xorIf(
  mask: number,
  target: Int32Array,
  to: number,
  source: Int32Array,
  from: number,
  length: number,
): void {
  for (let w = 0; w < length; w++) {
    target[to + w] = (target[to + w] ?? 0) ^ ((source[from + w] ?? 0) & mask);
  }
}

/**
 * Runs the sender's side.
 * @returns undefined if the consistency check fails. The outcome of a failed check depends on Δ, so
 * the setup is revoked here, before any other check can run on it.
 * @throws Abort if the setup was wiped.
 */
export function extendAsSender(
  setup: OtSetup,
  context: Uint8Array,
  { salt, matrix, choiceSum, columnSums }: ExtensionMessage,
): SenderOts | undefined {
  const { delta, chosen } = setup.secrets();
  const columns = expandSeeds(context, salt, chosen);
  const masked = asWords(matrix);
  const choiceWords = asWords(choiceSum);
  const expected = asWords(columnSums).slice();
  for (let i = 0; i < BASE_OTS; i++) {
    const mask = -bit(delta, i) | 0;
    xorIf(mask, columns, i * COLUMN, masked, i * COLUMN, COLUMN);
    xorIf(mask, expected, i * BLOCK, choiceWords, 0, BLOCK);
  }
  const sums = checkSums(challengeOf(context, salt, matrix), columns);
  const isConsistent = timingSafeEqual(sums, expected);
  const rows = transpose(columns);
  for (const secret of [columns, expected, sums]) secret.fill(0);
  if (!isConsistent) {
    rows.fill(0);
    setup.revoke();
    return undefined;
  }
  const others = new Uint8Array(rows.length);
  for (let k = 0; k < rows.length; k++) others[k] = (rows[k] ?? 0) ^ (delta[k % ROW_BYTES] ?? 0);
  return [rows, others];
}
