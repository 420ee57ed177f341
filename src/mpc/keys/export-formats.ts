/**
 * The formats in which each suite's public keys can be exported. The web UI bundles this file too.
 * @module
 */
import { STANDARD_SUITES } from '../../formats/types.ts';
import { FROST_SUITES, type SuiteName } from '../../threshold/suite-names.ts';
import { covers, splitRule } from '../policy/formats/limit.ts';
import { type FormatRule, KEY_EXPORT_FORMATS, type KeyExportFormat } from '../types.ts';

/** The suites whose keys each format can hold. */
export const FORMAT_SUITES: Readonly<Record<KeyExportFormat, readonly SuiteName[]>> = {
  pem: STANDARD_SUITES,
  ssh: ['ed25519', 'ecdsa-p256'],
  'zf-json': FROST_SUITES,
  minisign: ['ed25519'],
  signify: ['ed25519'],
  jwk: STANDARD_SUITES,
  jwks: STANDARD_SUITES,
  xpub: ['ecdsa-secp256k1', 'secp256k1-tr', 'ed25519'],
  descriptor: ['secp256k1-tr'],
  ethereum: ['ecdsa-secp256k1'],
  solana: ['ed25519'],
  taproot: ['secp256k1-tr'],
  'taproot-internal': ['secp256k1-tr'],
  age: ['x25519'],
  'age-identity': ['x25519'],
};

export const exportFormatsOf = (suite: SuiteName): readonly KeyExportFormat[] =>
  KEY_EXPORT_FORMATS.filter((format) => FORMAT_SUITES[format].includes(suite));

/**
 * For each export format, the message formats that its tool can verify. Each value is a prefix of
 * the format names in a key's rules.
 */
const MESSAGE_FORMAT_PREFIXES: Readonly<Partial<Record<KeyExportFormat, string>>> = {
  ssh: 'ssh',
  minisign: 'minisign',
  signify: 'raw',
  jwks: 'jws',
  ethereum: 'eth',
  solana: 'sol-tx',
};

/** Whether a key's rules allow any signature that the tool of an export format could verify. */
export function rulesPermitExport(
  allow: readonly (FormatRule | string)[],
  format: KeyExportFormat,
): boolean {
  const prefix = MESSAGE_FORMAT_PREFIXES[format];
  if (prefix === undefined) return true;
  return allow
    .map((rule) => splitRule(rule))
    .some((rule) => rule.form.startsWith(prefix) || covers(rule, prefix));
}
