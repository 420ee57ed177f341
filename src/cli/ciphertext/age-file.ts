/**
 * Reads and writes age v1 files (https://c2sp.org/age) as a stream, in binary or ASCII armor. The
 * header lists the file key, encrypted to each recipient. age-payload.ts encrypts the content.
 *
 * The library `age-encryption` cannot stream armor, and its cipher is JavaScript, which is several
 * times slower than OpenSSL's. The tests use it as an independent implementation.
 * @module
 */
import { createHmac, hkdfSync, randomBytes, timingSafeEqual } from 'node:crypto';
import { ChunkReader } from '../../base/chunk-reader.ts';
import { BzzzError } from '../../base/errors.ts';
import { encodingOf } from '../../base/file-text.ts';
import { armourText } from '../../formats/files/armour.ts';
import { unpaddedBase64 } from '../../frontends/age-plugin/channel.ts';
import { wrapFileKey } from '../../frontends/age-plugin/wrap.ts';
import type { Stanza } from '../../threshold/decrypt/age.ts';
import { MAGIC, parseAgeHeader } from './age-header.ts';
import { decryptPayload, encryptPayload } from './age-payload.ts';

const BEGIN = '-----BEGIN AGE ENCRYPTED FILE-----';
const END = '-----END AGE ENCRYPTED FILE-----';
/** How much other text may precede the armor. */
const MARGIN_BYTES = 4_096;
/** Enough for 10,000 X25519 recipients. */
const MAX_HEADER_BYTES = 1_048_576;
const FILE_KEY_BYTES = 16;
const NONCE_BYTES = 16;
const ARMOR_READ_BYTES = 65_536;
const ARMOR_COLUMNS = 64;
const LINE_BYTES = (ARMOR_COLUMNS / 4) * 3;

export interface AgeFile {
  /** The stanzas of the X25519 recipients. */
  readonly stanzas: readonly Stanza[];
  /** The distinct types of the other stanzas, such as `ssh-ed25519`. */
  readonly otherTypes: readonly string[];
  /**
   * Authenticates the header, and reads the rest of the input. Call it only once. The parts
   * share one buffer, which is wiped at the end, so a consumer must copy any part that it keeps.
   * @throws NOT_DECRYPTABLE during iteration.
   */
  decrypt(fileKey: Uint8Array): AsyncGenerator<Uint8Array>;
}

const damaged = (name: string, why: string): BzzzError =>
  new BzzzError('NOT_DECRYPTABLE', `cannot decrypt ${name}`, {
    why,
    hint: 'use another copy of the file',
  });

const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');

export const isBinaryAgeFile = (start: Uint8Array): boolean =>
  latin1(start.subarray(0, MAGIC.length)) === MAGIC;

/** Whether the first bytes of a file are those of an age file, binary or armored. */
export const startsAgeFile = (start: Uint8Array): boolean =>
  isBinaryAgeFile(start) || armourText(start).includes(BEGIN);

/**
 * Reads the header of an age file.
 * @param name names the input in errors.
 * @returns undefined, without consuming anything, if the input is not an age file.
 * @throws NOT_DECRYPTABLE if the header is malformed, or the file needs a passphrase.
 */
export async function readAgeFile(input: ChunkReader, name: string): Promise<AgeFile | undefined> {
  const start = await input.peek(MARGIN_BYTES);
  if (!startsAgeFile(start)) return undefined;
  const reader = isBinaryAgeFile(start) ? input : new ChunkReader(dearmor(input, name));
  const header = parseAgeHeader(await reader.peek(MAX_HEADER_BYTES));
  if ('version' in header) {
    throw new BzzzError('NOT_DECRYPTABLE', `${name} is an age file of version ${header.version}`, {
      why: 'bzzz reads only version v1 of the format',
      hint: 'decrypt it with the program that wrote it',
    });
  }
  if ('defect' in header) throw damaged(name, header.defect);
  await reader.take(header.length);
  const types = new Set(header.stanzas.map(({ args: [type = ''] }) => type));
  if (types.has('scrypt')) {
    throw new BzzzError('NOT_DECRYPTABLE', `${name} is encrypted with a passphrase`, {
      why: 'such an age file has no recipients, so no key can decrypt it',
      hint: 'run `age --decrypt FILE`, which asks for the passphrase',
    });
  }
  return {
    stanzas: header.x25519,
    otherTypes: [...types].filter((type) => type !== 'X25519'),
    async *decrypt(fileKey) {
      if (!timingSafeEqual(headerMac(fileKey, header.authenticated), header.mac)) {
        throw damaged(name, 'its age header was modified');
      }
      const key = derive(fileKey, await reader.take(NONCE_BYTES), 'payload');
      try {
        yield* decryptPayload(reader, key, (offset) => {
          const where = offset === 0 ? '' : ` after ${offset} bytes of plaintext`;
          return damaged(name, `it is truncated or was modified${where}`);
        });
      } finally {
        key.fill(0);
      }
    },
  };
}

