/**
 * The part of `bzzz decrypt` and `bzzz offline decrypt` that needs no shares. It recognizes the input,
 * explains what is wrong with it, and releases the plaintext. A {@link DecryptionKey} supplies the
 * one step that needs the private key. Unlike the daemon's errors, these name the cause, because they
 * follow from the input and the public key alone.
 * @module
 */
import { ChunkReader } from '../../base/chunk-reader.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { isStdin } from '../../base/pipes-shell.ts';
import { armourText } from '../../formats/files/armour.ts';
import type { Stanza } from '../../threshold/decrypt/age.ts';
import type { Context } from '../terminal/context.ts';
import { inputName, type Output, readParts, tryStat } from '../terminal/stream-files.ts';
import { isPlainText } from '../terminal/text.ts';
import { type AgeFile, isBinaryAgeFile, readAgeFile } from './age-file.ts';
import type { SavedCiphertext } from './saved-ciphertext.ts';

export interface DecryptOptions {
  readonly file?: string;
  readonly out?: string;
  readonly label?: string;
  readonly associatedData?: string;
}

export interface DecryptionKey {
  readonly name: string;
  readonly suite: string;
  readonly publicKey: Uint8Array;
  /** Tells the user how to find the right key. */
  readonly hint: string;
  /** Returns the file key, which the caller wipes, or undefined if no stanza is for this key. */
  unwrap(stanzas: readonly Stanza[]): Promise<Uint8Array | undefined>;
  /** Decrypts a ciphertext whose header is valid. Returns undefined if authentication fails. */
  open(ciphertext: SavedCiphertext): Promise<Uint8Array | undefined>;
}

/** If the output cannot be taken back, this much plaintext waits in case a later chunk is damaged. */
const HELD_BYTES = 16 * 1_048_576;
/** Starts each encrypted value in every format of SOPS. */
const SOPS_VALUE = 'ENC[AES256_GCM,data:';
const SOPS_SEARCH_BYTES = 1_048_576;

/** Loaded on demand, because age files do not need libsodium. */
const loadTdh2 = () => import('./saved-ciphertext.ts');

/** @throws BAD_USAGE if the data and the JSON result would both go to stdout. */
export function checkJsonOutput(context: Context, output: Output, what: string): void {
  if (output.path !== undefined || !context.json) return;
  throw new BzzzError('BAD_USAGE', `cannot print both the ${what} and JSON`, {
    hint: 'specify --out FILE, or remove --json',
  });
}

/** @throws BAD_USAGE if an option of `tdh2` ciphertexts is used with an age file. */
export function checkAgeOptions({ label, associatedData }: DecryptOptions, problem: string): void {
  if (label === undefined && associatedData === undefined) return;
  throw new BzzzError('BAD_USAGE', problem, {
    why: 'age files have no label or associated data',
    hint: 'remove --label and --associated-data',
  });
}

export class EncryptedInput implements AsyncDisposable {
  readonly #context: Context;
  readonly #path: string;
  readonly #reader: ChunkReader;
  readonly #content: AgeFile | SavedCiphertext;

  private constructor(
    context: Context,
    path: string,
    reader: ChunkReader,
    content: AgeFile | SavedCiphertext,
  ) {
    this.#context = context;
    this.#path = path;
    this.#reader = reader;
    this.#content = content;
  }

  /**
   * Parses the input far enough to reject a wrong file before any share is used.
   * @throws NOT_DECRYPTABLE, BAD_USAGE; the errors of `readParts`.
   */
  static async open(context: Context, options: DecryptOptions): Promise<EncryptedInput> {
    const { file: path = '-' } = options;
    const reader = new ChunkReader(readParts(context, path));
    try {
      return new EncryptedInput(
        context,
        path,
        reader,
        await parse(reader, inputName(path), options),
      );
    } catch (thrown) {
      await reader.close();
      throw thrown;
    }
  }

  /** Null for an age file. */
  get label(): string | null {
    return 'header' in this.#content ? this.#content.header.label : null;
  }

