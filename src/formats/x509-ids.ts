/**
 * Object identifiers (OIDs) of X.509 extensions and extended key usages. They appear in key rules,
 * which restrict the certificates that a key may sign. This file has no imports, because every CLI
 * command loads it to parse those rules.
 * @module
 */

/** OIDs of extensions (RFC 5280 §4.2.1). */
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
 * Extensions that every rule allows. Rules check the content of the first four. The other
 * extensions grant no rights.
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

/** Short names of the extended key usages (RFC 5280 §4.2.1.12), keyed by OID. */
export const PURPOSES: ReadonlyMap<string, string> = new Map([
  ['1.3.6.1.5.5.7.3.1', 'server'],
  ['1.3.6.1.5.5.7.3.2', 'client'],
  ['1.3.6.1.5.5.7.3.3', 'code'],
  ['1.3.6.1.5.5.7.3.4', 'email'],
  ['1.3.6.1.5.5.7.3.8', 'timestamps'],
  ['1.3.6.1.5.5.7.3.9', 'ocsp'],
  ['2.5.29.37.0', 'any'],
]);

/** The extended key usages that a rule allows by default. */
export const DEFAULT_PURPOSES: readonly string[] = ['server', 'client'];
