/**
 * Warnings about certificates that are valid by RFC 5280, but that common verifiers reject.
 * chain.ts has those that depend on the CA certificates.
 * @module
 */
import { createPublicKey, type KeyObject } from 'node:crypto';
import { DerReader, readSequence, TAG } from '../../formats/der.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import { NAME_TAGS, readAltNames } from '../../formats/x509-names.ts';
import type { Certificate } from '../../formats/x509-parts.ts';
import { readPurposes } from '../../formats/x509-rights.ts';
import { DAY_MS } from '../types.ts';
import { extensionOf } from './fields.ts';

/** Apple's limit for server certificates also applies to private CAs. */
const MAX_SERVER_DAYS = 825;
/** The limits of Go's crypto/tls and crypto/rsa. */
const MAX_RSA = { bits: 8_192, exponent: 2n ** 31n - 1n };

export const serverLifetimeWarnings = (lifetimeMs: number): readonly string[] =>
  lifetimeMs > MAX_SERVER_DAYS * DAY_MS
    ? [`macOS and iOS reject server certificates that last over ${MAX_SERVER_DAYS} days`]
    : [];

export function dnsNameWarnings(name: string): readonly string[] {
  if (/^\*\.[^.]+$/.test(name)) {
    return [
      `OpenSSL, curl and browsers match no host with a certificate for ${name}, because a wildcard needs two labels after it, and Firefox and rustls may reject its other names too; use a name such as *.apps${name.slice(1)}`,
    ];
  }
  if (!name.includes('_')) return [];
  const clients = name.startsWith('*.') ? 'OpenSSL and Java reject' : 'Java rejects';
  return [`${clients} the name ${name}, because it has an underscore`];
}

/** Go refuses to parse the whole certificate. */
function uriWarnings(uri: string): readonly string[] {
  const host = /^[^:]+:\/\/(?:[^/?#]*@)?([^/?#]*)/.exec(uri)?.[1];
  if (host === undefined) return [];
  const isInvalid = /^\.|\.\.|\.$/.test(host) || /^[^?]*%(?![\da-f]{2})/i.test(uri);
  return isInvalid
    ? [`Go rejects the certificate, because the URI ${uri} has an empty label or an invalid escape`]
    : [];
}

function subjectWarnings(subject: Uint8Array): readonly string[] {
  const sets = readSequence(subject, Number.POSITIVE_INFINITY) ?? [];
  const isInvalid = sets.some(({ content }) => {
    const [, value] = readSequence(new DerReader(content).any().encoded, 2) ?? [];
    // Go tolerates * and &, which X.680 does not allow either.
    return (
      value?.tag === TAG.printableString &&
      /[^a-z\d '()+,\-./:=?*&]/i.test(Buffer.from(value.content).toString('latin1'))
    );
  });
  return isInvalid
    ? [
        'Go rejects the certificate, because its subject has an invalid character in a PrintableString; specify the subject with --subject',
      ]
    : [];
}

/** Returns the clients that reject a key, and the kind of key. */
function keyRejection(info: Uint8Array): readonly [clients: string, kind: string] | undefined {
  const BOTH = 'Go and browsers';
  let key: KeyObject;
  try {
    key = createPublicKey({ key: Buffer.from(info), format: 'der', type: 'spki' });
  } catch {
    return [BOTH, 'an unknown algorithm'];
  }
  const type = key.asymmetricKeyType;
  if (type === 'ed25519') return ['browsers', 'the algorithm Ed25519'];
  if (type === 'rsa') {
    const { modulusLength: bits = 0, publicExponent = 0n } = key.asymmetricKeyDetails ?? {};
    if (bits > MAX_RSA.bits) return ['Go clients', `over ${MAX_RSA.bits} bits`];
    return publicExponent > MAX_RSA.exponent
      ? ['Go clients', 'an exponent over 31 bits']
      : undefined;
  }
  if (type !== 'ec') return [BOTH, `the algorithm ${type ?? 'of this request'}`];
  // This comes first, because Node 24.14 aborts when it reads the details of the point at infinity.
  if (readSequence(info, 2)?.[1]?.content[1] !== 4) return ['Go clients', 'a compressed point'];
  const curve = key.asymmetricKeyDetails?.namedCurve;
  if (curve === 'prime256v1' || curve === 'secp384r1') return undefined;
  return curve === 'secp521r1'
    ? ['Chromium and some rustls clients', 'the curve P-521']
    : [BOTH, `the curve ${curve}`];
}

export function compatibilityWarnings(
  leaf: Omit<Certificate, 'issuer' | 'serial'>,
): readonly string[] {
  const purposes = readPurposes(extensionOf(leaf, EXTENSION.extendedKeyUsage)) ?? [];
  const names = readAltNames(extensionOf(leaf, EXTENSION.subjectAltName)) ?? [];
  const textsOf = (wanted: number): readonly string[] =>
    names.flatMap(({ tag, content }) =>
      tag === wanted ? Buffer.from(content).toString('latin1') : [],
    );
  const warnings = [
    ...subjectWarnings(leaf.subject),
    ...textsOf(NAME_TAGS.uri).flatMap(uriWarnings),
  ];
  const isServer = purposes.includes('server');
  const [clients, kind] = keyRejection(leaf.publicKey) ?? [];
  if (clients && (isServer || (purposes.includes('client') && clients.startsWith('Go')))) {
    warnings.push(
      `${clients} reject a key with ${kind} in TLS; for them, use a P-256 key or a plain RSA key of 2048 to 4096 bits`,
    );
  }
  if (!isServer) return warnings;
  if (names.length > 0 && names.every(({ tag }) => tag === NAME_TAGS.email))
    warnings.push(
      'the server certificate has no host name; add one with --san, or change --purpose',
    );
  return [
    ...warnings,
    ...textsOf(NAME_TAGS.dns).flatMap(dnsNameWarnings),
    ...serverLifetimeWarnings(leaf.until - leaf.from),
  ];
}
