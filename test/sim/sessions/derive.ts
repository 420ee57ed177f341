/**
 * Replaces key derivation for the toy group of test/support/toy-suite.ts, in which each point is its
 * own discrete logarithm. A path only adds a tweak.
 */
import { taggedHash, toHex } from '../../../src/base/bytes.ts';
import { deriveKey as deriveRealKey } from '../../../src/threshold/derivation/derive.ts';
import { addTweak } from '../../support/toy-suite.ts';

export const deriveKey: typeof deriveRealKey = (key, path) => {
  const root = deriveRealKey(key, []);
  if (path.length === 0) return root;
  const tweak = BigInt(`0x${toHex(taggedHash('toy path', path.join('/')).subarray(0, 15))}`);
  return { ...root, tweak, publicKey: addTweak(key.groupKey, tweak) };
};
