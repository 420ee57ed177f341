/**
 * The wallet adapters with the mock backend, judged by the wallets' own libraries. It runs in a process
 * of its own, because bitcoinjs-lib and bitcore-lib have global state.
 */
import * as kit from '@solana/kit';
import { initEccLib, networks, opcodes, Psbt, payments, script, Transaction } from 'bitcoinjs-lib';
import * as ecc from 'tiny-secp256k1';
import * as viem from 'viem';
import { publicKeyToAddress } from 'viem/accounts';
import { mainnet } from 'viem/chains';
import { recoverAuthorizationAddress } from 'viem/utils';
import { afterAll, describe, expect, it } from 'vitest';
import { sha256 } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { connect } from '../../src/client/node/connect.ts';
import type { Connector, SignOptions } from '../../src/client/types.ts';
import { taprootSigner } from '../../src/client/wallets/bitcoin.ts';
import type { WalletClient } from '../../src/client/wallets/derived-signer.ts';
import { solanaSigner } from '../../src/client/wallets/solana.ts';
import { viemAccount } from '../../src/client/wallets/viem.ts';
import { decodePsbt } from '../../src/formats/bitcoin/psbt.ts';
import { parseKeccakMessage } from '../../src/formats/ethereum/parse.ts';
import { checkSpend } from '../support/taproot-spend.ts';

initEccLib(ecc);
const mock = connect({ backend: 'mock' });
afterAll(() => mock.close());
const ethereum = await mock.createKey('ethereum', { suite: 'ecdsa-secp256k1' });
const solana = await mock.createKey('solana', { suite: 'ed25519' });
const bitcoin = await mock.createKey('bitcoin', { suite: 'secp256k1-tr' });
const path = 'm/0/42';

/** A client that records its requests. */
function recording() {
  const lookups: string[] = [];
  const requests: (SignOptions & { key: string; message: Uint8Array })[] = [];
  const client: WalletClient & Pick<Connector, 'call'> = {
    call: (route, input) => mock.call(route, input),
    key(name) {
      lookups.push(name);
      return mock.key(name);
    },
    sign(key, message, options) {
      requests.push({ ...options, key, message: message as Uint8Array });
      return mock.sign(key, message, options);
    },
  };
  return { client, lookups, requests };
}

const paidBy = (payer: kit.TransactionSigner, digit = '1') =>
  kit.pipe(
    kit.createTransactionMessage({ version: 0 }),
    (draft) => kit.setTransactionMessageFeePayerSigner(payer, draft),
    (draft) =>
      kit.setTransactionMessageLifetimeUsingBlockhash(
        { blockhash: kit.blockhash('1'.repeat(31) + digit), lastValidBlockHeight: 0n },
        draft,
      ),
  );

describe.each([
  { create: viemAccount, key: ethereum, other: solana },
  { create: solanaSigner, key: solana, other: bitcoin },
  { create: taprootSigner, key: bitcoin, other: ethereum },
])('the adapter for $key.name', ({ create, key, other }) => {
  it('looks a key up once for any number of customers, and not at all if given the key', async () => {
    const { client, lookups } = recording();
    const signers = await Promise.all(
      [0, 1, 2].map((customer) => create(client, key.name, { path: `m/0/${customer}` })),
    );
    signers.push(await create(client, key.name, { path }));
    expect(new Set(signers.map(({ address }) => address)).size).toBe(4);
    expect((await create(client, key, { path })).address).toBe(signers[3]?.address);
    expect(lookups).toEqual([key.name]);
  });

  it('names the suite of a wrong key', async () => {
    await expect(create(mock, other.name, { path })).rejects.toMatchObject({
      name: 'BzzzError',
      message: expect.stringContaining(other.suite),
    });
  });

  it.each([
    [undefined, /"path" is required/],
    [{ Path: path }, /unknown option "Path"/],
    [{ path: 'm/0/undefined' }, /invalid derivation path/],
    [{ path: "m/44'/0" }, /hardened/],
    [{ path, timeout: 1 }, /unknown option "timeout"/],
  ])('rejects the options %j', async (options, message) => {
    await expect(create(mock, key, options as never)).rejects.toThrow(message);
  });
});

