/** Helpers for assertions about secrets, whose contents `toEqual` cannot see. */
import { BzzzError } from '../../src/base/errors.ts';
import { reveal, type Secret } from '../../src/mpc/secret.ts';
import type { KeyShare } from '../../src/mpc/types.ts';

export function isWiped(secret: Secret): boolean {
  try {
    reveal(secret);
    return false;
  } catch (error) {
    if (error instanceof BzzzError) return true;
    throw error;
  }
}

/** Returns a share with a plain copy of its bytes. */
export const plainShare = <T extends KeyShare>(
  share: T,
): Omit<T, 'signingShare'> & { readonly signingShare: Uint8Array } => ({
  ...share,
  signingShare: reveal(share.signingShare.copy()),
});
