/**
 * Compares the decoder of PSBTs with bitcoinjs-lib and `@scure/btc-signer`. `BITCOIN_RUNS` sets the
 * number of transactions, each of which is also mutated.
 */
import { HDKey } from '@scure/bip32';
import * as scure from '@scure/btc-signer';
import { address, networks, payments } from 'bitcoinjs-lib';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { BTC, parseAmount } from '../../src/formats/amounts.ts';
import { textsOf } from '../../src/mpc/policy/formats/limit.ts';
import { readSpend, type Spend } from '../../src/mpc/policy/psbt-request.ts';
import { deriveKey, extendedKey } from '../../src/threshold/derivation/derive.ts';
import { type Coin, KEY, own, psbtOf, reference, refusal } from './bitcoin-requests.ts';

const numRuns = Number(process.env.BITCOIN_RUNS ?? 1_000);
const seed = 1;

const bytes = (length: number) => fc.uint8Array({ minLength: length, maxLength: length });
const sum = (coins: readonly { value: bigint }[]) =>
  coins.reduce((all, one) => all + one.value, 0n);

const PATHS = [[0, 0], [0, 7], [1, 2 ** 31 - 1], [3]];
const ADDRESSES = PATHS.map((path) => own(path, 0n));
const TREES = PATHS.map((path, i) => own(path, 0n, new Uint8Array(32).fill(i)));

const witness = (version: number, data: Uint8Array) => ({
  script: Uint8Array.of(version && 0x50 + version, data.length, ...data),
  address: address.toBech32(data, version, 'bc'),
});
const recipient = fc.oneof(
  fc.tuple(fc.constantFrom(payments.p2pkh, payments.p2sh), bytes(20)).map(([kind, hash]) => {
    const { output, address } = kind({ hash });
    return { script: output!, address: address! };
  }),
  fc.oneof(bytes(20), bytes(32)).map((program) => witness(0, program)),
  bytes(32).map((program) => witness(1, program)),
);
const worth = <T extends object>(coin: fc.Arbitrary<T>, min: bigint, max: bigint) =>
  fc.tuple(coin, fc.bigInt(min, max)).map(([one, value]) => ({ ...one, value }));
const ownInput = fc
  .tuple(fc.constantFrom(...ADDRESSES, ...TREES), fc.boolean())
  .map(([coin, isAll]) => ({
    ...coin,
    fields: { ...coin.fields, ...(isAll && { sighashType: 1 }) },
  }));

const payment = fc.record({
  inputs: fc.array(worth(ownInput, 10n ** 13n, 10n ** 14n), { minLength: 1, maxLength: 3 }),
  foreign: fc.array(worth(recipient, 0n, 10n ** 9n), { maxLength: 2 }),
  paid: fc.array(worth(recipient, 0n, 10n ** 12n), { minLength: 1, maxLength: 4 }),
  change: fc.array(worth(fc.constantFrom(...ADDRESSES), 0n, 10n ** 12n), { maxLength: 2 }),
  notes: fc.array(fc.uint8Array({ maxLength: 300, size: 'max' }), { maxLength: 1 }),
  network: fc.constantFrom(undefined, 'mainnet', 'testnet', 'signet', 'regtest'),
});

/** Replaces, inserts or removes a byte. Small values are the likeliest to be valid. */
const mutation = fc.record({
  at: fc.noBias(fc.nat()),
  removed: fc.constantFrom(1, 1, 1, 0),
  added: fc.array(fc.oneof(fc.nat(4), fc.nat(255)), { maxLength: 1 }),
});

/** The script that a wallet would pay for a displayed recipient. */
function scriptOf(text: string, network: string): string {
  const { bech32, pubKeyHash, scriptHash } =
    network === 'mainnet'
      ? networks.bitcoin
      : network === 'regtest'
        ? networks.regtest
        : networks.testnet;
  if (text.startsWith(`${bech32}1`)) {
    const { version, data } = address.fromBech32(text);
    return witness(version, data).script.toHex();
  }
  const { version, hash } = address.fromBase58Check(text);
  expect([pubKeyHash, scriptHash]).toContain(version);
  return (version === pubKeyHash ? payments.p2pkh : payments.p2sh)({ hash }).output!.toHex();
}

const root = new HDKey({ publicKey: KEY.groupKey, chainCode: extendedKey(KEY, []).chainCode });
const changeScripts = new Map<string, string>();
const changeScript = (path: string): string =>
  changeScripts.getOrInsertComputed(path, () =>
    scure.p2tr(root.derive(path).publicKey!.slice(1)).script.toHex(),
  );

/**
 * Keeps the transaction, and each input's witness UTXO and sighash type. Holders skip the fields that no
 * signature depends on, but bitcoinjs-lib refuses a PSBT if one of them is malformed.
 */
