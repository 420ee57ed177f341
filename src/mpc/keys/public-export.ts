/**
 * Exports a public key in the formats that its suite and rules support.
 * @module
 */
import { toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { ageIdentity, ageRecipient } from '../../formats/age-key.ts';
import { taprootDescriptor } from '../../formats/descriptor.ts';
import { minisignKeyText } from '../../formats/files/minisign.ts';
import { jwksText, publicJwk } from '../../formats/jwks.ts';
import type { BitcoinNetwork } from '../../formats/types.ts';
import {
  encodeEd25519Xpub,
  encodeXpub,
  solanaAddress,
  taprootAddress,
} from '../../formats/wallet-addresses.ts';
import { deriveKey, extendedKey } from '../../threshold/derivation/derive.ts';
import { type DerivationPath, formatPath, parsePath } from '../../threshold/derivation/path.ts';
import { isEcdsaSuite } from '../../threshold/suite-names.ts';
import { MAX_PATH_INDEX } from '../../threshold/suite-sizes.ts';
import type { Suite } from '../../threshold/types.ts';
import { allowsPath } from '../policy/formats/path-limit.ts';
import type { KeyExportFormat, KeyInfo } from '../types.ts';
import { exportFormatsOf, FORMAT_SUITES, rulesPermitExport } from './export-formats.ts';
import { ethereumAddress, publicPem, sshPublicKey } from './public-formats.ts';

type PublicKey = Pick<KeyInfo, 'name' | 'suite' | 'keyId' | 'groupKey' | 'allow'>;

/** bzzz creates no signature files with derived keys, and a public key package has the root's shares. */
const ROOT_FORMATS: readonly KeyExportFormat[] = ['ssh', 'minisign', 'signify', 'zf-json'];
const ADDRESS_FORMATS: readonly KeyExportFormat[] = ['ethereum', 'solana', 'taproot'];
const NETWORK_FORMATS: readonly KeyExportFormat[] = ['taproot', 'xpub', 'descriptor'];
/** The parent of customers' keys in the manual. */
const DESCRIPTOR_PATH = 'm/0';

export interface ExportOptions {
  /** Selects a derived key, such as `m/0/7`. */
  readonly path?: string | undefined;
  readonly network?: BitcoinNetwork | undefined;
}

/**
 * Exports the public key.
 * @param publicPackage returns the format `zf-json`, which needs the verifying shares.
 * @throws NOT_SUPPORTED if the tool cannot use a key of this suite, or the key's rules allow no
 * signature that the tool could verify; BAD_REQUEST if the format does not take an option;
 * the errors of `parsePath`.
 */
export function exportPublicKey(
  key: PublicKey,
  format: KeyExportFormat,
  suite: Suite,
  { path, network }: ExportOptions,
  publicPackage: () => string,
): string {
  checkFormat(key, format);
  const pathText = path ?? (format === 'descriptor' ? DESCRIPTOR_PATH : undefined);
  const steps = pathText === undefined ? [] : parsePath(key.suite, pathText);
  checkOptions(key, format, steps, network);
  if (key.allow !== undefined && !rulesPermitExport(key.allow, format)) {
    throw new BzzzError(
      'NOT_SUPPORTED',
      `key ${key.name} is not allowed to create ${format} signatures`,
      {
        why: `its signing rules allow only ${key.allow.map((rule) => rule.form).join(', ')}`,
        hint: 'use a different key, or change the rules with `bzzz key rules NAME --allow F`',
      },
    );
  }
  if (ADDRESS_FORMATS.includes(format)) checkSpendable(key, steps);
  const { publicKey, internalKey } = deriveKey(key, steps);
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
    case 'xpub': {
      if (key.suite === 'ed25519') return `${encodeEd25519Xpub(extendedKey(key, []))}\n`;
      const parent = steps.length === 0 ? undefined : extendedKey(key, steps.slice(0, -1));
      return `${encodeXpub({ ...extendedKey(key, steps), network }, steps, parent?.publicKey)}\n`;
    }
    case 'descriptor':
      // Rules have no ranges of indices, so the two ends stand for all children.
      for (const index of [0, MAX_PATH_INDEX])
        checkSpendable(key, parsePath(key.suite, formatPath([...steps, index])));
      return `${taprootDescriptor(encodeXpub({ ...extendedKey(key, []), network }, []), steps)}\n`;
    case 'solana':
      return `${solanaAddress(publicKey)}\n`;
    case 'taproot':
      return `${taprootAddress(suite.publicKeyBytes(publicKey), network)}\n`;
    case 'taproot-internal':
      if (internalKey !== undefined) return `${toHex(internalKey)}\n`;
      throw new BzzzError('BAD_REQUEST', 'only a derived key has an internal key', {
        why: `the public key of ${key.name} is itself an output key`,
        hint: 'specify a path such as m/0/7',
      });
    case 'ethereum':
      return `${ethereumAddress(publicKey)}\n`;
    case 'age':
    case 'age-identity': {
      const encode = format === 'age' ? ageRecipient : ageIdentity;
      return `${encode(suite.publicKeyBytes(publicKey))}\n`;
    }
  }
}

/** The root is exempt, because its address also serves to identify the key. */
function checkSpendable({ name, suite, allow }: PublicKey, path: DerivationPath): void {
  if (path.length === 0 || (allow?.some((rule) => allowsPath(rule, suite, path)) ?? true)) return;
  throw new BzzzError(
    'NOT_SUPPORTED',
    `key ${name} is not allowed to sign at ${formatPath(path)}`,
    {
      why: 'none of its signing rules allows that path, so the address could not pay',
      hint: 'add a limit such as path=m/0/* with `bzzz key rules NAME --allow F`',
    },
  );
}

function checkOptions(
  { suite }: PublicKey,
  format: KeyExportFormat,
  path: DerivationPath,
  network: BitcoinNetwork | undefined,
): void {
  const isEd25519Xpub = format === 'xpub' && suite === 'ed25519';
  if (path.length > 0 && (ROOT_FORMATS.includes(format) || isEd25519Xpub)) {
    throw new BzzzError('NOT_SUPPORTED', `cannot export a derived key in ${format} format`, {
      why: 'this format is only for the key itself',
      hint: 'omit the path, or choose another format',
    });
  }
  if (network !== undefined && (!NETWORK_FORMATS.includes(format) || isEd25519Xpub)) {
    throw new BzzzError('BAD_REQUEST', 'this export does not depend on the network', {
      hint: 'omit the network, which is only for Bitcoin',
    });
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
