/**
 * Implements `cert issue`. Only the subject, the public key and the alternative names come from the
 * certificate signing request (CSR). This command sets all other extensions, so a CSR cannot grant
 * itself any rights. Whatever else it asks for is named in a warning.
 * @module
 */
import { createPublicKey } from 'node:crypto';
import { BzzzError } from '../../../base/errors.ts';
import {
  contextConstructed,
  DerReader,
  der,
  derOid,
  readSequence,
  TAG,
} from '../../../mpc/formats/der.ts';
import { x509KeyProblem } from '../../../mpc/formats/subject-key.ts';
import { EXTENSION, encodeCertificate, readCertificate } from '../../../mpc/formats/x509-cert.ts';
import { PURPOSES } from '../../../mpc/formats/x509-ids.ts';
import { signatureAlgorithm } from '../../../mpc/formats/x509-key.ts';
import {
  altNameText,
  isValidAltName,
  MAX_NAMES,
  NAME_TAGS,
} from '../../../mpc/formats/x509-names.ts';
import { type Extension, readName, serialText } from '../../../mpc/formats/x509-parts.ts';
import { type ParsedRequest, readRequest } from '../../../mpc/formats/x509-request.ts';
import type { Context } from '../../terminal/context.ts';
import { oneOf } from '../../terminal/input.ts';
import {
  extensionOf,
  keyUsage,
  randomSerial,
  subjectKeyId,
  subjectText,
  timeText,
  validFor,
} from './ca-key.ts';
import { isCa } from './chain.ts';
import { authorityKeyId, chooseChain, findAuthority, type IssuerOptions } from './issuer.ts';
import { encodeAltName, parseSubject } from './names.ts';
import { allRequestedNames, ignoredParts } from './request-contents.ts';
import {
  DAMAGED,
  decodeOne,
  invalidFile,
  openOutput,
  pemText,
  readBytes,
  signatureProblem,
} from './x509-files.ts';

export interface IssueOptions extends IssuerOptions {
  readonly csr: string;
  readonly days: number;
  readonly san?: readonly string[];
  readonly subject?: string;
  readonly purpose?: readonly string[];
  readonly crlUrl?: string;
  readonly out?: string;
}

const CSR = 'certificate signing request';
const LEAF_PURPOSES = ['server', 'client', 'code', 'email'];
const EMPTY_SEQUENCE = der(TAG.sequence);

interface VerifiedRequest extends ParsedRequest {
  readonly isRsa: boolean;
}

/** @throws BAD_USAGE unless the file is a CSR that is signed by its own key. */
async function readCsr(context: Context, path: string): Promise<VerifiedRequest> {
  const signed = decodeOne(await readBytes(context, path, CSR), path, CSR);
  const request = readRequest(signed.body);
  if (request === undefined || readName(request.subject) === undefined) {
    throw invalidFile(path, CSR, DAMAGED);
  }
  const problem = signatureProblem(signed, request.publicKey);
  if (problem !== undefined) {
    throw new BzzzError('BAD_USAGE', `cannot verify the signature of ${path}`, {
      why: problem,
      hint: 'create a new request with `openssl req`',
    });
  }
  const weakness = x509KeyProblem(request.publicKey);
  if (weakness !== undefined) {
    throw new BzzzError('BAD_USAGE', `the key in ${path} ${weakness}`, {
      hint: 'create a request with a P-256 or P-384 key, or with an RSA key of at least 2048 bits',
    });
  }
  const key = createPublicKey({ key: Buffer.from(request.publicKey), format: 'der', type: 'spki' });
  return { ...request, isRsa: key.asymmetricKeyType === 'rsa' };
}

function parseAltName(text: string): Uint8Array {
  const name = encodeAltName(text);
  if (name !== undefined) return name;
  throw new BzzzError('BAD_USAGE', `invalid value ${JSON.stringify(text)} for --san`, {
    hint: 'specify one DNS name, IP address, email address or URI for each --san',
  });
}

/** A name in a nonstandard attribute may be invalid. It is left out, and gets a warning. */
function requestedNames(request: ParsedRequest, path: string): readonly Uint8Array[] {
  const value = extensionOf(request, EXTENSION.subjectAltName) ?? EMPTY_SEQUENCE;
  const names = readSequence(value, MAX_NAMES);
  if (names?.every(isValidAltName)) {
    return allRequestedNames(request)
      .filter(isValidAltName)
      .map(({ encoded }) => encoded);
  }
  const invalid = names?.find((name) => !isValidAltName(name));
  throw new BzzzError('BAD_USAGE', `${path} requests an invalid alternative name`, {
    why:
      invalid === undefined
        ? `the list is malformed or has more than ${MAX_NAMES} names`
        : `${JSON.stringify(altNameText(invalid.tag, invalid.content))} is not a DNS name, IP address, email address or URI`,
    hint: 'specify the names with --san',
  });
}

