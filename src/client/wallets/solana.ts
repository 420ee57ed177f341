/**
 * `bzzz-client/solana`: a threshold key as a signer of `@solana/kit`.
 * @module
 */
import type {
  Address,
  MessagePartialSigner,
  ReadonlyUint8Array,
  SignatureBytes,
  SignatureDictionary,
  TransactionPartialSigner,
} from '@solana/kit';
import { solanaAddress } from '../../formats/wallet-addresses.ts';
import { badArgument } from '../arguments.ts';
import {
  derivedSigner,
  type SignerOptions,
  type WalletClient,
  type WalletKey,
} from './derived-signer.ts';

export type SolanaSignerOptions = SignerOptions;
export type SolanaSigner = MessagePartialSigner & TransactionPartialSigner;

/**
 * Returns the Solana signer of an `ed25519` key at a path.
 * @throws NOT_FOUND; BAD_REQUEST for a key of another suite, or an invalid path or option.
 */
export async function solanaSigner(
  client: WalletClient,
  key: WalletKey,
  options: SolanaSignerOptions,
): Promise<SolanaSigner> {
  const signer = await derivedSigner('solana', client, key, options);
  const address = solanaAddress(signer.publicKey) as Address;

  async function sign(
    bytes: ReadonlyUint8Array,
    signal?: AbortSignal,
  ): Promise<SignatureDictionary> {
    const signature = await signer.sign(Uint8Array.from(bytes), { signal });
    return Object.freeze({ [address]: signature as SignatureBytes });
  }

  return Object.freeze<SolanaSigner>({
    address,
    signMessages: (messages, config) =>
      Promise.all(messages.map(({ content }) => sign(content, config?.abortSignal))),
    async signTransactions(transactions, config) {
      if (!transactions.every(({ signatures }) => address in signatures)) {
        throw badArgument(
          `${address} is not a signer of the transaction`,
          'make it the fee payer, or the signer of an instruction',
        );
      }
      return Promise.all(
        transactions.map(({ messageBytes }) => sign(messageBytes, config?.abortSignal)),
      );
    },
  });
}