const derive = (fileKey: Uint8Array, salt: Uint8Array | string, info: string): Uint8Array =>
  new Uint8Array(hkdfSync('sha256', fileKey, salt, info, 32));

const headerMac = (fileKey: Uint8Array, header: Uint8Array | string): Buffer =>
  createHmac('sha256', derive(fileKey, '', 'header'))
    .update(header)
    .digest();

/**
 * Encrypts the input under a new file key, and yields the binary age file. The parts share one
 * buffer, so a consumer must copy any part that it keeps.
 * @param recipients X25519 public keys.
 */
export async function* encryptAgeFile(
  input: ChunkReader,
  recipients: readonly Uint8Array[],
): AsyncGenerator<Uint8Array> {
  // If the input is unreadable, fail before anything is written.
  await input.peek(1);
  const fileKey = randomBytes(FILE_KEY_BYTES);
  const stanzas = recipients
    .map((recipient) => wrapFileKey(recipient, fileKey))
    .map(({ share, body }) => `-> X25519 ${unpaddedBase64(share)}\n${unpaddedBase64(body)}\n`);
  const header = `${MAGIC}v1\n${stanzas.join('')}---`;
  const mac = unpaddedBase64(headerMac(fileKey, header));
  const nonce = randomBytes(NONCE_BYTES);
  const key = derive(fileKey, nonce, 'payload');
  fileKey.fill(0);
  try {
    yield Buffer.concat([Buffer.from(`${header} ${mac}\n`), nonce]);
    yield* encryptPayload(input, key);
  } finally {
    key.fill(0);
  }
}

/** Encodes a binary age file in the armor, which is strict PEM (RFC 7468). */
export async function* armor(file: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const reader = new ChunkReader(file);
  try {
    await reader.peek(1);
    yield Buffer.from(`${BEGIN}\n`);
    while (!(await reader.isAtEnd())) {
      yield armorLines(await reader.take(1_024 * LINE_BYTES));
    }
    yield Buffer.from(`${END}\n`);
  } finally {
    await reader.close();
  }
}

/** Moves the lines apart within one buffer, which is much faster than a regular expression. */
function armorLines({ buffer, byteOffset, length }: Uint8Array): Uint8Array {
  const digits = Buffer.from(buffer, byteOffset, length).toString('base64');
  const lines = Math.ceil(digits.length / ARMOR_COLUMNS);
  const text = Buffer.alloc(digits.length + lines);
  text.write(digits, 'latin1');
  for (let line = lines - 1; line >= 0; line--) {
    const start = line * ARMOR_COLUMNS;
    const end = Math.min(start + ARMOR_COLUMNS, digits.length);
    text.copyWithin(start + line, start, end);
    text[end + line] = 0x0a;
  }
  return text;
}

/**
 * Decodes the armor. Unlike age, it accepts UTF-16, indentation and any line length.
 * That is safe, because every decoded byte is authenticated.
 */
async function* dearmor(input: ChunkReader, name: string): AsyncGenerator<Uint8Array> {
  const decoder = new TextDecoder(encodingOf(await input.peek(2)));
  const read = async (): Promise<string> =>
    decoder.decode(await input.take(ARMOR_READ_BYTES), { stream: true });
  let text = await read();
  text = text.slice(text.indexOf(BEGIN) + BEGIN.length);
  for (;;) {
    const end = text.indexOf('-');
    const digits = (end < 0 ? text : text.slice(0, end)).replaceAll(/\s+/g, '');
    if (/[^A-Za-z0-9+/=]/.test(digits)) throw damaged(name, 'its armor is not valid base64');
    if (end >= 0) {
      const rest = text.slice(end) + (await read());
      if (!rest.startsWith(END)) break;
      if (/\S/.test(rest.slice(END.length)) || !(await input.isAtEnd())) {
        throw new BzzzError('NOT_DECRYPTABLE', `cannot decrypt ${name}`, {
          why: 'more data follows the end of the age file',
          hint: `save the text up to the line ${END} in a file of its own`,
        });
      }
      yield Buffer.from(digits, 'base64');
      return;
    }
    if (await input.isAtEnd()) break;
    const whole = digits.length - (digits.length % 4);
    yield Buffer.from(digits.slice(0, whole), 'base64');
    text = digits.slice(whole) + (await read());
  }
  throw damaged(name, `it is truncated or damaged: the armor does not end with ${END}`);
}
