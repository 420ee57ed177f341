/**
 * Parses a message that an ECDSA key is to sign with Keccak-256, as Ethereum accounts do.
 * The first bytes identify the format (EIP-191, EIP-2718), so no message is valid in two formats.
 *
 * An ECDSA signature covers only the digest, so the hash decides which verifiers accept it. The
 * Ethereum formats exist only with Keccak-256, and all other formats only with SHA-256. The same
 * bytes under the other hash are `raw`.
 * @module
 */
import { counted } from '../../base/counted.ts';
import { quote, sanitizeText, truncate } from '../display-text.ts';
import { describeRaw, rawMessage } from '../raw.ts';
import type { MessageInput, ParsedMessage } from '../types.ts';
import { checksumAddress } from './address.ts';
import { decodePersonalMessage } from './personal-message.ts';
import { summarize } from './summary.ts';
import { decodeTokenCall, selectorOf, type TokenCall } from './token-call.ts';
import { decodeTokenPermit, type TokenPermit } from './token-permit.ts';
import { decodeTransaction, transactionType } from './transaction.ts';
import { decodeTypedData } from './typed-data.ts';
import { tryDecode, Undecodable } from './undecodable.ts';

type Input = Pick<MessageInput, 'message' | 'preimage'>;
type Fields = ParsedMessage['fields'];

const tokenFields = ({ name, from, to, amount }: TokenCall | TokenPermit): Fields => ({
  tokenCall: name,
  tokenFrom: from ?? null,
  tokenTo: to,
  tokenAmount: String(amount),
});

const withSummary = (form: ParsedMessage['form'], fields: Fields): ParsedMessage => ({
  form,
  text: summarize({ form, fields }),
  fields,
});

function parseTransaction({ message }: Input): ParsedMessage {
  const { type, chain, nonce, to, gas, gasPrice, value, data } = decodeTransaction(message);
  const isCall = to !== undefined && data.length > 0;
  const token = isCall ? decodeTokenCall(data) : undefined;
  // The integers are decimal strings, because they can exceed the precision of JSON numbers.
  return withSummary('eth-tx', {
    type,
    chain: String(chain),
    nonce: String(nonce),
    to: to === undefined ? null : checksumAddress(to),
    value: String(value),
    gas: String(gas),
    gasPrice: String(gasPrice),
    fee: String(gas * gasPrice),
    call: isCall ? selectorOf(data) : null,
    ...(token && {
      ...tokenFields(token),
      tokenExtraBytes: token.extraBytes,
      tokenProblem: token.problem ?? null,
    }),
  });
}

function parsePersonalMessage({ message }: Input): ParsedMessage {
  const start = sanitizeText(decodePersonalMessage(message));
  return { form: 'eth-message', text: `Ethereum message ${quote(start, 150)}`, fields: { start } };
}

function parseTypedData({ message: signed, preimage }: Input): ParsedMessage {
  const typed = decodeTypedData(signed, preimage);
  const permit = decodeTokenPermit(typed);
  return withSummary('eth-typed', {
    type: typed.primaryType,
    chain: typed.domain.get('chainId') ?? null,
    contract: typed.domain.get('verifyingContract') ?? null,
    values: [...typed.message].map((entry) => entry.join('=')),
    ...(permit && tokenFields(permit)),
  });
}

const PARSERS = {
  'eth-tx': parseTransaction,
  'eth-message': parsePersonalMessage,
  'eth-typed': parseTypedData,
};

/** Returns the format that the first bytes of a message announce. */
export function claimedFormat(message: Uint8Array): keyof typeof PARSERS | undefined {
  const [first, version] = message;
  if (first === 0x19) return version === 0x01 ? 'eth-typed' : 'eth-message';
  return transactionType(message) === undefined ? undefined : 'eth-tx';
}

/** Returns the parsed message, or the reason why it is in none of the Ethereum formats. */
export const decodeEthereum = (input: Input): ParsedMessage | Undecodable =>
  tryDecode(() => PARSERS[claimedFormat(input.message) ?? 'eth-tx'](input));

/** Parses a message. Its format is `raw`, with a `problem`, unless it is an Ethereum message. */
export function parseKeccakMessage(suite: string, input: MessageInput): ParsedMessage {
  const parsed =
    suite === 'ecdsa-secp256k1' ? decodeEthereum(input) : new Undecodable('not a secp256k1 key');
  if (!(parsed instanceof Undecodable)) return parsed;
  const raw = rawMessage(input.message, input.messageHash);
  const { fields } = describeRaw(raw, { resembles: [], undecided: [] });
  const problem = truncate(parsed.message, 70);
  return {
    form: 'raw',
    text: `undecoded Keccak-256 message (${problem}), ${counted(raw.size, 'byte')}, SHA-256 ${fields.sha256}`,
    fields: { ...fields, hash: 'keccak256', problem: parsed.message },
  };
}
