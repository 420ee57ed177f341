/**
 * Works out which inputs of a PSBT a key can spend and what they pay, as the format `btc-tx`.
 *
 * A requester can hide that an input is the key's, and have it signed later. The amounts therefore
 * cover the whole transaction, and are upper bounds if others pay too. A false amount of an input gains
 * nothing, because it makes every signature invalid.
 * @module
 */
import { equalBytes } from '../../base/bytes.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { BTC, formatAmount } from '../amounts.ts';
import { addressOf, taprootScript } from '../bitcoin-address.ts';
import { truncate } from '../display-text.ts';
import type { ParsedMessage } from '../types.ts';
import { invalidPsbt, type KeyOrigin, type Psbt, type PsbtInput, sumOf } from './psbt.ts';
import { COMPLETE_SIGHASH_TYPES, type Output, sighashesOf } from './transaction.ts';

/**
 * Returns the x-only output key for an origin, or undefined if the origin is another key's.
 * @param merkleRoot selects a tweak as in BIP 341, where it is empty without a script tree. If it is
 * absent, the result is the key of the path's own address.
 */
export type OutputKeyOf = (origin: KeyOrigin, merkleRoot?: Uint8Array) => Uint8Array | undefined;

export interface OwnInput {
  readonly index: number;
  readonly path: readonly number[];
  /** Absent if the input spends the path's own address. */
  readonly merkleRoot?: Uint8Array;
  readonly sighashType: number;
  readonly sighash: Uint8Array;
}

const OP_RETURN = 0x6a;
/** Must equal `MAX_PATH_STEPS`, which this layer cannot import. Longer paths are never derived. */
const MAX_STEPS = 8;
/** Stands for the recipient of an output without an address. No rule can list it. */
const NO_ADDRESS = 'a script without an address';

const btc = (amount: bigint): string => formatAmount(amount, BTC);
const pathText = ({ path }: Pick<KeyOrigin, 'path'>): string => ['m', ...path].join('/');

const paysTo = ({ script }: Output, outputKey: Uint8Array | undefined): boolean =>
  outputKey !== undefined && equalBytes(script, taprootScript(outputKey));

/** Returns undefined for another key's input. */
function signerOf(
  { spent, origin, sighashType, merkleRoot = new Uint8Array() }: PsbtInput,
  index: number,
  outputKeyOf: OutputKeyOf,
): Pick<OwnInput, 'path' | 'merkleRoot'> | undefined {
  const usual = origin && outputKeyOf(origin);
  if (origin === undefined || usual === undefined) return undefined;
  if (!COMPLETE_SIGHASH_TYPES.includes(sighashType)) {
    throw invalidPsbt(
      `the sighash type 0x${sighashType.toString(16)} of input ${index} leaves outputs or input amounts open`,
      'use SIGHASH_DEFAULT or SIGHASH_ALL',
    );
  }
  if (paysTo(spent, usual)) return { path: origin.path };
  if (paysTo(spent, outputKeyOf(origin, merkleRoot))) return { path: origin.path, merkleRoot };
  throw invalidPsbt(
    `input ${index} has the internal key of ${pathText(origin)}, but spends another script`,
    "check its witness UTXO, and set the input's Merkle root if it has a script tree",
  );
}

function describe(psbt: Psbt, own: readonly OwnInput[], outputKeyOf: OutputKeyOf): ParsedMessage {
  const { txid, network, inputs, origins, transaction } = psbt;
  const outputs = transaction.outputs.map((output, i) => {
    const origin = origins[i];
    const changePath = origin && paysTo(output, outputKeyOf(origin)) ? pathText(origin) : undefined;
    return { ...output, changePath, address: addressOf(output.script, network) };
  });
  const change = outputs.filter(({ changePath }) => changePath !== undefined);
  const others = outputs.filter(({ changePath }) => changePath === undefined);
  // Nobody receives an OP_RETURN without a value.
  const payments = others.filter(({ value, script }) => value > 0n || script[0] !== OP_RETURN);
  const value = sumOf(payments);
  const fee = sumOf(inputs.map(({ spent }) => spent)) - sumOf(outputs);
  const to = payments.map(({ address = NO_ADDRESS }) => address);
  const recipients = to.length > 1 ? counted(to.length, 'output') : to[0];
  const what = recipients === undefined ? 'only change' : `${btc(value)} to ${recipients}`;
  const caveat = network === 'mainnet' ? '' : ` (${network}, but also valid on mainnet)`;
  return {
    form: 'btc-tx',
    text: `Bitcoin${caveat}: ${what}, fee ${btc(fee)}`,
    // The amounts are decimal strings, as for the other chains.
    fields: {
      txid,
      network,
      // The largest come first, so that thousands of empty outputs cannot bury them.
      actions: others
        .toSorted((a, b) => Number(b.value - a.value))
        .map(
          ({ value, address, script }) =>
            `${btc(value)} to ${address ?? `script ${truncate(script.toHex(), 200) || '(empty)'}`}`,
        ),
      to,
      value: String(value),
      fee: String(fee),
      change: change.map(({ value, changePath }) => `${btc(value)} to ${changePath}`),
      changePaths: [...new Set(change.flatMap(({ changePath }) => changePath ?? []))],
      inputs: inputs.length,
      ownInputs: own.length,
      inputPaths: [...new Set(own.map(pathText))],
    },
  };
}

/** Runs before any key is derived. @throws TOO_LARGE. */
function checkPaths({ inputs, origins }: Psbt): void {
  const check = (count: number, limit: number, what: string): void => {
    if (count <= limit) return;
    const message = `the PSBT has ${count} ${what}, which exceeds the limit of ${limit}`;
    throw new BzzzError('TOO_LARGE', message, { hint: 'split the transaction' });
  };
  const ofOutputs = origins.flatMap((origin) => origin ?? []);
  const all = [...inputs.flatMap(({ origin }) => origin ?? []), ...ofOutputs];
  check(all.length, LIMITS.psbtPaths, 'inputs and outputs with a path');
  check(new Set(ofOutputs.map(pathText)).size, LIMITS.psbtChangePaths, 'paths for change');
  const steps = all.flatMap(({ path }) =>
    path.slice(0, MAX_STEPS).map((_, i) => path.slice(0, i + 1).join()),
  );
  check(new Set(steps).size, LIMITS.psbtDerivations, 'distinct steps in its paths');
}

/**
 * @throws TOO_LARGE; BAD_REQUEST if the key has no input, or cannot sign one of its inputs.
 */
export function parsePsbt(
  psbt: Psbt,
  outputKeyOf: OutputKeyOf,
): { readonly inputs: readonly OwnInput[]; readonly parsed: ParsedMessage } {
  checkPaths(psbt);
  const sighashOf = sighashesOf(
    psbt.transaction,
    psbt.inputs.map(({ spent }) => spent),
  );
  const inputs = psbt.inputs.flatMap((input, index) => {
    const signer = signerOf(input, index, outputKeyOf);
    const { sighashType } = input;
    return signer
      ? [{ ...signer, index, sighashType, sighash: sighashOf(index, sighashType) }]
      : [];
  });
  if (inputs.length > 0) return { inputs, parsed: describe(psbt, inputs, outputKeyOf) };
  throw invalidPsbt(
    'none of its inputs belongs to the key',
    "check the key, and give each of its inputs the internal key and that key's derivation path",
  );
}
