/**
 * Client-side encryption for `put --for`, and decryption for reads. Each content has its own
 * symmetric key, which is wrapped for the identity key of each member that may read it (its
 * readers). This host's identity key stays in the daemon, which unwraps one content key per
 * request.
 * @module
 */

import { fillPermission } from '../../../access/advice.ts';
import type { ClusterId, PeerId } from '../../../base/brands.ts';
import { fromHex, toHex } from '../../../base/bytes.ts';
import { ChunkReader } from '../../../base/chunk-reader.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { OFF_CLUSTER } from '../../../base/hints.ts';
import { LIMITS } from '../../../base/limits.ts';
import { sizeText } from '../../../base/size-text.ts';
import type { RecordResponse } from '../../../schemas/schemas.ts';
import { series } from '../../../ucxl/address.ts';
import { expandSelf, selfAgent } from '../../../ucxl/agents.ts';
import { streamOf } from '../../../ucxl/content.ts';
import { newEncryptionKey } from '../../../ucxl/encrypted/keys.ts';
import { peekPreamble, readPreamble } from '../../../ucxl/encrypted/preamble.ts';
import {
  decrypt,
  encrypt,
  encryptedBytes,
  maxPlaintextBytes,
} from '../../../ucxl/encrypted/stream.ts';
import { parseConcrete } from '../../../ucxl/parse.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Encoding } from './upload.ts';

/**
 * @param self this host's peer id, which replaces the word `self` in the address.
 * @throws INVALID_ADDRESS, or BAD_MESSAGE for a peer id that does not contain a valid key.
 */
export function encryptionFor(
  clusterId: string,
  self: string,
  address: string,
  readers: readonly PeerId[],
): Encoding {
  const at = series(expandSelf(parseConcrete(address), selfAgent(self as PeerId)));
  const sealing = newEncryptionKey(clusterId as ClusterId, at, readers);
  const maxBytes = maxPlaintextBytes(sealing);
  return {
    encode: (plain) => encrypt(sealing, plain),
    encodedBytes: (size) => encryptedBytes(sealing, size),
    maxBytes,
    tooLarge: (what) =>
      new BzzzError('TOO_LARGE', `${what} is too large to encrypt`, {
        why: `the encrypted content would exceed the limit of ${sizeText(LIMITS.chunkedBytes)}`,
        hint: 'split the content, or store it elsewhere and store only its digest in bzzz',
      }),
  };
}

/**
 * Decrypts a stream that starts with the encryption header (the preamble).
 * @param address the address from which it was read.
 * @throws NOT_A_READER or BAD_MESSAGE.
 */
export async function* decryptStream(
  client: ControlClient,
  address: string,
  content: ChunkReader,
): AsyncGenerator<Uint8Array> {
  try {
    const preamble = await preambleOf(content);
    const body = { address, preamble: toHex(preamble) };
    const { key } = await client
      .invoke('POST /v1/records/unseal', { body })
      .catch((thrown: unknown) => explainRefusal(client, preamble, thrown));
    await content.take(preamble.length);
    yield* decrypt(fromHex(key) ?? new Uint8Array(), content);
  } finally {
    await content.close();
  }
}

/**
 * A host checks the user's permission before the readers. If every reader has left the cluster, the
 * permission would not help. Otherwise this names the file in the permission that is suggested.
 * Only the texts change, because scripts depend on the code.
 */
async function explainRefusal(
  client: ControlClient,
  preamble: Uint8Array,
  thrown: unknown,
): Promise<never> {
  const error = toBzzzError(thrown);
  const { code, message, details } = error;
  if (code !== 'UNAUTHORISED' || details.scope !== 'unseal') throw thrown;
  const { at, readers } = readPreamble(preamble);
  // The refusal matters more than a failure to explain it.
  const { members } = await client.unchecked('GET /v1/whoami').catch(() => Promise.reject(thrown));
  if (!readers.some(({ peer }) => members.some(({ peerId }) => peerId === peer))) {
    throw new BzzzError(code, 'no host of the cluster can decrypt this content', {
      why: `it is encrypted only for former members: ${readers.map(({ peer }) => peer).join(', ')}`,
      hint: `with a snapshot and the recovery key of one of those hosts, \`bzzz offline unseal\` decrypts it ${OFF_CLUSTER}`,
      details,
    });
  }
  throw new BzzzError(code, message, { ...fillPermission(error, 'unseal', at), details });
}

async function preambleOf(content: ChunkReader): Promise<Uint8Array> {
  const preamble = await peekPreamble(content);
  if (preamble !== undefined) return preamble;
  throw new BzzzError(
    'BAD_MESSAGE',
    'the content is marked as encrypted but has no valid encryption header',
    {
      why: 'the content was modified before it was stored, or was encrypted by a newer version of bzzz',
      hint: 'upgrade bzzz on this host, or use --sealed to read the stored bytes',
    },
  );
}

/** Decrypts the content in a `get --json` response, and adds its readers. */
export async function decryptRecord(
  client: ControlClient,
  address: string,
  record: RecordResponse,
): Promise<RecordResponse & { readonly readers: readonly PeerId[] }> {
  const bytes = fromHex(record.bytes) ?? new Uint8Array();
  const parts: Uint8Array[] = [];
  const content = new ChunkReader(streamOf(bytes));
  for await (const part of decryptStream(client, address, content)) parts.push(part);
  const plain = Buffer.concat(parts);
  return {
    ...record,
    type: 'application/octet-stream',
    size: plain.length,
    bytes: plain.toString('hex'),
    readers: await readersIn(new ChunkReader(streamOf(bytes))),
  };
}

/**
 * Returns the readers listed in the header of encrypted content.
 * @throws BAD_MESSAGE.
 */
export async function readersIn(content: ChunkReader): Promise<readonly PeerId[]> {
  try {
    return readPreamble(await preambleOf(content)).readers.map(({ peer }) => peer);
  } finally {
    await content.close();
  }
}
