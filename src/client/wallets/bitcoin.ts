/**
 * `bzzz-client/bitcoin`: a threshold key as a signer of bitcoinjs-lib, for key path spends of Taproot
 * outputs in a PSBT.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { NETWORK } from '../options.ts';
import { type AddressOptions, deriveAddress } from './addresses.ts';
import {
  derivedSigner,
  type SignerOptions,
  type WalletClient,
  type WalletKey,
} from './derived-signer.ts';

// bzzz's published declarations are CommonJS, and those of bitcoinjs-lib are an ES module.
type SignerAsync = import('bitcoinjs-lib', { with: { 'resolution-mode': 'import' }}).SignerAsync;

export interface TaprootSignerOptions extends SignerOptions, AddressOptions {}

export interface TaprootSigner extends SignerAsync {
  /** The x-only output key, because bitcoinjs-lib applies no tweak. */
  readonly publicKey: Uint8Array;
  readonly address: string;
  /** The output script, for an input's `witnessUtxo`. */
  readonly output: Uint8Array;
  /**
   * For an input's `tapInternalKey`. The path `m` has no internal key, and gives the output key
   * instead, which bitcoinjs-lib accepts.
   */
  readonly tapInternalKey: Uint8Array;
  signSchnorr(hash: Uint8Array): Promise<Uint8Array>;
}

const OP_1 = 0x51;

/**
 * Returns the Taproot signer of a `secp256k1-tr` key at a path.
 * @throws NOT_FOUND; BAD_REQUEST for a key of another suite, or an invalid path or option.
 */
export async function taprootSigner(
  client: WalletClient,
  key: WalletKey,
  options: TaprootSignerOptions,
): Promise<TaprootSigner> {
  // The caller may reuse the object for the next customer during the lookup.
  const own = { ...options };
  const signer = await derivedSigner('taproot', client, key, options, { network: NETWORK });
  const { root, publicKey, internalKey = publicKey } = signer;
  return {
    publicKey,
    address: deriveAddress('taproot', root, own.path, { network: own.network }),
    output: Uint8Array.of(OP_1, publicKey.length, ...publicKey),
    tapInternalKey: internalKey,
    signSchnorr: (hash) => signer.sign(hash),
    async sign() {
      throw new BzzzError('NOT_SUPPORTED', 'a Taproot key cannot create ECDSA signatures', {
        hint: "spend a Taproot output, and set the input's tapInternalKey",
      });
    },
  };
}
