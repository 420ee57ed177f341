/**
 * Implements `cert ca` and `cert request`, the two ways to make a key a certificate authority (CA):
 * a self-signed root certificate, or a signing request that another CA answers.
 * @module
 */
import { equalBytes } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import {
  CA_EXTENSIONS,
  derivedKeyId,
  subjectKeyId,
  subjectText,
  timeText,
} from '../../../ca/x509/fields.ts';
import { isSameName, parseSubject } from '../../../ca/x509/names.ts';
import { pemText } from '../../../ca/x509/pem.ts';
import { requestMessage, rootFields, storedEncoding } from '../../../ca/x509/templates.ts';
import { storedPath, x509KeyOf } from '../../../client/certificates/confirmed-ca.ts';
import { encodeCertificate, readCertificate } from '../../../formats/x509-cert.ts';
import { signatureAlgorithm } from '../../../formats/x509-key.ts';
import { serialText } from '../../../formats/x509-parts.ts';
import { encodeRequest } from '../../../formats/x509-request.ts';
import type { Context } from '../../terminal/context.ts';
import { noteIfUnconfirmed } from '../../terminal/unconfirmed.ts';
import { findCaKey, randomSerial, validFor } from './ca-key.ts';
import { clockWarnings, signInTime } from './clocks.ts';
import { asManagedCa, type ManagedCa, requiredUnlessManaged } from './managed.ts';
import { openOutput } from './x509-files.ts';

export interface RequestOptions {
  readonly subject?: string;
  readonly out?: string;
  readonly meta?: string;
}

export interface RootOptions extends RequestOptions {
  readonly days: number;
}

/** Finds the key and the CA's name. A managed CA's name is in its configuration. */
async function findSubject(context: Context, name: string, options: RequestOptions) {
  const given = options.subject === undefined ? undefined : parseSubject(options.subject);
  const key = await findCaKey(context, name, options.meta);
  const managed = asManagedCa(key);
  const subject = managed ? x509KeyOf(managed).ca.subject : given;
  if (subject === undefined) throw requiredUnlessManaged('--subject <name>', key.name);
  if (given !== undefined && !isSameName(given, subject)) {
    throw new BzzzError('BAD_USAGE', `the subject of managed CA ${key.name} cannot change`, {
      why: `it is "${subjectText(subject)}"`,
      hint: 'omit --subject',
    });
  }
  return { key, managed, subject };
}

async function managedRoot(ca: ManagedCa, days: number) {
  const key = x509KeyOf(ca);
  if (key.ca.root !== undefined) {
    throw new BzzzError('BAD_REQUEST', `CA ${key.name} is an intermediate CA`, {
      why: 'only its issuer can renew its certificate',
      hint: `have the output of \`bzzz cert request ${key.name}\` signed, then run \`bzzz cert adopt ${key.name} --ca-cert FILE\``,
    });
  }
  const [old] = await storedPath(ca, { mayBeExpired: true }).catch((thrown: unknown) => {
    // An interrupted `cert init` leaves a CA without a root.
    if (thrown instanceof BzzzError && thrown.code === 'NOT_FOUND') return [];
    throw thrown;
  });
  const stored = old && { certificates: [old.encoded] };
  const root = rootFields(key, validFor(days), stored);
  const warnings: string[] = [];
  const isKept = old !== undefined && old.until > root.until;
  if (isKept) warnings.push(`the hosts keep their root, which lasts until ${timeText(old.until)}`);
  if (storedEncoding(key, stored) === 'legacy')
    warnings.push(
      isKept
        ? `do not distribute this root, because the hosts still issue certificates for the invalid name constraints of theirs; run \`bzzz cert ca ${key.name} --days 7305\` to replace it`
        : 'this root has corrected name constraints; before you distribute it, run `bzzz cert renew FILE --force` for each certificate that has an IPv4 address as its common name and no DNS name',
    );
  return { root, warnings };
}

export async function createRoot(
  context: Context,
  name: string,
  options: RootOptions,
): Promise<void> {
  const { key, managed, subject } = await findSubject(context, name, options);
  const { publicKey } = key;
  // Issued certificates chain to a new root only if it has the same key and name as the old one.
  const isRenewal = (body: Uint8Array): boolean => {
    const old = readCertificate(body);
    if (old === undefined || !equalBytes(old.publicKey, publicKey)) return false;
    return equalBytes(old.subject, subject) && equalBytes(old.issuer, subject);
  };
  const renewal = managed && (await managedRoot(managed, options.days));
  const out = options.out ?? `${key.name}.crt`;
  const write = await openOutput(context, out, 'certificate', isRenewal, true);
  const root = renewal?.root ?? {
    ...validFor(options.days),
    serial: randomSerial(),
    issuer: subject,
    subject,
    publicKey,
    extensions: [...CA_EXTENSIONS, subjectKeyId(derivedKeyId(publicKey))],
  };
  const clocks = clockWarnings(key.client, root);
  const message = encodeCertificate(root, signatureAlgorithm(key));
  const signed = await signInTime(context, root, clocks, () => key.sign(message));
  const warnings = [...(renewal?.warnings ?? []), ...clocks];
  await write(pemText('certificate', signed), {
    subject: subjectText(subject),
    serial: serialText(root.serial),
    expires: timeText(root.until),
    ...(warnings.length > 0 && { warnings }),
  });
  await noteIfUnconfirmed(context, key.client);
}

export async function createRequest(
  context: Context,
  name: string,
  options: RequestOptions,
): Promise<void> {
  const { key, managed, subject } = await findSubject(context, name, options);
  const write = await openOutput(context, options.out, 'certificate signing request');
  const body = managed
    ? requestMessage(x509KeyOf(managed))
    : encodeRequest({ subject, publicKey: key.publicKey, extensions: CA_EXTENSIONS });
  const signed = await key.sign(body);
  await write(pemText('certificate signing request', signed), { subject: subjectText(subject) });
  await noteIfUnconfirmed(context, key.client);
}
