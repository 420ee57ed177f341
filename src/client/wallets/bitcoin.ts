/**
 * `bzzz-client/bitcoin`: a threshold key as a signer of bitcoinjs-lib, for key path spends of Taproot
 * outputs in a PSBT.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { taprootScript } from '../../formats/bitcoin-address.ts';
import { parsePath } from '../../threshold/derivation/path.ts';
import { badArgument } from '../arguments.ts';
import { checkOptions, NETWORK, type Rule } from '../options.ts';
import { GRACE_MS, MAX_TIMEOUT_MS } from '../signatures.ts';
import type { Connector } from '../types.ts';
import { type AddressOptions, deriveAddress, derivePublicKey } from './addresses.ts';
import { type Account, type Psbt, type PsbtSigner, signPsbt } from './bitcoin-psbt.ts';
import {
  derivedSigner,
  type SignerOptions,
  type WalletClient,
  type WalletKey,
} from './derived-signer.ts';

// bzzz's published declarations are CommonJS, and those of bitcoinjs-lib are an ES module.
type SignerAsync = import('bitcoinjs-lib', { with: { 'resolution-mode': 'import' }}).SignerAsync;

export interface TaprootSignerOptions extends SignerOptions, AddressOptions {}

export interface PsbtOptions {
  /** Further paths of the same key, whose inputs are signed too, and whose outputs are change. */
  readonly paths?: readonly string[] | undefined;
}

export interface TaprootSigner extends SignerAsync {
  /** The x-only output key, because bitcoinjs-lib applies no tweak. */
  readonly publicKey: Uint8Array;
  readonly address: string;
  /** The output script, for an input's `witnessUtxo`. */
  readonly output: Uint8Array;
  /**
   * For an input's `tapInternalKey`. {@link signPsbt} can spend every output with this internal key. At
   * the path `m` it equals `publicKey`, because that `output` has no tweak.
   */
  readonly tapInternalKey: Uint8Array;
  /** Sends only the hash, so the holders cannot apply limits, and approvers see no amount. */
  signSchnorr(hash: Uint8Array): Promise<Uint8Array>;
  /** Signs all of this signer's unsigned inputs by the key path, with one request. Returns `psbt`. */
  signPsbt<T extends Psbt>(psbt: T, options?: PsbtOptions): Promise<T>;
}

const PATHS: Rule = [
  'an array of paths',
  (value) => Array.isArray(value) && value.every((path) => typeof path === 'string'),
];

/**
 * Returns the Taproot signer of a `secp256k1-tr` key at a path.
 * @throws NOT_FOUND; BAD_REQUEST for a key of another suite, or an invalid path or option.
 */
export async function taprootSigner(
  client: WalletClient & Pick<Connector, 'call'>,
  key: WalletKey,
  options: TaprootSignerOptions,
): Promise<TaprootSigner> {
  // The caller may reuse the object for the next customer during the lookup.
  const own = { ...options };
  const signer = await derivedSigner('taproot', client, key, options, { network: NETWORK });
  const { root, publicKey, internalKey = publicKey } = signer;
  const { network = 'mainnet', signal, meta } = own;
  // The daemon accepts only whole numbers.
  const timeoutMs = own.timeoutMs && Math.ceil(own.timeoutMs);
  const accountAt = (path: string): Account => {
    const { publicKey, internalKey = publicKey } = derivePublicKey('taproot', root, path);
    return { publicKey, internalKey, path: parsePath(root.suite, path) };
  };
  const send: PsbtSigner['send'] = (psbt) =>
    client.call('POST /v1/sign/psbt', {
      body: { key: root.keyId, psbt, ...(meta && { meta }), ...(timeoutMs && { timeoutMs }) },
      timeoutMs: timeoutMs === undefined ? MAX_TIMEOUT_MS : timeoutMs + GRACE_MS,
      signal,
    });
  return {
    publicKey,
    address: deriveAddress('taproot', root, own.path, { network }),
    output: taprootScript(publicKey),
    tapInternalKey: internalKey,
    signSchnorr: (hash) => signer.sign(hash),
    async signPsbt(psbt, options) {
      if (typeof psbt?.updateInput !== 'function')
        throw badArgument('signPsbt(): invalid PSBT', 'pass a Psbt of bitcoinjs-lib');
      checkOptions('signPsbt', { paths: PATHS }, options);
      const accounts = [...new Set([own.path, ...(options?.paths ?? [])])].map(accountAt);
      await signPsbt(psbt, { keyId: root.keyId, network, accounts, send });
      return psbt;
    },
    async sign() {
      throw new BzzzError('NOT_SUPPORTED', 'a Taproot key cannot create ECDSA signatures', {
        hint: "spend a Taproot output, and set the input's tapInternalKey",
      });
    },
  };
}
