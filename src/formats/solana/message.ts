/**
 * Decodes the signed bytes of a Solana transaction: a legacy or version 0 message. The decoder of
 * `@solana/kit` is not used, because it accepts indices that are out of range, which validators
 * reject.
 * @module
 */
import { LengthPrefixedReader } from '../../base/byte-reader.ts';
import { solanaAddress } from '../wallet-addresses.ts';

/** The size of a whole transaction, which also has the signatures, is limited to this. */
const MAX_BYTES = 1_232;
const ADDRESS_BYTES = 32;
/** A header, one account, a blockhash and two lengths. */
const MIN_BYTES = 3 + 2 * ADDRESS_BYTES + 2;
const SIGNATURE_BYTES = 64;
const VERSION_0 = 0x80;
const MAX_ACCOUNTS = 256;

/** Stands for an account in an address lookup table, whose address only a validator can know. */
export const LOOKED_UP = 'an account in a lookup table';

export interface Instruction {
  readonly program: string;
  /** Addresses, or {@link LOOKED_UP}. */
  readonly accounts: readonly string[];
  readonly data: Uint8Array;
}

export interface SolanaMessage {
  /** The first signer pays the fee. */
  readonly signers: readonly string[];
  /** A recent blockhash, or the value of a durable nonce. */
  readonly blockhash: string;
  readonly instructions: readonly Instruction[];
}

class Reader extends LengthPrefixedReader {
  /** A compact-u16 in its shortest form. No valid length needs its third byte. */
  length(): number {
    const low = this.u8();
    if (low < 0x80) return low;
    const high = this.u8();
    if (high === 0 || high >= 0x80) this.fail();
    return (low & 0x7f) | (high << 7);
  }
}

/** Returns undefined unless the encoding is canonical, and passes a validator's checks of its structure. */
export function decodeMessage(bytes: Uint8Array): SolanaMessage | undefined {
  if (bytes.length < MIN_BYTES || bytes.length > MAX_BYTES) return undefined;
  const isVersioned = bytes[0] === VERSION_0;
  const reader = new Reader(bytes.subarray(Number(isVersioned)));
  const [signers = 0, readonlySigners = 0, readonlyOthers = 0] = reader.raw(3);
  // This also excludes later versions, and all text.
  if (readonlySigners >= signers || signers * SIGNATURE_BYTES > MAX_BYTES) return undefined;
  const keys = reader.list(() => reader.raw(ADDRESS_BYTES));
  const blockhash = reader.raw(ADDRESS_BYTES);
  const compiled = reader.list(() => ({
    program: reader.u8(),
    accounts: reader.bytes(),
    data: reader.bytes(),
  }));
  const readLookup = (): number => {
    reader.raw(ADDRESS_BYTES);
    return reader.bytes().length + reader.bytes().length;
  };
  const lookups = isVersioned ? reader.list(readLookup) : [];
  const total = lookups.reduce((sum, count) => sum + count, keys.length);
  const isInRange = ({ program, accounts }: (typeof compiled)[number]): boolean =>
    program > 0 && program < keys.length && accounts.every((index) => index < total);
  if (!reader.complete || signers + readonlyOthers > keys.length) return undefined;
  if (lookups.includes(0) || total > MAX_ACCOUNTS || !compiled.every(isInRange)) return undefined;
  const addresses = keys.map(solanaAddress);
  if (new Set(addresses).size < addresses.length) return undefined;
  const addressAt = (index: number): string => addresses[index] ?? LOOKED_UP;
  return {
    signers: addresses.slice(0, signers),
    blockhash: solanaAddress(blockhash),
    instructions: compiled.map(({ program, accounts, data }) => ({
      program: addressAt(program),
      accounts: Array.from(accounts, addressAt),
      data,
    })),
  };
}
