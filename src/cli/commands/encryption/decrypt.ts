/**
 * `bzzz decrypt`. The daemon receives only the X25519 stanzas of an age file, and returns the file
 * key, with which this process decrypts the rest. A `tdh2` ciphertext is sent whole.
 * @module
 */
import type { Subject } from '../../../access/statements.ts';
import { counted } from '../../../base/counted.ts';
import { LIMITS } from '../../../base/limits.ts';
import { ageIdentity } from '../../../formats/age-key.ts';
import { APPROVAL_MS } from '../../../frontends/age-plugin/plugin.ts';
import type { DecisionView, KeyView } from '../../../mpc/api/responses.ts';
import {
  checkJsonOutput,
  type DecryptionKey,
  type DecryptOptions,
  EncryptedInput,
} from '../../ciphertext/encrypted-input.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { prepareOutput } from '../../terminal/stream-files.ts';
import { fields } from '../../terminal/text.ts';
import { whileSlow } from '../../terminal/while-waiting.ts';
import { GRACE_MS, signTimeouts, TERMINAL_APPROVAL_MS } from '../signing/request-signature.ts';
import { retryAcrossRestarts, whileDeciding } from '../signing/session-progress.ts';
import { findDecryptionKey } from './hosts.ts';

function isDecrypting(points: readonly Uint8Array[], subject: Subject): boolean {
  if (subject.action !== 'decrypt' && subject.action !== 'decrypt-age') return false;
  const requested = subject.action === 'decrypt' ? [subject.point] : subject.shares;
  return Buffer.concat(requested).equals(Buffer.concat(points));
}

/**
 * Sends a decryption request, and waits for its approval if the key requires one.
 * @param send receives the daemon's timeout, and the longer one of the client.
 */
async function askHolders<T extends { readonly decisions?: readonly DecisionView[] | undefined }>(
  context: Context,
  key: KeyView,
  client: ControlClient,
  points: readonly Uint8Array[],
  send: (serverMs: number | undefined, clientMs: number) => Promise<T>,
): Promise<T> {
  const times = signTimeouts(context);
  const approvalMs = context.showsProgress ? TERMINAL_APPROVAL_MS : APPROVAL_MS;
  const waitMs = times.server ?? (key.guard?.approvals ? approvalMs : undefined);
  const request = retryAcrossRestarts(context, waitMs, (leftMs) =>
    send(leftMs, leftMs === undefined ? times.client : leftMs + GRACE_MS),
  );
  const isOwn = (subject: Subject): boolean => isDecrypting(points, subject);
  if (key.guard?.approvals) return whileDeciding(context, client, request, isOwn);
  return whileSlow(context, request, () => `waiting for the holders of key ${key.name}...`);
}

/** @param nameOrId as the user typed it. `key` is only a host's claim. */
function remoteKey(
  context: Context,
  key: KeyView,
  client: ControlClient,
  nameOrId: string,
): DecryptionKey {
  const publicKey = Buffer.from(key.publicKey, 'hex');
  return {
    name: key.name,
    suite: key.suite,
    publicKey,
    hint: 'run `bzzz key ls` to list the keys and their suites',
    async unwrap(all) {
      const identity = ageIdentity(publicKey);
      for (let start = 0; start < all.length; start += LIMITS.ageStanzas) {
        const batch = all.slice(start, start + LIMITS.ageStanzas);
        const shares = batch.map(({ share }) => share);
        const stanzas = batch.map(({ share, body }) => ({
          share: share.toBase64(),
          body: body.toBase64(),
        }));
        const { fileKey } = await askHolders(context, key, client, shares, (serverMs, timeoutMs) =>
          client.invoke('POST /v1/decrypt/age', {
            body: { key: nameOrId, identity, stanzas, timeoutMs: serverMs },
            timeoutMs,
          }),
        );
        if (fileKey !== null) return Buffer.from(fileKey, 'base64');
      }
      return undefined;
    },
    async open({ bytes, header: { label, U }, associatedData }) {
      const json = {
        ciphertext: bytes.toBase64(),
        label,
        associatedData: associatedData.toBase64(),
      };
      const { plaintext } = await askHolders(context, key, client, [U], (serverMs, timeoutMs) =>
        client.invoke('POST /v1/decrypt', {
          body: { key: nameOrId, ...json, timeoutMs: serverMs },
          timeoutMs,
        }),
      );
      return Buffer.from(plaintext, 'base64');
    },
  };
}

export async function decrypt(
  context: Context,
  nameOrId: string,
  options: DecryptOptions,
): Promise<void> {
  const output = await prepareOutput(context, options.out, { secret: true });
  checkJsonOutput(context, output, 'plaintext');
  const { key, client } = await findDecryptionKey(context, nameOrId, 'decrypt');
  await using input = await EncryptedInput.open(context, options);
  const bytes = await input.decrypt(remoteKey(context, key, client, nameOrId), output);
  const { path: file } = output;
  if (file === undefined) return;
  const { label } = input;
  context.result(
    { key: key.name, keyId: key.keyId, suite: key.suite, label, bytes, file },
    () =>
      fields([
        ...(label ? [['label', label] as const] : []),
        ['written to', `${file} (${counted(bytes, 'byte')})`],
      ]),
    () => [file],
  );
}
