/**
 * Types for parsing the message in a signing request. A parser detects the message's format and
 * returns a summary for operators, and fields that a key's rules are checked against.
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
  'raw',
] as const;
export type MessageFormat = (typeof MESSAGE_FORMATS)[number];

/** The input of a message parser. */
export interface MessageInput {
  readonly message: Uint8Array;
  /** The content whose hash is in the message, if the requester sent it. Parsers must verify it. */
  readonly preimage?: Uint8Array | undefined;
  /** The public key that would sign, in its suite's encoding. */
  readonly groupKey: Uint8Array;
  /** SHA-256 of the message, if already known. */
  readonly messageHash?: Uint8Array;
}

/**
 * The result of parsing a message. Untrusted text is truncated and has no control characters. The
 * API returns this object as is, so its field names are public: `form` is the message's format, and
 * `fields.shown` says whether the preimage matched.
 */
export interface ParsedMessage {
  readonly form: MessageFormat;
  /**
   * A one-line summary of at most 200 characters, such as `SSH user certificate "alice" for root`.
   */
  readonly text: string;
  readonly fields: Readonly<Record<string, string | number | boolean | null | readonly string[]>>;
}

/**
 * A necessary condition for a verifier to accept a message as some format. See sniffing.ts.
 * @param head the whole message, or a prefix of it.
 * @param size the size of the whole message.
 * @returns 'undecided' if the result depends on bytes after the head.
 */
export type SniffCondition = (head: Uint8Array, size: number) => boolean | 'undecided';
