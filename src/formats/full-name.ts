/**
 * Sanitizes the names that a certificate is issued for. Unlike other untrusted text, they are never
 * truncated, because rules compare them and the audit log identifies the certificate by them.
 * @module
 */

/** Replaces invisible characters with `�`, which no rule can contain. */
export const fullName = (text: string): string =>
  text.replaceAll(/[\p{C}\p{Zl}\p{Zp}]/gu, '\ufffd');
