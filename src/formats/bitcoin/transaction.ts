/**
 * Bitcoin's serialization of transactions, and the sighashes of Taproot's key path (BIP 341). It also
 * runs in browsers. bitcoinjs-lib is not used, because it hashes all inputs again for each sighash.
 * @module
 */
import { sha256 } from '@noble/hashes/sha2.js';
import { concatBytes, utf8ToBytes } from '@noble/hashes/utils.js';
import { LengthPrefixedReader, littleEndian } from '../../base/byte-reader.ts';

export interface Output {
  /** In satoshis. */
  readonly value: bigint;
  readonly script: Uint8Array;
}

/** The fields of a fixed size stay encoded. */
export interface Transaction {
  readonly version: Uint8Array;
  readonly inputs: readonly {
    readonly outpoint: Uint8Array;
    readonly scriptSig: Uint8Array;
    readonly sequence: Uint8Array;
  }[];
  readonly outputs: readonly Output[];
  readonly lockTime: Uint8Array;
}

export class BitcoinReader extends LengthPrefixedReader {
  integer(bytes: number): number {
    return Number(littleEndian(this.raw(bytes)));
  }

  /** A CompactSize in its shortest form. No valid length needs eight bytes. */
  length(): number {
    const first = this.u8();
    if (first < 0xfd) return first;
    const [bytes, least] = first === 0xfd ? [2, 0xfd] : [4, 0x1_0000];
    const length = this.integer(bytes);
    if (first === 0xff || length < least) this.fail();
    return length;
  }

  output(): Output {
    return { value: littleEndian(this.raw(8)), script: this.bytes() };
  }
}

export const encodeInteger = (value: number | bigint, bytes: number): Uint8Array =>
  Uint8Array.from({ length: bytes }, (_, i) => Number((BigInt(value) >> BigInt(8 * i)) & 0xffn));

export function withLength(bytes: Uint8Array): Uint8Array {
  const { length } = bytes;
  if (length < 0xfd) return concatBytes(Uint8Array.of(length), bytes);
  const [prefix, size] = length < 0x1_0000 ? [0xfd, 2] : [0xfe, 4];
  return concatBytes(Uint8Array.of(prefix), encodeInteger(length, size), bytes);
}

export const encodeOutput = ({ value, script }: Output): Uint8Array =>
  concatBytes(encodeInteger(value, 8), withLength(script));

/**
 * Returns undefined unless the encoding is canonical.
 * @param mayHaveWitnesses also accepts the encoding of BIP 144, and skips the witnesses.
 */
export function decodeTransaction(
  bytes: Uint8Array,
  mayHaveWitnesses = false,
): Transaction | undefined {
  const reader = new BitcoinReader(bytes);
  const version = reader.raw(4);
  const hasWitnesses = mayHaveWitnesses && reader.peek() === 0;
  if (hasWitnesses) reader.raw(2);
  const inputs = reader.list(() => ({
    outpoint: reader.raw(36),
    scriptSig: reader.bytes(),
    sequence: reader.raw(4),
  }));
  const outputs = reader.list(() => reader.output());
  if (hasWitnesses) reader.repeat(inputs.length, () => reader.list(() => reader.bytes()));
  const lockTime = reader.raw(4);
  return reader.complete ? { version, inputs, outputs, lockTime } : undefined;
}

const hashAll = (parts: readonly Uint8Array[]): Uint8Array =>
  parts.reduce((hash, part) => hash.update(part), sha256.create()).digest();

const TAP_SIGHASH = sha256(utf8ToBytes('TapSighash'));
const [EPOCH, KEY_PATH_WITHOUT_ANNEX] = [0, 0];

/** `SIGHASH_DEFAULT` and `SIGHASH_ALL`. Every other type leaves outputs or input amounts open. */
export const COMPLETE_SIGHASH_TYPES: readonly number[] = [0, 1];

/**
 * Hashes the transaction once, and returns a function that takes constant time for each input. Its
 * `type` must be one of {@link COMPLETE_SIGHASH_TYPES}.
 * @param spent the output that each input spends.
 */
export function sighashesOf(
  { version, inputs, outputs, lockTime }: Transaction,
  spent: readonly Output[],
): (index: number, type: number) => Uint8Array {
  const common = concatBytes(
    version,
    lockTime,
    hashAll(inputs.map(({ outpoint }) => outpoint)),
    hashAll(spent.map(({ value }) => encodeInteger(value, 8))),
    hashAll(spent.map(({ script }) => withLength(script))),
    hashAll(inputs.map(({ sequence }) => sequence)),
    hashAll(outputs.map(encodeOutput)),
    Uint8Array.of(KEY_PATH_WITHOUT_ANNEX),
  );
  return (index, type) =>
    hashAll([
      TAP_SIGHASH,
      TAP_SIGHASH,
      Uint8Array.of(EPOCH, type),
      common,
      encodeInteger(index, 4),
    ]);
}
