/**
 * Reads certificate signing requests (CSRs). Only the subject, the public key and the alternative
 * names are taken from a CSR, so it cannot grant itself any rights.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { der, readSequence, TAG } from '../../formats/der.ts';
import { x509KeyProblem } from '../../formats/subject-key.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import { altNameText, isValidAltName, MAX_NAMES, NAME_TAGS } from '../../formats/x509-names.ts';
import { readName } from '../../formats/x509-parts.ts';
import { type ParsedRequest, readRequest } from '../../formats/x509-request.ts';
import { extensionOf, type LeafContent } from './fields.ts';
import { encodeAltName, parseSubject } from './names.ts';
import { DAMAGED, decodeOne, invalidFile, signatureProblem } from './pem.ts';
import { allRequestedNames } from './request-contents.ts';

const CSR = 'certificate signing request';
const EMPTY_SEQUENCE = der(TAG.sequence);

/** @throws BAD_USAGE unless the file is a CSR that is signed by its own key. */
export function readCsr(bytes: Uint8Array, path: string): ParsedRequest {
  const signed = decodeOne(bytes, path, CSR);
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
  return request;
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
  { san, csr }: CsrOptions,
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

/** The requester's changes to a CSR. */
export interface CsrOptions {
  /** Names the CSR in errors. */
  readonly csr: string;
  readonly san?: readonly string[] | undefined;
  readonly subject?: string | undefined;
  readonly purpose?: readonly string[] | undefined;
}

/** @throws BAD_USAGE if a name is invalid or missing. */
export function requestedContent(request: ParsedRequest, options: CsrOptions): LeafContent {
  const { purpose: purposes = ['server'] } = options;
  const subject = options.subject === undefined ? request.subject : parseSubject(options.subject);
  const names = altNamesOf(request, subject, purposes.includes('server'), options);
  return { subject, publicKey: request.publicKey, names, purposes };
}
