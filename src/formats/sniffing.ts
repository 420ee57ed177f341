/**
 * Format sniffing: decides whether any verifier could accept a message as one of the structured
 * formats, such as an SSH certificate or a JWT. A key can have rules that restrict what it signs in
 * each format. A message of no known format counts as `raw`.
 *
 * Our parsers are strict, and real verifiers are not. If everything that our parsers reject counted
 * as `raw`, a requester could bypass a key's rules with any malformed encoding that a verifier
 * tolerates. Such encodings cannot be enumerated. Instead, each format has a *necessary condition*:
 * a property of the signed bytes that even the most lenient verifier depends on. If a message meets
 * a format's condition, a key with rules signs it only if it parses as that format, and never as
 * `raw`.
 *
 * Each condition is documented with its reasoning and its assumptions about verifiers.
 * All conditions assume that a verifier trusts only data that the signature covers.
 * `npm run bench -- false-refusals` counts how often harmless messages meet a condition.
 *
 * OpenPGP and minisign sign hashes, and any bytes of the right length could be a hash. These two
 * formats have no usable condition, so a key's rules may not allow either of them together with
 * `raw`.
 * @module
 */

import { SshReader } from '../base/ssh-wire.ts';
import { couldBeJws } from './lenient-jws.ts';
import { couldBeX509 } from './lenient-x509.ts';
import { MESSAGE_FORMATS, type MessageFormat, type SniffCondition } from './types.ts';

/** For a message above 1 MiB, only this many leading bytes (its head) are kept for sniffing. */
export const HEAD_BYTES = 4_096;

/** Algorithm names have at most 64 characters (RFC 4251 §6). */
const MAX_NAME_BYTES = 64;
/** Twice the size of the longest hash that a key exchange uses. */
const MAX_SESSION_ID_BYTES = 128;
/** RFC 4252 §6. */
const USERAUTH_REQUEST = 50;

const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');

/**
 * The signed bytes of a certificate start with its type, as a length-prefixed string. A verifier
 * needs the type to find the other fields, and every certificate type contains `-cert`. The test
 * ignores case and anything after the name, such as padding after a NUL.
 */
const couldBeSshCertificate: SniffCondition = (head, size) => {
  const length = new SshReader(head).u32();
  const type = head.subarray(4, 4 + Math.min(length, MAX_NAME_BYTES));
  return 4 + length <= size && /-cert/i.test(latin1(type));
};

/**
 * An SSH server builds the signed bytes of a login itself (RFC 4252 §7). They start with the
 * session id (a hash) as a length-prefixed string, then the message number, then the user name as a
 * string. The client controls the remaining bytes, so the condition ignores them.
 */
const couldBeSshLogin: SniffCondition = (head, size) => {
  const reader = new SshReader(head);
  const { length } = reader.string();
  if (length === 0 || length > MAX_SESSION_ID_BYTES) return false;
  return reader.u8() === USERAUTH_REQUEST && 4 + length + 1 + 4 + reader.u32() <= size;
};

/**
 * The verifier of an `ssh-keygen -Y` signature builds the signed bytes itself, and starts them with
 * `SSHSIG`.
 */
const couldBeSshSig: SniffCondition = (head) => latin1(head.subarray(0, 6)) === 'SSHSIG';

const CONDITIONS: Readonly<Record<MessageFormat, SniffCondition | undefined>> = {
  'ssh-login': couldBeSshLogin,
  'ssh-cert': couldBeSshCertificate,
  'ssh-sig': couldBeSshSig,
  x509: couldBeX509,
  jws: couldBeJws,
  openpgp: undefined,
  minisign: undefined,
  // The request's hash separates these formats from all others. See ethereum/parse.ts.
  'eth-tx': undefined,
  'eth-message': undefined,
  'eth-typed': undefined,
  // A key's rules may not allow these two together with `raw`.
  'sol-tx': undefined,
  'btc-tx': undefined,
  digest: undefined,
  raw: undefined,
};

/** The formats that cannot be ruled out for a message. Both lists are empty for most messages. */
export interface SniffResult {
  /** Formats whose condition the message meets. */
  readonly resembles: readonly MessageFormat[];
  /**
   * Formats whose condition depends on bytes after the head. Empty if the head is the whole
   * message.
   */
  readonly undecided: readonly MessageFormat[];
}

/**
 * @param head the whole message, or at least its first {@link HEAD_BYTES}.
 * @param size the size of the whole message.
 * @param formats the formats to test.
 */
export function sniffFormats(
  head: Uint8Array,
  size: number,
  formats: readonly MessageFormat[] = MESSAGE_FORMATS,
): SniffResult {
  const results = formats.map((format) => CONDITIONS[format]?.(head, size));
  return {
    resembles: formats.filter((_, i) => results[i] === true),
    undecided: formats.filter((_, i) => results[i] === 'undecided'),
  };
}
