/**
 * `bzzz offline decrypt`: age files with an `x25519` key, and ciphertexts with a `tdh2` key. Unlike
 * the daemon's, its errors name the cause, because the user already has the shares.
 * @module
 */

import { createReadStream } from 'node:fs';
import { equalBytes } from '../../base/bytes.ts';
import { ChunkReader } from '../../base/chunk-reader.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { checkUnread } from '../../client/node/secret-file.ts';
import { pointOf, unwrapStanza } from '../../mpc/protocols/decrypt/age.ts';
import { EDWARDS, RISTRETTO } from '../../mpc/protocols/decrypt/groups.ts';
import {
  type Ciphertext,
  isValidHeader,
  keyHintOf,
  openCiphertext,
} from '../../mpc/protocols/decrypt/tdh2.ts';
import { x25519Suite } from '../../mpc/suites/decryption.ts';
import type { Context } from '../terminal/context.ts';
import { fields } from '../terminal/text.ts';
import { type AgeFile, readAgeFile } from './age-file.ts';
import { openKey } from './open-key.ts';
import { prepareOutput, tryStat } from './output.ts';
import { withSharedSecret } from './protocols.ts';
import type { Quorum } from './quorum.ts';
import { MAX_SAVED_BYTES, readSavedCiphertext } from './saved-ciphertext.ts';
import type { SourceOptions } from './sources.ts';

export interface OfflineDecryptOptions extends SourceOptions {
  readonly file?: string;
  readonly out?: string;
  readonly label?: string;
  readonly associatedData?: string;
}

/** Between two pipes, this much plaintext is held back in case a later chunk is damaged. */
const HELD_BYTES = 16 * 1_048_576;

async function* partsOf(context: Context, path: string | undefined): AsyncGenerator<Uint8Array> {
  checkUnread(path ?? '-');
  try {
    for await (const part of path === undefined ? context.io.stdin : createReadStream(path)) {
      yield typeof part === 'string' ? Buffer.from(part) : part;
    }
  } catch (cause) {
    const code = systemCode(cause) === 'ENOENT' ? 'NOT_FOUND' : 'DISK_FAILED';
    throw new BzzzError(code, `cannot read ${path ?? 'stdin'}`, { cause, hint: 'check the path' });
  }
}

const wrongKey = ({ key }: Quorum, name: string, why: string): BzzzError =>
  new BzzzError('NOT_DECRYPTABLE', `${name} is not encrypted to key ${key.name}`, {
    why,
    hint: 'run `bzzz backup verify FILE` or `bzzz snapshot verify FILE` to list the keys and their suites',
  });

/** Returns the file key, which the caller wipes. */
function unwrapFileKey(quorum: Quorum, { stanzas }: AgeFile, name: string): Uint8Array {
  const { suite, groupKey } = quorum.key;
  if (suite !== 'x25519') throw wrongKey(quorum, name, 'an age file needs an x25519 key');
  const recipient = x25519Suite.publicKeyBytes(groupKey);
  for (const stanza of stanzas) {
    const point = pointOf(stanza);
    if (point === undefined) continue;
    const fileKey = withSharedSecret(quorum, EDWARDS, point, (product) =>
      unwrapStanza(recipient, stanza, product),
    );
    if (fileKey !== undefined) return fileKey;
  }
  const recipients = counted(stanzas.length, 'X25519 recipient');
  throw wrongKey(quorum, name, `the age file has ${recipients}, and none matches the key`);
}

function decryptCiphertext(quorum: Quorum, ciphertext: Ciphertext, name: string): Uint8Array {
  const { suite, groupKey } = quorum.key;
  const { header, keyHint } = ciphertext;
  if (suite !== 'tdh2') throw wrongKey(quorum, name, 'the ciphertext needs a tdh2 key');
  if (!equalBytes(keyHintOf(groupKey), keyHint)) {
    throw wrongKey(quorum, name, 'the ciphertext identifies another public key');
  }
  const plaintext =
    isValidHeader(groupKey, header) &&
    withSharedSecret(quorum, RISTRETTO, header.U, (secret) =>
      openCiphertext(groupKey, ciphertext, secret),
    );
  if (plaintext) return plaintext;
  throw new BzzzError('NOT_DECRYPTABLE', `cannot decrypt ${name}`, {
    why: 'the ciphertext is truncated or modified, or its associated data is missing or wrong',
    hint: 'if it was encrypted with associated data, specify --associated-data BASE64',
  });
}