describe('a signer', () => {
  const message = { message: 'hello' };

  it("signs by the key's ID, with its options", async () => {
    const { client, requests } = recording();
    const options = { path, timeoutMs: 1_234, meta: 'invoice 7' };
    await (await viemAccount(client, 'ethereum', options)).signMessage(message);
    expect(requests).toMatchObject([{ key: ethereum.keyId, ...options }]);
  });

  it('repeats a lookup that has failed', async () => {
    await expect(solanaSigner(mock, 'later', { path })).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
    await mock.createKey('later');
    await solanaSigner(mock, 'later', { path });
  });

  it('lets one caller abort a shared lookup without failing the others', async () => {
    const { client } = recording();
    const caller = new AbortController();
    const aborted = viemAccount(client, 'ethereum', { path, signal: caller.signal });
    const other = viemAccount(client, 'ethereum', { path });
    caller.abort();
    await expect(aborted).rejects.toMatchObject({ code: 'INTERRUPTED' });
    await other;
  });

  it('stops signing when its signal aborts', async () => {
    const caller = new AbortController();
    const account = await viemAccount(mock, ethereum, { path, signal: caller.signal });
    caller.abort();
    await expect(account.signMessage(message)).rejects.toMatchObject({ code: 'INTERRUPTED' });
  });

  it('fails if the stored ID and public key are of different keys', async () => {
    const { keyId } = await mock.createKey('second', { suite: 'ecdsa-secp256k1' });
    const account = await viemAccount(mock, { ...ethereum, keyId }, { path });
    await expect(account.signMessage(message)).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it.each([undefined, {}, Promise.resolve(ethereum)])('rejects the key %s', async (key) => {
    await expect(viemAccount(mock, key as never, { path })).rejects.toThrow('invalid key');
  });
});

describe("a refusal reaches the caller through the wallet library's client", async () => {
  const refusal = new BzzzError('REFUSED_BY_POLICY', 'the value exceeds the limit');
  const client = { ...recording().client, sign: () => Promise.reject(refusal) };
  const account = await viemAccount(client, ethereum, { path });
  const transport = viem.custom({ request: async () => '0x1' });
  const wallet = viem.createWalletClient({ account, chain: mainnet, transport });
  const { address } = account;
  const fees = { nonce: 0, gas: 60_000n, maxFeePerGas: 9n, maxPriorityFeePerGas: 1n };
  const transfer = { abi: viem.erc20Abi, functionName: 'transfer', args: [address, 1n] } as const;

  it.each(
    Object.entries({
      sendTransaction: () => wallet.sendTransaction({ ...fees, to: address }),
      writeContract: () => wallet.writeContract({ ...fees, ...transfer, address }),
      deployContract: () => wallet.deployContract({ ...fees, abi: [], bytecode: '0x00' }),
      signTransaction: () => wallet.signTransaction({ ...fees, to: address }),
      signMessage: () => wallet.signMessage({ message: 'hello' }),
      signTypedData: () =>
        wallet.signTypedData({ types: {}, primaryType: 'EIP712Domain' } as never),
      signAuthorization: () => wallet.signAuthorization({ address, nonce: 0 }),
      sign: () => account.sign({ hash: viem.zeroHash }),
    }),
  )("viem's %s", async (_, action) => {
    const error = await action().catch((thrown) => thrown);
    expect(error.message).toContain(refusal.message);
    expect(error.walk((cause: unknown) => cause instanceof BzzzError)).toBe(refusal);
  });

  it("@solana/kit's signTransactionMessageWithSigners", async () => {
    const message = paidBy(await solanaSigner(client, solana, { path }));
    await expect(kit.signTransactionMessageWithSigners(message)).rejects.toBe(refusal);
  });

  it("bitcoinjs-lib's signInputAsync", async () => {
    const signer = await taprootSigner(client, bitcoin, { path });
    const { output: script, tapInternalKey } = signer;
    const witnessUtxo = { script, value: 1_000n };
    const psbt = new Psbt()
      .addInput({ hash: 'ab'.repeat(32), index: 0, witnessUtxo, tapInternalKey })
      .addOutput({ script, value: 500n });
    await expect(psbt.signInputAsync(0, signer)).rejects.toBe(refusal);
  });
});

describe('viemAccount', async () => {
  const { client, requests } = recording();
  const account = await viemAccount(client, ethereum, { path });
  const to = '0x000000000000000000000000000000000000dEaD';
  const base = { chainId: 1, to, value: 5n, nonce: 3, gas: 21_000n } as const;
  const fees = { maxFeePerGas: 9n, maxPriorityFeePerGas: 1n };

  /** The format that the holders would find in the latest request. */
  function latestFormat(): string {
    const { message, shown, hash } = requests.at(-1)!;
    expect(hash).toBe('keccak256');
    const input = { message, preimage: shown, messageHash: sha256(message) };
    return parseKeccakMessage('ecdsa-secp256k1', input as never).form;
  }
  const senderOf = (signed: viem.Hex) =>
    viem.recoverTransactionAddress({ serializedTransaction: signed as viem.TransactionSerialized });

  it.each([path, 'm'])(
    'has the address that the cluster exports for %s, and signs',
    async (path) => {
      const one: viem.LocalAccount = await viemAccount(mock, ethereum, { path });
      const address = await mock.exportKey('ethereum', 'ethereum', { path });
      expect([one.address, publicKeyToAddress(one.publicKey)]).toEqual([address, address]);
      expect(await senderOf(await one.signTransaction({ ...base, ...fees }))).toBe(address);
    },
  );

  it.each([
    ['legacy', 'eth-tx', { gasPrice: 9n }],
    ['eip2930', 'eth-tx', { gasPrice: 9n, accessList: [{ address: to, storageKeys: [] }] }],
    ['eip1559', 'eth-tx', fees],
    [
      'eip4844',
      'raw',
      { ...fees, maxFeePerBlobGas: 1n, blobVersionedHashes: [`0x01${'0'.repeat(62)}`] },
    ],
    [
      'eip7702',
      'raw',
      {
        ...fees,
        authorizationList: [await account.signAuthorization({ address: to, chainId: 1, nonce: 4 })],
      },
    ],
  ])('signs a transaction of type %s, which the holders read as %s', async (type, format, more) => {
    // Both parities occur, except with a probability of 2^-7.
    for (let nonce = 0; nonce < 8; nonce++) {
      const signed = await account.signTransaction({ ...base, ...more, nonce } as never);
      expect(viem.parseTransaction(signed)).toMatchObject({ type, value: 5n });
      expect(await senderOf(signed)).toBe(account.address);
    }
    expect(latestFormat()).toBe(format);
  });

  it('keeps the blobs in a transaction, but out of its signature', async () => {
    const blobVersionedHashes = [`0x01${'0'.repeat(62)}`] as const;
    const bare = { ...base, ...fees, maxFeePerBlobGas: 1n, blobVersionedHashes };
    const sidecars = [{ blob: '0xb10b', commitment: '0xc0', proof: '0xd0' }] as const;
    const signed = viem.parseTransaction(await account.signTransaction({ ...bare, sidecars }));
    expect(signed.sidecars).toEqual(sidecars);
    expect(viem.toHex(requests.at(-1)!.message)).toBe(viem.serializeTransaction(bare));
  });

  it('replaces the signature of a parsed transaction', async () => {
    const parsed = viem.parseTransaction(await account.signTransaction({ ...base, ...fees }));
    const signed = await account.signTransaction({ ...parsed, nonce: 4 });
    expect(await senderOf(signed)).toBe(account.address);
  });

  it("uses a chain's own serializer", async () => {
    const serializer = (_: unknown, signature?: viem.Signature): viem.Hex =>
      signature ? viem.serializeSignature(signature) : '0x7b01';
    const signature = await account.signTransaction({ ...base, ...fees }, { serializer });
    const hash = viem.keccak256('0x7b01');
    expect(await viem.recoverAddress({ hash, signature })).toBe(account.address);
  });

  it.each([
    { address: to, chainId: 0, nonce: 0 },
    { contractAddress: to, chainId: 11155111, nonce: 256 },
  ] as const)('signs the authorization %j', async (request) => {
    const authorization = await account.signAuthorization(request);
    expect(authorization).toMatchObject({ address: to, nonce: request.nonce });
    expect(await recoverAuthorizationAddress({ authorization })).toBe(account.address);
  });

  it.each(['grüße', { raw: '0x6869' }, { raw: Uint8Array.of(104) }] as const)(
    'signs the message %j, which the holders can read',
    async (message) => {
      const signature = await account.signMessage({ message });
      expect(await viem.recoverMessageAddress({ message, signature })).toBe(account.address);
      expect(signature).toMatch(/1[bc]$/);
      expect(latestFormat()).toBe('eth-message');
    },
  );

  it('signs a hash', async () => {
    const hash = viem.keccak256('0x01');
    const signature = await account.sign({ hash });
    expect(await viem.recoverAddress({ hash, signature })).toBe(account.address);
  });

  const types = {
    Order: [
      { name: 'parts', type: 'Part[2][]' },
      { name: 'data', type: 'bytes' },
    ],
    Part: [
      { name: 'to', type: 'address' },
      { name: 'amount', type: 'int256' },
    ],
  };
  const part = { to, amount: -(2n ** 200n) - 1n, unsigned: 'ignored by viem' };
  const order = { parts: [[part, { to, amount: 2 ** 70 }]], data: Uint8Array.of(1, 2) };
  it.each([
    { domain: { name: 'Shop', chainId: 1n, verifyingContract: to }, primaryType: 'Order' },
    { domain: { name: 'Shop', version: undefined }, primaryType: 'EIP712Domain' },
    { primaryType: 'Order' },
  ])('signs typed data, which the holders can read: %#', async (head) => {
    const definition = { ...head, types, message: order } as viem.TypedDataDefinition;
    const signature = await account.signTypedData(definition);
    expect(await viem.recoverTypedDataAddress({ ...definition, signature })).toBe(account.address);
    expect(latestFormat()).toBe('eth-typed');
  });

  it('rejects typed data that viem rejects', async () => {
    const message = { parts: [[part]], data: '0x' };
    await expect(account.signTypedData({ types, primaryType: 'Order', message })).rejects.toThrow(
      /length mismatch/,
    );
  });
});

describe('solanaSigner', async () => {
  const signer = await solanaSigner(mock, solana, { path });
  const isValid = async (address: kit.Address, signature: unknown, bytes: kit.ReadonlyUint8Array) =>
    kit.verifySignature(
      await kit.getPublicKeyFromAddress(address),
      signature as kit.SignatureBytes,
      bytes,
    );

  it.each([path, 'm'])('signs a transaction with the path %s', async (path) => {
    const payer = await solanaSigner(mock, solana, { path });
    const { signatures, messageBytes } = await kit.signTransactionMessageWithSigners(paidBy(payer));
    expect(await isValid(payer.address, signatures[payer.address], messageBytes)).toBe(true);
  });

  it('signs several transactions and messages, in order', async () => {
    const transactions = ['2', '3'].map((digit) => kit.compileTransaction(paidBy(signer, digit)));
    const messages = ['one', 'two'].map((text) => kit.createSignableMessage(text));
    const signed = [
      ...(await signer.signTransactions(transactions as never)),
      ...(await signer.signMessages(messages)),
    ];
    const contents = [
      ...transactions.map((t) => t.messageBytes),
      ...messages.map((m) => m.content),
    ];
    for (const [i, bytes] of contents.entries())
      expect(await isValid(signer.address, signed[i]?.[signer.address], bytes)).toBe(true);
  });

  it("honors a call's abortSignal", async () => {
    const config = { abortSignal: AbortSignal.abort() };
    const transaction = kit.compileTransaction(paidBy(signer));
    for (const call of [
      () => signer.signMessages([kit.createSignableMessage('late')], config),
      () => signer.signTransactions([transaction] as never, config),
    ])
      await expect(call()).rejects.toMatchObject({ code: 'INTERRUPTED' });
  });

  it('refuses a transaction that does not need its signature', async () => {
    const transaction = kit.compileTransaction(paidBy(await kit.generateKeyPairSigner()));
    await expect(signer.signTransactions([transaction] as never)).rejects.toThrow('not a signer');
  });
});

describe('taprootSigner', () => {
  it('has the address and script that bitcoinjs-lib computes from its internal key', async () => {
    for (const network of [undefined, 'testnet', 'regtest'] as const) {
      const signer = await taprootSigner(mock, bitcoin, { path, network });
      const { address, output } = payments.p2tr({
        internalPubkey: signer.tapInternalKey,
        network: networks[network ?? 'bitcoin'],
      });
      expect(signer).toMatchObject({ address, output });
    }
  });

  it('is not affected by a later change of its options', async () => {
    const options = { path };
    const pending = taprootSigner(mock, bitcoin, options);
    options.path = 'm/9';
    expect((await pending).address).toBe((await taprootSigner(mock, bitcoin, { path })).address);
  });

  it('spends the coins of several paths in one transaction', async () => {
    const signers = await Promise.all(
      ['m', 'm/0/1', 'm/0/2', 'm/0/3'].map((path) =>
        taprootSigner(mock, bitcoin, { path, network: 'testnet' }),
      ),
    );
    const psbt = new Psbt();
    for (const [index, { output, tapInternalKey }] of signers.entries()) {
      const witnessUtxo = { script: output, value: 1_000n };
      psbt.addInput({ hash: 'ab'.repeat(32), index, witnessUtxo, tapInternalKey });
    }
    psbt.addOutput({ script: signers[0]!.output, value: 3_500n });
    for (const signer of signers) await psbt.signAllInputsAsync(signer);
    const hex = psbt.finalizeAllInputs().extractTransaction().toHex();
    const validAt = (satoshis: number) =>
      checkSpend(
        hex,
        signers.map(({ address }) => ({ address, satoshis })),
      ).valid;
    expect(validAt(1_000)).toEqual([true, true, true, true]);
    expect(validAt(1_001)).toEqual([false, false, false, false]);
  });

  describe('signPsbt', async () => {
    const at = (path: string) => taprootSigner(mock, bitcoin, { path, network: 'testnet' });
    const [root, signer, other] = await Promise.all([at('m'), at(path), at('m/1/0')]);
    const network = networks.testnet;
    const spending = (...inputs: readonly { output?: Uint8Array | undefined }[]) => {
      const psbt = new Psbt({ network });
      for (const [index, { output, ...fields }] of inputs.entries()) {
        const witnessUtxo = { script: output!, value: 1_000n };
        psbt.addInput({ hash: 'ab'.repeat(32), index, witnessUtxo, ...fields });
      }
      return psbt.addOutput({ address: other.address, value: 900n });
    };
    const own = { output: signer.output };
    const through = (call: (route: never, input: never) => Promise<unknown>, options = {}) =>
      taprootSigner({ ...recording().client, call } as never, bitcoin, { path, ...options });

    it('spends every output whose internal key it provides, at several paths', async () => {
      const coins = [root, signer].flatMap(({ output, tapInternalKey }) => {
        const leaf = { output: script.compile([tapInternalKey, opcodes.OP_CHECKSIG]) };
        const tree = payments.p2tr({ internalPubkey: tapInternalKey, scriptTree: leaf });
        const plain = payments.p2tr({ internalPubkey: tapInternalKey });
        return [
          { output, sighashType: Transaction.SIGHASH_ALL },
          { output: plain.output, tapInternalKey },
          { output: tree.output, tapInternalKey, tapMerkleRoot: tree.hash },
        ];
      });
      const psbt = await signer.signPsbt(spending(...coins), { paths: ['m'] });
      const spent = coins.map(({ output }) => ({
        address: payments.p2tr({ output: output!, network }).address!,
        satoshis: 1_000,
      }));
      const hex = psbt.finalizeAllInputs().extractTransaction().toHex();
      expect(checkSpend(hex, spent).valid).toEqual(coins.map(() => true));
    });

    it('names its change in one request, and leaves foreign and signed inputs alone', async () => {
      const bodies: { psbt: string }[] = [];
      const recorded = await through(
        (route, input) => {
          bodies.push(Object(input).body);
          return mock.call(route, input);
        },
        { meta: 'invoice 7', timeoutMs: 999.5, network: 'regtest' },
      );
      const earlier = new Transaction();
      earlier.addInput(new Uint8Array(32).fill(1), 0);
      earlier.setWitness(0, [Uint8Array.of(1)]);
      earlier.addOutput(payments.p2pkh({ hash: new Uint8Array(20) }).output!, 5n);
      const psbt = spending(own, { output: root.output }, own);
      psbt.addInput({ hash: earlier.getHash(), index: 0, nonWitnessUtxo: earlier.toBuffer() });
      psbt.updateInput(2, { tapKeySig: new Uint8Array(64) });
      await recorded.signPsbt(psbt, { paths: ['m/1/0'] });
      expect(psbt.data.inputs.map(({ tapKeySig }) => tapKeySig?.some(Boolean))).toEqual([
        true,
        undefined,
        false,
        undefined,
      ]);
      expect(bodies).toMatchObject([{ key: bitcoin.keyId, meta: 'invoice 7', timeoutMs: 1_000 }]);
      expect(decodePsbt(Uint8Array.fromBase64(bodies[0]!.psbt))).toMatchObject({
        network: 'regtest',
        origins: [{ path: [1, 0] }],
        inputs: [{}, {}, {}, { spent: { value: 5n } }],
      });
    });

    it.each([
      [() => spending({ output: other.output }), {}, 'no unsigned input of this signer'],
      [() => spending({ ...own, sighashType: 0x81 } as never), {}, 'input amounts open'],
      [() => spending(own).addInput({ hash: 'cd'.repeat(32), index: 0 }), {}, 'input 1 has no'],
      [
        () => spending({ output: other.output, tapInternalKey: signer.tapInternalKey } as never),
        {},
        'spends another script',
      ],
      [() => spending(own).toBase64(), {}, 'invalid PSBT'],
      [() => spending(own), { path }, 'unknown option "path"'],
      [() => spending(own), { paths: ["m/86'"] }, 'hardened'],
    ])('explains mistake %#', async (build, options, message) => {
      await expect(signer.signPsbt(build() as Psbt, options as never)).rejects.toMatchObject({
        code: 'BAD_REQUEST',
        message: expect.stringContaining(message),
      });
    });

    type Signatures = { input: number; signature: string }[];
    it.each([
      (all: Signatures) => all.slice(0, 1),
      (all: Signatures) => all.map((one) => ({ ...one, signature: all[0]!.signature })),
      () => 7,
    ])('adds no signature if one is false (%#)', async (lie) => {
      const deceived = await through(async (route, input) => ({
        signatures: lie(Object(await mock.call(route, input)).signatures),
      }));
      const psbt = spending(own, own);
      await expect(deceived.signPsbt(psbt)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
      expect(psbt.data.inputs.filter(({ tapKeySig }) => tapKeySig)).toEqual([]);
    });

    it('reports a refusal, an abort and a change of the PSBT', async () => {
      const refusal = new BzzzError('REFUSED_BY_POLICY', 'the value exceeds the limit');
      const refused = await through(() => Promise.reject(refusal));
      await expect(refused.signPsbt(spending(own))).rejects.toBe(refusal);
      const caller = new AbortController();
      const aborted = await taprootSigner(mock, bitcoin, { path, signal: caller.signal });
      caller.abort();
      await expect(aborted.signPsbt(spending(own))).rejects.toMatchObject({ code: 'INTERRUPTED' });
      const psbt = spending(own);
      const pending = signer.signPsbt(psbt);
      psbt.addOutput({ address: root.address, value: 1n });
      await expect(pending).rejects.toMatchObject({ code: 'CONFLICT' });
    });
  });

  it('refuses to sign with ECDSA', async () => {
    const signer = await taprootSigner(mock, bitcoin, { path });
    await expect(signer.sign(new Uint8Array(32))).rejects.toBeInstanceOf(BzzzError);
  });
});
