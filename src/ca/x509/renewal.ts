/**
 * The rules for renewing a certificate of a managed CA, and the update of its file.
 * @module
 */
import { equalBytes } from '../../base/bytes.ts';
import { durationText } from '../../base/duration-text.ts';
import { BzzzError } from '../../base/errors.ts';
import { decodeText, fileBytes } from '../../base/file-text.ts';
import { armourText, base64Lines, fromBase64, readArmour } from '../../formats/files/armour.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import { type Certificate, serialText } from '../../formats/x509-parts.ts';
import { CA_LIMITS, DAY_MS, type ListContent, MINUTE_MS } from '../types.ts';
import { isCa, isLegacyRoot } from './chain.ts';
import { BACKDATE_MS, extensionOf, leafKeyUsage, timeText, type Validity } from './fields.ts';
import type { LeafRequest } from './issuance.ts';
import { isSameName } from './names.ts';
import {
  decodeCertificates,
  pemText,
  readSignedCertificate,
  type SignedCertificate,
} from './pem.ts';

/** @throws BAD_USAGE unless the file has exactly one end-entity certificate. */
export function decodeLeaf(bytes: Uint8Array, path: string): SignedCertificate {
  const [leaf, other] = decodeCertificates(bytes, path).filter(
    (one) => !isCa(one) && !isLegacyRoot(one),
  );
  if (leaf !== undefined && other === undefined) return leaf;
  throw new BzzzError(
    'BAD_USAGE',
    `${path} contains ${leaf ? 'more than one' : 'no'} end-entity certificate`,
    {
      hint: leaf
        ? 'put each certificate in its own file'
        : 'renew a CA certificate with `bzzz cert ca` or `bzzz cert request`',
    },
  );
}

/** The time at which two thirds of the lifetime have passed. */
export const renewalTime = ({ from, until }: Validity): number =>
  until - Math.floor((until - from) / 3_000) * 1_000;

/** Checks what a timer assumes: that the clock is right, and that its next run comes in time. */
export function scheduleWarnings(leaf: Validity, wallMs: number): readonly string[] {
  if (leaf.from > wallMs) {
    return [
      `the certificate is not valid until ${timeText(leaf.from)}, so its renewal may come too late: check this machine's clock`,
    ];
  }
  if (leaf.until - wallMs >= DAY_MS) return [];
  // Two runs within the last third of the lifetime leave room for one retry.
  const interval = durationText((leaf.until - renewalTime(leaf)) / 2);
  return [
    `the certificate expires at ${timeText(leaf.until)}, before a daily timer would run again: run this command at least every ${interval}`,
  ];
}

/** @throws REFUSED_BY_POLICY if the certificate is revoked, or its revocation may be forgotten. */
export function checkRenewable(
  leaf: Certificate,
  lists: readonly Pick<ListContent, 'entries'>[],
  wallMs: number,
): void {
  const serial = serialText(leaf.serial);
  const advice = {
    hint: 'create a new key, and request a certificate with `bzzz cert issue`',
    details: { rule: 'ca' },
  };
  if (lists.some(({ entries }) => entries.has(serial)))
    throw new BzzzError('REFUSED_BY_POLICY', `certificate ${serial} is revoked`, advice);
  if (leaf.until + CA_LIMITS.keepExpiredMs < wallMs) {
    throw new BzzzError('REFUSED_BY_POLICY', `certificate ${serial} expired over a week ago`, {
      ...advice,
      why: 'the revocation list may no longer show whether it was revoked',
    });
  }
}

/** Requests the same key, subject and extensions. By default, the lifetime is the same too. */
export function renewalRequest(leaf: Certificate, days?: number): LeafRequest {
  const { subject, publicKey, from, until } = leaf;
  // A certificate from before the CA was managed may lack the key usage that the profile requires.
  const added = extensionOf(leaf, EXTENSION.keyUsage) ? [] : [leafKeyUsage(publicKey)];
  const lifetimeMs = days ? days * DAY_MS : Math.max(MINUTE_MS, until - from - BACKDATE_MS);
  return { subject, publicKey, extensions: [...leaf.extensions, ...added], lifetimeMs };
}

const PEM_BLOCK = /-----BEGIN (?:X509 )?CERTIFICATE-----[^-]*-----END (?:X509 )?CERTIFICATE-----/g;

/**
 * Returns a function that replaces the certificate in a file, along with any intermediates that have
 * been renewed. The file keeps its encoding and all other content.
 * @throws BAD_USAGE if the file's format cannot be updated.
 */
export function fileUpdater(
  file: Uint8Array,
  path: string,
  leaf: SignedCertificate,
): (renewed: Uint8Array, intermediates: readonly SignedCertificate[]) => Uint8Array {
  const isLeaf = (bytes: Uint8Array | undefined): boolean =>
    bytes !== undefined && equalBytes(bytes, leaf.encoded);
  const size = leaf.encoded.length;
  if (isLeaf(file.subarray(0, size)))
    return (renewed) => Buffer.concat([renewed, file.subarray(size)]);
  // Text around the blocks may be in any encoding, and then keeps its bytes.
  const decoded = decodeText(file);
  const text = decoded ?? armourText(file);
  const saved = (edited: string): Uint8Array =>
    decoded === undefined ? Buffer.from(edited, 'latin1') : fileBytes(edited, file);
  if (isLeaf(fromBase64(text))) return (renewed) => saved(base64Lines(renewed, 64));
  const contentOf = (block: string) => readArmour(block).blocks[0]?.bytes;
  if (!text.match(PEM_BLOCK)?.map(contentOf).some(isLeaf)) {
    throw new BzzzError('BAD_USAGE', `cannot update the certificate in ${path}`, {
      why: 'it is part of a bundle, or has trust settings',
      hint: 'convert the file to plain PEM',
    });
  }
  return (renewed, intermediates) => {
    const update = (block: string): string => {
      const old = readSignedCertificate(contentOf(block));
      const successor =
        old &&
        intermediates.find(
          (one) =>
            equalBytes(one.publicKey, old.publicKey) &&
            isSameName(one.issuer, old.issuer) &&
            one.until > old.until,
        );
      const next = isLeaf(old?.encoded) ? renewed : successor?.encoded;
      return next ? pemText('certificate', next).trimEnd() : block;
    };
    return saved(text.replace(PEM_BLOCK, update));
  };
}
