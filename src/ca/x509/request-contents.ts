/**
 * Lists everything that a certificate signing request (CSR) asks for, and describes the parts that
 * a certificate leaves out.
 * @module
 */
import { equalBytes } from '../../base/bytes.ts';
import { DerReader, type DerValue, readSequence } from '../../formats/der.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import { altNameText, NAME_TAGS } from '../../formats/x509-names.ts';
import { type Extension, readExtensions, readName } from '../../formats/x509-parts.ts';
import { EXTENSION_REQUEST, type ParsedRequest } from '../../formats/x509-request.ts';
import { readPurposes, readUsages } from '../../formats/x509-rights.ts';
import { isCa } from './chain.ts';
import { extensionOf, subjectText } from './fields.ts';
import type { Named } from './name-constraints.ts';
import { encodeAltName, isSameName } from './names.ts';

/** Older Windows tools list the extensions in an attribute of their own, which OpenSSL reads too. */
const EXTENSION_ATTRIBUTES: readonly string[] = [EXTENSION_REQUEST, '1.3.6.1.4.1.311.2.1.14'];
/** Windows puts request options here, such as `SAN` with the value `dns=wiki.lab`. */
const NAME_VALUE_PAIR = '1.3.6.1.4.1.311.13.2.1';
const BMP_STRING = 0x1e;

/** The attributes and extensions that common tools put into requests. */
const LABELS: ReadonlyMap<string, string> = new Map([
  ['1.2.840.113549.1.9.2', 'unstructured name'],
  ['1.2.840.113549.1.9.7', 'challenge password'],
  ['1.3.6.1.4.1.311.13.2.2', 'Windows key provider'],
  ['1.3.6.1.4.1.311.13.2.3', 'Windows version'],
  ['1.3.6.1.4.1.311.20.2', 'certificate template'],
  ['1.3.6.1.4.1.311.21.7', 'certificate template'],
  ['1.3.6.1.4.1.311.21.20', 'Windows client information'],
  ['1.2.840.113549.1.9.15', 'S/MIME capabilities'],
  ['2.5.29.32', 'certificate policies'],
  [EXTENSION.authorityInfoAccess, 'authority information access'],
  [EXTENSION.crlDistributionPoints, 'CRL distribution points'],
  [EXTENSION.nameConstraints, 'name constraints'],
  [EXTENSION.netscapeCertType, 'Netscape certificate type'],
  [EXTENSION.netscapeComment, 'Netscape comment'],
  [EXTENSION.tlsFeature, 'TLS feature'],
]);

const labelOf = (id: string): string => (LABELS.has(id) ? `${LABELS.get(id)} (${id})` : id);

const listOf = (encoded: Uint8Array | undefined): readonly DerValue[] | undefined =>
  encoded === undefined ? [] : readSequence(encoded, Number.POSITIVE_INFINITY);

type Attribute = ParsedRequest['otherAttributes'][number];

const extensionsIn = ({ id, value }: Attribute): readonly Extension[] | undefined =>
  EXTENSION_ATTRIBUTES.includes(id) ? readExtensions(value) : undefined;

/** The requested extensions from all attributes. An extension can occur more than once. */
const allExtensions = (request: ParsedRequest): readonly Extension[] => [
  ...request.extensions,
  ...request.otherAttributes.flatMap((attribute) => extensionsIn(attribute) ?? []),
];

/** Returns the alternative names from all attributes, without duplicates. They may be invalid. */
export function allRequestedNames(request: ParsedRequest): readonly DerValue[] {
  const names = allExtensions(request)
    .filter(({ id }) => id === EXTENSION.subjectAltName)
    .flatMap(({ value }) => listOf(value) ?? []);
  return [...new Map(names.map((name) => [textOf(name), name])).values()];
}

const textOf = ({ tag, content }: DerValue): string => altNameText(tag, content);

