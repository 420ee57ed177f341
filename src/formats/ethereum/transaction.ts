/**
 * Strict decoder for the bytes that an Ethereum account signs to send a transaction: a legacy
 * transaction with a chain ID (EIP-155), or a transaction of type 1 (EIP-2930) or 2 (EIP-1559).
 * Blob transactions and those that delegate the account to code (EIP-7702) are not decoded.
 * @module
 */
import { RLP } from 'micro-eth-signer/core/rlp.js';
import { toHex } from '../../base/bytes.ts';
import { ensure, ensureSyntax } from './undecodable.ts';

/** Execution clients do not relay larger transactions. */
const MAX_BYTES = 131_072;
/** The number of RLP items. Nearly all are the addresses and storage keys of the access list. */
const MAX_ITEMS = 8_192;
/** A transaction's lists nest at most four deep. The library's decoder is recursive. */
const MAX_DEPTH = 16;
const ADDRESS_BYTES = 20;
const WORD_BYTES = 32;
/** A signed transaction of type 1 or 2 ends with the parity, r and s. */
const SIGNATURE_ITEMS = 3;
/** RLP lists start with a byte from this value up. Lower values are transaction types (EIP-2718). */
const RLP_LIST = 0xc0;
/** A lower byte is a string by itself, without a prefix. */
const RLP_STRING = 0x80;
/** A prefix holds lengths up to this one. For longer items, it holds the size of the length. */
const RLP_MAX_SHORT = 55;

export interface Transaction {
  readonly type: 0 | 1 | 2;
  readonly chain: bigint;
  readonly nonce: bigint;
  /** The highest price per unit of gas, in wei. */
  readonly gasPrice: bigint;
  /** The highest part of that price that goes to the block's producer. Type 2 only. */
  readonly priorityFee: bigint | undefined;
  readonly gas: bigint;
  /** Undefined if the transaction creates a contract. */
  readonly to: Uint8Array | undefined;
  /** In wei. */
  readonly value: bigint;
  readonly data: Uint8Array;
  readonly accessList: readonly { address: Uint8Array; slots: readonly Uint8Array[] }[];
}

/** The fields of each transaction type, in the order of its RLP list. */
const FIELDS = {
  0: ['nonce', 'gas price', 'gas', 'to', 'value', 'data', 'chain', 'r', 's'],
  1: ['chain', 'nonce', 'gas price', 'gas', 'to', 'value', 'data', 'access list'],
  2: ['chain', 'nonce', 'priority fee', 'gas price', 'gas', 'to', 'value', 'data', 'access list'],
} as const;
type Field = (typeof FIELDS)[Transaction['type']][number];

/**
 * Checks that the bytes from `start` on are one item in canonical RLP. This precedes decoding,
 * which allocates memory for each item and does not report the position of an error.
 * @returns the offsets of the items in the outermost list.
 */
function scanRlp(bytes: Uint8Array, start: number): readonly number[] {
  const offsets: number[] = [];
  /** Where each open list ends. */
  const ends: number[] = [];
  let [at, items] = [start, 0];
  do {
    ensure(++items <= MAX_ITEMS, 'the transaction has more than 8,192 RLP items');
    const offset = at;
    if (ends.length === 1) offsets.push(offset);
    const prefix = bytes[at++] ?? 0;
    const isList = prefix >= RLP_LIST;
    let length = Math.max(0, prefix - (isList ? RLP_LIST : RLP_STRING));
    let isCanonical = prefix !== RLP_STRING + 1 || (bytes[at] ?? 0) >= RLP_STRING;
    if (length > RLP_MAX_SHORT) {
      const [first, end] = [bytes[at], at + length - RLP_MAX_SHORT];
      for (length = 0; at < end; at++) length = 256 * length + (bytes[at] ?? 0);
      isCanonical = first !== 0 && length > RLP_MAX_SHORT;
    }
    const fits = at + length <= (ends.at(-1) ?? bytes.length);
    ensureSyntax(fits, `the RLP item at offset ${offset} is truncated`);
    ensureSyntax(isCanonical, `the item at offset ${offset} is not in canonical RLP`);
    if (isList) ends.push(at + length);
    else at += length;
    ensureSyntax(ends.length <= MAX_DEPTH, `the list at offset ${offset} is too deeply nested`);
    while (ends.at(-1) === at) ends.pop();
  } while (ends.length > 0);
  ensureSyntax(at === bytes.length, `unexpected bytes at offset ${at}, after the transaction`);
  return offsets;
}

