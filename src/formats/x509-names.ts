/**
 * Validates and formats the names that an X.509 certificate is issued for: its subject alternative
 * names (RFC 5280 §4.2.1.6), and the subject attributes that servers use to grant access.
 * @module
 */
import { z } from 'zod';
import { toHex } from '../base/bytes.ts';
import { context, contextConstructed, type DerValue, readSequence } from './der.ts';
import { fullName } from './full-name.ts';
import { isHostName } from './host-name.ts';
import type { Attribute } from './x509-parts.ts';

/** More alternative names than a certificate has in practice. */
export const MAX_NAMES = 256;

/** The tags of the common kinds of GeneralName. */
export const NAME_TAGS = {
  email: context(1),
  dns: context(2),
  uri: context(6),
  ip: context(7),
} as const;

/** otherName, x400Address, directoryName, ediPartyName and registeredID. */
export const OTHER_NAME_TAGS: readonly number[] = [
  ...[0, 3, 4, 5].map(contextConstructed),
  context(8),
];

type AltName = Pick<DerValue, 'tag' | 'content'>;

/**
 * @param value the value of the subject alternative name extension.
 * @returns undefined if the list is malformed or too long.
 */
export const readAltNames = (value: Uint8Array | undefined): readonly DerValue[] | undefined =>
  value === undefined ? [] : readSequence(value, MAX_NAMES);

/** Whether a name is a well-formed DNS name, IP address, email address or URI. */
export function isValidAltName({ tag, content }: AltName): boolean {
  const text = Buffer.from(content).toString('latin1');
  if (tag === NAME_TAGS.ip) return content.length === 4 || content.length === 16;
  if (tag === NAME_TAGS.dns) return isHostName(text);
  if (tag === NAME_TAGS.email) return /^[!-?A-~]+@[\w.-]+$/.test(text);
  return tag === NAME_TAGS.uri && /^[!-~]+$/.test(text) && URL.canParse(text);
}

/** Formats an IPv6 address in canonical form (RFC 5952). */
function ip6Text(bytes: Buffer): string {
  const groups = Array.from({ length: 8 }, (_, i) => bytes.readUInt16BE(2 * i).toString(16));
  return new URL(`http://[${groups.join(':')}]`).hostname.slice(1, -1);
}

/** Formats an alternative name after its kind: `dns:`, `ip:`, `email:`, `uri:` or `other:`. */
function typedAltName({ tag, content }: AltName): string {
  const bytes = Buffer.from(content);
  const text = fullName(bytes.toString('latin1'));
  if (tag === NAME_TAGS.dns) return `dns:${text.toLowerCase()}`;
  if (tag === NAME_TAGS.email) return `email:${text}`;
  if (tag === NAME_TAGS.uri) return `uri:${text}`;
  if (tag === NAME_TAGS.ip && bytes.length === 4) return `ip:${bytes.join('.')}`;
  if (tag === NAME_TAGS.ip && bytes.length === 16) return `ip:${ip6Text(bytes)}`;
  return `other:${toHex(bytes)}`;
}

/** Formats an alternative name as a rule lists it. DNS names and IP addresses have no prefix. */
export const altNameText = (tag: number, content: Uint8Array): string =>
  typedAltName({ tag, content }).replace(/^(?:dns|ip):/, '');

const IP_ADDRESS = z.union([z.ipv4(), z.ipv6()]);

/** A failed parse is slow, so host names are ruled out first. */
export const isIpAddress = (text: string): boolean =>
  /^[\da-f:.]+$/i.test(text) && IP_ADDRESS.safeParse(text).success;

/**
 * TLS clients may read a common name as a host name, which is case-insensitive. Servers read it as a
 * user name, which is not. A name without a dot counts as a host only if it cannot be a user's.
 * @param purposes the certificate's extended key usages.
 */
function typedCommonName(name: string, purposes: readonly string[]): string {
  if (isIpAddress(name)) return `ip:${name.toLowerCase()}`;
  const isServerOnly = purposes.length > 0 && purposes.every((one) => one === 'server');
  const mayBeServer = purposes.length === 0 || purposes.some((one) => /^(?:server|any)$/.test(one));
  const isHost = isHostName(name) && (name.includes('.') ? mayBeServer : isServerOnly);
  return isHost ? `dns:${name.toLowerCase()}` : `CN=${name}`;
}

const NO_GROUPS: ReadonlySet<string> = new Set(['CN', 'C', 'L', 'ST']);

interface NamedSubject {
  readonly subject: readonly Attribute[];
  readonly altNames: readonly AltName[];
  readonly purposes: readonly string[];
  readonly isAuthority: boolean;
}

/**
 * Lists every name that can grant access. Besides common and alternative names, these are most
 * subject attributes: servers may treat `O` as a user group, as Kubernetes does, and other
 * attributes as a user name.
 * @returns `names` for display, and `typedNames` for comparison. Each of the latter starts with its
 * kind, as in `dns:wiki.lab` or `CN=ada`, so that no name can imitate a name of another kind.
 */
export function certifiedNames({
  subject,
  altNames,
  purposes,
  isAuthority,
}: NamedSubject): Readonly<Record<'names' | 'typedNames', readonly string[]>> {
  const common = subject.flatMap(([type, value]) => (type === 'CN' ? [value] : []));
  const groups = subject.flatMap(([type, value]) =>
    isAuthority || NO_GROUPS.has(type) ? [] : [`${type}=${value}`],
  );
  const texts = altNames.map(({ tag, content }) => altNameText(tag, content));
  const repeated = new Set(texts.map((text) => text.toLowerCase()));
  const typed = [
    ...common.map((name) => typedCommonName(name, purposes)),
    ...altNames.map(typedAltName),
    ...groups,
  ];
  return {
    names: [...common.filter((name) => !repeated.has(name.toLowerCase())), ...texts, ...groups],
    typedNames: [...new Set(typed)],
  };
}