/** Other values are never shown, because one of them is a password. */
function attributeText({ id, value }: Attribute): string {
  const pair = id === NAME_VALUE_PAIR ? (listOf(value) ?? []) : [];
  if (pair.length === 0 || pair.some(({ tag }) => tag !== BMP_STRING)) return labelOf(id);
  return pair.map(({ content }) => new TextDecoder('utf-16be').decode(content)).join(':');
}

/** Returns one warning for each kind of thing that `request` asks for and `leaf` lacks. */
export function ignoredParts(request: ParsedRequest, leaf: Named): readonly string[] {
  const warnings: string[] = [];
  const warn = (items: readonly string[], text: (list: string) => string): void => {
    if (items.length > 0) warnings.push(text([...new Set(items)].join(', ')));
  };
  const extensions = allExtensions(request);
  const missing = (id: string, read: (value?: Uint8Array) => readonly string[] | undefined) => {
    const granted = read(extensionOf(leaf, id)) ?? [];
    return extensions
      .filter((one) => one.id === id)
      .flatMap(({ value }) => read(value) ?? ['(malformed)'])
      .filter((item) => !granted.includes(item));
  };
  const readNames = (value?: Uint8Array) => listOf(value)?.map(textOf);

  warn(
    missing(EXTENSION.subjectAltName, readNames),
    (list) => `the certificate omits these requested names: ${list}`,
  );
  if (readName(request.subject)?.length !== 0 && !isSameName(request.subject, leaf.subject)) {
    warnings.push(`--subject replaces the requested subject "${subjectText(request.subject)}"`);
  }
  warn(
    uncoveredSubjectNames(leaf, readNames(extensionOf(leaf, EXTENSION.subjectAltName)) ?? []),
    (list) =>
      `the certificate is not valid for ${list}, because clients ignore names in the subject; list all names with --san`,
  );
  warn(
    missing(EXTENSION.extendedKeyUsage, readPurposes),
    (list) => `the certificate omits these requested purposes: ${list}; see --purpose`,
  );
  warn(
    missing(EXTENSION.keyUsage, readUsages),
    (list) => `the certificate omits these requested key usages: ${list}`,
  );
  if (extensions.some((one) => isCa({ subject: request.subject, extensions: [one] }))) {
    warnings.push('the request asks for CA:TRUE, but the certificate is not a CA certificate');
  }
  // The certificate always has its own key identifiers. The other four were compared above.
  const handled: readonly string[] = [
    EXTENSION.subjectKeyId,
    EXTENSION.subjectAltName,
    EXTENSION.extendedKeyUsage,
    EXTENSION.keyUsage,
    EXTENSION.basicConstraints,
  ];
  const isCertified = ({ id, value }: Extension): boolean =>
    handled.includes(id) || equalBytes(value, extensionOf(leaf, id) ?? new Uint8Array());
  warn(
    extensions.filter((one) => !isCertified(one)).map(({ id }) => labelOf(id)),
    (list) => `the certificate omits these requested extensions: ${list}`,
  );
  warn(
    request.otherAttributes.filter((one) => extensionsIn(one) === undefined).map(attributeText),
    (list) => `these attributes of the request were ignored: ${list}`,
  );
  return warnings;
}

/** Returns the names in the subject that are needed as alternative names, but are not among them. */
function uncoveredSubjectNames(leaf: Named, alternative: readonly string[]): readonly string[] {
  const purposes = readPurposes(extensionOf(leaf, EXTENSION.extendedKeyUsage)) ?? [];
  const isCovered = (value: string): boolean => {
    const encoded = encodeAltName(value);
    if (encoded === undefined) return false;
    const name = new DerReader(encoded).any();
    const text = textOf(name);
    const wildcard = name.tag === NAME_TAGS.dns ? text.replace(/^[^.]+(?=\..+\.)/, '*') : text;
    return alternative.includes(text) || alternative.includes(wildcard);
  };
  const isNeeded = (type: string): boolean =>
    (type === 'CN' && purposes.includes('server')) ||
    (type === 'emailAddress' && purposes.includes('email'));
  return (readName(leaf.subject) ?? [])
    .filter(([type, value]) => isNeeded(type) && !isCovered(value))
    .map(([, value]) => value);
}
