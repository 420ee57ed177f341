/**
 * Implements `cert ca` and `cert request`, which get a certificate authority (CA) its own
 * certificate: a renewed root, or a signing request that another CA answers.
 * @module
 */
import { equalBytes } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import { DAY_MS } from '../../../ca/types.ts';
import { CA_EXTENSIONS, subjectText, timeText, validityFrom } from '../../../ca/x509/fields.ts';
import { correctedRootWarning, hasLegacyRoot } from '../../../ca/x509/legacy.ts';
import { isSameName, parseSubject } from '../../../ca/x509/names.ts';
import { pemText } from '../../../ca/x509/pem.ts';
import { certificateMessage, requestMessage, rootFields } from '../../../ca/x509/templates.ts';
import { storedPath, x509KeyOf } from '../../../client/certificates/confirmed-ca.ts';
import { readCertificate } from '../../../formats/x509-cert.ts';
import { encodeSigned } from '../../../formats/x509-key.ts';
import { serialText } from '../../../formats/x509-parts.ts';
import { encodeRequest } from '../../../formats/x509-request.ts';
import type { Context } from '../../terminal/context.ts';
import { noteIfUnconfirmed } from '../../terminal/unconfirmed.ts';
import { findCaKey } from './ca-key.ts';
import { clockWarnings, signInTime } from './clocks.ts';
import { asManagedCa, findManagedCa, type ManagedCa } from './managed.ts';
import { openOutput } from './x509-files.ts';

export interface RequestOptions {
  readonly subject?: string;
  readonly out?: string;
  readonly meta?: string;
}

export interface RootOptions extends RequestOptions {
  readonly days: number;
}

const givenSubject = ({ subject }: RequestOptions) =>
  subject === undefined ? undefined : parseSubject(subject);

/** A managed CA's name is in its configuration. @throws BAD_USAGE if another one was given. */
function subjectOf(ca: ManagedCa, given: Uint8Array | undefined): Uint8Array {
  const { subject } = x509KeyOf(ca).ca;
  if (given === undefined || isSameName(given, subject)) return subject;
  throw new BzzzError('BAD_USAGE', `the subject of managed CA ${ca.key.name} cannot change`, {
    why: `it is "${subjectText(subject)}"`,
    hint: 'omit --subject',
  });
}

async function nextRoot(ca: ManagedCa, days: number) {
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
  const root = rootFields(key, validityFrom(Date.now(), days * DAY_MS), stored);
  const warnings: string[] = [];
  const isKept = old !== undefined && old.until > root.until;
  if (isKept) warnings.push(`the hosts keep their root, which lasts until ${timeText(old.until)}`);
  if (hasLegacyRoot(key, stored)) warnings.push(correctedRootWarning(key.name, isKept));
  return { root, message: certificateMessage(key, root), warnings };
}

export async function createRoot(
  context: Context,
  name: string,
  options: RootOptions,
): Promise<void> {
  const given = givenSubject(options);
  const ca = await findManagedCa(context, name, options.meta);
  const subject = subjectOf(ca, given);
  const { root, message, ...renewal } = await nextRoot(ca, options.days);
  // Issued certificates chain to a new root only if it has the same key and name as the old one.
  const isRenewal = (body: Uint8Array): boolean => {
    const old = readCertificate(body);
    if (old === undefined || !equalBytes(old.publicKey, root.publicKey)) return false;
    return equalBytes(old.subject, subject) && equalBytes(old.issuer, subject);
  };
  const out = options.out ?? `${ca.key.name}.crt`;
  const write = await openOutput(context, out, 'certificate', isRenewal, true);
  const clocks = clockWarnings(ca.client, root);
  const signed = await signInTime(context, root, clocks, () => ca.sign(message));
  const warnings = [...renewal.warnings, ...clocks];
  await write(pemText('certificate', signed), {
    subject: subjectText(subject),
    serial: serialText(root.serial),
    expires: timeText(root.until),
    ...(warnings.length > 0 && { warnings }),
  });
  await noteIfUnconfirmed(context, ca.client);
}

export async function createRequest(
  context: Context,
  name: string,
  options: RequestOptions,
): Promise<void> {
  const given = givenSubject(options);
  const key = await findCaKey(context, name, options.meta);
  // A new intermediate needs its certificate before it can be adopted.
  const managed = asManagedCa(key);
  const subject = managed ? subjectOf(managed, given) : given;
  if (subject === undefined) {
    throw new BzzzError('BAD_USAGE', "required option '--subject <name>' not specified", {
      why: `key ${key.name} is not a managed CA, so there is no default`,
    });
  }
  const write = await openOutput(context, options.out, 'certificate signing request');
  const body = managed
    ? requestMessage(x509KeyOf(managed))
    : encodeRequest({ subject, publicKey: key.publicKey, extensions: CA_EXTENSIONS });
  const signed = encodeSigned(key, body, await key.rawSign(body));
  await write(pemText('certificate signing request', signed), { subject: subjectText(subject) });
  await noteIfUnconfirmed(context, key.client);
}
