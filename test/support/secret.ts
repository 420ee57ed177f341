/** Helpers for assertions about secrets, whose contents `toEqual` cannot see. */
import { BzzzError } from '../../src/base/errors.ts';
import { reveal, Secret } from '../../src/threshold/secret.ts';

export function isWiped(secret: Secret): boolean {
  try {
    reveal(secret);
    return false;
  } catch (error) {
    if (error instanceof BzzzError) return true;
    throw error;
  }
}

/** For `expect.addEqualityTesters`: compares secrets by their bytes. */
export const equalSecrets = (a: unknown, b: unknown): boolean | undefined =>
  a instanceof Secret && b instanceof Secret ? a.equals(b) : undefined;
