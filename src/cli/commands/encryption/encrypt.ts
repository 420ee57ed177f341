/**
 * `bzzz encrypt`. It encrypts in this process, with the public key, so no host sees the plaintext.
 * @module
 */

import { ChunkReader } from '../../../base/chunk-reader.ts';
import { counted } from '../../../base/counted.ts';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { limitText } from '../../../base/size-text.ts';
import { checkEncryptable } from '../../../client/confirmed-key.ts';
import { hostRandom } from '../../../client/host-clock.ts';
import { wrapFileKey } from '../../../frontends/age-plugin/wrap.ts';
import type { KeyView } from '../../../mpc/api/responses.ts';
import { decodeKey } from '../../../mpc/protection/recovery-key.ts';
import { armor, encryptAgeFile, startsAgeFile } from '../../ciphertext/age-file.ts';
import {
  checkAgeOptions,
  checkJsonOutput,
  type DecryptOptions,
} from '../../ciphertext/encrypted-input.ts';
import type { Context } from '../../terminal/context.ts';
import { type ExistingFile, requireSafeOverwrite } from '../../terminal/output-file.ts';
import { inputName, type Output, prepareOutput, readParts } from '../../terminal/stream-files.ts';
import { fields } from '../../terminal/text.ts';
import { findDecryptionKey } from './hosts.ts';

export interface EncryptOptions extends DecryptOptions {
  readonly armor?: boolean;
  readonly recipient?: readonly string[];
}

const isEncrypted = ({ head }: ExistingFile): boolean =>
  startsAgeFile(head) || Buffer.from(head).toString('latin1').startsWith('vault:v');

/** @throws BAD_USAGE. The error omits the text, which may be a private key. */
function recipientOf(text: string): Uint8Array {
  const recipient = decodeKey('age', text.trim());
  try {
    // This rejects points of small order.
    if (recipient !== undefined && wrapFileKey(recipient, new Uint8Array())) return recipient;
  } catch {
    // The error below covers this case.
  }
  throw new BzzzError('BAD_USAGE', 'invalid value for --recipient', {
    hint: 'specify an X25519 recipient (age1...), as printed by `age-keygen -y FILE`',
  });
}

function ageFile(
  key: KeyView,
  input: ChunkReader,
  output: Output,
  options: EncryptOptions,
): AsyncIterable<Uint8Array> {
  checkAgeOptions(options, `key ${key.name} writes age files`);
  if (output.isTerminal && !options.armor) {
    throw new BzzzError('BAD_USAGE', 'refusing to write binary data to the terminal', {
      hint: 'specify --out FILE, or --armor for text',
    });
  }
  const others = (options.recipient ?? []).map(recipientOf);
  const file = encryptAgeFile(input, [Buffer.from(key.publicKey, 'hex'), ...others]);
  return options.armor ? armor(file) : file;
}

async function transitCiphertext(
  key: KeyView,
  input: ChunkReader,
  { label = '', associatedData = '', recipient, file = '-' }: EncryptOptions,
): Promise<Uint8Array> {
  const hint =
    'use a key of the suite x25519: `bzzz key create NAME --suite x25519 --threshold T --parties N`';
  if (recipient !== undefined) {
    throw new BzzzError('BAD_USAGE', `--recipient does not work with tdh2 key ${key.name}`, {
      why: 'a tdh2 ciphertext has only one recipient',
      hint,
    });
  }
  const { decodeAssociatedData } = await import('../../ciphertext/saved-ciphertext.ts');
  const data = decodeAssociatedData(associatedData);
  const plaintext = await input.take(LIMITS.plaintextBytes + 1);
  if (plaintext.length > LIMITS.plaintextBytes) {
    const name = inputName(file);
    throw new BzzzError('TOO_LARGE', `${name} is too large for tdh2 key ${key.name}`, {
      why: `a tdh2 key encrypts at most ${limitText(LIMITS.plaintextBytes)}, and an x25519 key any size`,
      hint,
    });
  }
  const { encryptTo } = await import('../../../threshold/decrypt/tdh2.ts');
  const ciphertext = encryptTo(
    { ...key, groupKey: Buffer.from(key.publicKey, 'hex') },
    { label, plaintext, associatedData: data },
    { bytes: hostRandom },
  );
  return Buffer.from(`vault:v${key.transitVersion ?? 1}:${ciphertext.toBase64()}\n`);
}

export async function encrypt(
  context: Context,
  nameOrId: string,
  options: EncryptOptions,
): Promise<void> {
  const { file: source = '-' } = options;
  const output = await prepareOutput(context, options.out, { secret: false });
  checkJsonOutput(context, output, 'ciphertext');
  const { key } = await findDecryptionKey(context, nameOrId, 'encrypt');
  // A person gets the chance to choose another key as soon as its retirement is proposed.
  checkEncryptable({ name: key.name, status: key.status });
  const { path: file } = output;
  if (file !== undefined)
    await requireSafeOverwrite(context, file, isEncrypted, { mayAsk: source !== '-' });
  const input = new ChunkReader(readParts(context, source));
  let bytes: number;
  try {
    bytes = await output.write(
      key.suite === 'x25519'
        ? ageFile(key, input, output, options)
        : [await transitCiphertext(key, input, options)],
    );
  } finally {
    await input.close();
  }
  if (file === undefined) return;
  context.result(
    { key: key.name, keyId: key.keyId, suite: key.suite, bytes, file },
    () => fields([['written to', `${file} (${counted(bytes, 'byte')})`]]),
    () => [file],
  );
}
