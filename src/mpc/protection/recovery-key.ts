/**
 * A host's offline recovery key: an age X25519 identity, which opens seals, and an Ed25519 key
 * derived from it, which signs passes. The daemon knows only the two public keys. See
 * src/mpc/protection/README.md.
 * @module
 */
import { hkdfSync } from 'node:crypto';
import { bech32 } from '@scure/base';
import { BzzzError } from '../../base/errors.ts';
import { trimmedLines } from '../../base/file-text.ts';
import type { Random } from '../../base/ports.ts';
import { ageRecipient } from '../../formats/age-key.ts';
import { reveal, Secret } from '../../threshold/secret.ts';
import { KEY_BYTES, publicKeyOf, signDigest } from './curve25519.ts';

const IDENTITY_PREFIX = 'age-secret-key-';
export const PASS_KEY_PREFIX = 'bzzzpass';

export interface RecoveryPublicKey {
  /** The age recipient, `age1...`. */
  readonly recipient: string;
  /** The key that verifies passes, `bzzzpass1...`. */
  readonly passKey: string;
}

/** Decodes a 32-byte key in Bech32. Returns undefined if it is invalid or has another prefix. */
export function decodeKey(prefix: string, text: string): Uint8Array | undefined {
  const decoded = bech32.decodeUnsafe(text);
  const key = decoded && decoded.prefix === prefix && bech32.fromWordsUnsafe(decoded.words);
  return key && key.length === KEY_BYTES ? key : undefined;
}

/** Splits text into lines without comments. */
export const uncommentedLines = (text: string): readonly string[] =>
  trimmedLines(text).map((line) => line.replace(/#.*/s, '').trim());

/** Returns the age identities of any type in a text, which may be invalid. Other lines are ignored. */
export const ageIdentitiesIn = (text: string): readonly string[] =>
  uncommentedLines(text).filter((line) => /^AGE-(?:SECRET-KEY|PLUGIN)-/i.test(line));

export class RecoveryKey implements RecoveryPublicKey, Disposable {
  readonly recipient: string;
  readonly passKey: string;
  readonly #identity: Secret;
  readonly #seed: Secret;

  private constructor(bytes: Uint8Array) {
    const seed = hkdfSync('sha256', bytes, '', 'bzzz/recovery/pass-key/1', KEY_BYTES);
    this.#identity = new Secret(bytes);
    this.#seed = new Secret(new Uint8Array(seed));
    this.recipient = ageRecipient(publicKeyOf('X25519', this.#identity));
    this.passKey = bech32.encodeFromBytes(PASS_KEY_PREFIX, publicKeyOf('Ed25519', this.#seed));
  }

  static generate(random: Random): RecoveryKey {
    return new RecoveryKey(random.bytes(KEY_BYTES));
  }

  /**
   * Parses an age identity file with one X25519 identity. Errors never quote the text.
   * @throws BAD_USAGE.
   */
  static parse(text: string, source = 'the file'): RecoveryKey {
    const lines = ageIdentitiesIn(text);
    const bytes = lines.length === 1 ? decodeKey(IDENTITY_PREFIX, lines[0] ?? '') : undefined;
    if (bytes !== undefined) return new RecoveryKey(bytes);
    throw new BzzzError('BAD_USAGE', `${source} is not a valid recovery key`, {
      why: whyInvalid(lines),
      hint: 'specify the file that `bzzz recovery keygen` created for this host',
    });
  }

  /** The secret `AGE-SECRET-KEY-1...` string. Unlike the key itself, it cannot be wiped. */
  identity(): string {
    return bech32.encodeFromBytes(IDENTITY_PREFIX, reveal(this.#identity)).toUpperCase();
  }

  toFile(host: string): string {
    return [
      `# bzzz recovery key for ${host}. Keep it offline. Its line in the recovery list is:`,
      `# ${host} ${this.recipient} ${this.passKey}`,
      `${this.identity()}\n`,
    ].join('\n');
  }

  sign(digest: Uint8Array): Uint8Array {
    return signDigest(this.#seed, digest);
  }

  wipe(): void {
    this.#identity.wipe();
    this.#seed.wipe();
  }

  [Symbol.dispose](): void {
    this.wipe();
  }
}

function whyInvalid(lines: readonly string[]): string {
  if (!lines.some((line) => /^AGE-SECRET-KEY-1/i.test(line)))
    return 'no line starts with AGE-SECRET-KEY-1';
  if (lines.length > 1) return 'it must contain exactly one key';
  return 'the key has an invalid checksum, so it is incomplete or contains a typo';
}
