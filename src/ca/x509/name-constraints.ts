/**
 * Encodes the name constraints of a root, and checks a certificate's names against those of a CA
 * above it (RFC 5280 §4.2.1.10).
 * @module
 */
import { memoizeWeak } from '../../base/memoize.ts';
import {
  contextConstructed,
  DerReader,
  type DerValue,
  der,
  readSequence,
  TAG,
} from '../../formats/der.ts';
import { isHostName } from '../../formats/host-name.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import { altNameText, isValidAltName, NAME_TAGS } from '../../formats/x509-names.ts';
import { type Certificate, type Extension, readName } from '../../formats/x509-parts.ts';
import { parseSubtree, type Subtree } from '../../formats/x509-subtrees.ts';
import { extensionOf, subjectText } from './fields.ts';
import { addressBytes, comparableName } from './names.ts';

type Name = Pick<DerValue, 'tag' | 'content'>;
export type Named = Pick<Certificate, 'subject' | 'extensions'>;

const DIRECTORY_NAME = contextConstructed(4);
const PERMITTED = contextConstructed(0);
const EXCLUDED = contextConstructed(1);
const MAX_CHAIN_NAMES = 32;
const MAX_NAME_BYTES = 1_024;
const MAX_CONSTRAINT_BYTES = 16_384;

/**
 * The extension that permits only these subtrees. Holders compare a root with it byte for byte, so
 * the encoding must never change.
 *
 * A kind of name that the extension omits would be unrestricted. All IP addresses can be excluded,
 * but verifiers disagree on how to exclude all names of the other kinds. Those are confined to the
 * reserved domain `invalid` (RFC 6761) instead.
 * @param moreDomains further DNS subtrees, which are not checked.
 */
export function constraintsExtension(
  texts: readonly string[],
  moreDomains: readonly string[] = [],
): Extension {
  const subtrees = texts.flatMap((text) => parseSubtree(text) ?? []);
  const basesOf = (wanted: Subtree['kind']): readonly string[] =>
    subtrees.flatMap(({ kind, base }) => (kind === wanted ? base : []));
  const subtree = (kind: Subtree['kind'], ...content: readonly Uint8Array[]): Uint8Array =>
    der(TAG.sequence, der(NAME_TAGS[kind], ...content));
  const named = (kind: Subtree['kind'], bases = basesOf(kind)): readonly Uint8Array[] =>
    (bases.length > 0 ? bases : ['invalid']).map((base) => subtree(kind, Buffer.from(base)));
  const addresses = basesOf('ip');
  const permitted = [
    ...named('dns', [...basesOf('dns'), ...moreDomains]),
    ...addresses.map(addressBytes).map((bytes) =>
      subtree(
        'ip',
        bytes,
        bytes.map(() => 0xff),
      ),
    ),
    ...named('email'),
    ...named('uri'),
  ];
  const everyAddress = [4, 16].map((length) => subtree('ip', new Uint8Array(2 * length)));
  const excluded = addresses.length > 0 ? [] : [der(EXCLUDED, ...everyAddress)];
  const value = der(TAG.sequence, der(PERMITTED, ...permitted), ...excluded);
  return { id: EXTENSION.nameConstraints, critical: true, value };
}

const listOf = (encoded: Uint8Array | undefined): readonly DerValue[] =>
  (encoded && readSequence(encoded, Number.POSITIVE_INFINITY)) ?? [];

const textOf = memoizeWeak(({ tag, content }: Name): string =>
  tag === DIRECTORY_NAME
    ? comparableName(content)
    : Buffer.from(content).toString('latin1').toLowerCase(),
);

const hostOf = memoizeWeak((uri: Name): string | undefined =>
  URL.canParse(textOf(uri)) ? new URL(textOf(uri)).hostname : undefined,
);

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
    case NAME_TAGS.uri: {
      const host = hostOf(name);
      return host !== undefined && isHost(host, baseText);
    }
    case NAME_TAGS.ip: {
      // The subtree is an address followed by its mask.
      const mask = base.content.subarray(name.content.length);
      const matches = (byte: number, i: number): boolean =>
        ((byte ^ (base.content[i] ?? 0)) & (mask[i] ?? 0)) === 0;
      return mask.length === name.content.length && name.content.every(matches);
    }
    case DIRECTORY_NAME:
      return text.startsWith(baseText);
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

/** Bounds the cost of an untrusted chain, in which every name is compared with every constraint. */
export function complexityProblem(chain: readonly Named[]): string | undefined {
  const sizes = chain.map((one) => extensionOf(one, EXTENSION.nameConstraints)?.length ?? 0);
  if (sizes.reduce((a, b) => a + b, 0) > MAX_CONSTRAINT_BYTES)
    return `the chain has more than ${MAX_CONSTRAINT_BYTES} bytes of name constraints`;
  let count = 0;
  for (const intermediate of chain.slice(0, -1)) {
    const names = namesOf(intermediate, false);
    count += names.length;
    if (count > MAX_CHAIN_NAMES)
      return `the intermediate certificates have more than ${MAX_CHAIN_NAMES} names`;
    if (names.some(({ content }) => content.length > MAX_NAME_BYTES))
      return `an intermediate certificate has a name of more than ${MAX_NAME_BYTES} bytes`;
  }
  return undefined;
}

/** The permitted and the excluded subtrees. */
const subtreeLists = (ca: Named) =>
  listOf(extensionOf(ca, EXTENSION.nameConstraints)).map(({ tag, content }) => ({
    tag,
    all: listOf(der(TAG.sequence, content)).map((subtree) => new DerReader(subtree.content).any()),
  }));

const subtreesOf = (ca: Named): readonly Name[] => subtreeLists(ca).flatMap(({ all }) => all);

/** Whether a DNS subtree is not a domain. Verifiers tolerate an empty one, and a leading dot. */
export const hasInvalidSubtree = (ca: Named): boolean =>
  subtreesOf(ca)
    .filter(({ tag, content }) => tag === NAME_TAGS.dns && content.length > 0)
    .map((base) => textOf(base).replace(/^\./, ''))
    .some((domain) => !isHostName(domain) || domain.includes('*'));

/** Returns why some verifiers reject a leaf, even if the constraints of `ca` allow its names. */
export function constraintWarnings(ca: Named, leaf: Named): readonly string[] {
  const lists = [subtreesOf(ca), listOf(extensionOf(leaf, EXTENSION.subjectAltName))];
  const constrains = (kind: Subtree['kind']): boolean =>
    lists.every((names) => names.some(({ tag }) => tag === NAME_TAGS[kind]));
  return [
    hasInvalidSubtree(ca) &&
      'its name constraints have an invalid DNS name, which Firefox and rustls reject',
    constrains('uri') && 'Firefox cannot check a URI against its name constraints',
    constrains('email') && 'rustls cannot check an email address against its name constraints',
  ].filter((warning) => warning !== false);
}

/** Returns the first name in `certificate` that the constraints of `ca` do not allow. */
export function forbiddenName(ca: Named, certificate: Named, isLeaf: boolean): string | undefined {
  const lists = subtreeLists(ca);
  const isAllowed = (name: Name): boolean =>
    lists.every(({ tag, all }) => {
      const bases = all.filter((base) => base.tag === name.tag);
      const isListed = bases.some((base) => isWithin(name, base));
      return tag === PERMITTED ? isListed || bases.length === 0 : !isListed;
    });
  const name = namesOf(certificate, isLeaf).find((one) => !isAllowed(one));
  if (name === undefined) return undefined;
  return name.tag === DIRECTORY_NAME
    ? subjectText(name.content)
    : altNameText(name.tag, name.content);
}
