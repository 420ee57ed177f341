/**
 * Decides whether some verifier could accept a message as one of the structured formats.
 *
 * The readers in this folder are strict and real verifiers are not. If everything that a reader
 * rejects counted as `raw`, a requester could bypass a key's rules with any encoding that a
 * verifier tolerates. Such encodings cannot be listed. Instead, each format has a *necessary
 * condition*: a property of the signed bytes that a verifier depends on, however lenient it is.
 * A message that meets the condition is signed as that format or not at all.
 *
 * Each condition is documented with its argument and the assumptions that it makes about
 * verifiers. docs/policy.md repeats them for operators; change both together. All of them assume
 * that a verifier trusts only data that the signature covers.
 *
 * OpenPGP and minisign sign hashes, which any bytes of the right length can be. No usable
 * condition exists for them, so `vagueForms` keeps them off keys that allow `raw`.
 * @module
 */
import { couldBeJws } from './lenient-jws.ts';
import { couldBeX509 } from './lenient-x509.ts';
import { SshReader } from './ssh-wire.ts';
import { type Condition, FORMS, type Form } from './types.ts';

/** How much of a message above 1 MiB is kept for the conditions. */
export const HEAD_BYTES = 4_096;

/** Algorithm names have at most 64 characters (RFC 4251 §6). */
const MAX_NAME_BYTES = 64;
/** Twice the size of the longest hash that a key exchange uses. */
const MAX_SESSION_ID_BYTES = 128;
/** RFC 4252 §6. */
const USERAUTH_REQUEST = 50;

const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');

/**
 * The signed bytes of a certificate begin with its type, as a length-prefixed string. A verifier
 * needs the type to find the other fields, and every certificate type has `-cert` in its name.
 * Case is ignored, and so is whatever follows the name, such as padding after a NUL.
 */
const couldBeSshCertificate: Condition = (head, size) => {
  const length = new SshReader(head).u32();
  const type = head.subarray(4, 4 + Math.min(length, MAX_NAME_BYTES));
  return 4 + length <= size && /-cert/i.test(latin1(type));
};

/**
 * The server builds the signed bytes itself (RFC 4252 §7): the session id, which is a hash, as a
 * length-prefixed string, then the message number, then the user name as a string. The client
 * controls the rest, so the condition does not depend on it.
 */
const couldBeSshLogin: Condition = (head, size) => {
  const reader = new SshReader(head);
  const { length } = reader.string();
  if (length === 0 || length > MAX_SESSION_ID_BYTES) return false;
  return reader.u8() === USERAUTH_REQUEST && 4 + length + 1 + 4 + reader.u32() <= size;
};

/** The verifier builds the signed bytes itself, and begins them with this constant. */
const couldBeSshSig: Condition = (head) => latin1(head.subarray(0, 6)) === 'SSHSIG';

const CONDITIONS: Readonly<Record<Form, Condition | undefined>> = {
  'ssh-login': couldBeSshLogin,
  'ssh-cert': couldBeSshCertificate,
  'ssh-sig': couldBeSshSig,
  x509: couldBeX509,
  jws: couldBeJws,
  openpgp: undefined,
  minisign: undefined,
  raw: undefined,
};

/** The formats that a message cannot be excluded from. Both lists are empty for most messages. */
export interface Resemblance {
  /** Formats whose condition the message meets. */
  readonly resembles: readonly Form[];
  /** Formats whose condition depends on bytes after the head. Empty for a whole message. */
  readonly undecided: readonly Form[];
}

/**
 * @param head the whole message, or at least its first {@link HEAD_BYTES}.
 * @param size of the whole message.
 * @param forms the formats to test.
 */
export function resemblance(
  head: Uint8Array,
  size: number,
  forms: readonly Form[] = FORMS,
): Resemblance {
  const results = forms.map((form) => CONDITIONS[form]?.(head, size));
  return {
    resembles: forms.filter((_, i) => results[i] === true),
    undecided: forms.filter((_, i) => results[i] === 'undecided'),
  };
}
