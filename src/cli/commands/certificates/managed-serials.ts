/**
 * Like serials.ts, for managed CAs, which may also issue SSH certificates.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import type { Serial } from '../../../ca/types.ts';
import { timeText } from '../../../ca/x509/fields.ts';
import { decodeCertificates } from '../../../ca/x509/pem.ts';
import { caPublicKey, isX509Key } from '../../../ca/x509/templates.ts';
import type { Target } from '../../../client/certificates/revoker.ts';
import { pastedText } from '../../../formats/files/pasted-text.ts';
import type { Context } from '../../terminal/context.ts';
import type { ManagedCa } from './managed.ts';
import { issuedIn, parseSerials, rejectOwnSerial, serialHex, splitSerials } from './serials.ts';
import { readBytes } from './x509-files.ts';

export interface CertificateFile {
  readonly path: string;
  readonly bytes: Uint8Array;
  /** The file's certificates, in DER or as OpenSSH blobs. */
  readonly encoded: readonly Uint8Array[];
}

interface Named {
  readonly targets: readonly Target[];
  readonly warnings: readonly string[];
}

export async function readCertificateFile(
  context: Context,
  path: string,
): Promise<CertificateFile> {
  const bytes = await readBytes(context, path, 'certificate');
  const lines = pastedText(bytes).matchAll(/-cert-v01@openssh\.com\s+(AAAA[\w+/=]+)/g);
  const ssh = Array.from(lines, ([, base64 = '']) => Buffer.from(base64, 'base64'));
  const encoded = ssh.length > 0 ? ssh : decodeCertificates(bytes, path).map((one) => one.encoded);
  return { path, bytes, encoded };
}

function targetsIn({ key, format }: ManagedCa, { path, bytes, encoded }: CertificateFile): Named {
  const leafOf = (certificate: Uint8Array) => {
    const message = format.verifyCertificate(certificate);
    return message && format.readLeaf(message);
  };
  if (isX509Key(key)) {
    const signer = { name: key.name, publicKey: caPublicKey(key) };
    const { issued, warnings } = issuedIn(
      decodeCertificates(bytes, path),
      path,
      signer,
      key.ca.subject,
    );
    const targets = issued.map((one) => ({
      serial: serialHex(one.serial),
      certificate: leafOf(one.encoded) && one.encoded,
    }));
    return { targets, warnings };
  }
  const warnings: string[] = [];
  const targets = encoded.map((certificate) => {
    const leaf = leafOf(certificate);
    if (leaf === undefined) {
      const message = `${path} contains a certificate that CA ${key.name} did not issue`;
      throw new BzzzError('BAD_USAGE', message, {
        hint: 'check --ca, and that the file is complete',
      });
    }
    if (leaf.until < Date.now())
      warnings.push(
        `serial number ${leaf.serial} in ${path} already expired at ${timeText(leaf.until)}`,
      );
    return { serial: leaf.serial, certificate };
  });
  return { targets, warnings };
}

/** Accepts the spellings of `ssh-keygen -L`, of sshd's log and of a KRL specification. */
function sshSerial(text: string): Serial {
  const typed = text.replaceAll(/\p{Cf}/gu, '').trim();
  const digits = /^\(?(?:serial[:= ]\s*)?(\d{1,20}|0x[\da-f]{1,16})\)?$/i.exec(typed)?.[1];
  if (digits !== undefined) return String(BigInt(digits));
  throw new BzzzError('BAD_USAGE', `invalid value ${JSON.stringify(text)} for --serial`, {
    hint: 'specify the serial number in decimal, as printed by `ssh-keygen -L`',
  });
}

async function typedSerials({ client, key }: ManagedCa, values: readonly string[]) {
  if (!isX509Key(key) || values.length === 0)
    return { typed: splitSerials(values).map(sshSerial), warnings: [] };
  const parsed = parseSerials(values, { hasInventory: true });
  const { chain } = await client.unchecked('GET /v1/ca/{key}', { path: { key: key.keyId } });
  const all = chain ? decodeCertificates(Buffer.from(chain.pem), "the CA's chain") : [];
  rejectOwnSerial(parsed, { name: key.name, publicKey: caPublicKey(key) }, all);
  return { typed: parsed.serials.map(serialHex), warnings: parsed.warnings };
}

/** Returns the certificates in the files and in the values of `--serial`. @throws BAD_USAGE. */
export async function namedTargets(
  ca: ManagedCa,
  files: readonly CertificateFile[],
  values: readonly string[],
): Promise<Named & { readonly typed: readonly Serial[] }> {
  const { typed, warnings } = await typedSerials(ca, values);
  const inFiles = files.map((file) => targetsIn(ca, file));
  const targets = [
    ...inFiles.flatMap((one) => one.targets),
    ...typed.map((serial) => ({ serial })),
  ];
  const invalid = targets.find(({ serial }) => !ca.format.isSerial(serial));
  if (invalid !== undefined) {
    throw new BzzzError('BAD_USAGE', `serial number ${invalid.serial} cannot be revoked`, {
      hint: ca.format.x509
        ? 'specify a serial number of at most 20 bytes'
        : 'OpenSSH revokes only serial numbers from 1 to 2^64 - 1; revoke the public key on each server instead',
    });
  }
  return { targets, typed, warnings: [...warnings, ...inFiles.flatMap((one) => one.warnings)] };
}
