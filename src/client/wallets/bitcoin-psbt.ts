/**
 * Signs a PSBT of bitcoinjs-lib with one request. It sends only the fields that the holders need, and
 * verifies the signatures against its own sighashes.
 * @module
 */
import { schnorr } from '@noble/curves/secp256k1.js';
import { BzzzError } from '../../base/errors.ts';
import {
  decodePsbt,
  encodePsbt,
  invalidPsbt,
  type KeyOrigin,
  type PsbtInput,
} from '../../formats/bitcoin/psbt.ts';
import { decodeTransaction, type Output, sighashesOf } from '../../formats/bitcoin/transaction.ts';
import { taprootScript } from '../../formats/bitcoin-address.ts';
import type { BitcoinNetwork } from '../../formats/types.ts';
import { falseSignature } from '../signed-response.ts';
import type { Routes } from '../types.ts';

// bzzz's published declarations are CommonJS, and those of bitcoinjs-lib are an ES module.
export type Psbt = import('bitcoinjs-lib', { with: { 'resolution-mode': 'import' }}).Psbt;
type Input = Psbt['data']['inputs'][number];

/** The key at one path. `publicKey` is its output key. */
export interface Account extends KeyOrigin {
  readonly publicKey: Uint8Array;
}

export interface PsbtSigner {
  readonly keyId: string;
  readonly network: BitcoinNetwork;
  readonly accounts: readonly Account[];
  send(psbt: string): Promise<Routes['POST /v1/sign/psbt']['result']>;
}

function spentBy({ witnessUtxo, nonWitnessUtxo }: Input, vout: number, index: number): Output {
  const spent =
    witnessUtxo ?? (nonWitnessUtxo && decodeTransaction(nonWitnessUtxo, true)?.outputs[vout]);
  if (spent !== undefined) return spent;
  const hint = "add it to every input, because a Taproot signature covers all inputs' amounts";
  throw invalidPsbt(`input ${index} has no witnessUtxo`, hint);
}

/** Returns the PSBT for the holders, in which exactly the inputs to sign and the change have a path. */
function requestOf(psbt: Psbt, { accounts, network }: PsbtSigner): Uint8Array {
  const byScript = new Map(accounts.map((one) => [taprootScript(one.publicKey).toHex(), one]));
  const byKey = new Map(accounts.map((one) => [one.internalKey.toHex(), one]));
  const { txInputs, txOutputs, data } = psbt;
  const inputs = data.inputs.map((input, index): PsbtInput => {
    const spent = spentBy(input, txInputs[index]?.index ?? 0, index);
    const { tapInternalKey, tapMerkleRoot: merkleRoot, sighashType = 0 } = input;
    const origin = byScript.get(spent.script.toHex()) ?? byKey.get(tapInternalKey?.toHex() ?? '');
    const isSigned = input.tapKeySig !== undefined || input.finalScriptWitness !== undefined;
    return { spent, sighashType, ...(origin && !isSigned && { origin, merkleRoot }) };
  });
  if (!inputs.some(({ origin }) => origin)) {
    throw new BzzzError('BAD_REQUEST', 'the PSBT has no unsigned input of this signer', {
      hint: "set an input's witnessUtxo.script to the signer's output, or name its path in `paths`",
    });
  }
  const origins = txOutputs.map(({ script }) => byScript.get(script.toHex()));
  return encodePsbt(data.getTransaction(), { network, inputs, origins });
}

const isSignature = (hex: unknown): hex is string =>
  typeof hex === 'string' && /^[\da-f]{128,130}$/.test(hex);

/**
 * Adds a `tapKeySig` to all of the signer's inputs, or to none.
 * @throws BAD_REQUEST; BAD_MESSAGE for a false signature; CONFLICT if the PSBT changes meanwhile; the
 * errors of `send`.
 */
export async function signPsbt(psbt: Psbt, signer: PsbtSigner): Promise<void> {
  const request = requestOf(psbt, signer);
  const { transaction, inputs } = decodePsbt(request);
  const { signatures } = Object(await signer.send(request.toBase64()));
  const given = new Map<unknown, unknown>(
    Array.isArray(signatures) ? signatures.map((one) => [one?.input, one?.signature]) : [],
  );
  const sighashOf = sighashesOf(
    transaction,
    inputs.map(({ spent }) => spent),
  );
  const verified = inputs.flatMap(({ origin, spent, sighashType }, index) => {
    if (origin === undefined) return [];
    const hex = given.get(index);
    if (!isSignature(hex)) throw falseSignature(signer.keyId);
    const signature = Uint8Array.fromHex(hex.slice(0, 128));
    const outputKey = spent.script.subarray(2);
    if (
      outputKey.length !== 32 ||
      !schnorr.verify(signature, sighashOf(index, sighashType), outputKey)
    )
      throw falseSignature(signer.keyId);
    return [
      { index, tapKeySig: sighashType ? Uint8Array.of(...signature, sighashType) : signature },
    ];
  });
  if (requestOf(psbt, signer).toHex() !== request.toHex()) {
    throw new BzzzError('CONFLICT', 'the PSBT was changed while it was being signed', {
      hint: 'await signPsbt before you change the PSBT',
    });
  }
  for (const { index, tapKeySig } of verified) psbt.updateInput(index, { tapKeySig });
}
