/**
 * Strict parser for the signed part of an SSH user or host certificate (OpenSSH,
 * PROTOCOL.certkeys).
 * @module
 */
import { equalBytes, toHex } from '../base/bytes.ts';
import { SshReader, SshWriter } from '../base/ssh-wire.ts';
import { formatValidity, listOrCount, quote, sanitizeText, timeField } from './display-text.ts';
import { fullName } from './full-name.ts';
import { CERTIFICATE_TYPES, isSshKeyOf, sshFingerprint } from './ssh-key.ts';
import { sshKeyProblem } from './subject-key.ts';
import type { MessageInput, ParsedMessage } from './types.ts';

/** A certificate's `kind` is the index in this list, plus one. */
export const KINDS = ['user', 'host'] as const;
/** OpenSSH rejects certificates with more principals than this. */
const MAX_PRINCIPALS = 256;
const MAX_OPTIONS = 64;

/** A critical option or an extension. Its data is empty or a single string. */
type Option = readonly [name: string, data: Uint8Array];

interface SshCertificate {
  readonly type: string;
  readonly nonce: Uint8Array;
  /** The fields of the certified key, without its type name. */
  readonly key: readonly Uint8Array[];
  readonly serial: bigint;
  readonly kind: number;
  readonly id: string;
  readonly principals: readonly string[];
  /** Unix time in seconds, like `validBefore`. */
  readonly validAfter: bigint;
  readonly validBefore: bigint;
  readonly critical: readonly Option[];
  readonly extensions: readonly Option[];
  readonly reserved: Uint8Array;
  /** The public key of the certificate authority. */
  readonly authority: Uint8Array;
}

export function encodeSshCertificate(certificate: SshCertificate): Uint8Array {
  const writer = new SshWriter().string(certificate.type).string(certificate.nonce);
  for (const part of certificate.key) writer.string(part);
  return writer
    .u64(certificate.serial)
    .u32(certificate.kind)
    .string(certificate.id)
    .strings(certificate.principals)
    .u64(certificate.validAfter)
    .u64(certificate.validBefore)
    .strings(certificate.critical.flat())
    .strings(certificate.extensions.flat())
    .string(certificate.reserved)
    .string(certificate.authority)
    .bytes();
}

/** @returns undefined unless the bytes consist entirely of name and data pairs. */
function readOptions(bytes: Uint8Array): readonly Option[] | undefined {
  const reader = new SshReader(bytes);
  const options: Option[] = [];
  while (reader.remaining > 0 && options.length <= MAX_OPTIONS) {
    options.push([reader.text(), reader.string()]);
  }
  return reader.complete ? options : undefined;
}

function readFields(reader: SshReader): SshCertificate | undefined {
  const type = reader.text();
  const parts = CERTIFICATE_TYPES.get(type)?.parts;
  if (parts === undefined) return undefined;
  const certificate = {
    type,
    nonce: reader.string(),
    key: Array.from({ length: parts }, () => reader.string()),
    serial: reader.u64(),
    kind: reader.u32(),
    id: reader.text(),
    principals: reader.texts(MAX_PRINCIPALS),
    validAfter: reader.u64(),
    validBefore: reader.u64(),
    critical: readOptions(reader.string()),
    extensions: readOptions(reader.string()),
    reserved: reader.string(),
    authority: reader.string(),
  };
  const { critical, extensions } = certificate;
  return critical && extensions && { ...certificate, critical, extensions };
}

/** Returns undefined unless re-encoding the result yields the same bytes. */
export function decode(message: Uint8Array): SshCertificate | undefined {
  const reader = new SshReader(message);
  const decoded = readFields(reader);
  if (decoded === undefined || !reader.complete) return undefined;
  return equalBytes(encodeSshCertificate(decoded), message) ? decoded : undefined;
}

/** Splits a whole certificate into its signed part and its signature in the SSH wire format. */
export function splitSshCertificate(
  blob: Uint8Array,
): { readonly message: Uint8Array; readonly signature: Uint8Array } | undefined {
  const reader = new SshReader(blob);
  if (readFields(reader) === undefined) return undefined;
  const message = blob.subarray(0, blob.length - reader.remaining);
  const signature = reader.string();
  return reader.complete ? { message, signature } : undefined;
}

/** Formats an option as `force-command=ls`, or as its name if it has no data. */
function optionText([option, data]: Option): string {
  // Replace `=` in the name. Otherwise an option that is literally named `force-command=ls` would
  // look like the option `force-command` with the value `ls`.
  const label = option.replaceAll('=', '\ufffd');
  if (data.length === 0) return fullName(label);
  const reader = new SshReader(data);
  const value = reader.text();
  return fullName(`${label}=${reader.complete ? value : toHex(data.subarray(0, 100))}`);
}

/** Converts 64-bit seconds to ms. `timeField` treats out-of-range results as "no expiry". */
const toMs = (seconds: bigint): number => Number(seconds) * 1_000;

/** Returns why no key with signing rules signs the certificate, or undefined if one may. */
function problemOf({
  type,
  key,
  principals,
  validAfter,
  validBefore,
}: SshCertificate): string | undefined {
  if (principals.length === 0) {
    return 'a certificate without principals may be valid for anyone; set them with `ssh-keygen -n`';
  }
  if (validBefore < validAfter) return 'the validity ends before it starts';
  const problem = sshKeyProblem(CERTIFICATE_TYPES.get(type)?.type ?? type, key);
  return problem && `the certified key ${problem}`;
}

export function parseSshCertificate({
  message,
  groupKey,
}: MessageInput): ParsedMessage | undefined {
  const certificate = decode(message);
  const kind = KINDS[(certificate?.kind ?? 0) - 1];
  if (certificate === undefined || kind === undefined) return undefined;
  const principals = certificate.principals.map(fullName);
  const [from, until] = [toMs(certificate.validAfter), toMs(certificate.validBefore)];
  const subjects = principals.length === 0 ? `any ${kind}` : listOrCount(principals, 'principals');
  const keyNote = isSshKeyOf(certificate.authority, groupKey) ? '' : ', issued by a different CA';
  const problem = problemOf(certificate);
  const id = quote(sanitizeText(certificate.id), 40);
  return {
    form: 'ssh-cert',
    text: `SSH ${kind} certificate ${id} for ${subjects}, ${formatValidity(from, until)}${keyNote}`,
    fields: {
      kind,
      id: sanitizeText(certificate.id),
      principals,
      from: timeField(from),
      until: timeField(until),
      critical: certificate.critical.map(optionText),
      extensions: certificate.extensions.map(optionText),
      serial: String(certificate.serial),
      key: sshFingerprint(message),
      ...(problem && { problem }),
    },
  };
}
