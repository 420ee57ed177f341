/**
 * Keeps IPv4 addresses out of the places where verifiers expect a DNS name. If a certificate has no
 * DNS name, OpenSSL checks its common name against the DNS subtrees of the CA's name constraints,
 * and no valid subtree can permit an address.
 * @module
 */
import { equalBytes } from '../../base/bytes.ts';
import { der, readSequence, TAG } from '../../formats/der.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import { altNameText, isIpAddress, readAltNames } from '../../formats/x509-names.ts';
import { readName } from '../../formats/x509-parts.ts';
import { altNamesExtension, extensionOf } from './fields.ts';
import { forbiddenName, type Named } from './name-constraints.ts';
import { hostAltName } from './names.ts';

/** Returns the address, if this part of a subject is only a common name that is an IP address. */
function addressIn(relativeName: Uint8Array): string | undefined {
  const [[type, value] = ['', ''], other] = readName(der(TAG.sequence, relativeName)) ?? [];
  return type === 'CN' && other === undefined && isIpAddress(value) ? value : undefined;
}

/** If the CA's constraints require it, certifies each address only as an IP alternative name. */
export function fitAddresses<Leaf extends Named>(ca: Named, leaf: Leaf): Leaf {
  if (!isIpAddress(forbiddenName(ca, leaf, true) ?? '')) return leaf;
  const parts = (readSequence(leaf.subject, Infinity) ?? []).map(({ encoded }) => encoded);
  const subject = der(TAG.sequence, ...parts.filter((part) => addressIn(part) === undefined));
  const names = [
    ...(readAltNames(extensionOf(leaf, EXTENSION.subjectAltName)) ?? []).map((name) => {
      const text = altNameText(name.tag, name.content);
      return isIpAddress(text) ? hostAltName(text) : name.encoded;
    }),
    ...parts.flatMap((part) => addressIn(part) ?? []).map(hostAltName),
  ].filter((name, i, all) => all.findIndex((other) => equalBytes(name, other)) === i);
  if (names.length === 0) return leaf;
  const others = leaf.extensions.filter(({ id }) => id !== EXTENSION.subjectAltName);
  return { ...leaf, subject, extensions: [...others, altNamesExtension(subject, names)] };
}
