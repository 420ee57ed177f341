/**
 * Loads the TLS key and certificate of the HTTP listener. By default the key is generated once and
 * stored in the file `http.key`, and certificates are issued for the host's current names. An
 * operator can supply a key and certificate instead.
 * @module
 */

import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  verify,
  X509Certificate,
} from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { BzzzError, errorText } from '../../base/errors.ts';
import { checkPrivate, readSecret } from '../../base/secret-file-shell.ts';
import { armourText } from '../../formats/files/armour.ts';
import type { KeySource } from '../../mpc/keys/keyfile.ts';
import { dataDirPaths, writePrivateFile } from '../../storage/datadir.ts';
import { encodeHostKey, encryptedFor, readHostKey } from '../../storage/host-keys.ts';
import { systemRandom } from '../../system/system.ts';
import { authorityCertificate, hostCertificate, pinOf } from './certificate.ts';

export interface TlsFiles {
  /** The directory of `http.key`. The file is created if it is missing. */
  readonly dataDir: string;
  /** Needed if the host's keys are encrypted. */
  readonly source?: KeySource | undefined;
  /** The paths of the operator's PEM files. Either both are set or neither. */
  readonly certificate?: string | undefined;
  readonly key?: string | undefined;
}

export interface TlsIdentity {
  /** The hash of the public key, which bzzz clients check (public key pinning). */
  readonly pin: string;
  /** The private key, in PEM. */
  readonly key: string;
  /** The names in the operator's certificate; undefined for a self-generated one. */
  readonly names: readonly string[] | undefined;
  /** The trust anchor for clients that do not pin the key, in PEM. */
  readonly authority: string;
  /** The validity of the operator's certificate; undefined for a self-generated one. */
  readonly valid: { readonly fromMs: number; readonly toMs: number } | undefined;
  /** Returns the certificate to present for these names, in PEM. */
  certificate(names: readonly string[], nowMs: number): string;
}

const FILE_BYTES = 65_536;

/** @throws BAD_CONFIG if the files are invalid or do not match; LOOSE_PERMISSIONS, DISK_FAILED. */
export async function loadTlsIdentity(files: TlsFiles): Promise<TlsIdentity> {
  const { certificate, key } = files;
  if (certificate !== undefined && key !== undefined) return operatorIdentity(certificate, key);
  if (certificate !== undefined || key !== undefined) {
    throw new BzzzError('BAD_CONFIG', 'BZZZ_HTTP_CERT and BZZZ_HTTP_KEY must be set together', {
      why: `only ${certificate === undefined ? 'BZZZ_HTTP_KEY' : 'BZZZ_HTTP_CERT'} is set`,
      hint: 'set both variables, or unset both to use a self-signed certificate',
    });
  }
  const own = await ownKey(files);
  return {
    pin: pinOf(own),
    key: pemOf(own),
    names: undefined,
    valid: undefined,
    authority: authorityCertificate(own),
    certificate: (names, nowMs) =>
      hostCertificate({ key: own, names, nowMs, serial: randomBytes(16) }),
  };
}

const pemOf = (key: KeyObject): string => key.export({ type: 'pkcs8', format: 'pem' }).toString();

async function ownKey({ dataDir, source }: TlsFiles): Promise<KeyObject> {
  const paths = dataDirPaths(dataDir);
  const path = paths.httpKey;
  const stored = await readHostKey(paths, 'httpKey', source);
  if (stored !== undefined) {
    const key = parseOwnTlsKey(stored);
    if (key !== undefined) return key;
    throw new BzzzError('BAD_CONFIG', `${path} does not contain a PEM private key`, {
      why: 'the file is corrupt or truncated',
      hint: 'run `bzzz salvage`, or move the file aside and create new API tokens',
    });
  }
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  // A new key is encrypted if the identity is.
  const peerId = await encryptedFor(paths, 'identityKey');
  const encryption = peerId && source && { source, random: systemRandom, peerId };
  const file = await encodeHostKey('httpKey', Buffer.from(pemOf(privateKey)), encryption);
  await writePrivateFile(path, file, 'create');
  return privateKey;
}

/** Runs a pairwise consistency test, because OpenSSL trusts the public key in the file. */
export function parseOwnTlsKey(pem: Uint8Array): KeyObject | undefined {
  try {
    const key = createPrivateKey(Buffer.from(pem));
    const message = Buffer.from('bzzz key check');
    // A flipped bit can also select the hybrid encoding of the same point, which changes the pin.
    const jwk = createPublicKey(key).export({ format: 'jwk' });
    const publicKey = createPublicKey({ key: jwk, format: 'jwk' });
    const der = { type: 'spki', format: 'der' } as const;
    const isCanonical = publicKey.export(der).equals(createPublicKey(key).export(der));
    return isCanonical && verify(null, message, publicKey, sign(null, message, key))
      ? key
      : undefined;
  } catch {
    // The parser's message may quote the key.
    return undefined;
  }
}

function readKey(pem: Buffer, path: string): KeyObject {
  try {
    return createPrivateKey(pem);
  } catch {
    // The parser's error is not attached, because its message may quote the key.
    throw new BzzzError('BAD_CONFIG', `${path} does not contain a PEM private key`, {
      hint: 'use an unencrypted key that starts with -----BEGIN PRIVATE KEY-----',
    });
  }
}

async function operatorIdentity(certificatePath: string, keyPath: string): Promise<TlsIdentity> {
  const stored = await readSecret(keyPath, {
    what: 'key file',
    maxBytes: FILE_BYTES,
    hint: 'specify a different file with BZZZ_HTTP_KEY',
    check: checkPrivate,
    isReread: true,
  });
  if (stored === undefined) {
    throw new BzzzError('BAD_CONFIG', `key file ${keyPath} not found (BZZZ_HTTP_KEY)`);
  }
  const key = readKey(Buffer.from(armourText(stored)), keyPath);
  const { chain, leaf } = await readCertificate(certificatePath);
  if (!leaf.checkPrivateKey(key)) {
    throw new BzzzError(
      'BAD_CONFIG',
      `private key ${keyPath} does not match certificate ${certificatePath}`,
      {
        hint: 'set BZZZ_HTTP_CERT and BZZZ_HTTP_KEY to a matching certificate and key',
      },
    );
  }
  const names = [...(leaf.subjectAltName ?? '').matchAll(/(?:DNS|IP Address):([^,\s"]+)/g)];
  return {
    pin: pinOf(key),
    key: pemOf(key),
    names: names.map(([, name = '']) => name),
    authority: chain,
    certificate: () => chain,
    valid: { fromMs: Date.parse(leaf.validFrom), toMs: Date.parse(leaf.validTo) },
  };
}

/** The first certificate in the file is the leaf, and the rest are its chain. */
async function readCertificate(path: string) {
  try {
    const chain = armourText(await readFile(path));
    return { chain, leaf: new X509Certificate(chain) };
  } catch (thrown) {
    throw new BzzzError('BAD_CONFIG', `cannot load certificate ${path} (BZZZ_HTTP_CERT)`, {
      why: errorText(thrown),
      hint: 'specify a PEM file that contains the certificate followed by its CA certificates',
    });
  }
}
