/**
 * Reads root certificates with *legacy* name constraints, which release 0.5 signed. They also list
 * each IPv4 address as a DNS subtree. That is not a valid DNS name, so Firefox and rustls reject the
 * CA's certificates. Such a root stays in use until `cert ca` replaces it.
 * @module
 */
import { equalBytes } from '../../base/bytes.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import type { Extension } from '../../formats/x509-parts.ts';
import { parseSubtree } from '../../formats/x509-subtrees.ts';
import type { Chain, ManagedKey } from '../types.ts';
import { extensionOf } from './fields.ts';
import { constraintsExtension } from './name-constraints.ts';
import { readSignedCertificate } from './pem.ts';

type Key = Pick<ManagedKey, 'ca'>;

/** Returns undefined unless the CA's constraints have an IPv4 address. */
export function legacyConstraints({ ca }: Key): Extension | undefined {
  const texts = (ca.kind === 'x509' && ca.nameConstraints) || [];
  const addresses = texts
    .flatMap((text) => parseSubtree(text) ?? [])
    .flatMap(({ kind, base }) => (kind === 'ip' && !base.includes(':') ? base : []));
  return addresses.length > 0 ? constraintsExtension(texts, addresses) : undefined;
}

export function hasLegacyRoot(key: Key, stored: Pick<Chain, 'certificates'> | undefined): boolean {
  const legacy = legacyConstraints(key);
  const root = legacy && readSignedCertificate(stored?.certificates[0]);
  const value = root && extensionOf(root, EXTENSION.nameConstraints);
  return legacy !== undefined && value !== undefined && equalBytes(value, legacy.value);
}

export const legacyRootWarning = (name: string): string =>
  `Firefox and rustls reject this root, whose name constraints list an IPv4 address as a DNS name; run \`bzzz cert ca ${name} --days 7305\` and distribute the new root`;

/** @param isKept whether the legacy root outlasts the new one, so that the hosts keep it. */
export const correctedRootWarning = (name: string, isKept: boolean): string =>
  isKept
    ? `do not distribute this root, because the hosts still issue certificates for the invalid name constraints of theirs; run \`bzzz cert ca ${name} --days 7305\` to replace it`
    : 'this root has corrected name constraints; before you distribute it, run `bzzz cert renew FILE --force` for each certificate that has an IPv4 address as its common name and no DNS name';
