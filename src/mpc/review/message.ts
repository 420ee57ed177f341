/**
 * Decodes a signing request into the rows that a user reviews before approving it. Each
 * message format has its own decoder.
 * @module
 */
import { equalBytes, sha256, toHex } from '../../base/bytes.ts';
import { assert } from '../../base/errors.ts';
import {
  isStandardSuite,
  type MessageFormat,
  type MessageInput,
  type ParsedMessage,
} from '../../formats/types.ts';
import { formatPath } from '../../threshold/derivation/path.ts';
import { ethereumAddress } from '../keys/public-formats.ts';
import type { DecodingKey, SigningRequest } from '../policy/request.ts';
import { bitcoinDetails } from './bitcoin.ts';
import { contentRows, type Detail, row } from './detail.ts';
import { personalMessageDetails, transactionDetails, typedDataDetails } from './ethereum.ts';
import { jwsDetails } from './jws.ts';
import { minisignDetails } from './minisign.ts';
import { openPgpDetails } from './openpgp.ts';
import { solanaDetails } from './solana.ts';
import { sshCertificateDetails, sshLoginDetails, sshSignatureDetails } from './ssh.ts';
import { x509Details } from './x509.ts';

/** Decodes one message format. Returns undefined if the message is not in that format. */
type Decoder = (input: MessageInput, parsed: ParsedMessage) => readonly Detail[] | undefined;

const DECODERS: Readonly<Record<MessageFormat, Decoder>> = {
  'ssh-login': sshLoginDetails,
  'ssh-cert': sshCertificateDetails,
  'ssh-sig': sshSignatureDetails,
  x509: x509Details,
  jws: jwsDetails,
  openpgp: openPgpDetails,
  minisign: minisignDetails,
  'eth-tx': transactionDetails,
  'eth-message': personalMessageDetails,
  'eth-typed': typedDataDetails,
  'sol-tx': solanaDetails,
  'btc-tx': (_, parsed) => bitcoinDetails(parsed),
  digest: () => [
    row('warning', 'the requester sent only a digest, which could stand for any message'),
  ],
  raw: rawDetails,
};

function rawDetails({ message, preimage }: MessageInput, parsed: ParsedMessage): readonly Detail[] {
  const { problem } = parsed.fields;
  // Bitcoin hashes twice, so its message is the first hash of the transaction data.
  const isHash = preimage !== undefined && equalBytes(sha256(preimage), message);
  return [
    ...(isHash ? [row('note', 'the message is the SHA-256 hash of the following content')] : []),
    ...contentRows(isHash ? preimage : message),
    ...sniffedFormatRows(parsed),
    ...(problem === undefined ? [] : [row('warning', `not decoded: ${problem}`)]),
  ];
}

/** Shows which key of a derivation tree would sign, and for ECDSA which digest. */
function signerRows({
  key,
  options,
  derived,
  ecdsa,
  parsed,
}: SigningRequest<DecodingKey>): readonly Detail[] {
  const hasPath = options.path.length > 0 || key.suite === 'ecdsa-secp256k1';
  return [
    ...(parsed().form.startsWith('eth-')
      ? [row('account', ethereumAddress(derived.publicKey))]
      : []),
    ...(hasPath ? [row('path', formatPath(options.path))] : []),
    ...(ecdsa ? [row('digest', `${toHex(ecdsa.digest)} (hash: ${ecdsa.hash})`)] : []),
  ];
}

function sniffedFormatRows({ fields: { resembles } }: ParsedMessage): readonly Detail[] {
  if (!Array.isArray(resembles) || resembles.length === 0) return [];
  const formats = resembles.join(' or ');
  return [
    row('warning', `this message was not decoded, but other software may accept it as ${formats}`),
  ];
}

/** @param parsed the result of `parseMessage` for the same input. */
export const messageDetails = (input: MessageInput, parsed: ParsedMessage): readonly Detail[] =>
  DECODERS[parsed.form](input, parsed) ?? contentRows(input.message);

/** Like {@link messageDetails}, followed by the key that would sign. The message must be in memory. */
export function requestDetails(request: SigningRequest<DecodingKey>): readonly Detail[] {
  const { key, message, shown: preimage, derived, parsed } = request;
  assert(message instanceof Uint8Array, 'a message on disk cannot be displayed');
  const [suite, groupKey] = [key.suite, derived.publicKey];
  const input = { message, preimage, groupKey, ...(isStandardSuite(suite) ? { suite } : {}) };
  return [...messageDetails(input, parsed()), ...signerRows(request)];
}