/**
 * Returns the alternative names. TLS clients ignore the common name, so a server certificate that
 * would have no alternative name gets its common name as one.
 */
function altNamesOf(
  request: ParsedRequest,
  subject: Uint8Array,
  isServer: boolean,
  { san, csr }: IssueOptions,
): readonly Uint8Array[] {
  const names = san?.map(parseAltName) ?? requestedNames(request, csr);
  if (names.length > MAX_NAMES) {
    throw new BzzzError('BAD_USAGE', `a certificate can have at most ${MAX_NAMES} names`, {
      hint: 'divide the names among several certificates',
    });
  }
  const attributes = readName(subject) ?? [];
  if (names.length > 0 || (!isServer && attributes.length > 0)) return names;
  const common = encodeAltName(attributes.findLast(([type]) => type === 'CN')?.[1] ?? '');
  if (common?.[0] === NAME_TAGS.dns || common?.[0] === NAME_TAGS.ip) return [common];
  throw new BzzzError('BAD_USAGE', `${csr} contains no host name`, {
    hint: 'specify the names with --san, or use --purpose client for a client certificate',
  });
}

function extendedKeyUsage(purposes: readonly string[]): Extension {
  for (const name of purposes.length > 0 ? purposes : ['']) oneOf('--purpose', LEAF_PURPOSES)(name);
  const ids = [...PURPOSES].flatMap(([id, name]) => (purposes.includes(name) ? [derOid(id)] : []));
  return { id: EXTENSION.extendedKeyUsage, critical: false, value: der(TAG.sequence, ...ids) };
}

/** One distribution point with one URI as its full name (RFC 5280 §4.2.1.13). */
function crlDistributionPoint(text: string): Extension {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:') {
    throw new BzzzError('BAD_USAGE', `invalid value ${JSON.stringify(text)} for --crl-url`, {
      hint: 'specify a URL such as http://pki.lab/tls.crl',
    });
  }
  const fullName = der(contextConstructed(0), der(NAME_TAGS.uri, Buffer.from(url.href)));
  const value = der(TAG.sequence, der(TAG.sequence, der(contextConstructed(0), fullName)));
  return { id: EXTENSION.crlDistributionPoints, critical: false, value };
}

/** Keeps `--out` from replacing a CA certificate. */
function isLeaf(body: Uint8Array): boolean {
  const certificate = readCertificate(body);
  return certificate !== undefined && !isCa(certificate);
}

export async function issue(context: Context, options: IssueOptions): Promise<void> {
  const { purpose: purposes = ['server'], crlUrl } = options;
  const request = await readCsr(context, options.csr);
  const { publicKey, isRsa } = request;
  const subject = options.subject === undefined ? request.subject : parseSubject(options.subject);
  const purposeExtension = extendedKeyUsage(purposes);
  const names = altNamesOf(request, subject, purposes.includes('server'), options);
  const altNames = {
    id: EXTENSION.subjectAltName,
    // Required for a certificate without a subject (RFC 5280 §4.2.1.6).
    critical: readName(subject)?.length === 0,
    value: der(TAG.sequence, ...names),
  };
  const extensions = [
    { id: EXTENSION.basicConstraints, critical: true, value: EMPTY_SEQUENCE },
    keyUsage('digitalSignature', ...(isRsa ? ['keyEncipherment'] : [])),
    purposeExtension,
    ...(names.length > 0 ? [altNames] : []),
    ...(crlUrl === undefined ? [] : [crlDistributionPoint(crlUrl)]),
    subjectKeyId(publicKey),
  ];

  const authority = await findAuthority(context, options, 'keyCertSign');
  const write = await openOutput(context, options.out, 'certificate', isLeaf);
  const leaf = { ...validFor(options.days), subject, publicKey, extensions };
  const { certificate: ca, intermediates, warnings } = chooseChain(authority, leaf);
  const certificate = {
    ...leaf,
    serial: randomSerial(),
    issuer: ca.subject,
    extensions: [...extensions, authorityKeyId(ca)],
  };
  const { key } = authority;
  const signed = await key.sign(encodeCertificate(certificate, signatureAlgorithm(key)));
  const chain = [signed, ...intermediates.map(({ encoded }) => encoded)];
  await write(chain.map((one) => pemText('certificate', one)).join(''), {
    subject: subjectText(subject),
    names: names.map((name) => {
      const { tag, content } = new DerReader(name).any();
      return altNameText(tag, content);
    }),
    serial: serialText(certificate.serial),
    expires: timeText(certificate.until),
    warnings: [...ignoredParts(request, certificate), ...warnings],
  });
}