function essentials(psbt: Uint8Array): Uint8Array {
  const [view, kept] = [Buffer.from(psbt), [psbt.subarray(0, 5)]];
  const after = (at: number): number =>
    view[at] === 0xfd ? at + 3 + view.readUInt16LE(at + 1) : at + 1 + view[at]!;
  for (let at = 5, map = 0, inputs = 0; at < psbt.length;) {
    const isEnd = view[at] === 0;
    const end = isEnd ? at + 1 : after(after(at));
    const types = map === 0 ? [0] : map <= inputs ? [1, 3] : [];
    const isKept = view[at] === 1 && types.includes(view[at + 1]!);
    if (isEnd || isKept) kept.push(psbt.subarray(at, end));
    // The number of inputs follows the transaction's length and version.
    if (isKept && map === 0) inputs = view[at + (view[at + 2] === 0xfd ? 9 : 7)]!;
    if (isEnd) map++;
    at = end;
  }
  return Buffer.concat(kept);
}

/** Rebuilds the outputs from the displayed lines, and compares everything with the libraries. */
function compare(psbt: Uint8Array, { parsed: { fields }, inputs }: Spend): void {
  const { tx, spent, sighash } = reference(essentials(psbt));
  const read = (lines: unknown, script: (target: string) => string) =>
    textsOf(lines as string[]).map((line) => {
      const [amount = '', target = ''] = line.split(' to ');
      return { value: parseAmount(amount, BTC)!, script: script(target) };
    });
  const paid = read(fields.actions, (target) =>
    target.startsWith('script ')
      ? target.slice(7).replace(/\(empty\)|…/, '')
      : scriptOf(target, String(fields.network)),
  );
  const lines = (coins: readonly { value: bigint; script: string }[]) =>
    coins.map(({ value, script }) => `${value} ${script.slice(0, 190)}`).sort();
  const outputs = tx.outs.map(({ value, script }) => ({ value, script: script.toHex() }));
  expect(lines([...paid, ...read(fields.change, changeScript)])).toEqual(lines(outputs));
  expect([fields.txid, fields.value, fields.fee]).toEqual([
    tx.getId(),
    String(sum(paid)),
    String(sum(spent) - sum(outputs)),
  ]);
  const options = {
    allowUnknownOutputs: true,
    disableScriptCheck: true,
    allowUnknownVersion: true,
  };
  const second = scure.Transaction.fromRaw(tx.toBuffer(), options);
  const [scripts, values] = [spent.map(({ script }) => script), spent.map(({ value }) => value)];
  for (const { index, path, merkleRoot, sighashType, sighash: ours } of inputs.values()) {
    expect(ours.toHex()).toBe(sighash(index).toHex());
    expect(ours.toHex()).toBe(
      second.preimageWitnessV1(index, scripts, sighashType, values).toHex(),
    );
    const signer = deriveKey(KEY, path, merkleRoot).publicKey.subarray(1);
    expect(scripts[index]?.toHex()).toBe(`5120${signer.toHex()}`);
  }
}

it('allows every ordinary payment, and displays what it accepts as the libraries read it', async () => {
  let accepted = 0;
  const edits = fc.array(mutation, { minLength: 1, maxLength: 2 });
  const property = fc.property(payment, edits, (one, changes) => {
    const notes = one.notes.map(
      (data): Coin => ({ script: Uint8Array.of(0x6a, ...data), value: 0n }),
    );
    const [inputs, outputs] = [
      [...one.foreign, ...one.inputs],
      [...one.paid, ...notes, ...one.change],
    ];
    const psbt = psbtOf(inputs, outputs, one.network);
    const to = one.paid.map(({ address }) => `to=${address}`);
    const limits = [...to, `value=${sum(one.paid)}sat`, `fee=${sum(inputs) - sum(outputs)}sat`];
    expect(refusal(`btc-tx:${limits},path=m/*/*,path=m/3`, psbt)).toBeUndefined();
    expect(readSpend(KEY, psbt).inputs.size).toBe(one.inputs.length);
    compare(psbt, readSpend(KEY, psbt));

    const mutated = Uint8Array.from(
      changes.reduce(
        (all, { at, removed, added }) => all.toSpliced(at % all.length, removed, ...added),
        [...psbt],
      ),
    );
    let spend: Spend;
    try {
      spend = readSpend(KEY, mutated);
    } catch (thrown) {
      expect(thrown).toBeInstanceOf(BzzzError);
      return;
    }
    accepted++;
    compare(mutated, spend);
  });
  // Shrinking a counterexample takes far longer than the run.
  await fc.assert(property, { numRuns, seed, endOnFailure: true });
  expect(accepted).toBeGreaterThan(numRuns / 20);
}, 3_600_000);
