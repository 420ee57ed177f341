/**
 * Object identifiers of X.509 extensions and purposes. This file imports nothing, because every
 * command loads it for the syntax of rules.
 * @module
 */

/** Object identifiers of extensions (RFC 5280 §4.2.1). */
export const EXTENSION = {
  subjectKeyId: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  crlNumber: '2.5.29.20',
  nameConstraints: '2.5.29.30',
  crlDistributionPoints: '2.5.29.31',
  authorityKeyId: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
  authorityInfoAccess: '1.3.6.1.5.5.7.1.1',
  tlsFeature: '1.3.6.1.5.5.7.1.24',
  netscapeCertType: '2.16.840.1.113730.1.1',
  netscapeComment: '2.16.840.1.113730.1.13',
} as const;

/**
 * Extensions that every rule allows. Rules check the content of the first four; the rest grant
 * nothing.
 */
export const DEFAULT_EXTENSIONS: readonly string[] = [
  EXTENSION.keyUsage,
  EXTENSION.subjectAltName,
  EXTENSION.basicConstraints,
  EXTENSION.extendedKeyUsage,
  EXTENSION.subjectKeyId,
  EXTENSION.authorityKeyId,
  EXTENSION.crlDistributionPoints,
  EXTENSION.authorityInfoAccess,
  EXTENSION.tlsFeature,
  EXTENSION.netscapeComment,
];

/** Names of the purposes in an extended key usage (RFC 5280 §4.2.1.12), by identifier. */
export const PURPOSES: ReadonlyMap<string, string> = new Map([
  ['1.3.6.1.5.5.7.3.1', 'server'],
  ['1.3.6.1.5.5.7.3.2', 'client'],
  ['1.3.6.1.5.5.7.3.3', 'code'],
  ['1.3.6.1.5.5.7.3.4', 'email'],
  ['1.3.6.1.5.5.7.3.8', 'timestamps'],
  ['1.3.6.1.5.5.7.3.9', 'ocsp'],
  ['2.5.29.37.0', 'any'],
]);

/** Purposes that a rule allows unless it names its own. */
export const DEFAULT_PURPOSES: readonly string[] = ['server', 'client'];
