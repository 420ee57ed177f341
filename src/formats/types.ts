/**
 * Types for parsing the message in a signing request. A parser detects the message's format. It
 * returns a summary for operators, and fields to check against the key's rules, which restrict what
 * the key may sign.
 * @module
 */

/** The supported message formats, from the strictest to `raw`, which matches anything. */
export const MESSAGE_FORMATS = [
  'ssh-login',
  'ssh-cert',
  'ssh-sig',
  'x509',
  'jws',
  'openpgp',
  'minisign',
  'eth-tx',
  'eth-message',
  'eth-typed',
  'sol-tx',
  'btc-tx',
  'digest',
  'raw',
] as const;
export type MessageFormat = (typeof MESSAGE_FORMATS)[number];

/** The suites whose signatures SSH, X.509 or JWS software can verify. */
export const STANDARD_SUITES = ['ed25519', 'ecdsa-p256', 'ecdsa-secp256k1'] as const;
export type StandardSuite = (typeof STANDARD_SUITES)[number];
export type StandardEcdsaSuite = Exclude<StandardSuite, 'ed25519'>;

export const isStandardSuite = (name: string): name is StandardSuite =>
  STANDARD_SUITES.some((suite) => suite === name);

/** SSH has no key type for secp256k1. */
export const isSshSuite = (name: string): name is 'ed25519' | 'ecdsa-p256' =>
  name === 'ed25519' || name === 'ecdsa-p256';

/** How an ECDSA message becomes the digest that is signed. With `none`, it is the digest. */
export const ECDSA_HASHES = ['sha256', 'keccak256', 'none'] as const;
export type EcdsaHash = (typeof ECDSA_HASHES)[number];

/** In a user's signed request, this hash means that the message is a PSBT, whose sighashes are signed. */
export const PSBT_HASH = 'bip341';

export const BITCOIN_NETWORKS = ['mainnet', 'testnet', 'signet', 'regtest'] as const;
export type BitcoinNetwork = (typeof BITCOIN_NETWORKS)[number];

/** The public key that would sign a message. An ECDSA key signs the message's SHA-256 hash. */
export interface SigningKey {
  /** @default 'ed25519' */
  readonly suite?: StandardSuite;
  /** In the suite's encoding. */
  readonly groupKey: Uint8Array;
}

/** The input of a message parser. */
export interface MessageInput extends SigningKey {
  readonly message: Uint8Array;
  /**
   * The content whose hash is in the message, if the requester sent it. Parsers must check it
   * against that hash.
   */
  readonly preimage?: Uint8Array | undefined;
  /** SHA-256 of the message, if already known. */
  readonly messageHash?: Uint8Array;
}

/**
 * The result of parsing a message. Untrusted text is truncated and has no control characters. The
 * API returns this object as is, so its field names are public: `form` is the message's format, and
 * `fields.shown` says whether `MessageInput.preimage` matched the hash in the message.
 */
export interface ParsedMessage {
  readonly form: MessageFormat;
  /**
   * A one-line summary of at most 200 characters, such as `SSH user certificate "alice" for root`.
   */
  readonly text: string;
  readonly fields: Readonly<Record<string, string | number | boolean | null | readonly string[]>>;
}

/** The kinds of request that approvers and policy programs see: message formats, and decryption. */
const REQUEST_FORMS = [...MESSAGE_FORMATS, 'decrypt'] as const;

export interface RequestSummary extends Omit<ParsedMessage, 'form'> {
  readonly form: (typeof REQUEST_FORMS)[number];
}

/**
 * Tests whether some verifier, however lenient, might accept a message as a certain format. See
 * sniffing.ts.
 * @param head the whole message, or a prefix of it.
 * @param size the size of the whole message.
 * @returns 'undecided' if the result depends on bytes after `head`.
 */
export type SniffCondition = (head: Uint8Array, size: number) => boolean | 'undecided';
