/**
 * Recognizes a request that was probably meant to sign an Ethereum message, but whose signature
 * Ethereum would not accept: hex or JSON that is signed as text, the wrong hash, or a syntax error.
 * @module
 */
import { toHex } from '../../base/bytes.ts';
import { decodeText } from '../../base/file-text.ts';
import { parseHexText } from '../../base/hex-text.ts';
import type { EcdsaHash, MessageInput } from '../types.ts';
import { claimedFormat, decodeEthereum } from './parse.ts';
import { encodeTypedData } from './typed-data.ts';
import { Malformed, tryDecode, Undecodable } from './undecodable.ts';

export interface NearMiss {
  readonly problem: string;
  readonly hint: string;
  /** Whether the input is invalid, rather than a message that a key's rules might allow. */
  readonly isSyntaxError: boolean;
  /** Whether Ethereum may accept the signature, and only the holders cannot check the message. */
  readonly isUnchecked?: boolean;
}

type Input = Pick<MessageInput, 'message' | 'preimage'>;

const DIGEST_BYTES = 32;
/** `0x1901` and two hashes. */
const TYPED_BYTES = 66;
/** Holds the largest transaction as hex in UTF-16. */
const MAX_TEXT_BYTES = 1_048_576;

const NOUNS = {
  'eth-tx': 'Ethereum transaction',
  'eth-message': 'Ethereum message',
  'eth-typed': 'Ethereum typed data',
} as const;

/** Returns the kind of Ethereum message that the bytes are, if any. */
function nounOf(message: Uint8Array): string | undefined {
  const format = claimedFormat(message);
  const isValid =
    format === 'eth-typed'
      ? message.length === TYPED_BYTES
      : !(decodeEthereum({ message }) instanceof Undecodable);
  return isValid && format !== undefined ? NOUNS[format] : undefined;
}

function hexAsText(text: string, hash: EcdsaHash): NearMiss | undefined {
  const bytes = parseHexText(text);
  const noun = typeof bytes === 'string' ? undefined : nounOf(bytes);
  const isDigest = typeof bytes !== 'string' && bytes.length === DIGEST_BYTES;
  // With SHA-256, people sign hex as text on purpose, such as the output of sha256sum.
  const isMeant = hash !== 'sha256' && (isDigest || /^\s*["']?0x[0-9a-f]{2}/i.test(text));
  if (noun === undefined && !isMeant) return undefined;
  const options = noun === undefined || hash === 'keccak256' ? '' : ' and --hash keccak256';
  return {
    problem: `the message is the hex text of ${noun === undefined ? 'some bytes' : `the ${noun}`}, not the bytes themselves`,
    hint: `pass it with --hex${options}; \`--hex -\` reads hex from stdin`,
    isSyntaxError: hash === 'keccak256',
  };
}

function jsonAsText(message: Uint8Array, text: string, hash: EcdsaHash): NearMiss | undefined {
  if (hash !== 'keccak256' || !/^\s*\{/.test(text)) return undefined;
  const problem = 'the message is JSON, not the bytes that Ethereum signs';
  if (!text.includes('"types"')) {
    const hint = 'serialize the unsigned transaction, and pass it with --hex';
    return { problem, hint, isSyntaxError: true };
  }
  const typed = tryDecode(() => encodeTypedData(message));
  if (typed instanceof Undecodable) {
    const hint = 'correct the typed data, attach it with --shown, and pass its hashes with --hex';
    return { problem: `${problem} (${typed.message})`, hint, isSyntaxError: true };
  }
  const hint = `attach the typed data with --shown, and sign --hex 0x${toHex(typed.signed)}`;
  return { problem, hint, isSyntaxError: true };
}

function undecodable(input: Input): NearMiss | undefined {
  const error = decodeEthereum(input);
  if (!(error instanceof Undecodable)) return undefined;
  if (input.message.length === DIGEST_BYTES) {
    return {
      problem: 'the message has the 32 bytes of a digest, and keccak256 hashes it again',
      hint: 'pass the complete Ethereum message; only a key without rules signs a digest, with --hash none',
      isSyntaxError: false,
    };
  }
  const format = claimedFormat(input.message);
  const isSyntaxError = error instanceof Malformed;
  const hint = error.hint ?? (isSyntaxError ? 'correct the input' : undefined);
  if (format === undefined || hint === undefined) return undefined;
  const verdict = isSyntaxError ? 'invalid' : 'holders cannot check this';
  const problem = `${verdict} ${NOUNS[format]}: ${error.message}`;
  return { problem, hint, isSyntaxError, isUnchecked: !isSyntaxError };
}

function wrongHash(message: Uint8Array, hash: EcdsaHash): NearMiss | undefined {
  const noun = nounOf(message);
  if (noun === undefined || (hash === 'none' && message.length === DIGEST_BYTES)) return undefined;
  return {
    problem: `the ${noun} needs the hash keccak256, not ${hash}`,
    hint: 'use --hash keccak256',
    isSyntaxError: false,
  };
}

/** Examines a request to an `ecdsa-secp256k1` key. */
export function findNearMiss(input: Input, hash: EcdsaHash): NearMiss | undefined {
  const { message } = input;
  if (message.length > MAX_TEXT_BYTES) return undefined;
  const text = decodeText(message) ?? '';
  return (
    hexAsText(text, hash) ??
    jsonAsText(message, text, hash) ??
    (hash === 'keccak256' ? undecodable(input) : wrongHash(message, hash))
  );
}
