/**
 * Reads and writes the fields of a PSBT of version 0 (BIP 174, BIP 371) that a key path spend needs.
 * Other fields have no effect on a signature, and are skipped. It also runs in browsers.
 * @module
 */
import { sha256 } from '@noble/hashes/sha2.js';
import { concatBytes, utf8ToBytes } from '@noble/hashes/utils.js';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { BITCOIN_NETWORKS, type BitcoinNetwork } from '../types.ts';
import {
  BitcoinReader,
  decodeTransaction,
  encodeInteger,
  encodeOutput,
  type Output,
  type Transaction,
  withLength,
} from './transaction.ts';

/** The requester's claim that an input or output has this internal key, which is at this path. */
export interface KeyOrigin {
  readonly internalKey: Uint8Array;
  readonly path: readonly number[];
}

export interface PsbtInput {
  readonly spent: Output;
  readonly sighashType: number;
  readonly origin?: KeyOrigin | undefined;
  readonly merkleRoot?: Uint8Array | undefined;
}

export interface Psbt {
  readonly txid: string;
  readonly transaction: Transaction;
  /** Only the requester's claim, because a signature is valid on every network. */
  readonly network: BitcoinNetwork;
  readonly inputs: readonly PsbtInput[];
  /** One for each output. */
  readonly origins: readonly (KeyOrigin | undefined)[];
}

const MAGIC = Uint8Array.of(...utf8ToBytes('psbt'), 0xff);
/** The keys of the fields, in hex. That of the network is proprietary, with the prefix `bzzz`. */
const GLOBAL = { transaction: '00', version: 'fb', network: 'fc04627a7a7a00' };
const INPUT = { spent: '01', sighashType: '03', derivation: '16', key: '17', merkleRoot: '18' };
const OUTPUT = { key: '05', derivation: '07' };
type OriginKeys = typeof OUTPUT;

const FINGERPRINT_BYTES = 4;
const MAX_SATOSHIS = 21_000_000n * 100_000_000n;

type Fields = ReadonlyMap<string, Uint8Array>;

export const isPsbt = (bytes: Uint8Array): boolean => MAGIC.every((byte, i) => bytes[i] === byte);

export const invalidPsbt = (problem: string, hint = 'correct the PSBT'): BzzzError =>
  new BzzzError('BAD_REQUEST', `invalid PSBT: ${problem}`, { hint });

function readFields(reader: BitcoinReader): Fields {
  const fields = new Map<string, Uint8Array>();
  for (let key = reader.bytes().toHex(); key !== ''; key = reader.bytes().toHex()) {
    if (fields.has(key)) reader.fail();
    fields.set(key, reader.bytes());
  }
  return fields;
}

/** Returns undefined if the field is absent. @throws BAD_REQUEST unless `read` consumes all of it. */
function field<T>(
  bytes: Uint8Array | undefined,
  name: string,
  read: (reader: BitcoinReader) => T,
): T | undefined {
  if (bytes === undefined) return undefined;
  const reader = new BitcoinReader(bytes);
  const value = read(reader);
  if (reader.complete) return value;
  throw invalidPsbt(`the ${name} is malformed`);
}

function readOrigin(fields: Fields, keys: OriginKeys, owner: string): KeyOrigin | undefined {
  const internalKey = field(fields.get(keys.key), `internal key of ${owner}`, (one) => one.raw(32));
  if (internalKey === undefined) return undefined;
  const derivation = fields.get(keys.derivation + internalKey.toHex());
  return field(derivation, `derivation of ${owner}`, (reader) => {
    // The hashes of the scripts that use the key, and the root's fingerprint, precede the path.
    reader.list(() => reader.raw(32));
    reader.raw(FINGERPRINT_BYTES);
    return { internalKey, path: reader.repeat(reader.remaining / 4, () => reader.integer(4)) };
  });
}

function readInput(fields: Fields, index: number): PsbtInput {
  const owner = `input ${index}`;
  const read = <T>(key: string, name: string, value: (reader: BitcoinReader) => T): T | undefined =>
    field(fields.get(key), `${name} of ${owner}`, value);
  const spent = read(INPUT.spent, 'witness UTXO', (reader) => reader.output());
  if (spent === undefined) {
    const hint = "add it to every input, because a Taproot signature covers all inputs' amounts";
    throw invalidPsbt(`${owner} has no witness UTXO`, hint);
  }
  return {
    spent,
    sighashType: read(INPUT.sighashType, 'sighash type', (reader) => reader.integer(4)) ?? 0,
    origin: readOrigin(fields, INPUT, owner),
    merkleRoot: read(INPUT.merkleRoot, 'Merkle root', (reader) => reader.raw(32)),
  };
}

