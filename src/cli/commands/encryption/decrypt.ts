/**
 * `bzzz decrypt`. The daemon receives only the X25519 stanzas of an age file, and returns the file
 * key, with which this process decrypts the rest. A `tdh2` ciphertext is sent whole.
 * @module
 */
import { toBase64 } from '../../../base/base64.ts';
import { counted } from '../../../base/counted.ts';
import { toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { APPROVAL_MS } from '../../../frontends/age-plugin/plugin.ts';
import type { DecisionView, KeyView } from '../../../mpc/api/responses.ts';
import { ageIdentity } from '../../../mpc/formats/age-key.ts';
import {
  checkJsonOutput,
  type DecryptionKey,
  type DecryptOptions,
  EncryptedInput,
} from '../../ciphertext/encrypted-input.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { fetchNames } from '../../terminal/host-names.ts';
import { prepareOutput } from '../../terminal/stream-files.ts';
import { fields } from '../../terminal/text.ts';
import { whileSlow, whileWaiting } from '../../terminal/while-waiting.ts';
import { GRACE_MS, signTimeouts, TERMINAL_APPROVAL_MS } from '../signing/request-signature.ts';
import { retryAcrossRestarts } from '../signing/session-progress.ts';
import { decisionText } from '../texts/sessions-text.ts';
import { findDecryptionKey } from './hosts.ts';

/** Prints who has approved or denied a request. */
async function printDecisions(
  context: Context,
  client: ControlClient,
  decisions: unknown,
): Promise<void> {
  if (!Array.isArray(decisions) || context.json) return;
  const nameOf = await fetchNames(context, client);
  for (const one of decisions) context.io.err.write(`${decisionText(one, nameOf)}\n`);
}

/** Instructions for approvers are printed even without a terminal, as in `sign`. */
function withNotice<T>(context: Context, key: KeyView, request: Promise<T>): Promise<T> {
  if (key.policy !== 'approve') {
    return whileSlow(context, request, () => `waiting for the holders of key ${key.name}...`);
  }
  return whileWaiting(context, 'the decryption', request, async () => {
    context.io.err.write(
      `waiting for approval from the holders of key ${key.name}; approvers run: bzzz session ls\n`,
    );
    return true;
  });
}

/**
 * Sends a decryption request, and waits for its approval if the key requires one.
 * @param send receives the daemon's timeout, and the longer one of the client.
 */
async function askHolders<T extends { readonly decisions?: readonly DecisionView[] | undefined }>(
  context: Context,
  key: KeyView,
  client: ControlClient,
  send: (serverMs: number | undefined, clientMs: number) => Promise<T>,
): Promise<T> {
  const times = signTimeouts(context);
  const approvalMs = context.showsProgress ? TERMINAL_APPROVAL_MS : APPROVAL_MS;
  const waitMs = times.server ?? (key.policy === 'approve' ? approvalMs : undefined);
  const request = retryAcrossRestarts(context, waitMs, (leftMs) =>
    send(leftMs, leftMs === undefined ? times.client : leftMs + GRACE_MS),
  );
  try {
    const response = await withNotice(context, key, request);
    await printDecisions(context, client, response.decisions);
    return response;
  } catch (thrown) {
    await printDecisions(context, client, toBzzzError(thrown).details.decisions);
    throw thrown;
  }
}

function remoteKey(context: Context, key: KeyView, client: ControlClient): DecryptionKey {
  const publicKey = Buffer.from(key.publicKey, 'hex');
  return {
    name: key.name,
    suite: key.suite,
    publicKey,
    hint: 'run `bzzz key ls` to list the keys and their suites',
    async unwrap(all) {
      const identity = ageIdentity(publicKey);
      for (let start = 0; start < all.length; start += LIMITS.ageStanzas) {
        const stanzas = all
          .slice(start, start + LIMITS.ageStanzas)
          .map(({ share, body }) => ({ share: toBase64(share), body: toBase64(body) }));
        const { fileKey } = await askHolders(context, key, client, (serverMs, timeoutMs) =>
          client.invoke('POST /v1/decrypt/age', {
            json: { identity, stanzas, timeoutMs: serverMs },
            timeoutMs,
          }),
        );
        if (fileKey !== null) return Buffer.from(fileKey, 'base64');
      }
      return undefined;
    },
    async open({ bytes, header: { label }, associatedData }) {
      const json = { ciphertext: toBase64(bytes), label, associatedData: toBase64(associatedData) };
      const { plaintext } = await askHolders(context, key, client, (serverMs, timeoutMs) =>
        client.invoke('POST /v1/decrypt', { json: { ...json, timeoutMs: serverMs }, timeoutMs }),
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
  const inputs = [options.file ?? '-'];
  const output = await prepareOutput(context, options.out, { inputs, secret: true });
  checkJsonOutput(context, output, 'plaintext');
  const { key, client } = await findDecryptionKey(context, nameOrId, 'decrypt');
  await using input = await EncryptedInput.open(context, options);
  const bytes = await input.decrypt(remoteKey(context, key, client), output);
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