/** Parses the input far enough to reject a wrong file before the backups are decrypted. */
async function readEncrypted(
  reader: ChunkReader,
  name: string,
  { label, associatedData }: OfflineDecryptOptions,
): Promise<AgeFile | Ciphertext> {
  const age = await readAgeFile(reader, name);
  if (age !== undefined) {
    if (label === undefined && associatedData === undefined) return age;
    throw new BzzzError('BAD_USAGE', `${name} is an age file`, {
      why: 'age files have no label or associated data',
      hint: 'remove --label and --associated-data',
    });
  }
  const bytes = await reader.take(MAX_SAVED_BYTES + 1);
  const ciphertext = readSavedCiphertext(bytes, name, associatedData);
  if (label === undefined || label === ciphertext.header.label) return ciphertext;
  throw new BzzzError('NOT_DECRYPTABLE', `cannot decrypt ${name}`, {
    why: `its label is "${ciphertext.header.label}", not "${label}"`,
    hint: 'check that this is the right ciphertext, or remove --label',
  });
}

/** Reads an age file to its end, and discards the plaintext. */
async function authenticate(context: Context, path: string, fileKey: Uint8Array): Promise<void> {
  const reader = new ChunkReader(partsOf(context, path));
  try {
    const age = await readAgeFile(reader, path);
    for await (const plain of age?.decrypt(fileKey) ?? []) plain.fill(0);
  } finally {
    await reader.close();
  }
}

export async function decryptOffline(
  context: Context,
  nameOrId: string,
  dash: string | undefined,
  options: OfflineDecryptOptions,
): Promise<void> {
  if (options.file === undefined ? dash !== '-' : dash !== undefined) {
    throw new BzzzError('BAD_USAGE', 'exactly one input is required', {
      hint: 'specify --file FILE, or - for stdin',
    });
  }
  const output = await prepareOutput(context, options.out, options);
  if (output.path === undefined && context.json) {
    throw new BzzzError('BAD_USAGE', 'cannot print both the plaintext and JSON', {
      hint: 'specify --out FILE, or remove --json',
    });
  }
  const path = options.file === '-' ? undefined : options.file;
  const name = path ?? 'stdin';
  await using cleanup = new AsyncDisposableStack();
  const reader = cleanup.adopt(new ChunkReader(partsOf(context, path)), (open) => open.close());
  const encrypted = await readEncrypted(reader, name, options);
  using quorum = await openKey(context, nameOrId, 'decrypt', options);
  let bytes = 0;
  async function* release(parts: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    const held: Uint8Array[] = [];
    for await (const part of parts) {
      held.push(part);
      bytes += part.length;
      if (output.isAtomic || bytes > HELD_BYTES) yield* held.splice(0);
    }
    yield* held;
  }
  if ('stanzas' in encrypted) {
    const fileKey = unwrapFileKey(quorum, encrypted, name);
    cleanup.defer(() => void fileKey.fill(0));
    if (!output.isAtomic && path !== undefined && (await tryStat(path))?.isFile()) {
      await authenticate(context, path, fileKey);
    }
    await output.write(release(encrypted.decrypt(fileKey)));
  } else {
    const plaintext = decryptCiphertext(quorum, encrypted, name);
    bytes = plaintext.length;
    await output.write([plaintext]);
  }
  const { path: file } = output;
  if (file === undefined) return;
  const { name: key, keyId, suite, epoch } = quorum.key;
  const label = 'header' in encrypted ? encrypted.header.label : null;
  context.result(
    { key, keyId, suite, epoch, from: quorum.files, label, bytes, file },
    ({ from }) =>
      fields([
        ...(label ? [['label', label] as const] : []),
        ['shares', `epoch ${epoch}, from ${from.join(', ')}`],
        ['written to', `${file} (${counted(bytes, 'byte')})`],
      ]),
    () => [file],
  );
}
