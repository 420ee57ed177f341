/**
 * Encodes and strictly parses the signed part of a certificate signing request (CSR) for the
 * signing key itself (CertificationRequestInfo, RFC 2986 §4.1). A key signs such a request to become
 * an intermediate certificate authority (CA) under another root.
 * @module
 */
import { equalBytes } from '../base/bytes.ts';
import { contextConstructed, DerReader, der, derInteger, derOid, oidText, TAG } from './der.ts';
import { quote } from './display-text.ts';
import type { MessageInput, ParsedMessage } from './types.ts';
import { EXTENSION } from './x509-ids.ts';
import { publicKeyInfo } from './x509-key.ts';
import {
  type Extension,
  encodeExtensions,
  nameText,
  readExtensions,
  readName,
} from './x509-parts.ts';

export interface CertificateRequest {
  /** A DER-encoded name, including its tag. */
  readonly subject: Uint8Array;
  /** A SubjectPublicKeyInfo. */
  readonly publicKey: Uint8Array;
  /** The extensions that the subject asks for. */
  readonly extensions: readonly Extension[];
}

export interface ParsedRequest extends CertificateRequest {
  /** Each encoded attribute value, other than the one that `extensions` comes from. */
  readonly otherAttributes: readonly { readonly id: string; readonly value: Uint8Array }[];
}

/** The attribute that lists the requested extensions (RFC 2985 §5.4.2). */
export const EXTENSION_REQUEST = '1.2.840.113549.1.9.14';
const ATTRIBUTES = contextConstructed(0);

export function encodeRequest({ subject, publicKey, extensions }: CertificateRequest): Uint8Array {
  const values = der(TAG.set, encodeExtensions(extensions));
  const attributes =
    extensions.length === 0 ? [] : [der(TAG.sequence, derOid(EXTENSION_REQUEST), values)];
  const version = derInteger(Uint8Array.of(0));
  return der(TAG.sequence, version, subject, publicKey, der(ATTRIBUTES, ...attributes));
}

/**
 * Parses a request from any tool.
 * @returns undefined if it is malformed.
 */
export function readRequest(body: Uint8Array): ParsedRequest | undefined {
  const outer = new DerReader(body);
  const fields = new DerReader(outer.content(TAG.sequence));
  fields.content(TAG.integer);
  const subject = fields.encoded(TAG.sequence);
  const publicKey = fields.encoded(TAG.sequence);
  // Some tools omit an empty list of attributes.
  const attributes = new DerReader(
    fields.remaining > 0 ? fields.content(ATTRIBUTES) : new Uint8Array(),
  );
  let requested: Uint8Array | undefined;
  const otherAttributes: ParsedRequest['otherAttributes'][number][] = [];
  while (attributes.remaining > 0) {
    const attribute = new DerReader(attributes.content(TAG.sequence));
    const id = oidText(attribute.content(TAG.oid));
    const values = new DerReader(attribute.content(TAG.set));
    if (!attribute.complete) return undefined;
    while (values.remaining > 0) {
      const value = values.any().encoded;
      if (id === EXTENSION_REQUEST && requested === undefined) requested = value;
      else otherAttributes.push({ id, value });
    }
  }
  const extensions = requested === undefined ? [] : readExtensions(requested);
  const isComplete = outer.complete && fields.complete && attributes.complete;
  if (!isComplete || extensions === undefined) return undefined;
  return { subject, publicKey, extensions, otherAttributes };
}

/** Returns undefined unless re-encoding the result yields the same bytes. */
export function decode(message: Uint8Array): CertificateRequest | undefined {
  const request = readRequest(message);
  if (request === undefined || !equalBytes(encodeRequest(request), message)) return undefined;
  const { subject, publicKey, extensions } = request;
  return { subject, publicKey, extensions };
}

/**
 * Accepts only a request for the signing key, because no other request would verify. A CA needs no
 * alternative names. A request with such names is not accepted, because no rule would limit them.
 */
export function parseCertificateRequest(input: MessageInput): ParsedMessage | undefined {
  const request = decode(input.message);
  const subject = request && readName(request.subject);
  if (request === undefined || subject === undefined) return undefined;
  if (!equalBytes(request.publicKey, publicKeyInfo(input))) return undefined;
  if (request.extensions.some(({ id }) => id === EXTENSION.subjectAltName)) return undefined;
  return {
    form: 'x509',
    text: `certificate signing request for this key as ${quote(nameText(subject), 120)}`,
    fields: {
      kind: 'request',
      subject: nameText(subject),
      extensions: request.extensions.map(({ id }) => id),
    },
  };
}
