/**
 * The encoding in which `key recover --from` and `recovery unlock` hand a share from a backup or a
 * seal to their own daemon, over the control socket.
 * @module
 */
import { z } from 'zod';
import { decode, encode, field } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import { reveal, Secret } from '../../threshold/secret.ts';
import { ELEMENT_BYTES } from '../../threshold/suite-sizes.ts';
import type { KeyShare } from '../../threshold/types.ts';
import { index, keyConfigSchema } from '../key-config.ts';
import type { KeyConfig } from '../types.ts';

/** A share with the state of its key at the share's link. Its owner must wipe the share. */
export interface SuppliedShare {
  readonly certificate: Uint8Array;
  readonly config: KeyConfig;
  readonly share: KeyShare;
}

const schema = z.strictObject({
  certificate: field.bytesUpTo(LIMITS.recordBytes),
  config: keyConfigSchema,
  index,
  signingShare: field.bytesUpTo(ELEMENT_BYTES),
});

/** Returns base64 text, which is as secret as the share. */
export function encodeSuppliedShare({ certificate, config, share }: SuppliedShare): string {
  const signingShare = reveal(share.signingShare);
  const bytes = encode({ certificate, config, index: share.index, signingShare });
  using _owned = new Secret(bytes);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64');
}

/** Decodes shares, and wipes them when `use` has finished. @throws BAD_MESSAGE. */
export async function withSuppliedShares<T>(
  texts: readonly string[],
  use: (shares: readonly SuppliedShare[]) => Promise<T>,
): Promise<T> {
  const shares: SuppliedShare[] = [];
  try {
    for (const text of texts) shares.push(decodeSuppliedShare(text));
    return await use(shares);
  } finally {
    for (const { share } of shares) share.signingShare.wipe();
  }
}

/** @throws BAD_MESSAGE. */
function decodeSuppliedShare(text: string): SuppliedShare {
  const bytes = Buffer.from(text, 'base64');
  using _owned = new Secret(bytes);
  const decoded = decode('share from a backup', schema, bytes, 2 * LIMITS.recordBytes);
  using signingShare = new Secret(decoded.signingShare);
  return {
    certificate: new Uint8Array(decoded.certificate),
    config: decoded.config,
    share: { index: decoded.index, signingShare: signingShare.copy() },
  };
}
