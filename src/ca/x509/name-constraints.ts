/**
 * Checks a certificate's names against the name constraints of a CA above it (RFC 5280 §4.2.1.10).
 * @module
 */
import {
  contextConstructed,
  DerReader,
  type DerValue,
  der,
  readSequence,
  TAG,
} from '../../mpc/formats/der.ts';
import { EXTENSION } from '../../mpc/formats/x509-ids.ts';
import { altNameText, isValidAltName, NAME_TAGS } from '../../mpc/formats/x509-names.ts';
import { type Certificate, readName } from '../../mpc/formats/x509-parts.ts';
import { extensionOf, subjectText } from './fields.ts';
import { comparableName } from './names.ts';

type Name = Pick<DerValue, 'tag' | 'content'>;
export type Named = Pick<Certificate, 'subject' | 'extensions'>;

const DIRECTORY_NAME = contextConstructed(4);
const PERMITTED = contextConstructed(0);

const listOf = (encoded: Uint8Array | undefined): readonly DerValue[] =>
  (encoded && readSequence(encoded, Number.POSITIVE_INFINITY)) ?? [];

const textOf = ({ content }: Name): string => Buffer.from(content).toString('latin1').toLowerCase();

/** A leading dot selects the subdomains, and anything else one host. */
const isHost = (host: string, base: string): boolean =>
  base.startsWith('.') ? host.endsWith(base) : host === base;

/** @param base a subtree of the same kind as `name`. */
function isWithin(name: Name, base: Name): boolean {
  const [text, baseText] = [textOf(name), textOf(base)];
  switch (name.tag) {
    case NAME_TAGS.dns:
      return baseText === '' || isHost(text, baseText) || text.endsWith(`.${baseText}`);
    case NAME_TAGS.email:
      return baseText.includes('@')
        ? text === baseText
        : isHost(text.slice(text.lastIndexOf('@') + 1), baseText);
    case NAME_TAGS.uri:
      return URL.canParse(text) && isHost(new URL(text).hostname, baseText);
    case NAME_TAGS.ip: {
      // The subtree is an address followed by its mask.
      const mask = base.content.subarray(name.content.length);
      const matches = (byte: number, i: number): boolean =>
        ((byte ^ (base.content[i] ?? 0)) & (mask[i] ?? 0)) === 0;
      return mask.length === name.content.length && name.content.every(matches);
    }
    case DIRECTORY_NAME:
      return comparableName(name.content).startsWith(comparableName(base.content));
    default:
      return text === baseText;
  }
}

/** Like OpenSSL, this takes a leaf's common name for a host name if it has no other DNS name. */
function namesOf(certificate: Named, isLeaf: boolean): readonly Name[] {
  const alternative = listOf(extensionOf(certificate, EXTENSION.subjectAltName));
  const attributes = readName(certificate.subject) ?? [];
  const inSubject = (wanted: string, tag: number): readonly Name[] =>
    attributes
      .filter(([type]) => type === wanted)
      .map(([, value]) => ({ tag, content: Buffer.from(value) }));
  const hosts =
    isLeaf && alternative.every(({ tag }) => tag !== NAME_TAGS.dns)
      ? inSubject('CN', NAME_TAGS.dns).filter((name) => /^[^*]+\.[^.]+$/.test(textOf(name)))
      : [];
  return [
    ...alternative,
    ...hosts.filter((name) => isValidAltName(name) || /^[\d.]+$/.test(textOf(name))),
    ...inSubject('emailAddress', NAME_TAGS.email),
    ...(attributes.length > 0 ? [{ tag: DIRECTORY_NAME, content: certificate.subject }] : []),
  ];
}

/** Returns the first name in `certificate` that the constraints of `ca` do not allow. */
export function forbiddenName(ca: Named, certificate: Named, isLeaf: boolean): string | undefined {
  const lists = listOf(extensionOf(ca, EXTENSION.nameConstraints));
  const isAllowed = (name: Name): boolean =>
    lists.every(({ tag, content }) => {
      const bases = listOf(der(TAG.sequence, content))
        .map((subtree) => new DerReader(subtree.content).any())
        .filter((base) => base.tag === name.tag);
      const isListed = bases.some((base) => isWithin(name, base));
      return tag === PERMITTED ? isListed || bases.length === 0 : !isListed;
    });
  const name = namesOf(certificate, isLeaf).find((one) => !isAllowed(one));
  if (name === undefined) return undefined;
  return name.tag === DIRECTORY_NAME
    ? subjectText(name.content)
    : altNameText(name.tag, name.content);
}
