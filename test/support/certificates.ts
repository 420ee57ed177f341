/** Builds certificates as self-contained chains, without comparing them with a host's state. */
import type { ClusterId } from '../../src/base/brands.ts';
import { verifyCertificate } from '../../src/mpc/certificate/certificate.ts';
import type { AgreedChange } from '../../src/mpc/certificate/consents.ts';
import { encodeParts } from '../../src/mpc/certificate/encoding.ts';
import { type CertificateDeps, compactLinks, openLink } from '../../src/mpc/certificate/link.ts';

/** Appends a link, with the change of holders if there is one. @throws unless it follows. */
export function extendCertificate(
  before: Uint8Array,
  link: Uint8Array,
  clusterId: ClusterId,
  deps: CertificateDeps = {},
  agreed?: AgreedChange,
): Uint8Array {
  const { chain } = verifyCertificate(before, clusterId, deps);
  const links = [...chain.links, openLink(link, clusterId, deps)];
  const changes = agreed === undefined ? chain.changes : [...chain.changes, agreed];
  verifyCertificate(encodeParts({ links, changes }), clusterId, deps);
  return encodeParts({ links: compactLinks(links), changes });
}

/** Appends a change. Nothing checks that it follows. */
export function amendCertificate(
  before: Uint8Array,
  agreed: AgreedChange,
  clusterId: ClusterId,
  deps: CertificateDeps = {},
): Uint8Array {
  const { links, changes } = verifyCertificate(before, clusterId, deps).chain;
  return encodeParts({ links, changes: [...changes, agreed] });
}
