/** Builds PSBTs for a key with bitcoinjs-lib, and its scripts with `@scure/btc-signer`. */
import { schnorr } from '@noble/curves/secp256k1.js';
import { taprootTweakPubkey } from '@scure/btc-signer/utils.js';
import { Psbt, Transaction } from 'bitcoinjs-lib';
import type { ClusterId, KeyId } from '../../src/base/brands.ts';
import { parseRules } from '../../src/mpc/policy/formats/rule-text.ts';
import { whyNotAllowed } from '../../src/mpc/policy/formats/rules.ts';
import { readSpend } from '../../src/mpc/policy/psbt-request.ts';
import { type DecodingKey, hashRequest } from '../../src/mpc/policy/request.ts';
import type { SigningOptions } from '../../src/mpc/types.ts';
import { extendedKey } from '../../src/threshold/derivation/derive.ts';

export const KEY: DecodingKey = {
  keyId: '11'.repeat(32) as KeyId,
  purpose: '',
  suite: 'secp256k1-tr',
  groupKey: Uint8Array.of(2, ...schnorr.getPublicKey(new Uint8Array(32).fill(7))),
};

export interface Coin {
  readonly script: Uint8Array;
  readonly value: bigint;
  readonly fields?: object;
}

/** An output of the key at a path, with the fields that say so. */
export function own(path: readonly number[], value: bigint, tree?: Uint8Array, key = KEY): Coin {
  const pubkey = extendedKey(key, path).publicKey.slice(1);
  const [outputKey] = taprootTweakPubkey(pubkey, tree ?? new Uint8Array());
  const masterFingerprint = Uint8Array.of(1, 2, 3, 4);
  const derivation = { pubkey, masterFingerprint, path: ['m', ...path].join('/'), leafHashes: [] };
  return {
    script: Uint8Array.of(0x51, 32, ...outputKey),
    value,
    fields: {
      tapInternalKey: pubkey,
      tapBip32Derivation: [derivation],
      ...(tree && { tapMerkleRoot: tree }),
    },
  };
}

export function psbtOf(inputs: readonly Coin[], outputs: readonly Coin[], network?: string) {
  const psbt = new Psbt();
  // `data` skips the checks that an honest wallet makes.
  for (const [index, { script, value, fields }] of inputs.entries()) {
    const input = { hash: `${'ab'.repeat(31)}cd`, index, sequence: 0xffff_fffd - index };
    psbt.data.addInput({ ...input, witnessUtxo: { script, value }, ...fields });
  }
  for (const { script, value, fields } of outputs)
    psbt.data.addOutput({ script, value, ...fields });
  const key = Uint8Array.of(0xfc, 4, ...Buffer.from('bzzz'), 0);
  if (network) psbt.addUnknownKeyValToGlobal({ key, value: Buffer.from(network) });
  return psbt.toBuffer();
}

/** Decodes a PSBT with bitcoinjs-lib. */
export function reference(bytes: Uint8Array) {
  const { data } = Psbt.fromBuffer(bytes);
  const tx = Transaction.fromBuffer(data.getTransaction());
  const spent = data.inputs.map(({ witnessUtxo }) => witnessUtxo!);
  const [scripts, values] = [spent.map(({ script }) => script), spent.map(({ value }) => value)];
  const sighash = (index: number): Uint8Array =>
    tx.hashForWitnessV1(index, scripts, values, data.inputs[index]?.sighashType ?? 0);
  return { tx, spent, sighash };
}

export const request = (
  message: Uint8Array,
  shown: Uint8Array | undefined,
  options: SigningOptions,
) => hashRequest(KEY, { message, shown, options }, '22' as ClusterId);

/** Returns the first refusal of one of the key's inputs. */
export const refusal = (rules: string, psbt: Uint8Array): string | undefined =>
  [...readSpend(KEY, psbt).inputs.values()]
    .map(({ sighash, path, merkleRoot }) => {
      const parsed = request(sighash, psbt, { path, merkleRoot }).parsed();
      return whyNotAllowed(parseRules(rules.split(' ')), parsed, 0, undefined, { ...KEY, path });
    })
    .find(Boolean);
