/** Tests exporting a public key for the Zcash Foundation's FROST library. */
import { describe, expect, it } from 'vitest';
import { toHex } from '../../../src/base/bytes.ts';
import { exportKey } from '../../../src/mpc/keys/key-export.ts';
import { suiteOf } from '../../../src/mpc/suites/index.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';

const key = {
  suite: 'ed25519',
  threshold: 2,
  parties: [1, 2].map((index) => ({ peerId: `p${index}`, index, role: 'persistent' })),
  groupKey: new Uint8Array(32).fill(9),
  verifyingShares: [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)],
} as unknown as KeyInfo;

describe('key export', () => {
  it('writes the public key package of the Zcash Foundation library', () => {
    const document = JSON.parse(exportKey(key, 'zf-json', suiteOf('ed25519')));
    expect(document).toEqual({
      header: { version: 0, ciphersuite: 'FROST-ED25519-SHA512-v1' },
      verifying_shares: {
        [`01${'00'.repeat(31)}`]: '01'.repeat(32),
        [`02${'00'.repeat(31)}`]: '02'.repeat(32),
      },
      verifying_key: toHex(key.groupKey),
      min_signers: 2,
    });
    const taproot = exportKey({ ...key, suite: 'secp256k1-tr' }, 'zf-json', suiteOf('ed25519'));
    expect(Object.keys(JSON.parse(taproot).verifying_shares)).toEqual([
      `${'00'.repeat(31)}01`,
      `${'00'.repeat(31)}02`,
    ]);
  });
});
