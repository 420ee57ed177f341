/** Invalid points, and age stanzas that the `age-encryption` library wrote. */
import { ED25519_TORSION_SUBGROUP, ed25519 } from '@noble/curves/ed25519.js';
import { Stanza as AgeStanza, Encrypter } from 'age-encryption';
import { ageRecipient } from '../../../src/formats/age-key.ts';
import type { Stanza } from '../../../src/threshold/decrypt/age.ts';

const { Point } = ed25519;

const TORSION = ED25519_TORSION_SUBGROUP.map((hex) => Point.fromHex(hex));

/** Every point of small order, and a point of each mixed order. */
export const WRONG_ORDER: readonly Uint8Array[] = [
  ...TORSION,
  ...TORSION.filter((point) => !point.is0()).map((point) => point.add(Point.BASE)),
].map((point) => point.toBytes());

/** Encodings that are not canonical or not on the curve. */
export const NOT_POINTS: readonly Uint8Array[] = [
  new Uint8Array(32).fill(0xff),
  Uint8Array.of(2, ...new Uint8Array(31)),
];

/** Encrypts a file to X25519 public keys, and returns its file key and its stanzas. */
export async function ageFile(...recipients: readonly Uint8Array[]) {
  const encrypter = new Encrypter();
  for (const recipient of recipients) encrypter.addRecipient(ageRecipient(recipient));
  let fileKey = Buffer.alloc(0);
  encrypter.addRecipient({
    wrapFileKey(key) {
      fileKey = Buffer.from(key);
      // The library refuses to mix X25519 with a type that it does not know to be classical.
      return [new AgeStanza(['ssh-ed25519', 'tag'], new Uint8Array(32))];
    },
  });
  const text = Buffer.from(await encrypter.encrypt('content')).toString('latin1');
  const stanzas = [...text.matchAll(/^-> X25519 (\S+)\n(\S+)$/gm)].map(
    ([, share = '', body = '']): Stanza => ({
      share: Buffer.from(share, 'base64'),
      body: Buffer.from(body, 'base64'),
    }),
  );
  return { fileKey, stanzas };
}