function readNetwork(bytes: Uint8Array | undefined): BitcoinNetwork {
  const name = bytes === undefined ? 'mainnet' : new TextDecoder().decode(bytes);
  const network = BITCOIN_NETWORKS.find((one) => one === name);
  if (network === undefined) throw invalidPsbt('it names an unknown network');
  return network;
}

export const sumOf = (outputs: readonly Output[]): bigint =>
  outputs.reduce((sum, { value }) => sum + value, 0n);

/** @throws TOO_LARGE; BAD_REQUEST unless the encoding is canonical, and the amounts are possible. */
export function decodePsbt(bytes: Uint8Array): Psbt {
  if (bytes.length > LIMITS.psbtBytes) {
    const message = `the PSBT has ${bytes.length} bytes, which exceeds the limit of ${LIMITS.psbtBytes}`;
    throw new BzzzError('TOO_LARGE', message, { hint: 'split the transaction' });
  }
  if (!isPsbt(bytes)) throw invalidPsbt('it does not start with "psbt"');
  const reader = new BitcoinReader(bytes.subarray(MAGIC.length));
  const global = readFields(reader);
  if (field(global.get(GLOBAL.version), 'version', (one) => one.integer(4)))
    throw invalidPsbt('only version 0 is supported', 'convert the PSBT to version 0');
  const encoded = global.get(GLOBAL.transaction) ?? new Uint8Array();
  const transaction = decodeTransaction(encoded);
  if (!transaction || transaction.inputs.some(({ scriptSig }) => scriptSig.length > 0))
    throw invalidPsbt('its unsigned transaction is missing or malformed');
  const { outputs } = transaction;
  const inputFields = transaction.inputs.map(() => readFields(reader));
  const outputFields = outputs.map(() => readFields(reader));
  if (!reader.complete) throw invalidPsbt('it is truncated, or its encoding is not canonical');
  if (inputFields.length === 0 || outputs.length === 0)
    throw invalidPsbt('it needs at least one input and one output');
  if (new Set(transaction.inputs.map(({ outpoint }) => outpoint.toHex())).size < inputFields.length)
    throw invalidPsbt('it spends a coin twice');
  const inputs = inputFields.map(readInput);
  const available = sumOf(inputs.map(({ spent }) => spent));
  if (available > MAX_SATOSHIS) throw invalidPsbt('its inputs exceed 21 million BTC');
  if (sumOf(outputs) > available) throw invalidPsbt('its outputs exceed its inputs');
  return {
    txid: sha256(sha256(encoded)).reverse().toHex(),
    transaction,
    network: readNetwork(global.get(GLOBAL.network)),
    inputs,
    origins: outputFields.map((fields, i) => readOrigin(fields, OUTPUT, `output ${i}`)),
  };
}

type Entry = readonly [key: string, value: Uint8Array | undefined];

const encodeFields = (...entries: readonly Entry[]): Uint8Array =>
  concatBytes(
    ...entries.flatMap(([key, value]) =>
      value === undefined ? [] : [withLength(Uint8Array.fromHex(key)), withLength(value)],
    ),
    Uint8Array.of(0),
  );

/** The derivation has no leaf hashes, and a fingerprint of zero. */
function originEntries(origin: KeyOrigin | undefined, keys: OriginKeys): readonly Entry[] {
  if (origin === undefined) return [];
  const steps = origin.path.map((step) => encodeInteger(step, 4));
  const derivation = concatBytes(new Uint8Array(1 + FINGERPRINT_BYTES), ...steps);
  return [
    [keys.key, origin.internalKey],
    [keys.derivation + origin.internalKey.toHex(), derivation],
  ];
}

/** @param transaction the unsigned transaction. */
export const encodePsbt = (
  transaction: Uint8Array,
  { network, inputs, origins }: Pick<Psbt, 'network' | 'inputs' | 'origins'>,
): Uint8Array =>
  concatBytes(
    MAGIC,
    encodeFields([GLOBAL.transaction, transaction], [GLOBAL.network, utf8ToBytes(network)]),
    ...inputs.map(({ spent, sighashType, origin, merkleRoot }) =>
      encodeFields(
        [INPUT.spent, encodeOutput(spent)],
        [INPUT.sighashType, sighashType === 0 ? undefined : encodeInteger(sighashType, 4)],
        ...originEntries(origin, INPUT),
        [INPUT.merkleRoot, merkleRoot],
      ),
    ),
    ...origins.map((origin) => encodeFields(...originEntries(origin, OUTPUT))),
  );
