/**
 * Local chains that execute signed transactions, and share no code with the signers. They need
 * `.ci/runtimes`. Each `execute` throws if the chain rejects the transaction.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import * as kit from '@solana/kit';
import * as viem from 'viem';
import { until } from './cluster.ts';
import { freePort } from './free-port.ts';
import { TOOLS } from './runtimes.ts';
import { checkSpend, type Output } from './taproot-spend.ts';

const ANVIL = `@foundry-rs/anvil-linux-${process.arch === 'x64' ? 'amd64' : process.arch}/bin/anvil`;
/** These packages' types are not installed with the project's own dependencies. */
const requireTool = createRequire(join(TOOLS, 'index.js'));

/** Foundry's Ethereum node, with the chain ID of Sepolia. */
export class Anvil {
  readonly url: string;
  readonly #child: ChildProcess;
  readonly #client;

  private constructor(url: string, child: ChildProcess) {
    this.url = url;
    this.#child = child;
    this.#client = viem
      .createTestClient({ mode: 'anvil', transport: viem.http(url) })
      .extend(viem.publicActions);
  }

  static async start(env: NodeJS.ProcessEnv): Promise<Anvil> {
    const port = await freePort();
    const args = ['--host', '127.0.0.1', '--port', String(port), '--chain-id', '11155111'];
    const child = spawn(join(TOOLS, ANVIL), args, { env, stdio: ['ignore', 'pipe', 'inherit'] });
    let printed = '';
    child.stdout.on('data', (chunk) => (printed += chunk));
    await until('anvil listens', () => printed.includes('Listening on'));
    return new Anvil(`http://127.0.0.1:${port}`, child);
  }

  async stop(): Promise<void> {
    if (this.#child.kill('SIGTERM')) await once(this.#child, 'close');
  }

  fund(address: viem.Address, wei: bigint): Promise<void> {
    return this.#client.setBalance({ address, value: wei });
  }

  balance(address: string): Promise<bigint> {
    return this.#client.getBalance({ address: address as viem.Address });
  }

  async execute(hex: string): Promise<void> {
    const hash = await this.#client.sendRawTransaction({ serializedTransaction: hex as viem.Hex });
    const { status } = await this.#client.waitForTransactionReceipt({ hash, pollingInterval: 100 });
    if (status !== 'success') throw new Error(`the transaction was ${status}`);
  }
}

/** LiteSVM, which checks signatures, blockhashes and durable nonces. */
export class Solana {
  readonly #litesvm = requireTool('litesvm');
  readonly #svm = new this.#litesvm.LiteSVM();

  fund(address: string, lamports: bigint): void {
    this.#svm.airdrop(address, lamports);
  }

  balance(address: string): bigint {
    return this.#svm.getBalance(address) ?? 0n;
  }

  blockhash(): kit.Blockhash {
    return this.#svm.latestBlockhash();
  }

  expireBlockhash(): void {
    this.#svm.expireBlockhash();
  }

  execute(base64: string): void {
    const transaction = kit.getTransactionDecoder().decode(Buffer.from(base64, 'base64'));
    const result = this.#svm.sendTransaction(transaction);
    if (!(result instanceof this.#litesvm.TransactionMetadata)) throw new Error(String(result));
  }

  /** Creates a nonce account at someone else's expense. */
  async createNonce(authority: string): Promise<{ account: string; nonce: string }> {
    const system = requireTool('@solana-program/system');
    const [payer, account] = [await kit.generateKeyPairSigner(), await kit.generateKeyPairSigner()];
    this.fund(payer.address, 10n ** 9n);
    const instructions = [
      system.getCreateAccountInstruction({
        payer,
        newAccount: account,
        lamports: 10n ** 7n,
        space: system.getNonceSize(),
        programAddress: system.SYSTEM_PROGRAM_ADDRESS,
      }),
      system.getInitializeNonceAccountInstruction({
        nonceAccount: account.address,
        nonceAuthority: authority,
      }),
    ];
    const lifetime = { blockhash: this.blockhash(), lastValidBlockHeight: 0n };
    const message = kit.pipe(
      kit.createTransactionMessage({ version: 0 }),
      (draft) => kit.setTransactionMessageFeePayerSigner(payer, draft),
      (draft) => kit.setTransactionMessageLifetimeUsingBlockhash(lifetime, draft),
      (draft) => kit.appendTransactionMessageInstructions(instructions, draft),
    );
    const signed = await kit.signTransactionMessageWithSigners(message);
    this.execute(kit.getBase64EncodedWireTransaction(signed));
    // A nonce cannot be used in the block that created it.
    this.expireBlockhash();
    const { data } = this.#svm.getAccount(account.address);
    return { account: account.address, nonce: system.getNonceDecoder().decode(data).blockhash };
  }
}

/**
 * A set of unspent Bitcoin outputs. bitcore-lib decodes each transaction, makes the context-free checks,
 * and verifies every witness with its own sighash and Schnorr code. This class checks that the coins
 * exist and cover the outputs. Nothing checks lock times or the relay policy of nodes.
 */
export class BitcoinLedger {
  /** By `TXID:VOUT`. */
  readonly #coins = new Map<string, Output>();

  fund(address: string, txid: string, satoshis: number): void {
    this.#coins.set(`${txid}:0`, { address, satoshis });
  }

  balance(address: string): bigint {
    return BigInt(sumOf([...this.#coins.values()].filter((coin) => coin.address === address)));
  }

  execute(hex: string): void {
    const tx = new (createRequire(import.meta.url)('bitcore-lib').Transaction)(hex);
    const verdict = tx.verify();
    if (verdict !== true) throw new Error(verdict);
    const outpoints: readonly string[] = tx.inputs.map(
      (input: { prevTxId: Uint8Array; outputIndex: number }) =>
        `${input.prevTxId.toHex()}:${input.outputIndex}`,
    );
    const coins = outpoints.flatMap((outpoint) => this.#coins.get(outpoint) ?? []);
    if (coins.length < outpoints.length) throw new Error('a coin is missing or spent');
    const { valid, outputs } = checkSpend(hex, coins);
    if (valid.includes(false)) throw new Error('invalid witness');
    if (sumOf(outputs) > sumOf(coins)) throw new Error('the outputs exceed the inputs');
    for (const outpoint of outpoints) this.#coins.delete(outpoint);
    for (const [vout, output] of outputs.entries()) this.#coins.set(`${tx.id}:${vout}`, output);
  }
}

const sumOf = (outputs: readonly Output[]): number =>
  outputs.reduce((sum, { satoshis }) => sum + satoshis, 0);
