/**
 * What the message of a signing request is, in words for an operator and in fields for rules.
 * @module
 */

/** The forms of messages that have a reader, from the strictest to the one that takes anything. */
export const FORMS = [
  'ssh-login',
  'ssh-cert',
  'ssh-sig',
  'x509',
  'jws',
  'openpgp',
  'minisign',
  'raw',
] as const;
export type Form = (typeof FORMS)[number];

/** What is to be signed, and what else is known of it. */
export interface Question {
  readonly message: Uint8Array;
  /** What the message is a hash of, if the requester showed it. */
  readonly shown?: Uint8Array | undefined;
  /** The public key that would sign, in the form of its suite. */
  readonly groupKey: Uint8Array;
  /** SHA-256 of the message, if it is known. */
  readonly messageHash?: Uint8Array;
}

/** What a reader found in a message. Text from outside is cut and has no control characters. */
export interface Reading {
  readonly form: Form;
  /** One line of 200 characters at most, such as `SSH user certificate "alice" for root, 8 h`. */
  readonly text: string;
  readonly fields: Readonly<Record<string, string | number | boolean | null | readonly string[]>>;
}

/**
 * A necessary condition for a verifier to accept a message as some format; see resemblance.ts.
 * @param head the whole message, or its beginning.
 * @param size of the whole message.
 * @returns 'undecided' if the answer depends on bytes after the head.
 */
export type Condition = (head: Uint8Array, size: number) => boolean | 'undecided';
