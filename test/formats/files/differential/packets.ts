/**
 * Builds OpenPGP packets, including ones that GnuPG refuses to make. Shares no code with the code
 * under test.
 */
import { createHash, generateKeyPairSync, sign } from 'node:crypto';
import { concat, MESSAGE } from './case.ts';

const uint = (value: number, bytes: number): Buffer => {
  const buffer = Buffer.alloc(bytes);
  buffer.writeUIntBE(value, 0, bytes);
  return buffer;
};

const DAY = 86_400;
/** Day 0 of all cases. */
const EPOCH = Date.UTC(2024, 0, 1) / 1_000;

export const packet = (tag: number, body: Uint8Array): Buffer =>
  concat(Buffer.of(0xc0 | tag, 255), uint(body.length, 4), body);

export const subpacket = (type: number, body: Uint8Array): Buffer =>
  concat(lengthOf(body.length + 1), Buffer.of(type), body);

const lengthOf = (length: number): Buffer =>
  length < 192 ? Buffer.of(length) : uint(length - 192 + 0xc000, 2);

export const flags = (bits: number): Buffer => subpacket(27, Buffer.of(bits));
export const keyExpires = (days: number): Buffer => subpacket(9, uint(days * DAY, 4));
export const expires = (days: number): Buffer => subpacket(3, uint(days * DAY, 4));
export const reason = (code: number): Buffer => subpacket(29, Buffer.of(code));
export const created = (day: number): Buffer =>
  subpacket(2, uint(Math.round(EPOCH + day * DAY), 4));
export const today = (): number => (Date.now() / 1_000 - EPOCH) / DAY;

const HASH_IDS = {
  md5: 1,
  sha1: 2,
  ripemd160: 3,
  sha256: 8,
  sha384: 9,
  sha512: 10,
  sha224: 11,
  'sha3-256': 12,
};

export interface SignOptions {
  /** Null omits the creation time. */
  readonly day?: number | null;
  readonly hash?: keyof typeof HASH_IDS;
  readonly hashed?: readonly Buffer[];
  readonly unhashed?: readonly Buffer[];
  readonly issuer?: 'both' | 'id' | 'fingerprint' | 'none';
  /** Signs other data, so that the signature does not verify. */
  readonly isBad?: boolean;
}

function mpi(bytes: Buffer): Buffer {
  const rest = bytes.subarray(bytes.findIndex((byte) => byte !== 0));
  return concat(uint(rest.length * 8 - Math.clz32(rest[0] ?? 0) + 24, 2), rest);
}

export class Key {
  readonly #pair = generateKeyPairSync('ed25519');
  readonly body: Buffer;
  readonly #hashed: Buffer;
  readonly fingerprint: Buffer;

  constructor(day = 0) {
    const point = this.#pair.publicKey.export({ type: 'spki', format: 'der' }).subarray(-32);
    const curve = Buffer.from('16092b06010401da470f01010740', 'hex');
    this.body = concat(Buffer.of(4), uint(EPOCH + day * DAY, 4), curve, point);
    this.#hashed = concat(Buffer.of(0x99), uint(this.body.length, 2), this.body);
    this.fingerprint = createHash('sha1').update(this.#hashed).digest();
  }

  #sign(type: number, data: Buffer, options: SignOptions): Buffer {
    const { day = 0, hash = 'sha256', hashed = [], unhashed = [], issuer = 'both' } = options;
    const area = (parts: readonly Buffer[]) => concat(uint(concat(...parts).length, 2), ...parts);
    const head = concat(
      Buffer.of(4, type, 22, HASH_IDS[hash]),
      area([
        ...(day === null ? [] : [created(day)]),
        ...(issuer === 'both' || issuer === 'fingerprint'
          ? [subpacket(33, concat(Buffer.of(4), this.fingerprint))]
          : []),
        ...hashed,
      ]),
    );
    const signed = concat(
      options.isBad ? 'x' : '',
      data,
      head,
      Buffer.of(4, 255),
      uint(head.length, 4),
    );
    const digest = createHash(hash).update(signed).digest();
    const numbers = sign(null, digest, this.#pair.privateKey);
    const id =
      issuer === 'none' || issuer === 'fingerprint'
        ? []
        : [subpacket(16, this.fingerprint.subarray(-8))];
    return concat(
      head,
      area([...id, ...unhashed]),
      digest.subarray(0, 2),
      mpi(numbers.subarray(0, 32)),
      mpi(numbers.subarray(32)),
    );
  }

  get primary(): Buffer {
    return packet(6, this.body);
  }

  document(options: SignOptions = {}, type = 0): Buffer {
    return packet(2, this.#sign(type, Buffer.from(MESSAGE), { day: 50, ...options }));
  }

  /** A direct-key signature (0x1f) or a revocation (0x20). */
  overKey(type: number, options: SignOptions, key: Key = this): Buffer {
    return packet(2, this.#sign(type, key.#hashed, options));
  }

  /** A user id, followed by one signature for each of `signatures`. */
  userId(name: string, ...signatures: readonly (SignOptions & { type?: number })[]): Buffer {
    const data = concat(this.#hashed, Buffer.of(0xb4), uint(name.length, 4), name);
    const made = signatures.map((one) => packet(2, this.#sign(one.type ?? 0x13, data, one)));
    return concat(packet(13, Buffer.from(name)), ...made);
  }

  /**
   * A subkey binding.
   * @param back null omits the back signature.
   */
  bind(subkey: Key, options: SignOptions, back: SignOptions | null = {}): Buffer {
    const data = concat(this.#hashed, subkey.#hashed);
    const embedded = back
      ? [subpacket(32, subkey.#sign(0x19, data, { day: options.day ?? 0, ...back }))]
      : [];
    return packet(2, this.#sign(0x18, data, { ...options, unhashed: embedded }));
  }

  revokeSubkey(subkey: Key, options: SignOptions): Buffer {
    return packet(2, this.#sign(0x28, concat(this.#hashed, subkey.#hashed), options));
  }
}
