/**
 * Implements `cert ca` and `cert request`, the two ways to make a key a certificate authority (CA):
 * a self-signed root certificate, or a signing request that another CA answers.
 * @module
 */
import { equalBytes } from '../../../base/bytes.ts';
import {
  CA_EXTENSIONS,
  derivedKeyId,
  subjectKeyId,
  subjectText,
  timeText,
} from '../../../ca/x509/fields.ts';
import { parseSubject } from '../../../ca/x509/names.ts';
import { pemText } from '../../../ca/x509/pem.ts';
import { encodeCertificate, readCertificate } from '../../../mpc/formats/x509-cert.ts';
import { signatureAlgorithm } from '../../../mpc/formats/x509-key.ts';
import { serialText } from '../../../mpc/formats/x509-parts.ts';
import { encodeRequest } from '../../../mpc/formats/x509-request.ts';
import { type Context } from '../../terminal/context.ts';
import { findCaKey, randomSerial, validFor } from './ca-key.ts';
import { openOutput } from './x509-files.ts';

export interface RequestOptions {
  readonly subject: string;
  readonly out?: string;
  readonly meta?: string;
}

export interface RootOptions extends RequestOptions {
  readonly days: number;
}

export async function createRoot(
  context: Context,
  name: string,
  options: RootOptions,
): Promise<void> {
  const subject = parseSubject(options.subject);
  const key = await findCaKey(context, name, options.meta);
  const { publicKey } = key;
  // Issued certificates chain to a new root only if it has the same key and name as the old one.
  const isRenewal = (body: Uint8Array): boolean => {
    const old = readCertificate(body);
    if (old === undefined || !equalBytes(old.publicKey, publicKey)) return false;
    return equalBytes(old.subject, subject) && equalBytes(old.issuer, subject);
  };
  const out = options.out ?? `${key.name}.crt`;
  const write = await openOutput(context, out, 'certificate', isRenewal, true);
  const root = {
    ...validFor(options.days),
    serial: randomSerial(),
    issuer: subject,
    subject,
    publicKey,
    extensions: [...CA_EXTENSIONS, subjectKeyId(derivedKeyId(publicKey))],
  };
  const signed = await key.sign(encodeCertificate(root, signatureAlgorithm(key)));
  await write(pemText('certificate', signed), {
    subject: subjectText(subject),
    serial: serialText(root.serial),
    expires: timeText(root.until),
  });
}

export async function createRequest(
  context: Context,
  name: string,
  options: RequestOptions,
): Promise<void> {
  const subject = parseSubject(options.subject);
  const key = await findCaKey(context, name, options.meta);
  const write = await openOutput(context, options.out, 'certificate signing request');
  const body = encodeRequest({ subject, publicKey: key.publicKey, extensions: CA_EXTENSIONS });
  const signed = await key.sign(body);
  await write(pemText('certificate signing request', signed), { subject: subjectText(subject) });
}
