/**
 * `bzzz offline unseal`: decrypts a stored file with the identity of one of its readers, which it
 * takes from that host's seal in a snapshot. The host may be lost or removed.
 * @module
 */

import { privateKeyFromProtobuf } from '@libp2p/crypto/keys';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import { openHostState, wipeHostState } from '../../backup/host-state.ts';
import { hostOfRecoveryKey, openSnapshot } from '../../backup/snapshot/read.ts';
import { ChunkReader } from '../../base/chunk-reader.ts';
import { counted, joinNames } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { OFF_CLUSTER } from '../../base/hints.ts';
import { keyUnwrapper } from '../../ucxl/encrypted/keys.ts';
import { type Preamble, peekPreamble, readPreamble } from '../../ucxl/encrypted/preamble.ts';
import { decrypt } from '../../ucxl/encrypted/stream.ts';
import { checkJsonOutput } from '../ciphertext/encrypted-input.ts';
import { withByteProgress } from '../terminal/byte-progress.ts';
import type { Context } from '../terminal/context.ts';
import { checkOneStdin } from '../terminal/input.ts';
import { readIdentities } from '../terminal/recovery-key-file.ts';
import { inputName, readParts } from '../terminal/stream-files.ts';
import { fields } from '../terminal/text.ts';
import { prepareOfflineOutput } from './output.ts';

export interface UnsealOptions {
  readonly from: string;
  readonly identity: readonly string[];
  readonly file: string;
  readonly out: string;
}

/** @throws NOT_A_READER; NOT_DECRYPTABLE for a recovery key of another cluster. */
async function contentKey(
  context: Context,
  preamble: Preamble,
  { from, identity }: UnsealOptions,
): Promise<Uint8Array> {
  using cleanup = new DisposableStack();
  const identities = await readIdentities(context, identity, cleanup);
  const snapshot = await withByteProgress(context, 'verifying snapshot', (onProgress) =>
    openSnapshot(from, { signal: context.signal, onProgress }),
  );
  for (const { file, key } of identities) {
    const sealed = snapshot.hostSeals.get(hostOfRecoveryKey(snapshot, key.recipient, file));
    if (sealed?.recipient !== key.recipient) continue;
    const state = cleanup.adopt(await openHostState(key, sealed.seal), wipeHostState);
    const privateKey = privateKeyFromProtobuf(state.identity) as Ed25519PrivateKey;
    cleanup.defer(() => void privateKey.raw.fill(0));
    const found = keyUnwrapper(privateKey).unwrap(snapshot.manifest.clusterId, preamble);
    if (found !== undefined) return found;
  }
  const readers = joinNames(preamble.readers.map(({ peer }) => snapshot.nameOf(peer)));
  throw new BzzzError('NOT_A_READER', `cannot decrypt ${preamble.at} with this recovery key`, {
    why: `the content is encrypted only for ${readers}`,
    hint: `${OFF_CLUSTER}, specify a reader's recovery key, and a snapshot that has its host seal; \`bzzz snapshot verify FILE\` lists the seals`,
  });
}

export async function unsealOffline(context: Context, options: UnsealOptions): Promise<void> {
  const { file: input, identity, out } = options;
  checkOneStdin([input, ...identity]);
  const output = await prepareOfflineOutput(context, out);
  checkJsonOutput(context, output, 'plaintext');
  await using cleanup = new AsyncDisposableStack();
  const content = cleanup.adopt(new ChunkReader(readParts(context, input)), (one) => one.close());
  const head = await peekPreamble(content);
  if (head === undefined) {
    throw new BzzzError('BAD_MESSAGE', `${inputName(input)} is not an encrypted stored file`, {
      hint: 'specify the output of `bzzz get PATH --sealed`',
    });
  }
  const preamble = readPreamble(head);
  const key = cleanup.adopt(
    await contentKey(context, preamble, options),
    (one) => void one.fill(0),
  );
  await content.take(head.length);
  const bytes = await output.write(decrypt(key, content));
  const { path: file } = output;
  if (file === undefined) return;
  context.result(
    { address: preamble.at, bytes, file },
    ({ address }) =>
      fields([
        ['encrypted as', address],
        ['written to', `${file} (${counted(bytes, 'byte')})`],
      ]),
    () => [file],
  );
}
