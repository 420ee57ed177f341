/**
 * `bzzz offline decrypt`: decrypts with the shares in backups or a snapshot.
 * @module
 */
import { counted } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { pointOf, unwrapStanza } from '../../threshold/decrypt/age.ts';
import { EDWARDS, RISTRETTO } from '../../threshold/decrypt/groups.ts';
import { openCiphertext } from '../../threshold/decrypt/tdh2.ts';
import { suiteOf } from '../../threshold/suites/index.ts';
import {
  checkJsonOutput,
  type DecryptionKey,
  type DecryptOptions,
  EncryptedInput,
} from '../ciphertext/encrypted-input.ts';
import type { Context } from '../terminal/context.ts';
import { fields } from '../terminal/text.ts';
import { openKey } from './open-key.ts';
import { prepareOfflineOutput } from './output.ts';
import { withSharedSecret } from './protocols.ts';
import type { Quorum } from './quorum.ts';
import type { SourceOptions } from './sources.ts';

export interface OfflineDecryptOptions extends SourceOptions, DecryptOptions {}

function keyOf(quorum: Quorum): DecryptionKey {
  const { name, suite, groupKey } = quorum.key;
  const publicKey = suiteOf(suite).publicKeyBytes(groupKey);
  return {
    name,
    suite,
    publicKey,
    hint: 'run `bzzz backup verify FILE` or `bzzz snapshot verify FILE` to list the keys and their suites',
    async unwrap(stanzas) {
      for (const stanza of stanzas) {
        const point = pointOf(stanza);
        if (point === undefined) continue;
        const fileKey = withSharedSecret(quorum, EDWARDS, point, (product) =>
          unwrapStanza(publicKey, stanza, product),
        );
        if (fileKey !== undefined) return fileKey;
      }
      return undefined;
    },
    open: async (ciphertext) =>
      withSharedSecret(quorum, RISTRETTO, ciphertext.header.U, (secret) =>
        openCiphertext(groupKey, ciphertext, secret),
      ),
  };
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
  const output = await prepareOfflineOutput(context, options.out);
  checkJsonOutput(context, output, 'plaintext');
  await using input = await EncryptedInput.open(context, options);
  using quorum = await openKey(context, nameOrId, 'decrypt', options);
  const bytes = await input.decrypt(keyOf(quorum), output);
  const { path: file } = output;
  if (file === undefined) return;
  const { name: key, keyId, suite, epoch } = quorum.key;
  const { label } = input;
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
