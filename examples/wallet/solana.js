import {
  address,
  appendTransactionMessageInstruction,
  createTransactionMessage,
  getBase64EncodedWireTransaction,
  pipe,
  setTransactionMessageFeePayerSigner,
  setTransactionMessageLifetimeUsingBlockhash,
  setTransactionMessageLifetimeUsingDurableNonce,
  signTransactionMessageWithSigners,
} from '@solana/kit';
import { getTransferSolInstruction } from '@solana-program/system';
import { solanaSigner } from 'bzzz-client/solana';
import { pathOf } from './wallet.js';

/**
 * Signs a transfer of `amount` lamports. Returns the transaction in base64, for `sendTransaction`.
 * @param lifetime the value that `getLatestBlockhash` returned. That expires in about a minute, so for
 * a payment that may wait for approval, pass `{ nonceAccountAddress, nonce }` of a nonce account whose
 * authority is the customer's address.
 */
export async function signSolanaPayment(bzzz, key, { customer, to, amount, lifetime }) {
  const signer = await solanaSigner(bzzz, key.keyId, { path: pathOf(customer) });
  const transfer = getTransferSolInstruction({ source: signer, destination: address(to), amount });
  const message = pipe(
    createTransactionMessage({ version: 0 }),
    (draft) => setTransactionMessageFeePayerSigner(signer, draft),
    (draft) =>
      'nonce' in lifetime
        ? setTransactionMessageLifetimeUsingDurableNonce(
            { ...lifetime, nonceAuthorityAddress: signer.address },
            draft,
          )
        : setTransactionMessageLifetimeUsingBlockhash(lifetime, draft),
    (draft) => appendTransactionMessageInstruction(transfer, draft),
  );
  return getBase64EncodedWireTransaction(await signTransactionMessageWithSigners(message));
}
