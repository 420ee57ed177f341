/**
 * Exports a public key in the formats that its suite and rules support.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { ageIdentity, ageRecipient } from '../../formats/age-key.ts';
import { minisignKeyText } from '../../formats/files/minisign.ts';
import { jwksText, publicJwk } from '../../formats/jwks.ts';
import { deriveKey } from '../../threshold/derivation/derive.ts';
import { parsePath } from '../../threshold/derivation/path.ts';
import { isEcdsaSuite } from '../../threshold/suite-names.ts';
import type { Suite } from '../../threshold/types.ts';
import type { KeyExportFormat, KeyInfo } from '../types.ts';
import { exportFormatsOf, FORMAT_SUITES } from './export-formats.ts';
import { ethereumAddress, extendedPublicKey, publicPem, sshPublicKey } from './public-formats.ts';

type PublicKey = Pick<KeyInfo, 'name' | 'suite' | 'keyId' | 'groupKey' | 'allow'>;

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
};

/**
 * Exports the public key.
 * @param path selects a derived key, such as `m/0/7`.
 * @param publicPackage returns the format `zf-json`, which needs the verifying shares.
 * @throws NOT_SUPPORTED if the tool cannot use a key of this suite, or the key's rules allow no
 * signature that the tool could verify; the errors of `parsePath`.
 */
export function exportPublicKey(
  key: PublicKey,
  format: KeyExportFormat,
  suite: Suite,
  path: string | undefined,
  publicPackage: () => string,
): string {
  const steps = path === undefined ? [] : parsePath(key.suite, path);
  checkFormat(key, format);
  const prefix = MESSAGE_FORMAT_PREFIXES[format];
  if (prefix !== undefined && key.allow?.every((rule) => !rule.form.startsWith(prefix))) {
    throw new BzzzError(
      'NOT_SUPPORTED',
      `key ${key.name} is not allowed to create ${format} signatures`,
      {
        why: `its signing rules allow only ${key.allow.map((rule) => rule.form).join(', ')}`,
        hint: 'use a different key, or change the rules with `bzzz key rules NAME --allow F`',
      },
    );
  }
  const { publicKey } = deriveKey(key, steps);
  const standard = isEcdsaSuite(key.suite) ? key.suite : 'ed25519';
  switch (format) {
    case 'pem':
      return publicPem(standard, publicKey);
    case 'ssh':
      return sshPublicKey(publicKey, key.name);
    case 'zf-json':
      return publicPackage();
    case 'minisign':
    case 'signify':
      return minisignKeyText(publicKey);
    case 'jwk':
      return `${JSON.stringify(publicJwk(standard, publicKey))}\n`;
    case 'jwks':
      return jwksText({ suite: standard, groupKey: publicKey });
    case 'xpub':
      return `${extendedPublicKey(key, steps)}\n`;
    case 'ethereum':
      return `${ethereumAddress(publicKey)}\n`;
    case 'age':
    case 'age-identity': {
      const encode = format === 'age' ? ageRecipient : ageIdentity;
      return `${encode(suite.publicKeyBytes(publicKey))}\n`;
    }
  }
}

function checkFormat({ name, suite }: PublicKey, format: KeyExportFormat): void {
  if (FORMAT_SUITES[format].includes(suite)) return;
  const formats = exportFormatsOf(suite);
  throw new BzzzError('NOT_SUPPORTED', `cannot export ${suite} key ${name} in ${format} format`, {
    why: `the format supports only these suites: ${FORMAT_SUITES[format].join(', ')}`,
    hint:
      formats.length === 0
        ? `run \`bzzz key show ${name}\` to see the public key in hex`
        : `specify --format ${formats.join('|')}, or run \`bzzz key show ${name}\` to see the public key in hex`,
  });
}