/** @param where the field and its position, for errors. */
function listOf(item: unknown, where: string): readonly unknown[] {
  ensureSyntax(Array.isArray(item), `invalid ${where}: expected a list`);
  return item;
}

function bytesOf(item: unknown, where: string, length?: number): Uint8Array {
  const isValid = item instanceof Uint8Array && item.length === (length ?? item.length);
  ensureSyntax(isValid, `invalid ${where}: expected ${length ?? 'a string of'} bytes`);
  return item;
}

function integerOf(item: unknown, where: string): bigint {
  const bytes = bytesOf(item, where);
  const isValid = bytes.length <= WORD_BYTES && bytes[0] !== 0;
  ensureSyntax(isValid, `invalid ${where}: expected at most 32 bytes without leading zeros`);
  return BigInt(`0x0${toHex(bytes)}`);
}

const accessListOf = (item: unknown, where: string): Transaction['accessList'] =>
  listOf(item, where).map((entry) => {
    const [address, slots, ...rest] = listOf(entry, where);
    ensureSyntax(rest.length === 0, `invalid ${where}: expected pairs of an address and a list`);
    return {
      address: bytesOf(address, where, ADDRESS_BYTES),
      slots: listOf(slots, where).map((slot) => bytesOf(slot, where, WORD_BYTES)),
    };
  });

/** Returns the type of transaction that the first byte announces, if it is one that is decoded. */
export const transactionType = ([first = 0]: Uint8Array): Transaction['type'] | undefined =>
  first >= RLP_LIST ? 0 : first === 1 || first === 2 ? first : undefined;

const NO_CHAIN = [
  'the transaction has no chain ID',
  'set the chain ID of the transaction',
] as const;

/** @throws Undecodable. */
export function decodeTransaction(message: Uint8Array): Transaction {
  const type = transactionType(message);
  ensure(type !== undefined, 'not a transaction of type 0, 1 or 2');
  ensure(message.length <= MAX_BYTES, 'the transaction is larger than 128 KiB');
  const isLegacy = type === 0;
  const start = isLegacy ? 0 : 1;
  const offsets = scanRlp(message, start);
  const items = listOf(RLP.decode(message.subarray(start)), `field list at offset ${start}`);
  // Without a chain ID, the signature would be valid on every chain.
  ensure(!isLegacy || items.length !== 6, ...NO_CHAIN);
  const fields: readonly Field[] = FIELDS[type];
  const field = (name: Field): readonly [item: unknown, where: string] => {
    const index = fields.indexOf(name);
    return [items[index], `${name === 'to' ? 'recipient' : name} at offset ${offsets[index]}`];
  };
  const integer = (name: Field): bigint => integerOf(...field(name));
  const isComplete = items.length === fields.length;
  const isSigned = isLegacy
    ? isComplete && integer('r') + integer('s') > 0n
    : items.length === fields.length + SIGNATURE_ITEMS;
  ensure(!isSigned, 'not an unsigned transaction', 'serialize the transaction without a signature');
  ensureSyntax(
    isComplete,
    `the list at offset ${start} has ${items.length} fields, but type ${type} has ${fields.length}`,
  );
  const chain = integer('chain');
  ensure(chain > 0n, ...NO_CHAIN);
  const createsContract = bytesOf(...field('to')).length === 0;
  return {
    type,
    chain,
    nonce: integer('nonce'),
    gasPrice: integer('gas price'),
    priorityFee: type === 2 ? integer('priority fee') : undefined,
    gas: integer('gas'),
    to: createsContract ? undefined : bytesOf(...field('to'), ADDRESS_BYTES),
    value: integer('value'),
    data: bytesOf(...field('data')),
    accessList: isLegacy ? [] : accessListOf(...field('access list')),
  };
}
