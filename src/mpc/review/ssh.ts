/**
 * Shows SSH logins, certificates and file signatures to the approver, field by field.
 * @module
 */
import { equalBytes, toHex } from '../../base/bytes.ts';
import { quoted, quoteIfOdd } from '../../base/escape.ts';
import { SshReader, SshWriter } from '../../base/ssh-wire.ts';
import { decode as decodeCertificate } from '../../formats/ssh-cert.ts';
import { isSshKeyOf, sshFingerprint } from '../../formats/ssh-key.ts';
import { decode as decodeLogin } from '../../formats/ssh-login.ts';
import { decode as decodeSignature } from '../../formats/ssh-sig.ts';
import type { MessageInput, ParsedMessage } from '../../formats/types.ts';
import { type Detail, hexText, listRow, preimageRows, row, timeText } from './detail.ts';

const keyText = (blob: Uint8Array, groupKey: Uint8Array): string =>
  `${sshFingerprint(blob)} (${isSshKeyOf(blob, groupKey) ? 'this key' : 'NOT this key'})`;

/** A login (RFC 4252 §7). */
export function sshLoginDetails({
  message,
  groupKey,
}: MessageInput): readonly Detail[] | undefined {
  const login = decodeLogin(message);
  if (login === undefined) return undefined;
  const { user, host, key, algorithm, session } = login;
  return [
    row('user', quoteIfOdd(user)),
    row(
      'server key',
      host === undefined ? '(not specified: valid for any server)' : sshFingerprint(host),
    ),
    row('login key', keyText(key, groupKey)),
    row('algorithm', quoteIfOdd(algorithm)),
    row('SSH session', toHex(session)),
  ];
}

/** Formats an option or extension. Its data is normally empty or a single string. */
function optionText([name, data]: readonly [string, Uint8Array]): string {
  if (data.length === 0) return quoteIfOdd(name);
  const value = new SshReader(data).text();
  const isString = equalBytes(new SshWriter().string(value).bytes(), data);
  return `${quoteIfOdd(name)} ${isString ? quoted(value) : hexText(data)}`;
}

/** A certificate (OpenSSH, PROTOCOL.certkeys). Only the random nonce is omitted. */
export function sshCertificateDetails(
  { message, groupKey }: MessageInput,
  { fields }: ParsedMessage,
): readonly Detail[] | undefined {
  const certificate = decodeCertificate(message);
  if (certificate === undefined) return undefined;
  const { type, id, serial, principals, critical, extensions, reserved, authority } = certificate;
  return [
    row('type', `${fields.kind} certificate, ${type}`),
    row('certified key', sshFingerprint(message)),
    row('identity', quoteIfOdd(id)),
    row('serial', String(serial)),
    listRow('principals', principals.map(quoteIfOdd), `(none: valid for ANY ${fields.kind})`),
    row('valid from', timeText(Number(certificate.validAfter) * 1_000)),
    row('valid until', timeText(Number(certificate.validBefore) * 1_000)),
    listRow('critical options', critical.map(optionText)),
    listRow('extensions', extensions.map(optionText)),
    ...(reserved.length === 0 ? [] : [row('reserved', hexText(reserved))]),
    row('signing CA', keyText(authority, groupKey)),
    ...(typeof fields.problem === 'string' ? [row('warning', fields.problem)] : []),
  ];
}

/** A signature of a file, commit or tag (OpenSSH, PROTOCOL.sshsig). */
export function sshSignatureDetails(
  { message, preimage }: MessageInput,
  { fields }: ParsedMessage,
): readonly Detail[] | undefined {
  const signature = decodeSignature(message);
  if (signature === undefined) return undefined;
  const { namespace, hash, digest } = signature;
  return [
    row('namespace', quoteIfOdd(namespace)),
    row(hash, toHex(digest)),
    ...preimageRows(preimage, fields.shown === true, `${hash}sum`),
  ];
}
