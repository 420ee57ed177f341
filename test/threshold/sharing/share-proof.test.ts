/** Tests share proofs in every suite. */
import { createHash } from 'node:crypto';
import { ed25519 } from '@noble/curves/ed25519.js';
import { describe, expect, it } from 'vitest';
import { toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { receiptDigest } from '../../../src/mpc/redundancy/receipt.ts';
import { Secret } from '../../../src/threshold/secret.ts';
import { SUITE_TABLE, suiteOf } from '../../../src/threshold/suites/index.ts';

const filled = (byte: number, length = 32) => new Uint8Array(length).fill(byte);
const shareOf = (byte: number) => ({ index: 1, signingShare: new Secret(filled(byte)) });
const stuckAt = (byte: number) => ({ bytes: (length: number) => filled(byte, length) });
const message = utf8Bytes('receipt');

describe.each([...SUITE_TABLE.values()])('a share proof in $name', (suite) => {
  const point = suite.verifyingShareOf(shareOf(7));
  const proof = suite.proveShare(shareOf(7), message, stuckAt(1));

  it('verifies only for its share and message', () => {
    // Several shares, so that points of both parities occur.
    for (let i = 1; i <= 6; i++) {
      const own = suite.verifyingShareOf(shareOf(i));
      const made = suite.proveShare(shareOf(i), message, stuckAt(i));
      expect(suite.verifyShareProof(own, message, made)).toBe(true);
      expect(suite.verifyShareProof(point, message, made)).toBe(false);
      expect(suite.verifyShareProof(own, utf8Bytes('other'), made)).toBe(false);
    }
  });

  it('is rejected if it is modified or malformed', () => {
    const flipped = [...proof.keys()].map((at) =>
      proof.map((byte, i) => (i === at ? byte ^ 1 : byte)),
    );
    const resized = [new Uint8Array(), proof.slice(0, -1), Uint8Array.of(...proof, 0)];
    const extreme = [0, 255].flatMap((byte) => [
      proof.slice().fill(byte, 0, suite.pointBytes),
      proof.slice().fill(byte, suite.pointBytes),
    ]);
    for (const bad of [...flipped, ...resized, ...extreme])
      expect(suite.verifyShareProof(point, message, bad)).toBe(false);
    expect(suite.verifyShareProof(filled(0, suite.pointBytes), message, proof)).toBe(false);
  });

  it('has a nonce that depends on the random source, the share and the message', () => {
    const proofs = [
      proof,
      suite.proveShare(shareOf(7), message, stuckAt(2)),
      suite.proveShare(shareOf(8), message, stuckAt(1)),
      suite.proveShare(shareOf(7), utf8Bytes('other'), stuckAt(1)),
    ];
    expect(new Set(proofs.map((one) => toHex(one.slice(0, suite.pointBytes)))).size).toBe(4);
  });
});

it('satisfies the Schnorr equation in its own domain, and is no Ed25519 signature', () => {
  const { Point } = ed25519;
  const point = Point.BASE.multiply(Point.Fn.fromBytes(filled(7)));
  const proof = suiteOf('ed25519').proveShare(shareOf(7), message, stuckAt(1));
  const digest = createHash('sha512')
    .update('bzzz/share-proof/1/FROST-ED25519-SHA512-v1/challenge')
    .update(Buffer.concat([proof.slice(0, 32), point.toBytes(), message]))
    .digest();
  const challenge = Point.Fn.create(BigInt(`0x${toHex(digest.reverse())}`));
  const commitment = Point.BASE.multiply(Point.Fn.fromBytes(proof.slice(32))).subtract(
    point.multiply(challenge),
  );
  expect(commitment.toBytes()).toEqual(proof.slice(0, 32));
  expect(ed25519.verify(proof, message, point.toBytes())).toBe(false);
});

it('matches the frozen vectors of a receipt, which other releases must accept', () => {
  const challenge = { clusterId: 'c1'.repeat(32), asker: 'asker', nonce: filled(2) };
  const entry = { key: { keyId: 'ab'.repeat(32) }, linkHash: filled(3) };
  const digest = receiptDigest(challenge as never, entry as never, 1, message);
  const proofs = [...SUITE_TABLE].map(([name, suite]) => [
    name,
    toHex(suite.proveShare(shareOf(7), digest, stuckAt(1))),
  ]);
  expect(Object.fromEntries(proofs)).toMatchInlineSnapshot(`
    {
      "ecdsa-p256": "028b34900533b94f21ffc342c7802f87dc60d6544e7e80dacc4101ae27950efb0d97d4ef961a4c5405f80b4354cbeb790873e1faed78b73897bf24afe3e3dd957e",
      "ecdsa-secp256k1": "02c47a5fa4376d2dde4e4bfdbb73af7ec9de288537bfed4edcbc5fe32b5c06d69063631a4123efba4decfc2682e1f34f3eabf4c19c883b7f07462f8a1c9d78132a",
      "ed25519": "6a14572fcee0701a0a5bd31c2e45b5391d07c367f7c39431b8dc6ccf1fd8a0ce3586b5a341d8e8613354b1706ad8112dfe416916e266c59421fc06429b4b9f05",
      "p256": "028b34900533b94f21ffc342c7802f87dc60d6544e7e80dacc4101ae27950efb0d97d4ef961a4c5405f80b4354cbeb790873e1faed78b73897bf24afe3e3dd957e",
      "ristretto255": "a8408615f2b74aba440a2e197eb0fa9f58db515d3a1b05ac0e0d9572e3284a63480518117132d69bb551b69de6c2bcaf8b22dfa55a11534a9cb29b0391270803",
      "secp256k1": "02c47a5fa4376d2dde4e4bfdbb73af7ec9de288537bfed4edcbc5fe32b5c06d69063631a4123efba4decfc2682e1f34f3eabf4c19c883b7f07462f8a1c9d78132a",
      "secp256k1-tr": "02fcd432f71fe000ebe39339b6c562fb3825c5254bdaca8c66c7351a341f9cc2b063b97f03e1919f2992452c30c0e94e6296a332b6a7939c88530ad185a395be94",
      "tdh2": "a8408615f2b74aba440a2e197eb0fa9f58db515d3a1b05ac0e0d9572e3284a63480518117132d69bb551b69de6c2bcaf8b22dfa55a11534a9cb29b0391270803",
      "x25519": "6a14572fcee0701a0a5bd31c2e45b5391d07c367f7c39431b8dc6ccf1fd8a0ce3586b5a341d8e8613354b1706ad8112dfe416916e266c59421fc06429b4b9f05",
    }
  `);
});