  /**
   * Call it only once.
   * @returns the size of the plaintext.
   * @throws NOT_DECRYPTABLE; BAD_USAGE for binary data on a terminal; the errors of `key` and `output`.
   */
  async decrypt(key: DecryptionKey, output: Output): Promise<number> {
    const content = this.#content;
    if ('header' in content) return output.write(release([await this.#open(key, content)], output));
    const fileKey = await this.#unwrap(key, content);
    try {
      if (!output.isAtomic) await this.#authenticateLargeFile(fileKey);
      return await output.write(release(content.decrypt(fileKey), output));
    } finally {
      fileKey.fill(0);
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#reader.close();
  }

  #wrongKey({ name, hint }: DecryptionKey, why: string): BzzzError {
    const message = `${inputName(this.#path)} is not encrypted to key ${name}`;
    return new BzzzError('NOT_DECRYPTABLE', message, { why, hint });
  }

  async #unwrap(key: DecryptionKey, { stanzas, otherTypes }: AgeFile): Promise<Uint8Array> {
    if (key.suite !== 'x25519') throw this.#wrongKey(key, 'an age file needs an x25519 key');
    const fileKey = await key.unwrap(stanzas);
    if (fileKey !== undefined) return fileKey;
    const recipients = counted(stanzas.length, 'X25519 recipient');
    // Plugins and rage add random stanzas, which would only confuse.
    const known = otherTypes.filter((type) => /^(?:ssh|mlkem|piv|p256)[\w-]{0,20}$/.test(type));
    const others = known.length === 0 ? '' : `; only age can decrypt it for ${known.join(' or ')}`;
    throw this.#wrongKey(key, `the age file has ${recipients}, and none matches the key${others}`);
  }

  async #open(key: DecryptionKey, ciphertext: SavedCiphertext): Promise<Uint8Array> {
    if (key.suite !== 'tdh2') throw this.#wrongKey(key, 'the ciphertext needs a tdh2 key');
    const verdict = (await loadTdh2()).checkCiphertext(key.publicKey, ciphertext);
    if (verdict === 'other key') {
      throw this.#wrongKey(key, 'the ciphertext identifies another public key');
    }
    const plaintext = verdict === 'valid' ? await key.open(ciphertext) : undefined;
    if (plaintext !== undefined) return plaintext;
    throw new BzzzError('NOT_DECRYPTABLE', `cannot decrypt ${inputName(this.#path)}`, {
      why: 'the ciphertext is truncated or modified, or its associated data is missing or wrong',
      hint: 'if it was encrypted with associated data, specify --associated-data BASE64',
    });
  }

  /** Reads a file that is too large to hold back to its end, and discards the plaintext. */
  async #authenticateLargeFile(fileKey: Uint8Array): Promise<void> {
    const path = this.#path;
    const info = isStdin(path) ? undefined : await tryStat(path);
    if (!info?.isFile() || info.size <= HELD_BYTES) return;
    const reader = new ChunkReader(readParts(this.#context, path));
    try {
      const age = await readAgeFile(reader, path);
      // `decrypt` wipes its buffer.
      for await (const _plain of age?.decrypt(fileKey) ?? []);
    } finally {
      await reader.close();
    }
  }
}

async function parse(
  reader: ChunkReader,
  name: string,
  options: DecryptOptions,
): Promise<AgeFile | SavedCiphertext> {
  const start = await reader.peek(SOPS_SEARCH_BYTES);
  // A SOPS file contains an age file or a ciphertext, but that holds only its data key.
  if (!isBinaryAgeFile(start) && armourText(start).includes(SOPS_VALUE)) {
    throw new BzzzError('NOT_DECRYPTABLE', `${name} is a SOPS file`, {
      why: 'SOPS encrypts each value separately, in its own format',
      hint: 'run `sops decrypt FILE`',
    });
  }
  const age = await readAgeFile(reader, name);
  if (age !== undefined) {
    checkAgeOptions(options, `${name} is an age file`);
    return age;
  }
  const { MAX_SAVED_BYTES, readSavedCiphertext } = await loadTdh2();
  const { label, associatedData } = options;
  const bytes = await reader.take(MAX_SAVED_BYTES + 1);
  const ciphertext = readSavedCiphertext(bytes, name, associatedData);
  if (label === undefined || label === ciphertext.header.label) return ciphertext;
  throw new BzzzError('NOT_DECRYPTABLE', `cannot decrypt ${name}`, {
    why: `its label is "${ciphertext.header.label}", not "${label}"`,
    hint: 'check that this is the right ciphertext, or remove --label',
  });
}

/** Holds back the first plaintext from a stream, and keeps binary data from a terminal. */
async function* release(
  parts: AsyncIterable<Uint8Array> | readonly Uint8Array[],
  { isAtomic, isTerminal }: Output,
): AsyncGenerator<Uint8Array> {
  const decoder = new TextDecoder();
  const held: Uint8Array[] = [];
  let bytes = 0;
  for await (const part of parts) {
    if (isTerminal) checkText(decoder.decode(part, { stream: true }));
    bytes += part.length;
    if (isAtomic || bytes > HELD_BYTES) yield* [...held.splice(0), part];
    // The next part overwrites this one.
    else held.push(Buffer.from(part));
  }
  // The plaintext may end in the middle of a character.
  if (isTerminal) checkText(decoder.decode());
  yield* held;
}

function checkText(text: string): void {
  if (isPlainText(text)) return;
  throw new BzzzError('BAD_USAGE', 'refusing to write binary data to the terminal', {
    why: 'the plaintext is not UTF-8 text, or contains control characters',
    hint: 'specify --out FILE, or pipe the output to another command',
  });
}
