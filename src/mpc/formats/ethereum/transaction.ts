/**
 * Strict decoder for the bytes that an Ethereum account signs to send a transaction: a legacy
 * transaction with a chain ID (EIP-155), or a transaction of type 1 (EIP-2930) or 2 (EIP-1559).
 * Blob transactions and those that delegate the account to code (EIP-7702) are not decoded.
 * @module
 */
import { RLP } from 'micro-eth-signer/core/rlp.js';
import { equalBytes, toHex } from '../../../base/bytes.ts';
import { ensure, Undecodable } from './undecodable.ts';

/** Execution clients do not relay larger transactions. */
const MAX_BYTES = 131_072;
/** The number of RLP items. Nearly all are the addresses and storage keys of the access list. */
const MAX_ITEMS = 8_192;
const ADDRESS_BYTES = 20;
const WORD_BYTES = 32;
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

function listOf(item: unknown, name: string): readonly unknown[] {
  ensure(Array.isArray(item), `invalid ${name} in the transaction`);
  return item;
}

function bytesOf(item: unknown, name: string, length?: number): Uint8Array {
  const isValid = item instanceof Uint8Array && item.length === (length ?? item.length);
  ensure(isValid, `invalid ${name} in the transaction`);
  return item;
}

function integerOf(item: unknown, name: string): bigint {
  const bytes = bytesOf(item, name);
  ensure(bytes.length <= WORD_BYTES && bytes[0] !== 0, `invalid ${name} in the transaction`);
  return BigInt(`0x0${toHex(bytes)}`);
}

/**
 * Counts the items of an RLP encoding without validating it. One byte can be an item, and decoding
 * allocates memory for each, so they are counted first.
 */
function countItems(bytes: Uint8Array): number {
  let items = 0;
  for (let at = 0; at < bytes.length; items++) {
    const prefix = bytes[at++] ?? 0;
    if (prefix < RLP_STRING) continue;
    const isList = prefix >= RLP_LIST;
    let length = prefix - (isList ? RLP_LIST : RLP_STRING);
    if (length > RLP_MAX_SHORT) {
      const end = at + length - RLP_MAX_SHORT;
      for (length = 0; at < end; at++) length = 256 * length + (bytes[at] ?? 0);
    }
    if (!isList) at += length;
  }
  return items;
}

function decodeRlp(bytes: Uint8Array): unknown {
  ensure(countItems(bytes) <= MAX_ITEMS, 'the transaction has more than 8,192 RLP items');
  try {
    const item = RLP.decode(bytes);
    if (equalBytes(RLP.encode(item), bytes)) return item;
  } catch {
    // Reported below, like an encoding that is valid but not canonical.
  }
  throw new Undecodable('the transaction is not in canonical RLP');
}

const accessListOf = (item: unknown): Transaction['accessList'] =>
  listOf(item, 'access list').map((entry) => {
    const [address, slots, ...rest] = listOf(entry, 'access list');
    ensure(rest.length === 0, 'invalid access list in the transaction');
    return {
      address: bytesOf(address, 'access list', ADDRESS_BYTES),
      slots: listOf(slots, 'access list').map((slot) => bytesOf(slot, 'access list', WORD_BYTES)),
    };
  });

/** @throws Undecodable. */
export function decodeTransaction(message: Uint8Array): Transaction {
  const [first = 0] = message;
  const isLegacy = first >= RLP_LIST;
  ensure(isLegacy || first === 1 || first === 2, 'not a transaction of type 0, 1 or 2');
  ensure(message.length <= MAX_BYTES, 'the transaction is larger than 128 KiB');
  const type = isLegacy ? 0 : first === 1 ? 1 : 2;
  const items = listOf(decodeRlp(message.subarray(isLegacy ? 0 : 1)), 'field list');
  // Without a chain ID, the signature would be valid on every chain.
  ensure(!isLegacy || items.length !== 6, 'the transaction has no chain ID');
  const fields: readonly Field[] = FIELDS[type];
  ensure(items.length === fields.length, 'not an unsigned transaction');
  const item = (name: Field): unknown => items[fields.indexOf(name)];
  const integer = (name: Field): bigint => integerOf(item(name), name);
  ensure(!isLegacy || integer('r') + integer('s') === 0n, 'not an unsigned transaction');
  const chain = integer('chain');
  ensure(chain > 0n, 'the transaction has no chain ID');
  const to = bytesOf(item('to'), 'recipient');
  return {
    type,
    chain,
    nonce: integer('nonce'),
    gasPrice: integer('gas price'),
    priorityFee: type === 2 ? integer('priority fee') : undefined,
    gas: integer('gas'),
    to: to.length === 0 ? undefined : bytesOf(to, 'recipient', ADDRESS_BYTES),
    value: integer('value'),
    data: bytesOf(item('data'), 'data'),
    accessList: isLegacy ? [] : accessListOf(item('access list')),
  };
}
