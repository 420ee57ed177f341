/**
 * The syntax of a DNS name in a certificate (RFC 5280 §4.2.1.6, RFC 1123 §2.1).
 * @module
 */

const MAX_LENGTH = 253;
/** Underscores are not valid in host names, but are in common use and verifiers accept them. */
const LABEL = /^(?!-)[\w-]{1,63}(?<!-)$/;

/**
 * Whether the text is a host name, optionally with `*` as its whole first label. The last label must
 * not be a number, or clients would take the name for an IP address.
 */
export const isHostName = (text: string): boolean =>
  text.length <= MAX_LENGTH &&
  !/(?:^|\.)\d+$/.test(text) &&
  text
    .replace(/^\*\./, '')
    .split('.')
    .every((label) => LABEL.test(label));
