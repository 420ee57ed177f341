/**
 * The part of a signing request that only the inputs of a Bitcoin transaction have. A PSBT becomes one
 * request for each of the key's inputs, whose message is the sighash and whose preimage is the PSBT.
 * Every host computes the sighashes itself, and reads any other message as `raw`.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import { equalBytes, toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { type OutputKeyOf, type OwnInput, parsePsbt } from '../../formats/bitcoin/parse.ts';
import { decodePsbt, isPsbt } from '../../formats/bitcoin/psbt.ts';
import type { ParsedMessage } from '../../formats/types.ts';
import { deriveKey, extendedKey } from '../../threshold/derivation/derive.ts';
import { MAX_PATH_INDEX, MAX_PATH_STEPS } from '../../threshold/suite-sizes.ts';
import type { Message } from '../../threshold/types.ts';
import { optionsText } from '../signing-options.ts';
import type { KeyInfo, SigningOptions } from '../types.ts';
import { preimageHash } from './preimage.ts';

type Key = Pick<KeyInfo, 'keyId' | 'suite' | 'groupKey'>;

/** A PSBT as one key reads it. The requests for all its inputs share this object. */
export interface Spend {
  /** SHA-256 of the PSBT, which the user signs and approvers approve. */
  readonly hash: Uint8Array;
  readonly parsed: ParsedMessage;
  /** By their sighash in hex, in the transaction's order. */
  readonly inputs: ReadonlyMap<string, OwnInput>;
}

const outputKeysOf =
  (key: Key): OutputKeyOf =>
  ({ internalKey, path }, merkleRoot) => {
    if (path.length > MAX_PATH_STEPS || path.some((step) => step > MAX_PATH_INDEX))
      return undefined;
    if (!equalBytes(extendedKey(key, path).publicKey.subarray(1), internalKey)) return undefined;
    return deriveKey(key, path, merkleRoot).publicKey.subarray(1);
  };

/** A large PSBT needs several sessions. An error is cached too, because every item would repeat it. */
const recent = new BoundedMap<string, Spend | BzzzError>(16);

function spendOrError(key: Key, psbt: Uint8Array): Spend | BzzzError {
  const hash = preimageHash(psbt);
  const name = [key.keyId, toHex(key.groupKey), toHex(hash)].join();
  let result = recent.get(name);
  try {
    if (result === undefined) {
      const { parsed, inputs } = parsePsbt(decodePsbt(psbt), outputKeysOf(key));
      result = { hash, parsed, inputs: new Map(inputs.map((one) => [toHex(one.sighash), one])) };
    }
  } catch (thrown) {
    if (!(thrown instanceof BzzzError)) throw thrown;
    result = thrown;
  }
  recent.set(name, result);
  return result;
}

/** @throws NOT_SUPPORTED for a key of another suite; the errors of `decodePsbt` and `parsePsbt`. */
export function readSpend(key: Key, psbt: Uint8Array): Spend {
  if (key.suite !== 'secp256k1-tr') {
    throw new BzzzError('NOT_SUPPORTED', `${key.suite} keys cannot sign a PSBT`, {
      hint: 'create a key with --suite secp256k1-tr',
    });
  }
  const result = spendOrError(key, psbt);
  if (result instanceof BzzzError) throw result;
  return result;
}

/** Returns undefined unless the message is the sighash of an input that these options can spend. */
export function spendOf(
  key: Key,
  message: Message,
  preimage: Uint8Array | undefined,
  options: SigningOptions,
): Spend | undefined {
  if (key.suite !== 'secp256k1-tr' || preimage === undefined || !isPsbt(preimage)) return undefined;
  if (!(message instanceof Uint8Array) || message.length !== 32) return undefined;
  const spend = spendOrError(key, preimage);
  if (spend instanceof BzzzError) return undefined;
  const input = spend.inputs.get(toHex(message));
  return input && optionsText(input) === optionsText(options) ? spend : undefined;
}
