/**
 * Decodes a signing request into the rows that an operator reviews before approving it. Each
 * message format has its own decoder.
 * @module
 */
import { counted } from '../../base/counted.ts';
import type { Form, Question, Reading } from '../formats/types.ts';
import type { SigningRequest } from '../policy/request.ts';
import { contentRows, type Detail, row } from './detail.ts';
import { jwsDetails } from './jws.ts';
import { minisignDetails } from './minisign.ts';
import { openPgpDetails } from './openpgp.ts';
import { sshCertificateDetails, sshLoginDetails, sshSignatureDetails } from './ssh.ts';
import { x509Details } from './x509.ts';

/** Returns undefined if the message does not have the format. */
type Decoder = (question: Question, reading: Reading) => readonly Detail[] | undefined;

const DECODERS: Readonly<Record<Form, Decoder>> = {
  'ssh-login': sshLoginDetails,
  'ssh-cert': sshCertificateDetails,
  'ssh-sig': sshSignatureDetails,
  x509: x509Details,
  jws: jwsDetails,
  openpgp: openPgpDetails,
  minisign: minisignDetails,
  raw: ({ message }, reading) => [...contentRows(message), ...resemblanceRows(reading)],
};

function resemblanceRows({ fields: { resembles } }: Reading): readonly Detail[] {
  if (!Array.isArray(resembles) || resembles.length === 0) return [];
  const formats = resembles.join(' or ');
  return [row('warning', `not decoded, but other software may accept it as ${formats}`)];
}

/** @param parsed the result of `parseMessage` for the same input. */
export const messageDetails = (question: Question, reading: Reading): readonly Detail[] =>
  DECODERS[reading.form](question, reading) ?? contentRows(question.message);

/** Like {@link messageDetails}, for a request whose message may be too large to hold in memory. */
export function requestDetails({ key, message, shown, what }: SigningRequest): readonly Detail[] {
  if (message instanceof Uint8Array) {
    return messageDetails({ message, shown, groupKey: key.groupKey }, what());
  }
  return [
    row('size', counted(message.length, 'byte')),
    row('warning', 'too large to show; compare the SHA-256 with `sha256sum FILE`'),
    ...resemblanceRows(what()),
  ];
}
